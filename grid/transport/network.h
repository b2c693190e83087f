// Network: dials and listens. BeastNetwork (beast_network.h) does it with sockets, TLS and HTTP
// upgrades; testing::MemoryNetwork does it in memory.
#ifndef GRID_GRID_TRANSPORT_NETWORK_H_
#define GRID_GRID_TRANSPORT_NETWORK_H_

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <compare>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/cord.h"
#include "grid/base/clock.h"
#include "grid/base/creation_order.h"
#include "grid/base/log.h"
#include "grid/base/socket_options.h"
#include "grid/base/watched_setting.h"
#include "grid/transport/transport.h"

namespace grid {

namespace asio = boost::asio;

// Certificates for https hosts. Paths are PEM files, read when the manager starts and when they
// change.
struct TlsOptions {
  std::string certificate_file;  // our certificate chain; needed to listen on an https name
  std::string key_file;
  // Authorities trusted for the other side's certificate; empty: the system's. As a server we ask
  // dialers for theirs only with `require_client_certificate`.
  std::string ca_file;
  bool require_client_certificate = false;
  // Dialling: check that the server's certificate is valid for its host name. Only tests switch it
  // off.
  bool verify_server = true;
  std::string key_passphrase = {};  // where key_file is encrypted
  // The host that our certificate should be valid for; empty if we only dial, or it is not known.
  std::string own_host = {};
};

// What a network knows about its own certificates.
struct CertificateReport {
  std::shared_ptr<internal::WatchedSetting> files = nullptr;
  // Near the end of a certificate's lifetime: its renewal is overdue from then on.
  std::optional<WallTime> renew_by = {};
  std::string not_yet_valid = {};  // a warning; empty if it is valid
  std::string of_another_ca = {};  // a warning for a node whose peers have the same ca_file
  std::string ignored = {};        // a line for the log, if a part of the files has no effect
};

// Limits of all connections of a BeastNetwork.
struct TransportLimits {
  size_t max_message_bytes = size_t{32} << 20;  // one WebSocket message, all its fragments together
  // For the closing handshake; a peer that does not take part is cut off then.
  Duration close_timeout = std::chrono::seconds(1);
  // TCP must keep retransmitting for this long. Its pauses are shortened as far as that allows. 0: they
  // stay as they are.
  Duration longest_outage{0};
};

// Cancels a Dial. Shared by the caller of Dial and the network; belongs to the request's I/O
// thread.
class DialCanceller {
 public:
  // Ends the attempt: calls its `done` with kCancelled, unless it was called before; inside this
  // call, if the attempt has begun.
  void Cancel() {
    cancelled_ = true;
    if (on_cancel_) std::exchange(on_cancel_, nullptr)();
  }
  bool cancelled() const { return cancelled_; }
  // For the network: what Cancel calls, once.
  void OnCancel(absl::AnyInvocable<void()> on_cancel) { on_cancel_ = std::move(on_cancel); }

