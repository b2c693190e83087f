// EtcdGateway: sends requests to etcd's HTTP/JSON gateway. It chooses the endpoint, and converts
// errors to statuses.
//
// In its JSON, keys and values are base64, and 64-bit numbers are text. Internal to the etcd
// backend; belongs to its thread.
//
// A sequence of requests is a coroutine, which Run starts. When the gateway is destroyed, its suspended
// coroutines never resume, and their frames are destroyed later. So the destructors of their variables
// must not use the gateway or its owner.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_ETCD_ETCD_GATEWAY_H_
#define GRID_GRID_DIRECTORY_INTERNAL_ETCD_ETCD_GATEWAY_H_

#include <atomic>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>
#include <chrono>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/base/log_limit.h"
#include "grid/directory/etcd_directory.h"
#include "grid/directory/internal/client/request_turns.h"
#include "grid/directory/internal/json_fields.h"
#include "grid/directory/state_store.h"
#include "grid/loop/loop_timer.h"
#include "grid/loop/spawn.h"
#include "grid/transport/http_client.h"

namespace grid::internal {

// Decodes a base64 text; empty if it is missing.
std::string EtcdBytes(const json::object& object, std::string_view field);
std::string EtcdBase64(std::string_view bytes);
// kUnavailable: it is no JSON object.
absl::StatusOr<json::object> EtcdParse(std::string_view text);

// Marks the timeout of a request whose response had begun to arrive.
inline constexpr char kPartialResponsePayload[] = "grid/partial-response";

class EtcdGateway;
using EtcdAnswer = absl::StatusOr<json::object>;

// EtcdLogin: sends the requests of an EtcdGateway with the auth token of its user, and logs in when
// that token is missing or unusable. Belongs to the gateway's thread.
class EtcdLogin {
 public:
  EtcdLogin(boost::asio::io_context& io, EtcdGateway& gateway);

  // As EtcdGateway::Ask.
  asio::awaitable<EtcdAnswer> Ask(std::string target, json::object body, TimePoint deadline);
  const std::string& token() const { return token_; }  // empty: none

 private:
  using Resume = absl::AnyInvocable<void(absl::Status)>;
  // A request that needs a token. The timer ends its wait at its deadline.
  struct Waiter {
    Resume resume;
    size_t endpoint;
    std::unique_ptr<LoopTimer> timer = nullptr;
  };

  asio::awaitable<bool> CheckToken();  // true: it has dropped the token
  void AwaitLogin(TimePoint deadline, Resume resume);
  asio::awaitable<absl::Status> Login(size_t endpoint, Duration connect_limit);
  void ResumeWaiters(size_t endpoint, const absl::Status& login);

  boost::asio::io_context& io_;
  EtcdGateway& gateway_;
  const EtcdOptions& options_;
  std::string token_;
  bool users_off_ = false;      // etcd has said that authentication is off
  std::set<size_t> in_flight_;  // the endpoints with a login
  const Duration first_limit_;
  Duration limit_ = first_limit_;            // of the next login
  TimePoint next_check_ = TimePoint::min();  // of the token
  std::list<Waiter> waiters_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();
};

class EtcdGateway {
 public:
  // kInvalidArgument names the option or the file. `io` runs its thread.
  static absl::StatusOr<std::shared_ptr<EtcdGateway>> Make(EtcdOptions etcd,
                                                           boost::asio::io_context& io,
                                                           std::shared_ptr<Clock> clock,
                                                           std::shared_ptr<LogSink> log);
  EtcdGateway(boost::asio::io_context& io, std::shared_ptr<Clock> clock, EtcdOptions options,
              std::unique_ptr<HttpClient> http, std::shared_ptr<LogSink> log = NullLog());
  ~EtcdGateway();

  // Runs `sequence`, and passes its result to `done`, unless the gateway is destroyed before.
  template <typename Result>
  void Run(
      asio::awaitable<Result> sequence,
      std::type_identity_t<absl::AnyInvocable<void(Result)>> done = [](const Result&) {}) {
    // Keep `done` outside of the frame, so that it is destroyed with the gateway.
    const auto kept = std::make_shared<decltype(done)>(std::move(done));
    completions_.insert(kept);
    auto run = [this, weak = std::weak_ptr(kept),
                sequence = std::move(sequence)]() mutable -> asio::awaitable<void> {
      if (weak.expired()) co_return;
      Result result = co_await std::move(sequence);
      const auto finish = weak.lock();
      completions_.erase(finish);
      (*finish)(std::move(result));
    };
    Spawn(io_, std::move(run),
          [log = log_](std::string_view what) { log->Log(LogLevel::kError, what); });
  }

