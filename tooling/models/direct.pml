/*
 * The read path and hot extents: one machine with power cuts, two legs with volatile caches, and one extent
 * of one region of one block. A block holds the number of a write. The legs stand in two kernel mirrors:
 *
 *   reads -----------------------------> DIRECT: has no log of ours, and asks the daemon nothing
 *   writes -> routes -+- hot extent ---> DIRECT
 *                     +- cold extent --> LOGGED: marks each write
 *   fsyncs ----------------------------> LOGGED
 *
 * DIRECT is open unless it is suspended or leads into LOGGED. A drain waits for a held write, and that write waits
 * for the drop of its leg. So the drop waits for no cooling: the suspend of DIRECT hands the write back, and LOGGED
 * takes it.
 *
 * src/models.ts has the rules, and README.md what is left out.
 */

/* The counter-checks. `without` names the one that is played; 0 plays the design. */
/* Rule 2: LOGGED gets its next table only while DIRECT is not open. */
#define READ_PATH_LOSES_FIRST 1
/* Rule 2: DIRECT gains a leg only after its copy has ended. */
#define READ_PATH_GAINS_AFTER_COPY 2
/* Rule 5: DIRECT keeps a table with a failed leg until the record has dropped that leg. */
#define RECORD_BEFORE_TABLE 3
/* Rule 6: the check sees all legs alive in LOGGED. */
#define CHECK_SEES_LOGGED 4
/* Rule 6: the check sees all legs alive in DIRECT. */
#define CHECK_SEES_DIRECT 5
/* Rule 6: the daemon notes the failed legs of LOGGED before its next table, which forgets them. */
#define LETTERS_BEFORE_RELOAD 6
/* An extent becomes hot only after its mark is durable. */
#define DURABLE_BEFORE_HOT 7
/* An extent becomes clean only after its hot writes have drained. */
#define DRAIN_BEFORE_CLEAN 8
/* An extent does not become hot during a rebuild. */
#define COLD_DURING_REBUILD 9
/* An extent does not become hot while it is unequal or copied. */
#define COLD_DURING_COPY 10
/* After a new table of LOGGED, DIRECT opens only when nothing is routed to it. */
#define COLD_BEFORE_OPEN 11
/* A new daemon learns from the routes what is hot. */
#define RESTART_READS_ROUTES 12
/* A new daemon waits for the commands that its predecessor has started. */
#define RESTART_WAITS_FOR_COMMANDS 13
/* An assumption: README.md. */
#define A_WITNESS_LIVES 14
#define KEEPS(rule) (without != rule)

#include "settings.pml"

#define BIT(leg) (1 << (leg))
#define BOTH 3

/* ---- The disks, and what programs were told */

byte cache[2], media[2];
/* `synced` is the last write that an fsync has covered. Only that one has to outlast a power cut. */
byte issued, acknowledged, synced, faults;
/* Legs that have lost their cache, and have not been taken back since. */
byte emptied;
/* The power failed before a lost cache was on record. Nobody can know better from here on. */
bit isExcused;

/* ---- The log device. It outlasts a power cut. */

bit isDirty;
byte complete = BOTH;

/* ---- The kernel */

#define LOGGED 0
#define DIRECT 1
byte tableLegs[2] = BOTH;
/* For each mirror, the legs that `dmsetup status` shows as failed. */
byte letters[2];
/* DIRECT is live with a table of legs, or suspended, or has a table that leads into LOGGED. */
#define OPEN 0
#define CLOSED 1
#define INDIRECT 2
byte gate = OPEN;
/* The mirror to which the routes send a write. */
bit routedTo = LOGGED;
/* A command has been started that exchanges the routes. It outlasts the daemon. */
#define TO_HOT 1
#define TO_COLD 2
byte command;
/* The region is in the hash of LOGGED: it is marked, and a write asks nothing. */
bit isHashed;

/* The one write that may be under way. A mirror holds it if a leg fails it. */
#define IDLE 0
#define QUEUED 1
#define ON_ITS_WAY 2
#define HELD 3
byte write, writeLegs, writeErrors;
bit writeMirror;
#define WRITE_IS(mirror, phase) (write == phase && writeMirror == mirror)

/* ---- The daemon's runtime state. It outlasts the daemon, but no power cut. */

