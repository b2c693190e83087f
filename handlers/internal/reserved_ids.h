// The ids of all handlers that the library and its programs serve themselves. They are part of the
// protocol (grid/docs/internals/protocol.md), so an id never changes its meaning.
#ifndef GRID_HANDLERS_INTERNAL_RESERVED_IDS_H_
#define GRID_HANDLERS_INTERNAL_RESERVED_IDS_H_

#include "handlers/handler_id.h"

namespace grid::internal::reserved {

constexpr HandlerId Own(int value) { return {value, OfLibrary()}; }

inline constexpr HandlerId kRenewLease = Own(224);    // renew a lease
inline constexpr HandlerId kRegisterName = Own(225);  // register a name
inline constexpr HandlerId kUpdateName = Own(226);    // change its attributes
inline constexpr HandlerId kReleaseName = Own(227);   // release it
inline constexpr HandlerId kEndLease = Own(228);      // end a lease
inline constexpr HandlerId kWatchNames = Own(229);    // watch names, or look them up
inline constexpr HandlerId kFlushNames = Own(230);    // revoke all names
inline constexpr HandlerId kDeliver = Own(231);       // a message to one actor
inline constexpr HandlerId kStartActor = Own(232);
inline constexpr HandlerId kStopActor = Own(233);
inline constexpr HandlerId kDeliverMany = Own(234);  // a message to several actors
inline constexpr HandlerId kDrainMember = Own(235);
inline constexpr HandlerId kReregisterNames = Own(237);  // after a failover
inline constexpr HandlerId kDescribeCluster = Own(238);  // describe the cluster, or join it
inline constexpr HandlerId kTopicStream = Own(239);      // the messages of one publisher
inline constexpr HandlerId kVote = Own(240);             // vote, or name the leader
inline constexpr HandlerId kGossip = Own(241);
inline constexpr HandlerId kProbeMember = Own(242);
inline constexpr HandlerId kListMember = Own(243);     // add or remove a member
inline constexpr HandlerId kClusterReport = Own(244);  // members and shared values
inline constexpr HandlerId kSubscribe = Own(245);      // receive a topic as a client
inline constexpr HandlerId kMemberReports = Own(246);
inline constexpr HandlerId kTraceCalls = Own(247);
inline constexpr HandlerId kOperate = Own(248);  // any operation of gridnode
inline constexpr HandlerId kReload = Own(249);   // gridnode's settings
inline constexpr HandlerId kListHandlers = Own(250);
inline constexpr HandlerId kConnections = Own(251);  // list connections, or close one
inline constexpr HandlerId kForward = Own(252);      // a request that a member makes for its client
inline constexpr HandlerId kConfirmNames = Own(253);  // publishers know of new subscriptions

constexpr bool Contains(HandlerId id) {
  return id.value() >= kRenewLease.value() && id.value() <= kConfirmNames.value();
}

// The subroutes of these handlers.
inline constexpr char kLostActorsSubroute[] = "lost";  // of kStartActor

}  // namespace grid::internal::reserved

#endif  // GRID_HANDLERS_INTERNAL_RESERVED_IDS_H_