 private:
  bool cancelled_ = false;
  absl::AnyInvocable<void()> on_cancel_;
};

struct DialRequest {
  asio::io_context* io = nullptr;  // the I/O thread that the transport shall belong to
  std::string host;                // "http://127.0.0.1:9000", or https://
  std::string route;               // "/minio/grid/v1"
  std::string token;               // for "Authorization: Bearer"
  Duration timeout;                // for TCP, TLS and the upgrade together
  std::shared_ptr<DialCanceller> canceller = nullptr;  // null: can't be cancelled
  // Kept until the attempt no longer uses `io`.
  std::shared_ptr<void> keep = nullptr;
  // Connects to this IP address or Unix socket instead of looking up the name in `host`. TLS still
  // verifies `host`.
  std::string address = {};
  // TLS also accepts a certificate for this name: the SRV name of which `host` is a target.
  std::string service_name = {};
  // If not 0, `timeout` bounds only TCP's connect, and this the rest.
  Duration handshake_timeout{0};
  // Which of the name's addresses is tried first, modulo their number.
  uint64_t first_address = 0;
};

using DialResult = absl::StatusOr<std::unique_ptr<Transport>>;

namespace internal {
// Marks the error of a dial that has reached the host, but no listener (ECONNREFUSED).
inline constexpr char kNoListenerPayload[] = "grid/no-listener";
inline absl::Status WithNoListener(absl::Status error) {
  error.SetPayload(kNoListenerPayload, {});
  return error;
}
// Marks the error of a dial that has reached a server, and has failed in TLS, in the HTTP upgrade or by
// the ConnectResponse. For the last of these, the value is the label of the refusal.
inline constexpr char kRefusedDialPayload[] = "grid/refused-dial";
}  // namespace internal

// Counts connections that have not finished their handshake. Shared by a listener and the handshake
// code behind it; a slot is free again when its Admission is destroyed. Thread-safe.
class HandshakeGate {
 public:
  explicit HandshakeGate(int limit) : limit_(limit) {}
  bool TryEnter() {
    if (pending_.fetch_add(1) < limit_) return true;
    pending_.fetch_sub(1);
    refused_.fetch_add(1);
    return false;
  }
  void Leave() { pending_.fetch_sub(1); }
  int pending() const { return pending_.load(); }
  uint64_t refused() const { return refused_.load(); }

 private:
  const int limit_;
  std::atomic<int> pending_{0};
  std::atomic<uint64_t> refused_{0};
};

class Admission {
 public:
  Admission() = default;
  // Takes over a slot that `gate` granted.
  explicit Admission(std::shared_ptr<HandshakeGate> gate) : gate_(std::move(gate)) {}
  Admission(Admission&&) noexcept = default;
  Admission& operator=(Admission&& other) noexcept {
    Release();
    gate_ = std::move(other.gate_);
    place = std::move(other.place);
    return *this;
  }
  ~Admission() { Release(); }

  std::shared_ptr<void> place;  // set by ListenRequest::choose_io

 private:
  void Release() {
    if (gate_ != nullptr) gate_->Leave();
    gate_ = nullptr;
  }
  std::shared_ptr<HandshakeGate> gate_;
};

// A connection that has been upgraded; its Connect message has not been read.
struct AcceptedTransport {
  std::unique_ptr<Transport> transport;
  asio::io_context* io = nullptr;  // the I/O thread that it belongs to
  Admission admission;             // keep until the handshake has ended
  TimePoint handshake_deadline;    // for all of it, Connect included
  // Create this struct before the upgrade's response is sent. The dials of one peer then have their order.
  uint64_t order = internal::CreationNumber::Next();
};

// Why a listener has refused a connection, for the counters.
enum class HttpRefusal : uint8_t {
  kBadToken,
  kNotUpgrade,
  kBadVersion,
  kBadMethod,
  kBadPath,
  kBadRequest,
  kTimeout,
  kTls,
  kTooMany,
  kBadOrigin,
};

namespace internal {
struct AdoptedConnection;
}
// Takes over a connection whose request header has been read.
using TakeConnection = std::function<void(std::shared_ptr<internal::AdoptedConnection>)>;

// Whether a token is accepted. It converts to and from bool, so that a check_token may return a
// bool, and its caller may take one.
struct TokenVerdict {
  // NOLINTNEXTLINE(google-explicit-constructor)
  TokenVerdict(bool is_accepted, std::string why_not = {})
      : accepted(is_accepted), cause(std::move(why_not)) {}
  operator bool() const { return accepted; }  // NOLINT(google-explicit-constructor)

