// Connection: a handle for calling one peer. Subroute: such a handle, restricted to a static
// subroute.
//
// Obtained from Manager::Connection. Handles are cheap to copy, safe to use from any thread, and
// may outlive the manager: calls then fail with a status. There is one WebSocket per host,
// whichever side dials; a handle stays valid over reconnects, except a server's handle to a client.
//
// A node's connection to itself needs no AddPeer, Listen or wait_for_ready, and survives any pause of the
// process, as in a debugger. Payloads are encoded as usual. The caller's identity has the source `none` and
// no subject.
//
// Failing calls, such as heartbeats, speed up the reconnect to a peer that restarts.
//
//   grid::Connection peer = manager.Connection("http://10.0.0.2:9000");
//   absl::StatusOr<Buffer> reply = co_await peer.Request(HandlerId{78}, AsBytes("hello"));
//   reply = co_await peer.Subroute("disk1").Request(HandlerId{9}, {});
#ifndef GRID_GRID_CONNECTION_H_
#define GRID_GRID_CONNECTION_H_

#include <boost/asio/use_awaitable.hpp>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "grid/stats.h"
#include "handlers/requester.h"
#include "serialization/subroute_id.h"

namespace grid {

namespace internal {
class Peer;
}

class Subroute final : public Requester, public Streamer {
 public:
  // A subroute below this one: parts are joined with "/".
  Subroute At(std::string_view part) const;
  const std::string& path() const { return path_; }

  void StartRequest(HandlerId handler, PayloadRef payload, const RequestOptions& options,
                    ReplyHandler completion) const override;
  absl::StatusOr<Stream> OpenStream(HandlerId handler, BytesView initial,
                                    StreamOptions options) const override;

 protected:
  absl::Status CheckMayBlock() const override;

 private:
  friend class Connection;
  Subroute(std::shared_ptr<internal::Peer> peer, std::string path);

  std::shared_ptr<internal::Peer> peer_;
  std::string path_;
  SubrouteId id_;
};

class Connection final : public Requester, public Streamer {
 public:
  // An empty handle. Its calls fail with kFailedPrecondition, not sent.
  Connection() = default;
  explicit Connection(std::shared_ptr<internal::Peer> peer) : peer_(std::move(peer)) {}

  grid::Subroute Subroute(std::string_view path) const;

  const std::string& host() const;
  ConnectionState state() const;
  ConnectionStats Stats() const;

  // Completes with OK once the connection is established, immediately if it already is. After
  // `timeout` it completes with kDeadlineExceeded, which names the reason of the last failure. If
  // the manager shuts down first, it completes with the reason of the shutdown.
  template <typename Token = asio::use_awaitable_t<>>
  auto WaitConnected(std::chrono::milliseconds timeout, Token&& token = Token()) const {
    return internal::Initiate<Token, absl::Status>(token, &Connection::StartWaitConnected, *this,
                                                   timeout);
  }
  // The same for threads that may block. Fails where RequestBlocking does.
  absl::Status WaitConnectedBlocking(std::chrono::milliseconds timeout) const;

  void StartRequest(HandlerId handler, PayloadRef payload, const RequestOptions& options,
                    ReplyHandler completion) const override;
  absl::StatusOr<Stream> OpenStream(HandlerId handler, BytesView initial,
                                    StreamOptions options) const override;

  // For use inside the library. Null in an empty handle.
  const std::shared_ptr<internal::Peer>& peer() const { return peer_; }

 protected:
  absl::Status CheckMayBlock() const override;

 private:
  void StartWaitConnected(std::chrono::milliseconds timeout, WriteHandler handler) const;

  std::shared_ptr<internal::Peer> peer_;
};

}  // namespace grid

#endif  // GRID_GRID_CONNECTION_H_
