// The extension `identity` (grid/docs/internals/protocol.md): what the two ends of a handshake state about
// themselves under the key Node, and what a cluster adds to the checks of a Manager.
#ifndef GRID_GRID_RUNTIME_MANAGER_INTRODUCTION_H_
#define GRID_GRID_RUNTIME_MANAGER_INTRODUCTION_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "serialization/messagepack.h"

namespace grid::internal {

struct DialerIntroduction {
  std::string dialed = {};  // the name that was dialed
  bool exact = false;       // that name is a node's own, so no other node may accept
  std::string cluster = {};
  uint64_t number = 0;   // identifies this connection; never 0
  bool reverse = false;  // by the protocol's rule, the acceptor is the one that dials
  uint64_t lost = 0;     // with `reverse`: the last connection that the dialer had
  bool only = false;     // the dialer has no connection to the acceptor under another name
  MSGPACK_DEFINE_MAP(dialed, exact, cluster, number, reverse, lost, only);
};

// A cluster with a hosted directory, as one of its members describes it. Empty for other nodes.
struct ClusterClaim {
  uint64_t id = 0;  // 0: it has none yet
  std::vector<std::string> voters = {};
  std::vector<std::string> members = {};  // some or all of the configured ones
  MSGPACK_DEFINE_MAP(id, voters, members);
};

struct AcceptorIntroduction {
  std::string name = {};     // of the node that answers, as its program wrote it
  std::string refusal = {};  // the label of a refusal, such as the ones below
  ClusterClaim claim = {};   // only for clients
  bool draining = false;     // only for clients: the notice of a drain follows
  MSGPACK_DEFINE_MAP(name, refusal, claim, draining);
};

inline constexpr std::string_view kWrongNode = "wrong-node";
inline constexpr std::string_view kWrongCluster = "wrong-cluster";
inline constexpr std::string_view kCrossedDial = "crossed-dial";
inline constexpr std::string_view kDuplicateConnection = "duplicate-connection";
inline constexpr std::string_view kSameNameRefusal = "same-name";
// Marks the error of a dial that ended with that refusal.
inline constexpr char kSameNamePayload[] = "grid/same-name";

// The value of the key Node.
template <typename Introduction>
std::string EncodeIntroduction(const Introduction& introduction) {
  Buffer bytes;
  Encode(introduction, bytes).IgnoreError();  // strings and numbers always encode
  return std::string(AsText(bytes.view()));
}
// Nothing if the key was missing, or has a value of another protocol.
template <typename Introduction>
std::optional<Introduction> DecodeIntroduction(const std::string& node) {
  Introduction introduction;
  if (node.empty() || !Decode(AsBytes(node), introduction).ok()) return std::nullopt;
  return introduction;
}

// What a Node knows about its cluster. Its Manager calls these functions on any I/O thread.
class ClusterRules {
 public:
  enum class NameUse {
    kUnknown,
    kListed,  // configured or discovered; a client's list may have aliases
    kMember,  // a member has run under this name
  };

  virtual ~ClusterRules() = default;
  virtual NameUse UseOf(const std::string& host) const = 0;
  virtual bool IsVoter(const std::string& host) const = 0;
  // The IP address at which to dial `host`; empty: look the name up.
  virtual std::string AddressOf(const std::string& host) const = 0;
  virtual ClusterClaim OwnClaim() const = 0;
  // Whether we may use a connection as a client to `host`, where the node `name` has answered.
  virtual absl::Status Admit(const std::string& host, const std::string& name,
                             const ClusterClaim& claim) = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_INTRODUCTION_H_
