/*
 * A labelled mirror of two legs on two nodes, without a witness. A daemon dies between any two steps, and each new
 * writer reaches any set of legs. As in epochs.pml, an epoch is the set of its ancestors and itself.
 */

/* The counter-checks. `without` names the one that is played; 0 plays the design. */
/* A leg leaves only after each running daemon has confirmed the epoch. */
#define CONFIRM_BEFORE_SETTLED 1
/* A writer that lacks a member refuses a label that has missed the proposed epoch. */
#define REFUSE_MISSED_EPOCH 2
/* A daemon that returns to an empty group needs all members. */
#define RETURN_NEEDS_PROOF 3
/* A daemon that joins a group takes part only once it has the group's notes. */
#define JOINER_LEARNS_EPOCH 4
#define KEEPS(rule) (without != rule)

#include "settings.pml"

#define BIT(at) (1 << (at))
#define BOTH 3
#define EPOCHS_MAX 7

/* ---- The disks */

/* Of each leg's label: its history, the last settled epoch, and the legs that are members or leaving. */
byte history[2] = 1, settled[2] = 1, listed[2] = BOTH;
byte data[2];
byte acknowledged, faults, epochs;

/* ---- The daemons */

byte running = BOTH, writer;
/* The newest epochs that each daemon has seen proposed, and settled. Its death takes them. */
byte proposed[2] = 1, reached[2] = 1;
/* The group has lost all that it knew. */
bit needsProof;
/* Of the writer: the legs that it reaches, and the one with the newest label. */
byte present, leg;

/* ---- The promises. Each has a name of its own, which the verifier prints. */

hidden byte legsDiverge, staleLegWins;

#define PEER (1 - writer)
#define HAS_PEER (running == BOTH)
#define MAY_FAIL (faults < faultsMax)
#define COVERS(a, b) ((history[a] & settled[b]) != 0)
#define LACKS_MEMBER (listed[leg] & ~present)
#define HAS_MISSED (LACKS_MEMBER && settled[leg] < proposed[writer] && !(history[leg] & proposed[writer]))

inline die(node) { faults++; running = running & ~BIT(node); proposed[node] = 1; reached[node] = 1 }

inline deliverNote() {
  proposed[PEER] = (proposed[writer] > proposed[PEER] -> proposed[writer] : proposed[PEER]);
  reached[PEER] = (reached[writer] > reached[PEER] -> reached[writer] : reached[PEER])
}

/* What can happen between two steps of the writer. */
inline pause() {
  do
  :: atomic { HAS_PEER -> deliverNote() }
  :: atomic { HAS_PEER && MAY_FAIL -> die(PEER) }
  :: atomic {
       !HAS_PEER -> running = BOTH;
       if
       :: KEEPS(JOINER_LEARNS_EPOCH) -> deliverNote()
       :: else
       fi
     }
  :: atomic {
       MAY_FAIL -> die(writer);
       needsProof = needsProof || running == 0;
       writer = PEER; running = BIT(writer);
       goto read
     }
  /* An access to a leg fails, and the writer reads the labels again. */
  :: atomic { MAY_FAIL -> faults++; goto read }
  :: break
  od
}

active proctype cluster() {
  readSettings();
read:
  atomic {
    if
    :: present = BOTH; leg = (COVERS(1, 0) && (!COVERS(0, 1) || history[1] > history[0]))
    :: present = 1; leg = 0
    :: present = 2; leg = 1
    fi;
    /* A refusal is no further state: the search tries the other sets of legs. */
    (history[leg] & reached[writer]) && !(HAS_MISSED && KEEPS(REFUSE_MISSED_EPOCH)) &&
      !(needsProof && LACKS_MEMBER && KEEPS(RETURN_NEEDS_PROOF));
    needsProof = 0;
    reached[writer] = settled[leg];
    present = present & listed[leg]
  };
  pause();
  if
  :: LACKS_MEMBER ->
     atomic { epochs < EPOCHS_MAX -> epochs++; history[leg] = history[leg] | BIT(epochs) };
     pause();
     proposed[writer] = BIT(epochs);
     pause();
     !HAS_PEER || proposed[PEER] == proposed[writer] || !KEEPS(CONFIRM_BEFORE_SETTLED);
     reached[writer] = BIT(epochs);
     pause();
     atomic {
       settled[leg] = BIT(epochs); listed[leg] = present;
       legsDiverge = !COVERS(0, 1) && !COVERS(1, 0);
       assert(!legsDiverge)
     }
  :: else
  fi;
  do
  :: pause();
     atomic {
       staleLegWins = data[leg] < acknowledged;
       assert(!staleLegWins);
       acknowledged < writesMax -> acknowledged++;
       data[leg] = acknowledged;
       data[1 - leg] = (present == BOTH -> acknowledged : data[1 - leg])
     }
  od
}