  bool accepted;
  std::string cause;  // of a refusal, for the detail of on_refuse; the peer must not learn it
};

namespace internal {
struct PlainRequest;
}
// Takes over a connection whose first request is no WebSocket upgrade (plain_request.h).
using TakePlainRequest = std::function<void(internal::PlainRequest)>;

struct ListenRequest {
  std::string address;  // "127.0.0.1:9000", "[::1]:0", ":9000", "unix:/run/a.sock"
  bool tls = false;
  std::string route;
  // The I/O threads that accepted connections are spread over, in turn. Not empty.
  std::vector<asio::io_context*> ios;
  std::shared_ptr<HandshakeGate> gate;
  Duration handshake_timeout;
  // Called on an I/O thread, for every upgrade request: may the bearer of `token` connect?
  std::function<TokenVerdict(std::string_view token)> check_token;
  // Called on the I/O thread that the transport belongs to.
  std::function<void(AcceptedTransport)> on_accept;
  // `detail`: the reason, mostly behind the peer's address.
  std::function<void(HttpRefusal, std::string_view detail)> on_refuse;
  // If set, the listener only reads request headers, and this chooses by the path which function
  // takes the connection; `route`, `check_token` and `on_accept` are not used. An error is answered
  // with 404, kResourceExhausted with 503. Only for networks of sockets.
  std::function<absl::StatusOr<TakeConnection>(std::string_view path)> pick = nullptr;
  // Kept until this listener no longer uses `ios`.
  std::shared_ptr<void> keep = nullptr;
  // Web pages may connect from these sites, and from the server itself under its address or this name.
  std::vector<std::string> allowed_origins = {};
  std::string own_name = {};
  // Called on an I/O thread for a path other than `route`. Returns the function that serves it, or
  // null. Only for networks of sockets.
  std::function<TakePlainRequest(std::string_view path)> find_plain = nullptr;
  // If set, it chooses among `ios` for each connection that has arrived. Only for networks of sockets.
  std::function<asio::io_context&(Admission&)> choose_io = nullptr;
  // An error fails Listen if it binds an address beyond loopback and requires no client certificates.
  // Only for networks of sockets.
  absl::Status if_exposed = {};
};

class Listener {
 public:
  // Stops listening, drops handshakes in progress. Callbacks may still run until the io_contexts
  // have been drained; they hold what they need.
  virtual ~Listener() = default;
  virtual uint16_t port() const = 0;  // the real one when the address said 0
  // Whether all its addresses are on the loopback interface.
  virtual bool only_loopback() const { return false; }
  // Refuses new connections, and lets handshakes in progress go on. It must not run a callback
  // before it returns. By default, the listener accepts until it is destroyed.
  virtual void StopAccepting() {}
};

// One result of a DNS lookup.
struct DnsRecord {
  std::string host;   // an IP address, or the target of an SRV record
  uint16_t port = 0;  // SRV only

  friend auto operator<=>(const DnsRecord&, const DnsRecord&) = default;  // NOLINT
};
enum class DnsType { kAddress, kSrv };  // A and AAAA, or SRV
using DnsResult = absl::StatusOr<std::vector<DnsRecord>>;

class Network {
 public:
  virtual ~Network() = default;
  // Calls `done` exactly once, on the request's I/O thread, never from inside Dial.
  virtual void Dial(DialRequest request, absl::AnyInvocable<void(DialResult)> done) = 0;
  virtual absl::StatusOr<std::unique_ptr<Listener>> Listen(ListenRequest request) = 0;
  // When our own certificate expires; nothing without one. Any thread.
  virtual std::optional<WallTime> CertificateExpiry() { return std::nullopt; }
  virtual CertificateReport ReportCertificates() { return {}; }  // any thread
  // Looks up `name`. Calls `done` once, on any thread, possibly inside this call or after the
  // network was destroyed.
  virtual void LookUp(const std::string& name, DnsType /*type*/,
                      absl::AnyInvocable<void(DnsResult)> done) {
    done(absl::UnimplementedError("this network can't look up " + name));
  }
};

}  // namespace grid

#endif  // GRID_GRID_TRANSPORT_NETWORK_H_