/* The legs that are to be written. A member that is not complete is being rebuilt. */
byte members = BOTH;
byte failed;
bit isUnequal, isRebuilt;
#define REBUILDING (members != complete)

/* ---- The daemon's memory */

/* The log keeps the region dirty for its extent. */
bit isKept;

#define FLUSHED 1
#define SAW_LOGGED 2
#define PASSED 3
byte check;
/* No write can have been under way since the check began. */
bit isQuiet;

#define LEASED 1
#define READ 2
byte copy, copied;
bit source;

/* ---- The promises. Each has a name of its own, which the verifier prints. */

hidden byte staleRead, cleanButUnequal, completeLegLacksWrite;

/* A leg that has lost its cache is read until it is dropped. No mirror can prevent that. */
#define IS_STALE(legs, l) ((legs & BIT(l)) && !(emptied & BIT(l)) && cache[l] < acknowledged)

#define STEP(guard) :: d_step { !isExcused && (guard) ->

proctype promises() {
end: do
  STEP(true)
    completeLegLacksWrite = IS_STALE(complete, 0) || IS_STALE(complete, 1);
    assert(!completeLegLacksWrite);
    /* A bad sector sends a read to the other leg at any time, so every leg of the table counts. */
    staleRead = gate == OPEN && (IS_STALE(tableLegs[DIRECT], 0) || IS_STALE(tableLegs[DIRECT], 1));
    assert(!staleRead);
    cleanButUnequal = !isDirty && (cache[0] != cache[1] || media[0] != media[1] || media[0] < acknowledged);
    assert(!cleanButUnequal) }
  od
}

inline flush(legs) {
  if :: legs & BIT(0) -> media[0] = cache[0] :: else fi;
  if :: legs & BIT(1) -> media[1] = cache[1] :: else fi
}
inline endWrite() { write = IDLE; writeMirror = LOGGED; writeLegs = 0; writeErrors = 0 }
inline endCheck() { check = IDLE; isQuiet = 0 }
inline endCopy() { copy = IDLE; copied = 0; source = 0 }

proctype kernel() {
end: do
  /* A program writes, and the routes choose the mirror. */
  STEP(write == IDLE && issued < writesMax) issued++; writeMirror = routedTo; write = QUEUED }
  STEP(WRITE_IS(DIRECT, QUEUED) && gate == INDIRECT) writeMirror = LOGGED }
  /* MARK and FLUSH. The answer waits for a copy of the region, and for the log device. */
  STEP(WRITE_IS(LOGGED, QUEUED) && !isHashed && !copy) isDirty = 1; isHashed = 1; isQuiet = 0 }
  /* Rule 1: the write goes to every leg of its mirror's table. */
  STEP(write == QUEUED && (writeMirror == DIRECT -> gate == OPEN : isHashed))
    writeLegs = tableLegs[writeMirror]; write = ON_ITS_WAY }
  /* All legs have answered. */
  STEP(write == ON_ITS_WAY && !writeLegs)
    if
    :: writeErrors -> letters[writeMirror] = letters[writeMirror] | writeErrors; writeErrors = 0; write = HELD
    :: else -> acknowledged = issued; endWrite()
    fi }
  /* CLEAR. The region stays dirty until the check has passed. */
  STEP(isHashed && !WRITE_IS(LOGGED, ON_ITS_WAY) && !WRITE_IS(LOGGED, HELD)) isHashed = 0 }
  /* An fsync. It succeeds also on a leg that has failed an earlier one. */
  STEP(true) flush(tableLegs[LOGGED]); synced = acknowledged }
  od
}

/* The next table of DIRECT forgets the letters. They are all that names the leg to the next daemon. */
#define MAY_FORGET (!(letters[DIRECT] & complete) || !KEEPS(RECORD_BEFORE_TABLE))
/* Rule 2. */
#define READ_LEGS (KEEPS(READ_PATH_GAINS_AFTER_COPY) -> complete : members)
#define IS_COLD (routedTo == LOGGED && !command)
#define MAY_OPEN (IS_COLD || isKept && tableLegs[DIRECT] == READ_LEGS || !KEEPS(COLD_BEFORE_OPEN))

