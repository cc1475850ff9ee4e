/*
 * Writes, copies, drops and the check before a clear: two nodes, two legs with volatile caches, one region
 * of one block. A block holds the number of a write. The agreed state is plain variables, so each step is an
 * entry of the ordered group. src/models.ts has the rules, and README.md what is left out.
 */

/* The counter-checks. `without` names the one that is played; 0 plays the design. */
/* Rule 1: every write goes to every leg of the table, also in an unequal region. */
#define WRITE_ALL_LEGS 1
/* Rule 2: a region that a leg lacks is copied before it is read. */
#define COPY_BEFORE_READ 2
/* Rule 3: a new mark waits for a copy of its region. */
#define FLUSH_WAITS_FOR_COPY 3
/* Rule 3: an unequal region is copied only after the check of rule 6. */
#define CHECK_BEFORE_COPY 4
/* Rule 4: a leg is dropped in one step with the regions that it lacks. */
#define LEGS_WITH_REGIONS 5
/* Rule 5: all nodes are suspended before the legs change, and resume with the new table. */
#define HALT_ALL_NODES 6
/* Rule 6: the legs are flushed before a region becomes clean. */
#define FLUSH_BEFORE_CLEAN 7
/* Rule 6: every node sees all legs alive before a region becomes clean. */
#define CHECK_ON_ALL_NODES 8
/* Rule 7: checks, copies and drops wait until a lost node is fenced. */
#define WAIT_FOR_FENCE 9
/* Rule 7: a copy does not count if a node died meanwhile. */
#define DEATH_VOIDS_COPY 10
/* An assumption: README.md. */
#define ERRORS_COME_FIRST 11
/* An assumption: README.md. */
#define A_WITNESS_LIVES 12
#define KEEPS(rule) (without != rule)

#include "settings.pml"

#define BIT(leg) (1 << (leg))
#define BOTH 3

/* ---- The disks, and what programs were told */

byte cache[2], media[2];
byte issued, acknowledged, faults;
/* Legs that have lost their cache, and are not dropped yet. */
byte emptied;
/* The only node that knew of the first leg's lost cache has died. Nobody can know better from here on. */
bit isExcused;

/* ---- The agreed state */

byte members = BOTH;
bit first;
/* Legs that a node has reported. */
byte failed;
/* Lacking: the leg misses acknowledged data. Unequal: a writer died, and each leg has all acknowledged data. */
bit isLacking[2], isUnequal;
bit isHalting, isUnfenced;
/* Only without LEGS_WITH_REGIONS: a dropped leg's regions are still to be noted. */
bit owesRegions;

#define CLEAN 0
#define MARKED 1
#define CLEARED 2
#define CHECKED 3
byte mark[2];

#define SECOND (1 - first)
#define DIRTY (mark[0] || mark[1] || isUnequal || isLacking[0] || isLacking[1])
#define JOINING (members == BOTH && isLacking[SECOND])
#define WRITING (mark[0] == MARKED || mark[1] == MARKED)
#define FENCED (!isUnfenced || !KEEPS(WAIT_FOR_FENCE))

/* ---- Each node's kernel */

bit isUp[2] = 1;
bit isSuspended[2];
byte tableLegs[2] = BOTH;
bit tableFirst[2];
/* The region is in the kernel's hash: it is marked, and a write asks nothing. */
bit isHashed[2];
/* Legs that `dmsetup status` shows as failed, and failures that have not reached the kernel yet. */
byte letters[2], errorsDue[2];

#define RUNS(n) (isUp[n] && !isSuspended[n])
#define ALL_ALIVE(n) (!letters[n] && (!errorsDue[n] || !KEEPS(ERRORS_COME_FIRST)))

/* ---- The one write and the one copy that may be under way */

#define IDLE 0
#define ASKS_IN_SYNC 1
#define ASKS_FLUSH 2
#define ON_ITS_WAY 3
#define HELD 4
byte write, writer, writeLegs, writeErrors;
#define WRITE_IS(n, phase) (write == phase && writer == n)

#define LEASED 1
#define READ 2
#define WRITTEN 3
byte copy, copier, copied;
bit isCopyVoid;
#define COPY_IS(n, phase) (copy == phase && copier == n)

/* ---- The promises. Each has a name of its own, which the verifier prints. */

hidden byte staleRead, cleanButUnequal, completeLegLacksWrite;

/* A leg that has lost its cache is read until its error arrives. No mirror can prevent that. */
#define IS_STALE(legs, l) ((legs & BIT(l)) && !(emptied & BIT(l)) && cache[l] < acknowledged)
#define LACKS_WRITE(l) (IS_STALE(members, l) && !isLacking[l])

#define STEP(guard) :: d_step { !isExcused && (guard) ->

