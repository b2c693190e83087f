/* A model of a member that is replaced under its name, for Spin. Its earlier process may have ended, or
 * may be cut off and still hold a name and the votes of a leader. The model checks that the name is
 * never granted while that process's lease token is valid, and that its successor never leads beside
 * it. tests/model/run runs it.
 *
 * An election is one step, as in tokens.pml. The limit of the manual is in the restart: a majority of
 * the voters still remembers the earlier process.
 *
 * Each NO_ macro takes one rule out. */
#ifndef N
#define N 3
#endif
#define ALL ((1 << N) - 1)
#define BIT(v) (1 << (v))
#define COUNT(m) (((m) & 1) + ((m) >> 1 & 1) + ((m) >> 2 & 1) + ((m) >> 3 & 1) + ((m) >> 4 & 1))
#define MAJORITY(m) (2 * COUNT(m) > N)

bool token = true;     /* the earlier process has a valid lease token */
bool relies = true;    /* it relies on votes */
bool proof;            /* it has ended, and its successor holds its lock */
bool successor;        /* runs */
bool session = true;   /* the leader's table has the earlier process's session */
bool grace;            /* a new leader waits for the members */
bool whole_lease;      /* and does so for a whole lease */
byte leader;
byte remember = ALL;   /* the voters that know the earlier process */

init {
  byte v, set;
  do
  :: !successor -> successor = true
  :: atomic { !successor -> successor = true; proof = true; token = false; relies = false }
  /* The successor asks for the votes that are held under its name. */
  :: atomic {
       (successor
#ifndef NO_VOTE_FOR_A_PROCESS
       && (proof || !relies)
#endif
       ) -> assert(!relies)
     }
  /* The successor asks for a session, and says that it holds nothing. */
  :: atomic {
       (successor
#ifndef NO_PROOF
       && (proof || !session)
#endif
       ) ->
       session = false;
#ifndef NO_WAIT_FOR_A_PREDECESSOR
       whole_lease = whole_lease || !proof && (remember & BIT(leader)) != 0;
#endif
       grace = grace && whole_lease
     }
  /* A new leader gets the memories of its voters with their votes. */
  :: atomic {
       select(v : 0 .. N - 1);
       select(set : 1 .. ALL);
       if
       :: MAJORITY(set) && (set & BIT(v)) != 0 ->
          leader = v; relies = false; session = false; grace = true; whole_lease = false;
#ifndef NO_MEMORY_OF_VOTERS
          remember = remember | ((remember & set) != 0 -> BIT(v) : 0)
#endif
       :: else
       fi;
       v = 0; set = 0
     }
  /* A voter other than the leader restarts. */
  :: atomic {
       select(v : 0 .. N - 1);
       if :: v != leader && MAJORITY(remember & ~BIT(v)) -> remember = remember & ~BIT(v) :: else fi;
       v = 0
     }
  /* Another member gets the name. */
  :: atomic { !grace && !session -> assert(!token) }
  /* A lease passes without a renewal. */
  :: atomic { token = false; relies = false; session = false; grace = false }
  od
}