/* Rule 5: tables are a function of the state. A table may be loaded again at any time. */
proctype tables() {
end: do
  /* A suspend waits for writes on their way. The next table gets the held ones. */
  STEP(gate != CLOSED && !WRITE_IS(DIRECT, ON_ITS_WAY))
    if :: WRITE_IS(DIRECT, HELD) -> write = QUEUED :: else fi;
    gate = CLOSED }
  STEP(gate == CLOSED && MAY_FORGET) gate = INDIRECT; tableLegs[DIRECT] = 0; letters[DIRECT] = 0 }
  STEP(gate == CLOSED && MAY_FORGET && MAY_OPEN && tableLegs[LOGGED] == members)
    gate = OPEN; tableLegs[DIRECT] = READ_LEGS; letters[DIRECT] = 0 }
  /* Rule 2: LOGGED gets its next table only while DIRECT is not open. The log lets hot extents go then. */
  STEP(!WRITE_IS(LOGGED, ON_ITS_WAY) && !copy && (gate != OPEN || !KEEPS(READ_PATH_LOSES_FIRST)))
    if :: KEEPS(LETTERS_BEFORE_RELOAD) -> failed = failed | (letters[LOGGED] & members) :: else fi;
    if :: WRITE_IS(LOGGED, HELD) -> write = QUEUED :: else fi;
    tableLegs[LOGGED] = members; letters[LOGGED] = 0; isHashed = 0; isKept = isKept && gate == OPEN }
  od
}

#define SHOWN ((letters[LOGGED] | letters[DIRECT]) & members)
#define UNUSED (!isHashed && !isKept)
#define MAY_CHECK (!check && !copy && (complete == BOTH && isDirty && UNUSED || isRebuilt))

/* Rule 6: the daemon flushes the legs, and then sees them alive in both mirrors, one after the other. */
proctype checks() {
end: do
  STEP(MAY_CHECK) flush(BOTH); isQuiet = UNUSED; check = FLUSHED }
  STEP(check == FLUSHED && (!letters[LOGGED] || !KEEPS(CHECK_SEES_LOGGED))) check = SAW_LOGGED }
  STEP(check == SAW_LOGGED && (!letters[DIRECT] || !KEEPS(CHECK_SEES_DIRECT)) && !failed) check = PASSED }
  /* The check ends a rebuild, or makes the region clean, or came to nothing. */
  STEP(check == PASSED && isRebuilt) complete = BOTH; isRebuilt = 0; endCheck() }
  STEP(check == PASSED && complete == BOTH && isQuiet && !isUnequal) isDirty = 0; endCheck() }
  STEP(check == PASSED && complete == BOTH && !isQuiet) endCheck() }
  /* An event, or a look at the letters, tells the daemon of a failed leg. */
  STEP(SHOWN & ~failed) failed = failed | SHOWN }
  od
}

#define MAY_REBUILD (REBUILDING && !isRebuilt && !copy && tableLegs[LOGGED] == BOTH)

/* Rule 3: the daemon copies. */
proctype copier() {
end: do
  /* A leg that was away lacks the region if that is dirty. */
  STEP(MAY_REBUILD && !isDirty) isRebuilt = 1 }
  STEP(MAY_REBUILD && isDirty && !isHashed)
    source = (complete == BIT(1)); copy = LEASED }
  /* An unequal region is copied from either leg, after the check has shown that none has lost its cache. */
  STEP(isUnequal && check == PASSED && isQuiet) endCheck(); source = 0; copy = LEASED }
  STEP(isUnequal && check == PASSED && isQuiet) endCheck(); source = 1; copy = LEASED }
  STEP(copy == LEASED) copied = cache[source]; copy = READ }
  STEP(copy == READ) cache[1 - source] = copied; isUnequal = 0; isRebuilt = REBUILDING; endCopy() }
  od
}

#define DURABLY_DIRTY (isDirty || !KEEPS(DURABLE_BEFORE_HOT))
#define ALL_COMPLETE (complete == BOTH && tableLegs[DIRECT] == BOTH || REBUILDING && !KEEPS(COLD_DURING_REBUILD))
#define NOBODY_COPIES (!copy && !isUnequal || !KEEPS(COLD_DURING_COPY))

