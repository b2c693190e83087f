// Manager: one node of the mesh. Keeps exactly one WebSocket connection to each peer, serves the
// handlers registered with it, and hands out Connections to call those of others.
//
//   grid::ManagerOptions options;
//   options.local = "http://127.0.0.1:9001";
//   grid::Manager manager(options);
//   manager.RegisterSingle({.id = HandlerId{78}}, echo);
//   manager.AddPeer("http://127.0.0.1:9002");
//   absl::Status started = manager.Start();           // connects and reconnects from here on
//   started = manager.Listen().status();              // or a SharedListener, or Serve
//   grid::Connection peer = manager.Connection("http://127.0.0.1:9002");
//
// Thread safety: every function may be called from any thread, also from handlers and completions.
// Stop and the destructor wait until everything has ended, except on the manager's own I/O and
// worker threads: there they only begin the stop, and the manager finishes it by itself. So a
// Manager may be destroyed in one of its completions, or in `stopped`. A program that runs
// everything on one thread of its own uses StopAsync to learn when the stop is complete.
//
// A Manager belongs to the process that starts it. In a child that is forked later, functions that
// can fail do so at once with kFailedPrecondition, and the others do nothing. The same holds for its
// connections and streams. The child has none of the sockets, and none of the signal handlers of
// Serve. It may create managers, or start one that was not started before the fork.
#ifndef GRID_GRID_MANAGER_H_
#define GRID_GRID_MANAGER_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/calls_in_flight.h"
#include "grid/connection.h"
#include "grid/options.h"
#include "grid/peer_watch.h"
#include "grid/stats.h"
#include "handlers/registrar.h"

namespace grid {

class Manager;

namespace internal {
class ManagerCore;

// Gives the rest of the library the core of a Manager.
struct CoreAccess {
  static std::shared_ptr<ManagerCore> Of(const Manager& manager);
};
}  // namespace internal

// True when, by the protocol's rule (grid/docs/internals/protocol.md, "Who dials"), `local` dials `remote`.
bool ShouldDial(std::string_view local, std::string_view remote);

class Manager final : public Registrar {
 public:
  // Errors in `options` are reported by Start.
  explicit Manager(ManagerOptions options);
  ~Manager() override;  // Stop()
  Manager(const Manager&) = delete;
  Manager& operator=(const Manager&) = delete;

  // Checks the options (kInvalidArgument names the field), starts the threads and begins to
  // connect. kResourceExhausted if a thread can't be created; kFailedPrecondition when called again.
  // After an error, calls fail with its text. If Start may yet succeed, as once a certificate exists,
  // calls with wait_for_ready wait for that until their deadline.
  absl::Status Start();

  // Accepts connections on `address` ("127.0.0.1:9001", "[::]:9001", port 0 for any; or
  // "unix:/run/store.sock") and returns the port, 0 for a Unix socket, whose file follows the
  // umask. Empty: the host and port of our own name. If our name is https, the connections use TLS.
  // With an `address` and no certificate they don't: then a proxy in front must terminate TLS.
  // kInvalidArgument if ManagerOptions::tls asks for TLS but the connections would be plaintext, or
  // if the address is beyond loopback and callers need no credentials (ManagerOptions::insecure).
  // May be called for several addresses. kFailedPrecondition before Start, and for a client.
  //
  // The listener creates the file of a Unix socket, and removes it when it stops. It replaces a socket
  // on which no process listens, but no other file. Caller::address is then such as
  // "unix:pid=4711,uid=1000".
  absl::StatusOr<uint16_t> Listen(const std::string& address = {});

  // Start and Listen in one. Peers are dialled only once the address is bound: if it is taken, for
  // example because the same server was started twice, the peers notice nothing. If listening
  // fails, the manager has been stopped.
  absl::StatusOr<uint16_t> StartListening(const std::string& address = {});

  // Ends everything. Our calls complete with "disconnected", and connections close. Calls of peers
  // that have not started are dropped; the contexts of the others are cancelled, and coroutines are
  // cancelled through their cancellation slot. Waits for the handlers that still run, and names them
  // in the log after a second. Does not wait for a Stream or SingleReply that the program keeps.
  // Idempotent. Connections, Streams and replies may be used afterwards; they have no effect, or
  // return a status.
  void Stop();
  // The same without waiting: `stopped` is called once everything has ended, on the thread that
  // ended last (at once if nothing was running). The host program's own io_contexts must run until
  // then. Afterwards the manager does not use them, and they may be destroyed even if handles
  // remain: completions without an executor of their own then run on a thread of the library's.
  void StopAsync(absl::AnyInvocable<void()> stopped);

