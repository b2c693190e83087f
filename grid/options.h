// ManagerOptions: everything that can be set about a Manager, with its default.
#ifndef GRID_GRID_OPTIONS_H_
#define GRID_GRID_OPTIONS_H_

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/base/socket_options.h"
#include "handlers/interceptor.h"
#include "handlers/internal/build_flags.h"
#include "serialization/attachment.h"

namespace grid {

class Authenticator;
class Network;

// Limits of a manager. Reaching one is reported by a status that names it, and counted; see
// grid/docs/reference/limits.md.
struct Limits {
  // One WebSocket message; with fragments off, also one payload with its header. A larger one is
  // refused when sent, and ends the connection when received.
  size_t max_message_bytes = size_t{32} << 20;
  // One payload with fragments on (ExtensionOptions::fragment_bytes). A larger one is refused when
  // sent, and ends its request or stream when received.
  size_t max_payload_bytes = size_t{1} << 30;
  // Incomplete incoming payloads, per connection: their bytes and their number. Beyond either limit
  // the request or stream that needs more ends. The bytes count for max_buffered_bytes, too. Peers are
  // told the number, and keep to it.
  size_t max_reassembly_bytes = size_t{1} << 30;
  uint32_t max_reassemblies = 1'000;
  // Bytes waiting to be written on one connection: of large requests, of large stream messages, and
  // of small messages, each. A payload counts as a quarter of the limit at most. A request or stream
  // message beyond it fails with kResourceExhausted, rejected. Where both ends offer the extension
  // `credits`, stream messages wait instead. At twice the limit plus max_payload_bytes a response
  // becomes an error. From half of that on, the peer's calls to handlers with large responses wait.
  size_t max_output_bytes = size_t{64} << 20;
  // Requests and streams in flight on one connection, in each direction.
  uint32_t max_inflight = 100'000;
  // Requests and new streams that wait for a worker, per manager; beyond it calls of the peer with
  // the longest backlog are rejected.
  size_t max_worker_queue = 100'000;
  // Threads for handlers of the worker pool, per manager: worker_threads, and those that are added
  // while handlers block (see worker_threads). The last eighth is a reserve, of which one handler gets
  // only a small part (see grid/docs/overload.md). Calls that have to wait for a thread for this
  // reason are logged and counted. 1 to 32768; a value below worker_threads means worker_threads.
  size_t max_worker_threads = 512;
  // Incoming connections whose handshake has not finished, per listener; further ones are closed at
  // once.
  int max_pre_handshake = 1'000;
  // Bytes held in buffers, per manager: requests that wait for or run on a worker or a coroutine,
  // stream messages not yet read, and output. As it fills, windows shrink and large reads wait. Beyond it
  // incoming calls are rejected. Small calls, and stream messages that had credit, are accepted up to
  // twice the limit. What we send ourselves has its own limits.
  // One peer may hold four times the bytes that are still free. Its calls to a handler and subroute where
  // it holds few bytes are accepted beyond that, up to 1.5 times the limit. Bytes that the program keeps do
  // not count: a request's after its handler has ended, and responses and messages that it has read.
  size_t max_buffered_bytes = size_t{1} << 30;
  // Sum of the byte windows (StreamWindow) of all streams on one connection. A window gets at most
  // half of what is left, at first and when it grows, but never less than 4 KiB. Idle streams keep
  // their windows, so a stream whose reader keeps up may also grow to 1/32 of what is left of twice
  // this limit. Applies where both ends offer the extension `credits`.
  uint64_t max_window_bytes = uint64_t{256} << 20;
  // Requests that wait for a connection (wait_for_ready), per peer. Their bytes are limited too, counted
  // as for max_output_bytes. Ordered calls that await a first dial get that limit. Other calls get half
  // of max_buffered_bytes, if that is more. A copied payload may take up to twice its size in memory.
  // The one waiting write of each stream does not count.
  size_t max_waiting = 10'000;
  // Clients (ManagerOptions::client) that are connected, per manager; further ones are refused.
  // Operators have 16 places beyond it.
  size_t max_clients = 1'000;
  // A peer may cancel any number of calls. But while a handler still runs max_resets calls that one
  // peer cancelled over a second ago, that peer's further calls to it are rejected.
  // A peer that breaks the protocol on more than max_resets streams at once, or on more than
  // resets_per_second in the long run, loses its connection.
  uint32_t max_resets = 10'000;
  uint32_t resets_per_second = 1'000;
  // False: no handler has automatic limits, as if each had set HandlerLimits::automatic to false. And
  // a message is sent until its deadline, even if it can't arrive in time.
  bool automatic = true;
};

// All durations that the protocol and the library use (grid/docs/internals/protocol.md says which are the
// protocol's).
struct Timeouts {
  std::chrono::milliseconds request{60'000};  // where a request gives none
  // For TCP's connect. TLS, the upgrade and Connect may then take this or `handshake`, if that is longer.
  std::chrono::milliseconds dial{2'000};
  std::chrono::milliseconds redial_min{1'000};  // between the starts of two attempts, at random; an
  std::chrono::milliseconds redial_max{2'000};  // eighth, a quarter, a half after the first three
  std::chrono::milliseconds handshake{10'000};  // an incoming connection, until Connect was read
  std::chrono::milliseconds ping{10'000};  // between connection pings; silence for two drops it
  std::chrono::milliseconds stream_ping{
      15'000};  // between pings of a stream without a (short) deadline
  std::chrono::milliseconds write_stall{20'000};  // a write without progress drops the connection
  std::chrono::milliseconds close{1'000};         // for the closing handshake
  std::chrono::minutes clock_skew{5};             // largest difference between two hosts' clocks
};

// What we offer beyond version 1 of the protocol; used with peers that offer it too
// (grid/docs/internals/protocol.md, "Extensions").
struct ExtensionOptions {
  // Streams are limited by windows in bytes as well as in messages, which each end chooses for what
  // it receives (StreamWindow); the capacities of the two ends need not match. Credit is given in
  // batches.
  bool credits = true;
  // Errors carry their code, delivery class and details, not only a text.
  bool status = true;
  // Payloads of more bytes are sent in fragments, so that they don't hold up other messages, and
  // priorities take effect (handlers/priority.h). 1 KiB to 16 MiB; 0: off. Capped at
  // max_message_bytes less 18 KiB; off if max_message_bytes is below 128 KiB. Bytes that have
  // gathered in the socket of a slow receiver can't be overtaken.
  uint32_t fragment_bytes = 64 << 10;
  // Payloads are compressed with zstd where a call or handler asks for it (handlers/compression.h),
  // at the lower of this level and the peer's. 1 (fast) to 12; 0: off in both directions.
  uint32_t zstd_level = 1;
  // What a call carries besides its payload: a trace, its state and metadata (RequestOptions).
  bool meta = true;
  // Handler ids above 255.
  bool handlers16 = true;
  // Manager::Drain tells the peers, and peers that drain tell us. With it, a connection's credentials
  // can be renewed (grid/docs/security.md).
  bool goaway = true;
  // Clients may connect: processes that are no peers, under any name that their token allows.
  bool client = true;
  // The rest is offered only together with fragments.
  // Attachments (serialization/attachment.h). Large payloads, too, are written from where they are
  // and read into their final place. On a fast connection, fragments grow to 8 times fragment_bytes,
  // but not beyond 512 KiB.
  bool bulk = true;
  // Messages that are written together share one checksum.
  bool batches = true;
  // WebSocket frames are not masked, which saves a pass over every byte. Turn this off if plain
  // connections pass a caching HTTP proxy that does not know WebSocket.
  bool unmasked = true;
  // No checksums where the sockets of both ends have TLS, whatever the two names are.
  bool tls = true;
  // Attachments that are marked as unchecked travel without a checksum. Turn this off to insist on one.
  bool unchecked = true;
  // The handshake names the node that was dialed, the node that answers and their cluster. A
  // connection to the wrong node is refused, and either end may dial after a connection is lost.
  // Offered only together with another extension.
  bool identity = true;
};

// Certificates for https hosts, in PEM files. Start reads them. After a change of the files,
// connections made more than a second later use the new ones. Existing connections stay, unless the
// CA of the other end has been removed.
struct TlsFiles {
  // Needed to listen under an https name. With it, or with require_client_certificate, a manager
  // never listens in plaintext: Listen fails under an http name.
  std::string certificate_file = {};
  std::string key_file = {};
  std::string ca_file = {};  // trusted authorities, and no others; empty: the system's
  bool require_client_certificate = false;  // as a server; listening then needs a ca_file
  std::string key_passphrase = {};          // where key_file is encrypted
  // A member that dials with a certificate is accepted only if that certificate is valid for the
  // host in its name. This accepts any certificate of the CA, for proxies that present their own.
  // A client can then pose as a member, unless members have a token of their own.
  bool allow_any_member_certificate = false;
};

struct ManagerOptions {
  // Our name in the mesh, "http://10.0.0.1:9000" or "https://…", or "unix:/run/store.sock" for a
  // Unix socket. Capitals, a final slash or dot and the scheme's own port make no difference.
  // Required, except for a client, which otherwise gets a unique name.
  // That name is random, such as "client-3f9c0a71d2e4b658", and Manager::local returns it.
  std::string local = {};
  // We are no member of the mesh, but a client: we dial all our peers, whatever the rule says, and
  // never listen. The peers need not know us, but must speak the extension `client` and accept our
  // token for our name. That is any 1 to 255 printable ASCII characters without spaces; to a member's
  // name a peer appends " (client)". A peer keeps one connection per name: a newer one replaces it,
  // unless the older one has proven a subject or an alternative name that the newer one has not.
  // The calls of the replaced connection fail as disconnected.
  bool client = false;
  // Path of the WebSocket on every host.
  std::string route = "/minio/grid/v1";
  // Shown to peers and demanded from them; empty: none is shown or demanded (see `insecure`).
  std::string token = {};
  // Makes and checks tokens instead (grid/authenticator.h); `token` must be empty then. Null:
  // `token` counts.
  std::shared_ptr<Authenticator> authenticator = {};

  // For io_threads: as many as the process's affinity and cgroup quota give it cores.
  static constexpr int kOnePerCore = 0;
  // Threads that own connections; 1 to 256, or kOnePerCore. With more than one, completions and
  // handlers on I/O threads run concurrently for different peers. Ignored with `io_contexts`.
  int io_threads = 1;
  // How long an I/O thread of the manager's own polls for more work before it blocks; 0 to 1 ms.
  // Ignored with `io_contexts`. With 0, the thread polls only while that raises its throughput, and
  // only if a CPU quota leaves a core for each I/O thread of the process, and one more.
  // A budget also saves the time of a wake-up at a steady rate, and costs up to one core per I/O thread.
  // A thread that polls in vain stops doing so, and polling for over 100 µs takes at most an eleventh of
  // the time. Try 50 µs to 200 µs, and only if both hosts have a spare core for each I/O thread: on a
  // shared core such a thread delays the next one for a whole time slice.
  std::chrono::microseconds poll_budget{0};
  // Threads for handlers registered with RunOn::kWorkerPool, and for stream handlers that are plain
  // functions; 1 to 4096. While calls wait, the pool adds threads for handlers that sleep or take
  // longer than 10 ms, and one per core for those that compute, up to limits.max_worker_threads.
  // Ignored with `worker_executor`.
  int worker_threads = 8;

  Limits limits = {};
  Timeouts timeouts = {};
  ExtensionOptions extensions = {};
  // Dictionaries for compression, as `gridctl train-dictionary` writes them: at most 15, of up to 1
  // MiB, with different ids. Peers are told only the ids, so an id must stand for the same bytes
  // everywhere: a changed dictionary needs a new id.
  std::vector<std::string> dictionaries = {};
  TlsFiles tls = {};
  SocketOptions sockets = {};

  // Replaced by tests and by programs that have their own. Null: the real clock, DefaultLog,
  // sockets.
  std::shared_ptr<Clock> clock = {};
  std::shared_ptr<LogSink> log = {};
  std::shared_ptr<Network> network = {};

  // The host program's own io_contexts. Any number of threads may run each; the manager's functions
  // there still run one at a time. They must run until Stop has returned (or StopAsync has called
  // `stopped`), and are not touched afterwards. Empty: the manager makes `io_threads` of its own.
  std::vector<boost::asio::io_context*> io_contexts = {};
  // Where handlers of the worker pool run instead of the manager's own threads. It must run what is
  // posted to it until Stop has returned (or StopAsync has called `stopped`), on threads that run
  // none of the io_contexts, if any handler blocks. It needs a thread for each handler that may
  // block at the same time, and some for the others: the manager adds none. It does not know
  // their number either, so a handler that may get stuck needs HandlerLimits::max_concurrent.
  // ManagerStats::worker_queue counts the handlers that wait.
  boost::asio::any_io_executor worker_executor = {};

  // Whether ManagerStats::served and called are kept: calls, errors and durations by handler. Costs
  // less than 3 % of the highest rate of small requests.
  bool count_calls = true;

  // Seed of everything random (redial times, first mux ids); 0: from the system.
  uint64_t seed = 0;

  // --- Access (grid/docs/security.md) ---
  // Check further tokens that clients may present. They never admit a member, and a client with an
  // operator's token has that role. Both need `token` or `authenticator`, whose tokens stay valid
  // for clients, because members dial as clients to find their cluster. Null: no such tokens.
  std::shared_ptr<Authenticator> client_authenticator = {};
  std::shared_ptr<Authenticator> operator_authenticator = {};
  // The sites whose web pages may connect, such as "https://console.example.com", or "*" for all.
  // Any other upgrade request with a foreign Origin field is refused with 403.
  std::vector<std::string> allowed_origins = {};
  // See the calls that this manager serves, and those that it makes (handlers/interceptor.h).
  // grid/authorization.h has one that applies access rules.
  std::vector<Interceptor> server_interceptors = {};
  std::vector<Interceptor> client_interceptors = {};
  // Gets a line for each of the library's operations that changes something, with its caller, and
  // for refused calls. Null: `log`; without that, standard error from the level kInfo on.
  std::shared_ptr<LogSink> audit_log = {};

  // Provides the memory for an attachment that begins to arrive, of at least `size` bytes. If it
  // returns too little, or is null, the memory comes from the pool. It runs on an I/O thread, and must
  // not block or call the manager. The size is only the peer's word, and no interceptor has seen the
  // call yet, so the function should bound what it hands out. The bytes that arrive count towards
  // the peer's limits in any case.
  std::function<AttachmentMemory(size_t size)> attachment_memory = {};

  // Whether a worker handler that is known to be short may run on the thread that has read its request.
  // It may still block: another thread then takes over the I/O. Turn this off if code on the I/O thread
  // must stay on one thread, as with thread_local state. Ignored with `io_contexts` or
  // `worker_executor`, whose threads are never exchanged, and with a pool that is limited to one worker.
  bool inline_short_handlers = true;

  // The name of our cluster, up to 255 printable characters without spaces. Two nodes with different
  // names refuse each other. A node without a name connects to all others, so that a running cluster
  // can be given its name one node at a time.
  std::string cluster = {};
  // The names that may connect as members without AddPeer, such as "10.0.0.*:7000". Such a member must
  // state our `cluster` and prove a member's credentials, so Start fails without these. It can be
  // called, but is never dialed, is not in Peers(), and is forgotten with its connection. At most 256
  // exist. A listed peer that matches is dialed even if it is the end that should dial.
  // After such a member has reconnected, get a new Connection. AddPeer makes it a listed member, and keeps
  // its connection. The credentials are a token or mutual TLS, and Start's error is kInvalidArgument.
  // A Node with a directory refuses this option: it has NodeOptions::allow_join.
  std::vector<std::string> allow_join = {};

  // For a client without a cluster: whether new calls move to another process at the same address while
  // a server drains (grid/docs/deploying.md). Running calls finish at the old one, although WatchPeers
  // reports kDisconnected at the move. Not set: the client moves, unless the program has called WatchPeers,
  // or the server asks it to stay.
  std::optional<bool> move_on_drain = {};
  // For a server: whether its drain asks the connected clients to stay until it ends, because the server
  // keeps state for them (grid/docs/replication.md). A client's own move_on_drain takes precedence.
  // Not set: it asks if the program has called WatchPeers, and the server has no drain delay.
  // Set it to false if that watch only logs or counts.
  std::optional<bool> keep_clients_on_drain = {};

  // Lets a server listen beyond loopback or behind a TLS proxy although its callers need neither a token
  // nor a certificate, and lets a node that uses TLS dial any name without it. Set it only if something
  // else protects the connections, such as a service mesh (grid/docs/security.md).
  bool insecure = false;
};

}  // namespace grid

#endif  // GRID_GRID_OPTIONS_H_
