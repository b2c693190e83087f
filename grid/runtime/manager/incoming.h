// Incoming: an accepted connection until its handshake has ended: waits for Connect, checks it, and
// hands the connection to the Peer or refuses it.
//
// Keeps itself alive until it is done. Belongs to the loop of its transport.
#ifndef GRID_GRID_RUNTIME_MANAGER_INCOMING_H_
#define GRID_GRID_RUNTIME_MANAGER_INCOMING_H_

#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "grid/base/creation_order.h"
#include "grid/loop/loop_timer.h"
#include "grid/runtime/access/credentials.h"
#include "grid/runtime/io/activity.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/manager/introduction.h"
#include "grid/transport/network.h"
#include "handlers/identity.h"
#include "serialization/buffer.h"
#include "serialization/control_payloads.h"

namespace grid::internal {

class ManagerContext;
class ManagerCore;
class Peer;
struct Origin;

class Incoming final : public TransportHandler,
                       public CreationNumber,
                       public std::enable_shared_from_this<Incoming> {
 public:
  Incoming(std::shared_ptr<ManagerCore> core, AcceptedTransport accepted, IoLoop& loop,
           Activity activity);

  // On the loop.
  void Start();
  // Any thread. Closes the connection, unless the Peer has it already.
  void Cancel();

 private:
  void OnMessage(BytesView message) override;
  void OnWritten() override {}
  void OnClosed(CloseCause cause, std::string_view detail) override;

  // Each refuses the connection and returns false, unless the dialer has reached the node and the
  // cluster that it wants; unless the connection may take the place of the one that `peer` has.
  bool CheckDestination();
  bool CheckReplacement(const ConnectRequest& request, const Peer& peer, const Origin& origin);
  // The value of the key Node for a response; empty if the dialer has sent none.
  std::string Introduce(AcceptorIntroduction introduction) const;
  // The identity of the sender of `request`; nothing if it was refused. `member`: the name that it
  // claims; empty for a client.
  std::optional<CallerIdentity> Authenticate(const ConnectRequest& request,
                                             const std::string& member, Proof* proof);
  // Ends a connection that has only come to prove new credentials for that of `peer`.
  void Renew(Peer* peer, const ConnectRequest& request, const CallerIdentity& identity,
             Proof proof);
  // The peer is told `why`. Only the log gets `cause`.
  void Refuse(std::string_view label, const absl::Status& why, const std::string& cause = {});
  void Done();

  const std::shared_ptr<ManagerCore> core_;
  ManagerContext& context_;
  IoLoop& loop_;
  std::unique_ptr<Transport> transport_;
  Admission admission_;
  const TimePoint deadline_;
  const uint64_t order_;
  Activity activity_;
  LoopTimer timer_;
  std::shared_ptr<Incoming> self_;  // from Start until it is done
  std::optional<DialerIntroduction> theirs_;
  Buffer response_;
  bool answered_ = false;
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_INCOMING_H_