  // One request. It always suspends, and ends by `deadline`. Requests share one login for each
  // endpoint, which goes on when they have timed out.
  asio::awaitable<EtcdAnswer> Ask(std::string target, json::object body, TimePoint deadline);
  asio::awaitable<EtcdAnswer> Range(json::object range, TimePoint deadline) {
    return Ask("/v3/kv/range", std::move(range), deadline);
  }
  asio::awaitable<EtcdAnswer> Transact(json::object transaction, TimePoint deadline) {
    return Ask("/v3/kv/txn", std::move(transaction), deadline);
  }
  asio::awaitable<EtcdAnswer> Grant(int64_t ttl_s, TimePoint deadline) {
    return Ask("/v3/lease/grant", {{"TTL", std::to_string(ttl_s)}}, deadline);
  }
  asio::awaitable<EtcdAnswer> KeepAlive(uint64_t lease, TimePoint deadline) {
    return Ask("/v3/lease/keepalive", {{"ID", std::to_string(lease)}}, deadline);
  }
  asio::awaitable<EtcdAnswer> Revoke(uint64_t lease, TimePoint deadline) {
    return Ask("/v3/lease/revoke", {{"ID", std::to_string(lease)}}, deadline);
  }
  // One exchange with the endpoint of this index, without a login.
  asio::awaitable<EtcdAnswer> Send(size_t endpoint, HttpPost post);

  // If this etcd has refused a write (RefusedWrites), tries whether it still does, without changing a
  // key. This user may write `own_key`. Call it at least once in each `period`.
  void RetryRefusedWrite(const std::string& own_key, Duration limit, Duration period);

  // One request with any number of answers, each a line: calls `on_line` for each, then `done` with
  // the reason of the end. `limit` is for the answer's header. With `duplex`, more requests can be
  // written to it. The gateway must outlive it.
  std::unique_ptr<HttpExchange> Open(std::string target, json::object body, Duration limit,
                                     bool duplex,
                                     absl::AnyInvocable<void(const json::object&)> on_line,
                                     absl::AnyInvocable<void(absl::Status)> done);

  // Whether the next watch should be a duplex request, which can ask for its progress. Many HTTP
  // proxies hold the response back until the request is complete, and then that form never starts.
  bool duplex_watches() const { return options_.watch_progress.count() > 0 && !behind_proxy_; }
  // A watch has, or has not, got its first response, just after etcd has served a range.
  void OnWatchStart(bool duplex, bool started);

  // Whether a list has lately needed more than one attempt's time in pages. Others then begin with
  // pages, because each timeout moves all watches to another endpoint, where they list again.
  bool has_long_lists() const { return Now() < long_lists_until_; }
  void OnLongList() { long_lists_until_ = Now() + std::chrono::minutes(1); }
  // The lookup that reads pages at the moment, if any.
  std::weak_ptr<void>& paged_lookup() { return paged_lookup_; }

  // Logs `line` followed by the message of `cause`, at most once an hour for each line.
  void Warn(const char* line, const absl::Status& cause = absl::OkStatus());

  // The index of the endpoint that requests go to.
  size_t endpoint() const { return endpoint_; }
  // Moves on to the next endpoint, only once if many requests fail at the same one.
  void LeaveEndpoint(size_t failed) {
    if (endpoint_ == failed) endpoint_ = (failed + 1) % options_.endpoints.size();
  }
  // A stream that was opened at `endpoint` has stopped responding.
  void OnSilentStream(size_t endpoint) {
    ++silent_streams_;
    LeaveEndpoint(endpoint);
  }
  uint64_t silent_streams() const { return silent_streams_; }  // any thread
  // The id of etcd's cluster in the latest response; 0 before the first. Any thread.
  uint64_t cluster_id() const { return cluster_id_; }
  const EtcdOptions& options() const { return options_; }
  Clock& clock() const { return *clock_; }

  // For operations of which users can begin any number.
  RequestTurns& turns() { return turns_; }
  TimePoint Now() const { return clock_->Now(); }
  // Answers and events beyond EtcdOptions::max_answer_bytes; any thread.
  uint64_t answers_too_large() const { return answers_too_large_; }
  // Counts such an answer, and returns its error.
  absl::Status TooLarge();
  HttpStats http() const { return http_->Stats(); }

 private:
  void NoteWrite(std::string key, const absl::Status& result, Duration kept_for);
  // For an error that plain HTTP causes at a port with TLS. No effect once etcd has responded.
  absl::Status WithTlsHint(const absl::Status& error, size_t endpoint) const;

  boost::asio::io_context& io_;
  const std::shared_ptr<Clock> clock_;
  const EtcdOptions options_;
  const std::unique_ptr<HttpClient> http_;
  const std::shared_ptr<LogSink> log_;
  LogLimit warnings_{std::chrono::hours(1), 8};
  bool behind_proxy_ = false;
  TimePoint long_lists_until_ = TimePoint::min();
  std::weak_ptr<void> paged_lookup_;
  int failed_watches_ = 0;  // in a row, of the present form
  RequestTurns turns_{*clock_, options_.max_requests};
  size_t endpoint_ = 0;
  EtcdLogin login_{io_, *this};
  std::map<uint64_t, std::unique_ptr<HttpExchange>> exchanges_;
  uint64_t last_exchange_ = 0;
  std::set<std::shared_ptr<void>> completions_;  // of Run
  std::atomic<uint64_t> cluster_id_{0};
  std::atomic<uint64_t> answers_too_large_{0};
  std::atomic<uint64_t> silent_streams_{0};
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();
};

// MakeEtcdStateStore with a given gateway, whose thread `io` runs.
std::shared_ptr<StateStore> MakeStateStoreOn(std::shared_ptr<EtcdGateway> gateway,
                                             boost::asio::io_context& io,
                                             uint64_t max_waiting_bytes);

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_ETCD_ETCD_GATEWAY_H_
