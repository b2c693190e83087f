// RelayedClient: a client of this node that does not speak the protocol, and whose calls this process
// makes for it.
//
// It has a Peer and a Link like any client, over a LoopbackTransport. Its calls therefore pass the same
// session, interceptors, scheduler and limits. It counts for max_clients, operators can list and close
// it, and it ends when its credentials are revoked. Belongs to one I/O thread.
#ifndef GRID_GRID_HTTP_RELAYED_CLIENT_H_
#define GRID_GRID_HTTP_RELAYED_CLIENT_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "grid/runtime/access/credentials.h"
#include "grid/runtime/link/loopback_transport.h"
#include "grid/runtime/manager/peer.h"
#include "handlers/handler_table.h"
#include "handlers/requester.h"

namespace grid::internal {

class ManagerCore;

class RelayedClient {
 public:
  // Must be called on `loop`, outside the event of any link. `name` is made unique. Errors are
  // rejections: there are too many clients, or the node stops.
  static absl::StatusOr<std::unique_ptr<RelayedClient>> Connect(
      std::shared_ptr<ManagerCore> core, IoLoop& loop, const std::string& name, Peer::Kind kind,
      std::unique_ptr<LoopbackTransport> transport, CallerIdentity identity, Proof proof);
  // Closes the link, which cancels its calls.
  ~RelayedClient();

  const std::shared_ptr<const Caller>& caller() const { return caller_; }

  // Of `options.parent`, only the cancellation counts.
  void StartRequest(HandlerId handler, const std::string& subroute, Buffer payload,
                    const RequestOptions& options, ReplyHandler completion) const;
  absl::StatusOr<Stream> OpenStream(const HandlerEntry& entry, BytesView initial,
                                    StreamOptions options) const;

 private:
  RelayedClient(std::shared_ptr<ManagerCore> core, std::shared_ptr<Peer> peer);

  const std::shared_ptr<ManagerCore> core_;
  const std::shared_ptr<Peer> peer_;
  const std::shared_ptr<const Caller> caller_;
};

// The loop of `core` that runs the calling function.
IoLoop& CurrentLoop(ManagerCore& core);

}  // namespace grid::internal

#endif  // GRID_GRID_HTTP_RELAYED_CLIENT_H_
