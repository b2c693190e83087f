// Client: calls one server, or any one of several. It owns a Manager that is no member of a cluster.
//
//   const grid::Client store("127.0.0.1:7420");
//   absl::StatusOr<Info> info = grid::As<Disk>(store).Stat.Blocking("/d1");
//   info = co_await kStat.Call(store, "/d1");
//
// Calls and streams wait for a connection for 5 s, unless they have a connect_timeout of their own or
// wait_for_ready. With several servers they follow the rules of AnyPeer.
//
// Copies share the manager, and the last one stops it. Any thread.
#ifndef GRID_GRID_CLIENT_H_
#define GRID_GRID_CLIENT_H_

#include <chrono>
#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/manager.h"
#include "grid/peer_group.h"

namespace grid {

class Client final : public Requester, public Streamer {
 public:
  static constexpr std::chrono::seconds kConnectTimeout{5};

  // Starts the manager, and returns before it has connected. Servers are written as for Manager::AddPeer.
  // ManagerOptions::client is ignored. For errors, see `status`.
  explicit Client(const std::vector<std::string>& servers, ManagerOptions options = {});
  // NOLINTNEXTLINE(google-explicit-constructor): a list of names must not start threads by itself
  explicit Client(std::initializer_list<std::string> servers, ManagerOptions options = {})
      : Client(std::vector(servers), std::move(options)) {}
  explicit Client(const std::string& server, ManagerOptions options = {})
      : Client(std::vector{server}, std::move(options)) {}

  // Whether the servers and the options are valid. If not, each call fails with this error, not sent.
  absl::Status status() const { return servers_.status(); }
  Manager& manager() const { return *manager_; }

  // The same client, whose calls go to a subroute. Parts are joined with "/".
  Client Subroute(std::string_view path) const;
  // The servers, for quorums and hedges. Its calls don't wait for a server that is down, so this function
  // blocks until each first dial has ended, for at most 2 s. The group does not keep the client alive.
  absl::StatusOr<PeerGroup> Group() const;

  void StartRequest(HandlerId handler, PayloadRef payload, const RequestOptions& options,
                    ReplyHandler completion) const override;
  absl::StatusOr<Stream> OpenStream(HandlerId handler, BytesView initial,
                                    StreamOptions options) const override;

 protected:
  absl::Status CheckMayBlock() const override;

 private:
  template <typename Target>
  void SetTarget(Target target);

  std::shared_ptr<Manager> manager_;
  absl::StatusOr<PeerGroup> servers_;
  std::string subroute_;
  // One object, which is null after an error.
  std::shared_ptr<const Requester> calls_;
  const Streamer* streams_ = nullptr;
};

}  // namespace grid

#endif  // GRID_GRID_CLIENT_H_
