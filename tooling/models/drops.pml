/*
 * Rule 8: which legs stay when several of three legs fail together. Nodes and regions are left out. A leg has
 * all acknowledged data, or it has not.
 */

/* The counter-checks. `without` names the one that is played; 0 plays the design. */
/* Rule 8: the legs that stay have passed a write and a flush during the halt. */
#define PROVE_SURVIVORS 1
/* Rule 8: a leg that was pulled does not stay, as its cache may be lost. */
#define AVOID_PULLED_LEGS 2
#define KEEPS(rule) (without != rule)

#include "settings.pml"

#define BIT(leg) (1 << (leg))
#define ALL 7
#define LOWEST(legs) ((legs) & -(legs))

/* ---- The disks. Each variable is a set of legs. */

byte working = ALL, dead, hasAll = ALL;
/* An acknowledged write is only in the caches. */
bit isUnsynced;
byte issued, faults;
/* For the promise only: legs that were dead when the halt began. */
byte deadBefore;

/* ---- What the daemons know */

byte complete = ALL;
/* Legs that have failed I/O of the live table. */
byte failed;
/* Legs that have left the system. Their caches may be lost, and the live table cannot reach them again. */
byte pulled;
/* Legs that have passed a write and a flush during this halt. */
byte proven;
bit isHalted;

/* ---- The promises. Each has a name of its own, which the verifier prints. */

hidden byte deadLegKept, completeLegLacksWrite;

#define STEP(guard) :: d_step { (guard) ->
#define FAILING (complete & (~working | pulled))

inline keep(survivors) {
  /* A leg may die after its proof. No daemon can prevent that. */
  deadLegKept = !(survivors & ~deadBefore) && (complete & hasAll & ~dead) != 0;
  assert(!deadLegKept);
  completeLegLacksWrite = !(survivors & hasAll) && (complete & hasAll & ~dead) != 0;
  assert(!completeLegLacksWrite);
  complete = survivors; failed = 0; proven = 0; deadBefore = 0; isHalted = 0
}

hidden byte chosen;
#define CANDIDATES (KEEPS(AVOID_PULLED_LEGS) -> (proven & ~pulled) : proven)

proctype mirror() {
end: do
  STEP(!isHalted && FAILING) failed = failed | FAILING }
  STEP(!isHalted && !failed && !FAILING && issued < writesMax)
    issued++; isUnsynced = 1; hasAll = hasAll & complete }
  STEP(!isHalted && !failed && !FAILING && isUnsynced) isUnsynced = 0 }
  STEP(!isHalted && failed) isHalted = 1; deadBefore = dead }

  /* Proven legs that have not failed stay. If all have failed, the first of them that works again stays. */
  STEP(isHalted && CANDIDATES && KEEPS(PROVE_SURVIVORS))
    chosen = ((CANDIDATES & ~failed) -> (CANDIDATES & ~failed) : LOWEST(CANDIDATES));
    keep(chosen) }
  STEP(isHalted && (complete & ~failed & ~pulled) && !KEEPS(PROVE_SURVIVORS))
    chosen = complete & ~failed & ~pulled;
    keep(chosen) }
  od
}

proctype leg(byte l) {
end: do
  /* It loses its paths, is pulled, or dies. */
  STEP(faults < faultsMax && (working & BIT(l))) faults++; working = working & ~BIT(l) }
  STEP(faults < faultsMax && !(dead & BIT(l)))
    faults++; working = working & ~BIT(l); pulled = pulled | BIT(l);
    if :: isUnsynced -> hasAll = hasAll & ~BIT(l) :: else fi }
  STEP(faults < faultsMax && !(dead & BIT(l))) faults++; working = working & ~BIT(l); dead = dead | BIT(l) }
  STEP(!((working | dead) & BIT(l))) working = working | BIT(l) }

  STEP(isHalted && (complete & working & ~proven & BIT(l))) proven = proven | BIT(l) }
  /* A stale leg that works is rebuilt. writes.pml has the steps of that. */
  STEP(!isHalted && !failed && !FAILING && (working & ~complete & BIT(l)))
    hasAll = ((hasAll & LOWEST(complete)) -> (hasAll | BIT(l)) : (hasAll & ~BIT(l)));
    complete = complete | BIT(l); pulled = pulled & ~BIT(l); isUnsynced = 0 }
  od
}

init {
  atomic { readSettings(); run mirror(); run leg(0); run leg(1); run leg(2) }
}
