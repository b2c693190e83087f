// LinkOwner: the events of a Link that its Peer receives.
#ifndef GRID_GRID_RUNTIME_LINK_LINK_OWNER_H_
#define GRID_GRID_RUNTIME_LINK_LINK_OWNER_H_

#include <string_view>

#include "absl/status/status.h"

namespace grid {

class Link;

namespace internal {
// The causes of OnLinkDown that change what happens next. They are labels of a public counter too.
inline constexpr std::string_view kClosePeerClosed = "close-peer-closed";
inline constexpr std::string_view kClosePeerReplaced = "close-peer-replaced";
inline constexpr std::string_view kCloseReplaced = "close-replaced";
inline constexpr std::string_view kCloseRevoked = "close-revoked";
inline constexpr std::string_view kCloseWriteStall = "close-write-stall";
}  // namespace internal

// Called on the loop's thread. Outlives the link.
class LinkOwner {
 public:
  // Every call has ended. `why`: for the log. `cause`: label of the counter, "close-ping-timeout".
  virtual void OnLinkDown(Link& link, const absl::Status& why, std::string_view cause) = 0;
  // After Drain: no call of the peer's runs any more, and every response has been written.
  virtual void OnLinkDrained(Link& link) = 0;
  // The peer has sent the notice of a drain. `known`: it had refused some new calls before.
  virtual void OnPeerDraining(Link& link, bool known) = 0;

 protected:
  ~LinkOwner() = default;
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_LINK_OWNER_H_
