/* A model of members with different leases, for Spin. It checks that a name is never granted while an
 * earlier lease token for it is valid. tests/model/run runs it.
 *
 * An election is one step, as in tokens.pml, and so is a round of votes with a grant. Times are the
 * ticks that are left. Each voter has the short or the long lease, and may restart with the other one.
 * The holder has the long lease, and no margin.
 *
 * The limit of the manual is in the restart: while a long lease runs, every majority has a voter that
 * has been in contact with its leader, directly or through others, and has not restarted since.
 *
 * Each NO_ macro takes one rule out. */
#ifndef N
#define N 3
#endif
#define SHORT 1
#define LONG 3
#define NONE N
#define ALL ((1 << N) - 1)
#define BIT(v) (1 << (v))
#define COUNT(m) (((m) & 1) + ((m) >> 1 & 1) + ((m) >> 2 & 1) + ((m) >> 3 & 1) + ((m) >> 4 & 1))
#define MAJORITY(m) (2 * COUNT(m) > N)
#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define TICK(t) t = (t > 0 -> t - 1 : 0)
#define LEASE(v) ((longer & BIT(v)) != 0 -> LONG : SHORT)

byte leader = NONE;
byte longer;         /* the voters with the long lease */
byte record[N];      /* how long each voter thinks that a long lease may run */
byte contact = ALL;  /* for the limit only: the voters that have had that contact */
byte earlier;        /* how long the leader allows for the leases of earlier leaders */
bool waits;          /* it has yet to learn what the holder holds */
byte session;        /* of the holder, in the leader's table */
byte lease;          /* that the holder counts with */
bool holds;          /* the holder has a valid lease token */

inline EndTerm() { leader = NONE; earlier = 0; waits = false; session = 0 }

init {
  byte v, w, set;
  do
  /* A new leader gets the records of its voters. */
  :: atomic {
       leader == NONE ->
       select(v : 0 .. N - 1);
       select(set : 1 .. ALL);
       if
       :: MAJORITY(set) && (set & BIT(v)) != 0 ->
          leader = v; waits = true; earlier = LEASE(v);
#ifndef NO_LONGEST_LEASE
          for (w : 0 .. N - 1) { earlier = ((set & BIT(w)) != 0 -> MAX(earlier, record[w]) : earlier) }
#endif
       :: else
       fi;
       v = 0; w = 0; set = 0
     }
  /* The holder renews its session. */
  :: atomic {
       leader != NONE ->
       select(set : 1 .. ALL);
       if
       :: MAJORITY(set) && (set & BIT(leader)) != 0 ->
          if
          :: LEASE(leader) == LONG ->
             contact = set;
             for (w : 0 .. N - 1) { record[w] = ((set & BIT(w)) != 0 -> LONG : record[w]) }
          :: else
          fi;
#ifdef NO_LONGER_SESSION
          session = LEASE(leader);
#else
          session = MAX(LEASE(leader), earlier);
#endif
          if
          :: waits = waits && holds  /* the grant is lost */
#ifdef NO_STATED_LEASE
          :: waits = false; lease = LONG
#else
          :: waits = false; lease = LEASE(leader)
#endif
          fi
       :: else
       fi;
       w = 0; set = 0
     }
  /* The holder gets the name. */
  :: atomic { !waits && session > 0 && lease > 0 -> holds = true }
  /* Another member gets the name. */
  :: atomic { leader != NONE && !waits && session == 0 -> assert(!holds) }
  /* Voter v gets a response from voter w. */
  :: atomic {
       select(v : 0 .. N - 1);
       select(w : 0 .. N - 1);
       contact = contact | ((contact & BIT(w)) != 0 -> BIT(v) : 0);
#ifndef NO_COPIED_RECORDS
       record[v] = MAX(record[v], record[w]);
#endif
       v = 0; w = 0
     }
  /* A voter restarts. */
  :: atomic {
       select(v : 0 .. N - 1);
       if
#ifdef NO_LIMIT
       :: true ->
#else
       :: lease <= SHORT || !MAJORITY(ALL & ~contact | BIT(v)) ->
#endif
          record[v] = 0; contact = contact & ~BIT(v);
          if :: longer = longer ^ BIT(v) :: skip fi;
          if :: leader == v -> EndTerm() :: else fi
       :: else
       fi;
       v = 0
     }
  :: atomic { leader != NONE -> EndTerm() }
  :: atomic {
       for (w : 0 .. N - 1) { TICK(record[w]) }
       TICK(earlier); TICK(session); TICK(lease);
       waits = waits && earlier > 0; holds = holds && lease > 0; w = 0
     }
  od
}