proctype promises() {
end: do
  STEP(true)
    cleanButUnequal = members == BOTH && !DIRTY &&
      (cache[0] != cache[1] || media[0] != media[1] || media[0] < acknowledged);
    assert(!cleanButUnequal);
    completeLegLacksWrite = LACKS_WRITE(0) || LACKS_WRITE(1);
    assert(!completeLegLacksWrite) }
  od
}

/* Rule 2. For a joining leg the answer "in sync" waits until the region is copied. */
#define ANSWERS_IN_SYNC (!JOINING || !KEEPS(COPY_BEFORE_READ))
/* The only "not in sync" of the design lets a halt pass while the second leg lacks the region. */
#define ANSWERS_NOT_IN_SYNC (JOINING && isHalting && !copy || isUnequal && !KEEPS(WRITE_ALL_LEGS))

proctype kernel(byte n) {
end: do
  STEP(RUNS(n) && write == IDLE && issued < writesMax) issued++; writer = n; write = ASKS_IN_SYNC }
  STEP(RUNS(n) && WRITE_IS(n, ASKS_IN_SYNC) && isHashed[n]) writeLegs = tableLegs[n]; write = ON_ITS_WAY }
  STEP(RUNS(n) && WRITE_IS(n, ASKS_IN_SYNC) && !isHashed[n] && ANSWERS_IN_SYNC) write = ASKS_FLUSH }
  STEP(RUNS(n) && WRITE_IS(n, ASKS_IN_SYNC) && !isHashed[n] && ANSWERS_NOT_IN_SYNC)
    writeLegs = BIT(tableFirst[n]); write = ON_ITS_WAY }
  STEP(isUp[n] && WRITE_IS(n, ASKS_FLUSH) && (!copy || !KEEPS(FLUSH_WAITS_FOR_COPY)))
    mark[n] = MARKED; isHashed[n] = 1;
    isLacking[SECOND] = isLacking[SECOND] || members != BOTH;
    writeLegs = tableLegs[n]; write = ON_ITS_WAY }
  STEP(isUp[n] && WRITE_IS(n, ON_ITS_WAY) && !writeLegs)
    if
    :: writeErrors -> letters[n] = letters[n] | writeErrors; writeErrors = 0; write = HELD
    :: else -> acknowledged = issued; write = IDLE; writer = 0
    fi }
  STEP(isUp[n] && isHashed[n] && !(writer == n && write >= ON_ITS_WAY)) isHashed[n] = 0; mark[n] = CLEARED }
  STEP(isUp[n] && errorsDue[n]) letters[n] = letters[n] | errorsDue[n]; errorsDue[n] = 0 }
  /* A bad sector sends a read to the other leg at any time, so every leg of the table counts. */
  STEP(RUNS(n) && (isHashed[n] || ANSWERS_IN_SYNC))
    staleRead = IS_STALE(tableLegs[n], 0) || IS_STALE(tableLegs[n], 1);
    assert(!staleRead) }
  od
}

#define CONFIRMS(n) (isUp[n] && ALL_ALIVE(n) || !isUp[n] && FENCED || !KEEPS(CHECK_ON_ALL_NODES))
/* The source of an unequal region may have lost its cache. Only the check shows that it has not. */
#define MAY_COPY (!WRITING && (JOINING || !mark[0] && !mark[1] || !KEEPS(CHECK_BEFORE_COPY)))

