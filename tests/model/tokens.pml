/* A model of how a new directory leader waits for the holders of names, for Spin. It checks that a
 * name is never granted while an earlier lease token for it is valid. tests/model/run runs it.
 *
 * election.pml shows that there is one leader at a time, so an election is one step here. One member,
 * the holder, is not a voter. Two changes first add it to the voters' member lists and then remove it.
 * Each voter takes them over when it likes, by a reload or a restart.
 *
 * The limit of the manual is in the restart: within one lease only a minority restarts.
 *
 * Each NO_ macro takes one rule out. */
#ifndef N
#define N 3
#endif
#define ALL ((1 << N) - 1)
#define BIT(v) (1 << (v))
#define COUNT(m) (((m) & 1) + ((m) >> 1 & 1) + ((m) >> 2 & 1) + ((m) >> 3 & 1) + ((m) >> 4 & 1))
#define MAJORITY(m) (2 * COUNT(m) > N)
#define NONE 2
/* The voters whose list differs from that of c. */
#define DIFFERING(c) ((lists & BIT(c)) != 0 -> ALL & ~lists : lists)

byte leader = NONE;  /* member 0 or 1 */
byte lists;          /* the voters that list the holder */
byte removed;        /* those that have listed it and no longer do */
byte added;          /* those that began to list it within the last lease */
byte unsure;         /* those that say that a new leader must wait for a whole lease */
byte restarted;      /* within the last lease */
byte votes;          /* the majority behind the leader */
bool told;           /* that majority knows that an unlisted member has a session */
byte handover;       /* the voters that have a handover that does not list the holder */
bool token;          /* the holder's lease token is valid */
bool known;          /* the leader's table has the holder's name */
mtype = {lease, members, over};
mtype wait = over;   /* what the leader waits for */

inline Round(c, quorum, open) {
  votes = quorum;
  told = open;
  unsure = unsure | (open -> quorum : quorum & DIFFERING(c));
  if :: (quorum & DIFFERING(c)) != 0 -> unsure = unsure | BIT(c) :: else fi;
#ifndef NO_HANDOVER_ONCE
  handover = handover & ~quorum;
#endif
}
inline EndTerm() { leader = NONE; votes = 0; told = false; known = false; wait = over }
inline NextList(v) {
  if
  :: (lists & BIT(v)) != 0 -> lists = lists & ~BIT(v); removed = removed | BIT(v)
  :: ((lists | removed) & BIT(v)) == 0 -> lists = lists | BIT(v)
  fi
}

/* Symmetry reduction. The two candidates are interchangeable, and so are the other voters. A step that
 * changes a voter ends by sorting both groups, so that states that differ only in the voters' numbers
 * are stored once. KEY and Sort must cover every variable that refers to a voter. */
#define OF(m, v) ((m) >> (v) & 1)
#define KEY(v) ((leader != NONE && leader == (v)) << 7 | OF(lists, v) << 6 | OF(removed, v) << 5 | \
  OF(added, v) << 4 | OF(unsure, v) << 3 | OF(restarted, v) << 2 | OF(votes, v) << 1 | OF(handover, v))
#define SWAP(m, v) m = m ^ (OF(m, v) ^ OF(m, v + 1)) * (3 << v)
/* Orders the voters v and v + 1. */
inline Sort(v) {
  if
  :: v + 1 < N && KEY(v) < KEY(v + 1) ->
     SWAP(lists, v); SWAP(removed, v); SWAP(added, v); SWAP(unsure, v);
     SWAP(restarted, v); SWAP(votes, v); SWAP(handover, v);
     leader = (v == 0 && leader == 1 -> 0 : leader)
  :: else
  fi
}
inline SortVoters() { d_step { Sort(0); Sort(2); Sort(3); Sort(2) } }

init {
  byte c, set;
  bool handed;
  do
  :: atomic {
       leader == NONE ->
       select(c : 0 .. 1);
       select(set : 1 .. ALL);
       if
       :: MAJORITY(set) && (set & BIT(c)) != 0 ->
#ifdef NO_HANDOVER_MAJORITY
          handed = (handover & set) != 0;
#else
          handed = MAJORITY(handover & set);
#endif
          Round(c, set, false);
          leader = c;
          if
          :: handed -> wait = over
#ifndef NO_WHOLE_LEASE
          :: !handed && (unsure & set) != 0 -> wait = lease
#endif
          :: else -> wait = members
          fi
       :: else
       fi;
       c = 0; set = 0; handed = false;
       SortVoters()
     }
  :: atomic {
       leader != NONE ->
       select(set : 1 .. ALL);
       if
       :: MAJORITY(set) && (set & BIT(leader)) != 0 -> if :: Round(leader, set, false) :: Round(leader, set, true) fi
       :: else
       fi;
       set = 0;
       SortVoters()
     }
  /* All listed members have re-registered. Each has reported its lists before. */
  :: atomic {
       (leader != NONE && wait == members && ((lists & BIT(leader)) == 0 || known || !token)
#if !defined(NO_LATE_REPORTS) && !defined(NO_WHOLE_LEASE)
       && unsure == 0 && DIFFERING(leader) == 0
#endif
       ) -> wait = over
     }
  /* The holder re-registers the name, or gets it. */
  :: atomic {
       (leader != NONE && votes != 0 && (token && wait != over || wait == over)
#ifndef NO_ANNOUNCEMENT
       && (told || (lists & ~added & BIT(leader)) != 0)
#endif
       ) -> token = true; known = true
     }
  /* Another member gets the name. */
  :: atomic { leader != NONE && wait == over && !known -> assert(!token) }
  :: atomic { leader != NONE -> EndTerm(); SortVoters() }
  /* The leader stops in good order. Some of the voters that vote for it get the handover. */
  :: atomic {
       leader != NONE && wait == over && !known && votes != 0 ->
       select(set : 0 .. ALL);
       handover = handover | (set & votes);
       set = 0;
       EndTerm();
       SortVoters()
     }
  :: atomic {
       select(c : 0 .. N - 1);
       if
       :: (removed & BIT(c)) == 0 -> NextList(c); unsure = unsure | BIT(c); added = added | (lists & BIT(c) & 3)
       :: !MAJORITY(restarted | BIT(c)) ->
          restarted = restarted | BIT(c);
          unsure = unsure & ~BIT(c); added = added & ~BIT(c); handover = handover & ~BIT(c);
          if :: NextList(c) :: skip fi;
          if :: leader == c -> EndTerm() :: else fi
       :: else
       fi;
       c = 0;
       SortVoters()
     }
  /* A lease passes without a renewal. */
  :: atomic {
       token = false; known = false; wait = over; unsure = 0; added = 0; restarted = 0; votes = 0; told = false;
       SortVoters()
     }
  od
}