proctype hotExtents() {
end: do
  /* The daemon marks the extent for itself, and the mark reaches the log device. */
  STEP(!isKept && IS_COLD) isKept = 1; isQuiet = 0 }
  STEP(isKept) isDirty = 1 }
  /* It starts a command for the routes. Their exchange waits for the write under way, also for a held one. */
  STEP(isKept && IS_COLD && gate == OPEN && DURABLY_DIRTY && ALL_COMPLETE && NOBODY_COPIES) command = TO_HOT }
  STEP(routedTo == DIRECT && !command) command = TO_COLD }
  STEP(command && write == IDLE) routedTo = (command == TO_HOT); command = 0 }
  /* The log lets the extent go. */
  STEP(isKept && (IS_COLD || command == TO_COLD && !KEEPS(DRAIN_BEFORE_CLEAN))) isKept = 0 }
  od
}

/* Here a leg fails only while the other one is complete and sound. drops.pml has legs that fail together. */
#define TROUBLED (failed | emptied | letters[LOGGED] | letters[DIRECT] | writeErrors)
#define MAY_FAIL(l) (faults < faultsMax && (complete & ~TROUBLED & BIT(1 - l)))

inline loseCache(l) { faults++; cache[l] = media[l]; emptied = emptied | BIT(l) }

proctype leg(byte l) {
end: do
  /* The leg takes a write into its cache, writes its cache back, or fails the write. */
  STEP(writeLegs & BIT(l)) cache[l] = issued; writeLegs = writeLegs & ~BIT(l) }
  STEP(media[l] != cache[l]) media[l] = cache[l] }
  STEP((writeLegs & BIT(l)) && MAY_FAIL(l))
    faults++; writeErrors = writeErrors | BIT(l); writeLegs = writeLegs & ~BIT(l) }
  /* It loses its cache. Only one hears of that: DIRECT at a hot write, LOGGED at an fsync, or the check. */
  STEP(gate == OPEN && routedTo == DIRECT && (tableLegs[DIRECT] & BIT(l)) && MAY_FAIL(l))
    loseCache(l); letters[DIRECT] = letters[DIRECT] | BIT(l) }
  STEP((tableLegs[LOGGED] & BIT(l)) && MAY_FAIL(l)) loseCache(l); letters[LOGGED] = letters[LOGGED] | BIT(l) }
  STEP(MAY_CHECK && MAY_FAIL(l)) loseCache(l); failed = failed | BIT(l) }

  /* Rule 4: the record drops the leg. That waits for no cooling, as a held hot write keeps the drain from ending. */
  STEP((failed & BIT(l)) && !copy)
    complete = BIT(1 - l); members = complete; failed = 0; isUnequal = 0; isRebuilt = 0; endCheck() }
  /* The leg is taken back, after both tables have lost it. */
  STEP(!((members | tableLegs[LOGGED] | tableLegs[DIRECT]) & BIT(l))) members = BOTH; emptied = 0 }
  od
}

#define LOST_SYNCED_WRITE(l) ((complete & emptied & BIT(l)) && media[l] < synced)

proctype machine() {
end: do
  /*
   * The daemon dies, any number of times. The next one keeps the region dirty until its predecessor's command
   * has ended and it has read the routes. What it finds routed behind a gate that is not open, it lets go.
   */
  STEP(true)
    endCheck(); endCopy();
    isKept = isKept && gate == OPEN &&
      (routedTo == DIRECT && KEEPS(RESTART_READS_ROUTES) || command && KEEPS(RESTART_WAITS_FOR_COMMANDS)) }

  /* The power fails. The machine starts with the complete legs, and a dirty region is unequal. */
  STEP(faults < faultsMax)
    faults++;
    isExcused = (LOST_SYNCED_WRITE(0) || LOST_SYNCED_WRITE(1)) && KEEPS(A_WITNESS_LIVES);
    cache[0] = media[0]; cache[1] = media[1]; acknowledged = synced; emptied = 0;
    tableLegs[LOGGED] = complete; tableLegs[DIRECT] = complete; letters[LOGGED] = 0; letters[DIRECT] = 0;
    gate = OPEN; routedTo = LOGGED; isHashed = 0; endWrite();
    members = complete; failed = 0; isUnequal = isDirty && complete == BOTH; isRebuilt = 0;
    isKept = 0; command = 0; endCheck(); endCopy() }
  od
}

init {
  atomic {
    readSettings();
    run promises(); run kernel(); run tables(); run checks(); run copier(); run hotExtents();
    run leg(0); run leg(1); run machine()
  }
}