proctype daemon(byte n) {
end: do
  /* Rule 6: the node that cleared flushes and sees all legs alive. Then the other node sees them alive. */
  STEP(isUp[n] && mark[n] == CLEARED && ALL_ALIVE(n))
    if :: KEEPS(FLUSH_BEFORE_CLEAN) && (members & BIT(0)) -> media[0] = cache[0] :: else fi;
    if :: KEEPS(FLUSH_BEFORE_CLEAN) && (members & BIT(1)) -> media[1] = cache[1] :: else fi;
    mark[n] = CHECKED }
  STEP(isUp[n] && mark[n] == CHECKED && !failed && CONFIRMS(1 - n)) mark[n] = CLEAN }
  STEP(isUp[n] && (letters[n] & ~failed)) failed = failed | letters[n] }

  /* Rule 5: a suspend waits for the kernel's worker, and gives held writes to the next table. */
  STEP(RUNS(n) && isHalting && !errorsDue[n] && !WRITE_IS(n, ASKS_FLUSH) && !WRITE_IS(n, ON_ITS_WAY))
    isSuspended[n] = 1; failed = failed | letters[n];
    if :: isHashed[n] -> isHashed[n] = 0; mark[n] = CLEARED :: else fi;
    if :: WRITE_IS(n, HELD) -> write = ASKS_IN_SYNC :: else fi }
  STEP(isUp[n] && isSuspended[n] && !isHalting)
    tableLegs[n] = members; tableFirst[n] = first; isSuspended[n] = 0 }

  /* Rule 3. What was copied is in a cache, so it counts as a write that has been cleared. */
  STEP(isUp[n] && !copy && members == BOTH && (isUnequal || JOINING) && MAY_COPY && !isHalting && !failed && FENCED)
    copier = n; copy = LEASED }
  STEP(COPY_IS(n, LEASED)) copied = cache[first]; copy = READ }
  STEP(COPY_IS(n, READ)) cache[SECOND] = copied; copied = 0; copy = WRITTEN }
  STEP(COPY_IS(n, WRITTEN) && isUp[n])
    if :: !isCopyVoid -> isLacking[SECOND] = 0; isUnequal = 0 :: else fi;
    if :: mark[n] != MARKED -> mark[n] = CLEARED :: else fi;
    isCopyVoid = 0; copy = IDLE; copier = 0 }

  /* The node dies. Its write and its copy may land until it is fenced. */
  STEP(isUp[n] && isUp[1 - n] && faults < faultsMax)
    faults++; isUp[n] = 0; isUnfenced = 1;
    isCopyVoid = copy && KEEPS(DEATH_VOIDS_COPY);
    if
    :: (emptied & ~failed & (letters[n] | errorsDue[n])) && !KEEPS(A_WITNESS_LIVES) -> emptied = 0
    :: (emptied & ~failed & (letters[n] | errorsDue[n]) & BIT(first)) && KEEPS(A_WITNESS_LIVES) -> isExcused = 1
    :: else
    fi;
    if :: mark[n] || mark[1 - n] && KEEPS(CHECK_ON_ALL_NODES) -> isUnequal = (members == BOTH) :: else fi;
    if :: mark[n] && mark[1 - n] != MARKED -> mark[1 - n] = CLEARED :: else fi;
    mark[n] = CLEAN; isHashed[n] = 0; letters[n] = 0; errorsDue[n] = 0;
    isSuspended[n] = 0; tableLegs[n] = 0; tableFirst[n] = 0 }
  STEP(!isUp[n] && isUnfenced)
    isUnfenced = 0;
    if :: writer == n -> write = IDLE; writer = 0; writeLegs = 0; writeErrors = 0 :: else fi;
    if :: copier == n -> copy = IDLE; copier = 0; copied = 0; isCopyVoid = 0 :: else fi }
  od
}

/* Here a leg fails only while the other one is complete and sound. drops.pml has legs that fail together. */
#define TROUBLED (failed | emptied | letters[0] | letters[1] | errorsDue[0] | errorsDue[1] | writeErrors)
#define MAY_FAIL(l) (faults < faultsMax && members == BOTH && !isLacking[1 - l] && !(TROUBLED & BIT(1 - l)))
#define CHANGES(l) (members == BOTH && (failed & BIT(l)) || !(members & BIT(l)))
#define STANDS(n) (isSuspended[n] || !isUp[n])
#define HALTED (STANDS(0) && (STANDS(1) || !KEEPS(HALT_ALL_NODES)))

inline loseCache(l, witness) {
  faults++; cache[l] = media[l]; emptied = emptied | BIT(l); errorsDue[witness] = errorsDue[witness] | BIT(l)
}

proctype leg(byte l) {
end: do
  STEP(writeLegs & BIT(l)) cache[l] = issued; writeLegs = writeLegs & ~BIT(l) }
  STEP((writeLegs & BIT(l)) && isHashed[writer] && MAY_FAIL(l))
    faults++; writeErrors = writeErrors | BIT(l); writeLegs = writeLegs & ~BIT(l) }
  /* The leg fails an fsync, and only the node that asked for it hears of that. */
  STEP(RUNS(0) && MAY_FAIL(l)) loseCache(l, 0) }
  STEP(RUNS(1) && MAY_FAIL(l)) loseCache(l, 1) }

  /* Rule 4: the leg is dropped or taken back in one step with the regions that it lacks. */
  STEP(!isHalting && CHANGES(l)) isHalting = 1 }
  STEP(isHalting && CHANGES(l) && HALTED && FENCED && !copy)
    if
    :: members == BOTH ->
      isLacking[l] = DIRTY && KEEPS(LEGS_WITH_REGIONS); owesRegions = !KEEPS(LEGS_WITH_REGIONS);
      members = BIT(1 - l); first = 1 - l; isUnequal = 0; emptied = emptied & ~BIT(l)
    :: else -> members = BOTH; isLacking[l] = isLacking[l] || mark[0] || mark[1]
    fi;
    failed = 0; letters[0] = 0; letters[1] = 0; isHalting = 0 }
  STEP(owesRegions && l == SECOND) isLacking[l] = DIRTY; owesRegions = 0 }
  od
}

init {
  atomic {
    readSettings();
    run promises(); run kernel(0); run kernel(1); run daemon(0); run daemon(1); run leg(0); run leg(1)
  }
}
