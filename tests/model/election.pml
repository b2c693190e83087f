/* A model of the directory's leader election (grid/directory/internal/election/election.h) for Spin.
 * It checks that there are never two leaders. tests/model/run runs it.
 *
 * Two leaders are two members, so members 0 and 1 are the candidates. All N members vote. The
 * configuration goes through three lists. Each change adds or removes one member, and each candidate
 * takes it over when it likes. Votes are requested, lost and released in any order, and members
 * restart. Other members' reports are left out, because they only add conditions for a candidate.
 *
 * Time is reduced to order. The model assumes what the lengths of a vote provide:
 *   - a candidate stops relying on a vote before its voter gives it to another one;
 *   - a restarted voter is settled only when no candidate relies on its earlier votes;
 *   - a report does not outlast a vote.
 *
 * The limit of the manual is in MAY_MISS: a candidate may miss the other one, unless their lists differ
 * by more than one voter. A node of another cluster counts as missed. With REFUSALS, a member may also
 * refuse to report while its list is far from the candidate's, if it is near that of the last leader.
 *
 * Each NO_ macro takes one rule out. */
#ifndef N
#define N 3
#endif
#ifndef RESTARTS
#define RESTARTS 2
#endif
#ifndef RELOADS
#define RELOADS 1  /* 0: each candidate keeps one of the three lists */
#endif
#if defined(NO_FOLLOWED_LIST) || defined(NO_BLOCKING_REFUSAL)
#define REFUSALS
#endif
#define ALL ((1 << N) - 1)
#define BIT(v) (1 << (v))
#define COUNT(m) (((m) & 1) + ((m) >> 1 & 1) + ((m) >> 2 & 1) + ((m) >> 3 & 1) + ((m) >> 4 & 1))
#define MAJORITY(votes, list) (2 * COUNT((votes) & (list)) > COUNT(list))
#define FAR(a, b) (COUNT((a) ^ (b)) > 1)
#define OWN(c) lists[version[c]]
#define STANDS(c) ((OWN(c) & BIT(c)) != 0 || leads[c])
#define MEMBER(v) (((lists[0] | lists[1] | lists[2] | 3) & BIT(v)) != 0)
/* After a reload, a leader's term rests on the votes of its former list until they expire. */
#define APART (FAR(OWN(0), OWN(1)) || FAR(basis[0], OWN(1)) && leads[0] || FAR(basis[1], OWN(0)) && leads[1])

byte lists[3];    /* sets of voters */
byte version[2];  /* of each candidate's list */
byte given[2];    /* the voters whose present vote is for the candidate */
byte relied[2];   /* the votes that the candidate holds; some may be from before a restart */
byte counted[2];  /* those of them that count */
byte since[2];    /* the candidates that have voted for it since its newest fresh vote */
byte fresh;       /* the voters that are not settled */
bool leads[2];
byte basis[2];
mtype = {unknown, silent, follower, leader, refused};
mtype report[2] = unknown;  /* what the candidate knows of the other one */
byte reported[2];           /* and that one's list */
byte restarts;
byte followed[2];           /* the list of the last leader that the candidate knew; 0: none */

inline Forget(c) { report[c] = unknown; reported[c] = 0 }
/* Without a fresh vote, `since` has no effect. */
inline Tidy(c) { since[c] = (counted[c] == relied[c] && (fresh & given[c]) == 0 -> 0 : since[c]) }
inline CheckTerm(c) {
  if
  :: leads[c] && MAJORITY(counted[c], OWN(c)) -> basis[c] = OWN(c)
  :: leads[c] && !MAJORITY(counted[c], OWN(c)) && !MAJORITY(counted[c], basis[c]) -> leads[c] = false; basis[c] = 0
  :: else
  fi
}
inline Drop(c, votes) {
  relied[c] = relied[c] & ~(votes);
  counted[c] = counted[c] & ~(votes);
  since[c] = since[c] & ~(votes);
  Tidy(c);
  CheckTerm(c)
}
/* The limit also covers the round after a change. */
inline AfterChange() {
  if :: APART && (report[0] == silent || report[0] == refused) -> Forget(0) :: else fi;
  if :: APART && (report[1] == silent || report[1] == refused) -> Forget(1) :: else fi
}

inline Vote(c, v) {
  STANDS(c) && MEMBER(v) &&
#ifndef NO_ONE_VOTE
  (given[1 - c] & BIT(v)) == 0 &&
#endif
  /* A candidate has its own vote before it asks for others. */
  (v == c || (given[c] & BIT(c)) != 0) ->
  if
#ifndef NO_SECOND_ROUND
  :: (fresh & ~given[c] & BIT(v)) != 0 -> since[c] = BIT(v) & 3
#endif
  :: else -> since[c] = (since[c] | BIT(v)) & 3
  fi;
  given[c] = given[c] | BIT(v);
  relied[c] = relied[c] | BIT(v);
#ifdef NO_SECOND_ROUND
  since[c] = relied[c] & 3;
#endif
#ifdef NO_FRESH
  counted[c] = relied[c];
#else
  counted[c] = counted[c] | (BIT(v) & ~fresh);
#endif
  /* The code needs the votes of all members, of which those of the two candidates matter. The
   * candidate then counts its fresh votes, and confirms their voters, which settles them. */
  if
#ifdef NO_UNANIMITY_OF_MEMBERS
  :: ((since[c] | ~OWN(c)) & 3) == 3 ->
#else
  :: since[c] == 3 ->
#endif
     counted[c] = relied[c];
     fresh = fresh & ~given[c]
  :: else
  fi;
  Tidy(c);
  CheckTerm(c)
}