  // Lets running handlers finish, then stops. New calls of peers are refused with kUnavailable,
  // rejected, so they may be retried elsewhere; `goaway` peers (grid/docs/internals/protocol.md) are told,
  // and make none. Running handlers are told (RequestContext::draining). Once they have finished,
  // or after `limit` (0 to 49 days), everything stops as with StopAsync, which calls `stopped`. The
  // drain does not wait for our own calls, which go on meanwhile. A second Drain only adds its
  // `stopped`; Stop and StopAsync cut the drain short.
  //
  // Version 1 peers are not notified, so their calls that cross the close fail as disconnected. Calls
  // with wait_for_ready wait for the next connection, also at a client that connects during the drain. A
  // client may move to another server before the drain ends (ManagerOptions::move_on_drain).
  //
  // Running calls can still call their own node if they pass their context as `parent`, and the drain
  // waits for these nested calls. Other calls to the own node are rejected.
  //
  // Connections are still made, unless the server has a drain delay. It then closes its own listeners,
  // so that a balancer without health checks, such as nginx, passes over it. For a node with a
  // directory, that is the last step of its stop. A server with listed peers, other members or
  // allow_join goes on listening, and so do the admin port and a SharedListener. Without a listener,
  // clients can't renew their credentials.
  void Drain(std::chrono::milliseconds limit, absl::AnyInvocable<void()> stopped);

  // Makes `host` a member: connections from it are accepted, and it is dialled if the rule says so
  // (ShouldDial). `host` is "http://10.0.0.2:9000", or HOST:PORT, which gets our own scheme.
  // Peers(), Stats() and Caller::host have its canonical spelling. kInvalidArgument: not a host, or
  // our own name; kAlreadyExists. Before or after Start. A member that allow_join has admitted
  // becomes a listed one.
  absl::Status AddPeer(const std::string& host);
  // The same, but `host` is dialled at `address` instead of the one that its name has. That is an
  // IP address, or a Unix socket as "unix:/run/store.sock". TLS still verifies the name.
  absl::Status AddPeer(const std::string& host, const std::string& address);
  // Ends the connection to `host`, a peer or a client (its calls complete with "disconnected"), and
  // forgets it.
  // kNotFound.
  absl::Status RemovePeer(const std::string& host);
  // The members, without the clients that are connected.
  std::vector<std::string> Peers() const;
  // The other ends of all open connections, of members and clients, ordered by their number.
  std::vector<Caller> Connections() const;
  // Closes the connection whose Caller::connection is `connection`; kNotFound if there is none. The
  // other side can connect again for as long as its credentials are valid.
  absl::Status Disconnect(uint64_t connection);
  // Calls `function` whenever a peer or a client connects or disconnects (peer_watch.h). It first
  // gets kConnected for each open connection. Before or after Start.
  // Pass a plain function: a coroutine would never run.
  PeerWatch WatchPeers(std::function<void(const PeerEvent&)> function) const;

  // The connection to `host`: a peer, a client that is connected, or our own name. For any other
  // host, a handle whose calls fail with kNotFound.
  //
  // With our own name, calls go to our own handlers without a socket. They have the same deadlines,
  // limits, flow control and interceptors as calls of a peer. The caller has our own role, and no
  // credentials. This connection is not listed in Peers, Connections or Stats.
  grid::Connection Connection(const std::string& host) const;

  const std::string& local() const;
  bool is_client() const;  // ManagerOptions::client
  ManagerStats Stats() const;
  // Lists the `limit` (at most 1,000) oldest calls and streams that we serve or await, including
  // handlers that have outlived their call. It does not wait. `done` is called once, on any thread,
  // and after about a second even if an I/O thread hangs. It must not block. If the manager does not
  // run, `done` gets an empty list inside this call.
  void ListCalls(size_t limit, std::function<void(CallsInFlight)> done) const;
  // The routes whose handlers still run 5 s after their deadline, or about 20 s after the end of a
  // stream that has none: at most 1,000, the longest first. It waits for no I/O thread.
  std::vector<StuckHandlers> Stuck() const;

  // Removes a handler, from any thread, also from inside that handler. It does not wait.
  //
  // New and waiting requests fail with kUnimplemented, and are safe to retry. Running ones see
  // RequestContext::draining, and may respond. Streams end with kUnavailable. Once the last call has
  // ended, and the program keeps none of its replies or streams, the handler's function is destroyed
  // and `removed` is called: on an I/O thread while the manager runs, and otherwise on the thread that
  // has ended the last use. Stop waits for that, except for kept replies. The same id and subroute may
  // be registered again at once, but old calls may run beside new ones until `removed`.
  //
  // Errors, after which `removed` is not called:
  //   kNotFound            there is no such handler
  //   kFailedPrecondition  it belongs to the library or to a plugin
  absl::Status Unregister(HandlerId handler, std::string_view subroute = {},
                          absl::AnyInvocable<void()> removed = nullptr);

  // Registrar.
  absl::Status RegisterSingle(SingleSpec spec, SingleFunction function) override;
  absl::Status RegisterSingle(SingleSpec spec, SingleCoroutine function) override;
  absl::Status RegisterSingle(SingleSpec spec, SingleStarter function) override;
  absl::Status RegisterStream(StreamSpec spec, StreamFunction function) override;
  absl::Status RegisterStream(StreamSpec spec, StreamCoroutine function) override;
  absl::Status RegisterStream(StreamSpec spec, StreamStarter function) override;
  absl::Status RegisterAll(absl::FunctionRef<absl::Status(Registrar&)> add) override;

 private:
  friend struct internal::CoreAccess;

  std::shared_ptr<internal::ManagerCore> core_;
};

}  // namespace grid

#endif  // GRID_GRID_MANAGER_H_
