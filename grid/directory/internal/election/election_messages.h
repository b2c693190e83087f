// The request and the response of the directory's leader election (election.h), as they are sent.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_ELECTION_ELECTION_MESSAGES_H_
#define GRID_GRID_DIRECTORY_INTERNAL_ELECTION_ELECTION_MESSAGES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "serialization/messagepack.h"

namespace grid::internal {

// What a leader that stops in good order leaves to its successor.
struct Handover {
  uint64_t incarnation = 0;               // of that leader; 0: there is no handover
  std::vector<std::string> holders = {};  // all members that may still hold names
  MSGPACK_DEFINE_MAP(incarnation, holders);
};

// The process that runs under a member's name, as far as the sender knows.
struct KnownProcess {
  std::string member = {};
  uint64_t id = 0, lock = 0;  // ProcessId
  bool admitted = false;      // it has had a session
  bool left = false;          // it has stopped in good order
  MSGPACK_DEFINE_MAP(member, id, lock, admitted, left);
};

// A length of lease that a leader may have granted recently.
struct RunningLease {
  uint32_t lease_ms = 0;
  uint32_t left_ms = 0;  // until the last such lease has expired
  MSGPACK_DEFINE_MAP(lease_ms, left_ms);
};

struct VoteRequest {
  std::vector<std::string> voters = {};  // the sender's list
  bool wanted = false;                   // false: the sender needs no vote, or releases it
  bool open = false;                     // members that the receiver does not list may hold names
  bool leaving = false;                  // the sender is stopping
  uint64_t epochs = 0;                   // no epoch above this has been issued
  bool leads = false;
  uint64_t members = 0;  // a hash of the sender's member list
  // The receiver's incarnation, once no candidate can rely on a vote of its earlier incarnations.
  uint64_t confirmed = 0;
  Handover handover = {};
  KnownProcess process = {};  // the sender
  uint64_t cluster = 0;       // the id of its cluster; 0: it has none
  uint32_t vote_ms = 0;       // how long the vote must last; 0: kLongestVote
  uint32_t lease_ms = 0;      // that the sender grants as the leader
  MSGPACK_DEFINE_MAP(MSGPACK_NVP("hosts", voters), wanted, open, leaving, epochs, leads, members,
                     confirmed, handover, process, cluster, vote_ms, lease_ms);
};

struct VoteResponse {
  bool granted = false;
  bool fresh = false;  // the responder has just started, and may have voted before
  bool able = false;   // the responder could be elected itself
  bool open = false;   // a new leader must wait for a whole lease
  uint64_t epochs = 0;
  std::string member = {};  // the responder's name
  uint64_t incarnation = 0;
  std::vector<std::string> voters = {};  // the responder's list; empty: it never votes or stands
  uint64_t members = 0;                  // as in the request; 0: unknown
  std::string vote = {};                 // the member that has the responder's vote
  bool leads = false;
  bool leaving = false;
  bool stranger = false;  // the request has not come over the connection of a member
  Handover handover = {};
  KnownProcess process = {};  // the responder
  uint64_t cluster = 0;
  bool unlisted = false;                     // the responder does not list the sender
  std::vector<std::string> followed = {};    // the voters of the last leader that it has followed
  bool replaced = false;                     // a member's earlier process may still hold names
  std::vector<KnownProcess> processes = {};  // with a vote for a candidate: those of all members
  std::vector<RunningLease> leases = {};
  MSGPACK_DEFINE_MAP(MSGPACK_NVP("promised", granted), fresh, able, open, epochs, member,
                     incarnation, voters, members, vote, leads, leaving, stranger, handover,
                     process, cluster, unlisted, followed, replaced, processes, leases);
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_ELECTION_ELECTION_MESSAGES_H_