inline Win(c) {
  (!leads[c] && (OWN(c) & BIT(c)) != 0 && (given[c] & BIT(c)) != 0 && MAJORITY(counted[c], OWN(c))
#ifndef NO_ASKING
  && report[c] != unknown
#endif
#ifndef NO_FOLLOWING
  && report[c] != leader
#endif
#ifndef NO_EVERY_LIST
  && (reported[c] == 0 || MAJORITY(counted[c], reported[c]))
#endif
#ifndef NO_BLOCKING_REFUSAL
  && (report[c] != refused || followed[c] != 0)
#endif
#ifndef NO_FOLLOWED_LIST
  && (report[c] != refused || followed[c] == 0 || MAJORITY(counted[c], followed[c]))
#endif
  ) -> leads[c] = true;
  basis[c] = OWN(c);
  Forget(c);
  assert(!leads[1 - (c)])
}

#ifdef NO_LIMIT
#define MAY_MISS true
#else
#define MAY_MISS (!APART)
#endif

#define NEAR_FOLLOWED(c) (!FAR(followed[c], OWN(1 - (c))) && !(leads[1 - (c)] && FAR(followed[c], basis[1 - (c)])))

/* What candidate c does by itself. */
inline Own(c) {
  if
  :: d_step { STANDS(c) && !leads[c] -> report[c] = (leads[1 - (c)] -> leader : follower); reported[c] = OWN(1 - c) }
  :: d_step { STANDS(c) && !leads[c] && MAY_MISS -> report[c] = silent; reported[c] = 0 }
#ifdef REFUSALS
  :: d_step { leads[1 - (c)] && report[c] != refused -> followed[c] = basis[1 - (c)] }
  :: d_step { STANDS(c) && !leads[c] && (followed[c] == 0 || NEAR_FOLLOWED(c)) -> report[c] = refused; reported[c] = 0 }
#endif
  :: d_step { Win(c) }
  :: d_step { relied[c] != 0 -> given[c] = 0; Drop(c, ALL) }  /* it withdraws */
  :: d_step {
       RELOADS && version[c] < 2 -> version[c]++; CheckTerm(c); AfterChange();
#ifndef NO_ASKING_AGAIN
       if :: report[c] != silent -> Forget(c) :: else fi;
#endif
       /* A list that both have left no longer matters, so histories that differ only there are one. */
       if :: version[0] > 0 && version[1] > 0 -> lists[0] = 0 :: else fi;
       if :: version[0] > 1 && version[1] > 1 -> lists[1] = 0 :: else fi
     }
  fi
}

/* What happens between candidate c and voter v. */
inline Steps(c, v) {
  if
  :: d_step { Vote(c, v) }
  /* A vote expires. A candidate's own vote lasts until it withdraws. */
  :: d_step {
       (relied[c] & BIT(v)) != 0 && v != c ->
       given[c] = given[c] & ~BIT(v); Drop(c, BIT(v)); Forget(0); Forget(1)
     }
  /* The voter restarts. */
  :: d_step {
       c == 0 && restarts < RESTARTS && MEMBER(v) ->
       restarts++;
       fresh = fresh | BIT(v);
       given[0] = given[0] & ~BIT(v);
       given[1] = given[1] & ~BIT(v);
       if :: v < 2 -> given[v % 2] = 0; Drop(v % 2, ALL); Forget(v % 2) :: else fi
     }
  /* The voter settles by itself. */
  :: d_step {
       c == 0 && (fresh & BIT(v)) != 0 ->
       fresh = fresh & ~BIT(v);
       Drop(0, BIT(v) & ~given[0]); Drop(1, BIT(v) & ~given[1]); Forget(0); Forget(1)
     }
  fi
}

inline Change(from, to) {
  select(v : 0 .. N - 1);
  to = from ^ BIT(v)
}
/* DefaultVoters: of one or two members only one votes. Either may sort first. */
inline Voters(all, voters) {
  if
  :: voters = all  /* named voters, or three members and more */
  :: COUNT(all) == 2 -> select(v : 0 .. N - 1); (all & BIT(v)) != 0; voters = BIT(v)
  fi
}

init {
  byte c, v, m0, m1, m2;
  atomic {
    /* Members 2 and up are interchangeable, so they enter the first list in order. */
    select(c : 0 .. 3);
    select(v : 2 .. N);
    m0 = c | (((1 << v) - 1) & ~3);
    Change(m0, m1);
    Change(m1, m2);
    m0 != 0 && m1 != 0 && m2 != 0;
    Voters(m0, lists[0]);
    Voters(m1, lists[1]);
    Voters(m2, lists[2]);
#if !RELOADS
    select(c : 0 .. 2);
    select(v : 0 .. 2);
    m0 = lists[c]; lists[1] = lists[v]; lists[0] = m0; lists[2] = 0;
    version[1] = 1;
#endif
    c = 0; v = 0; m0 = 0; m1 = 0; m2 = 0
  }
  do
  :: Steps(0, 0) :: Steps(0, 1) :: Steps(0, 2) :: Steps(1, 0) :: Steps(1, 1) :: Steps(1, 2)
#if N > 3
  :: Steps(0, 3) :: Steps(1, 3)
#endif
#if N > 4
  :: Steps(0, 4) :: Steps(1, 4)
#endif
  :: Own(0) :: Own(1)
  od
}
