/*
 * A labelled mirror: two legs with a label and a copy of the log each, and a witness. One region. The power fails
 * between any two writes, and a start finds any of the three. An epoch is the set of its ancestors and itself,
 * which is what the tags of a label tell.
 */

/* The counter-checks. `without` names the one that is played; 0 plays the design. */
/* No write is acknowledged without a leg before an epoch without it is settled. */
#define EPOCH_BEFORE_ACK 1
/* A start without a member needs the witness. */
#define LONE_LEG_NEEDS_WITNESS 2
/* The witness hears of a leaving leg before the epoch is settled. */
#define WITNESS_BEFORE_SETTLED 3
/* Until then a leaving leg counts as a member. */
#define LEAVING_COUNTS 4
/* A mark is on all copies before the data is written. */
#define MARK_ON_ALL_COPIES 5
/* Where copies of one epoch differ, clean wins. */
#define CLEAN_WINS 6
#define KEEPS(rule) (without != rule)

#include "settings.pml"

#define BIT(leg) (1 << (leg))
#define BOTH 3
#define EPOCHS_MAX 7

/* ---- The disks */

/* Of each leg's label: its history, the last settled epoch, and the legs that are members or leaving. */
byte history[2] = 1, settled[2] = 1, listed[2] = BOTH;
/* The witness's newest epoch. */
byte witnessed = 1;
/* Of each copy of the log: the region is dirty; the legs that the record calls complete. */
bit dirty[2];
byte complete[2] = BOTH;
byte data[2];
byte acknowledged, issued, faults, epochs;

/* ---- What the daemon knows. A power cut takes it. */

bit isDirty;
/* The legs that work, that have a copy, and that the record calls complete. */
byte table, copies, good;
byte known, knownSettled, knownListed, leg;

/* ---- The promises. Each has a name of its own, which the verifier prints. */

hidden byte staleLegWins, cleanButUnequal, noNewestLabel;

#define COVERS(a, b) ((history[a] & settled[b]) != 0)
#define MAY_FAIL (faults < faultsMax)
/* One write to each leg of a set, in any order. The power may fail before each. */
#define EACH(legs, write) \
  leg = legs; \
  do \
  :: atomic { leg & 1 -> leg = leg & 2; write(0) } \
  :: atomic { leg & 2 -> leg = leg & 1; write(1) } \
  :: atomic { leg != 0 && MAY_FAIL -> faults++; goto off } \
  :: leg == 0 -> break \
  od

#define LABEL(l) history[l] = known; settled[l] = knownSettled; listed[l] = knownListed
#define COPY(l) dirty[l] = isDirty; complete[l] = good
#define DATA(l) data[l] = issued
#define NEWEST (1 << epochs)

/* Makes the legs of the table the members. */
inline beginEpoch() {
  atomic {
    epochs < EPOCHS_MAX -> epochs++;
    known = known | NEWEST;
    knownListed = (KEEPS(LEAVING_COUNTS) -> knownListed | table : table)
  };
  EACH(table & ~copies, COPY);
  EACH(table & copies, LABEL);
  EACH(table & ~copies, LABEL);
  if
  :: KEEPS(WITNESS_BEFORE_SETTLED) -> witnessed = NEWEST
  :: atomic { MAY_FAIL -> faults++; goto off }
  :: !KEEPS(WITNESS_BEFORE_SETTLED) || knownListed == table
  fi;
  atomic { copies = table; knownSettled = NEWEST; knownListed = table };
  EACH(table, LABEL)
}

active proctype machine() {
  readSettings();
off:
  atomic {
    isDirty = 0; copies = 0; good = 0; known = 0; knownSettled = 0; knownListed = 0; leg = 0;
    if
    :: table = BOTH; noNewestLabel = !COVERS(0, 1) && !COVERS(1, 0); assert(!noNewestLabel);
       leg = (COVERS(1, 0) && (!COVERS(0, 1) || history[1] > history[0]))
    :: leg = 0; table = 1
    :: leg = 1; table = 2
    fi;
    known = history[leg]; knownSettled = settled[leg]; knownListed = listed[leg];
    isDirty = dirty[leg]; good = complete[leg]; copies = BIT(leg);
    if
    :: table == BOTH && history[0] == history[1] ->
       copies = BOTH;
       isDirty = (KEEPS(CLEAN_WINS) -> dirty[0] && dirty[1] : dirty[0] || dirty[1]);
       good = complete[0] | complete[1]
    :: else
    fi;
    /* A refused start is no further state: the search tries the other sets of disks. */
    (good & table) && (!(knownListed & ~table) || (known & witnessed) || !KEEPS(LONE_LEG_NEEDS_WITNESS));
    leg = !(good & table & 1);
    staleLegWins = data[leg] < acknowledged;
    cleanButUnequal = table == BOTH && !isDirty && data[0] != data[1];
    assert(!staleLegWins);
    assert(!cleanButUnequal);
    if
    :: table == BOTH -> data[1 - leg] = data[leg]
    :: else
    fi;
    leg = 0
  };
  /* A restart of the daemon, or another writer in a cluster, writes nothing unless it has to. */
  if
  :: copies == table && good == table && knownListed == table && knownSettled > known / 2
  :: beginEpoch(); good = table; EACH(copies, COPY)
  fi;
  do
  :: atomic { issued < writesMax -> issued++ };
     if
     :: !isDirty -> isDirty = 1; EACH((KEEPS(MARK_ON_ALL_COPIES) -> copies : copies & -copies), COPY)
     :: else
     fi;
     if
     :: EACH(table, DATA)
     /* A leg fails the write, and is dropped. */
     :: atomic { table == BOTH && MAY_FAIL -> faults++; if :: table = 1 :: table = 2 fi; good = table; copies = table };
        EACH(table, DATA);
        EACH(copies, COPY);
        if
        :: !KEEPS(EPOCH_BEFORE_ACK) -> acknowledged = issued
        :: else
        fi;
        beginEpoch()
     fi;
     acknowledged = issued
  :: isDirty && table == BOTH -> isDirty = 0; EACH(copies, COPY)
  :: atomic { MAY_FAIL -> faults++; goto off }
  od
}
