// The ids of all handlers that the library and its programs serve themselves. They are part of the
// protocol (grid/docs/protocol.md), so an id never changes its meaning.
#ifndef GRID_HANDLERS_INTERNAL_RESERVED_IDS_H_
#define GRID_HANDLERS_INTERNAL_RESERVED_IDS_H_

#include "handlers/handler_id.h"

namespace grid::internal::reserved {

inline constexpr HandlerId kRenewLease{224};    // renew a lease
inline constexpr HandlerId kRegisterName{225};  // register a name
inline constexpr HandlerId kUpdateName{226};    // change its attributes
inline constexpr HandlerId kReleaseName{227};   // release it
inline constexpr HandlerId kEndLease{228};      // end a lease
inline constexpr HandlerId kWatchNames{229};    // watch names, or look them up
inline constexpr HandlerId kFlushNames{230};    // revoke all names
inline constexpr HandlerId kDeliver{231};       // a message to one actor
inline constexpr HandlerId kStartActor{232};
inline constexpr HandlerId kStopActor{233};
inline constexpr HandlerId kDeliverMany{234};  // a message to several actors
inline constexpr HandlerId kDrainMember{235};
inline constexpr HandlerId kStartIsolated{236};    // start an actor in a process of its own
inline constexpr HandlerId kReregisterNames{237};  // after a failover
inline constexpr HandlerId kDescribeCluster{238};  // describe the cluster, or join it
inline constexpr HandlerId kTopicStream{239};      // the messages of one publisher
inline constexpr HandlerId kVote{240};             // vote, or name the leader
inline constexpr HandlerId kGossip{241};
inline constexpr HandlerId kProbeMember{242};
inline constexpr HandlerId kListMember{243};     // add or remove a member
inline constexpr HandlerId kClusterReport{244};  // members and shared values
inline constexpr HandlerId kSubscribe{245};      // receive a topic as a client
inline constexpr HandlerId kMemberReports{246};
inline constexpr HandlerId kTraceCalls{247};
inline constexpr HandlerId kOperate{248};  // any operation of gridnode
inline constexpr HandlerId kReload{249};   // gridnode's settings
inline constexpr HandlerId kListHandlers{250};
inline constexpr HandlerId kConnections{251};  // list connections, or close one

}  // namespace grid::internal::reserved

#endif  // GRID_HANDLERS_INTERNAL_RESERVED_IDS_H_
