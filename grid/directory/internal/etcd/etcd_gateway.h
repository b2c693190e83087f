// EtcdGateway: sends requests to etcd's HTTP/JSON gateway. It chooses the endpoint, logs in and
// renews the token, and converts errors to statuses.
//
// In its JSON, keys and values are base64, and 64-bit numbers are text. Internal to the etcd
// backend; belongs to its thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_ETCD_ETCD_GATEWAY_H_
#define GRID_GRID_DIRECTORY_INTERNAL_ETCD_ETCD_GATEWAY_H_

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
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
#include "grid/transport/http_client.h"

namespace grid::internal {

// Decodes a base64 text; empty if it is missing.
std::string EtcdBytes(const json::object& object, std::string_view field);
std::string EtcdBase64(std::string_view bytes);
// kUnavailable: it is no JSON object.
absl::StatusOr<json::object> EtcdParse(std::string_view text);

class EtcdGateway {
 public:
  using Done = absl::AnyInvocable<void(absl::StatusOr<json::object>)>;

  // kInvalidArgument names the option or the file. `io` runs its thread.
  static absl::StatusOr<std::shared_ptr<EtcdGateway>> Make(EtcdOptions etcd,
                                                           boost::asio::io_context& io,
                                                           std::shared_ptr<Clock> clock,
                                                           std::shared_ptr<LogSink> log);
  EtcdGateway(std::shared_ptr<Clock> clock, EtcdOptions options, std::unique_ptr<HttpClient> http,
              std::shared_ptr<LogSink> log = NullLog());

  // One request, one answer. `done` is called within `limit`, never inside this call, and not at
  // all if the gateway is destroyed before. Requests share a login, and one that waits for the login
  // of another may exceed its limit by a tenth.
  void Ask(std::string target, json::object body, Duration limit, Done done);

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
  const EtcdOptions& options() const { return options_; }
  Clock& clock() const { return *clock_; }

  // For operations of which users can begin any number.
  RequestTurns& turns() { return turns_; }
  TimePoint Now() const { return clock_->Now(); }
  // Answers and events beyond EtcdOptions::max_answer_bytes; any thread.
  uint64_t answers_too_large() const { return answers_too_large_; }
  void CountTooLarge() { ++answers_too_large_; }
  HttpStats http() const { return http_->Stats(); }

 private:
  struct Question;
  struct SharedLogin {
    size_t endpoint;
    TimePoint deadline;
    std::vector<std::shared_ptr<Question>> waiting;
  };

  void SendWithToken(const std::shared_ptr<Question>& question);
  void AwaitLogin(const std::shared_ptr<Question>& question);
  void Login(Duration limit, absl::AnyInvocable<void(absl::Status)> done);
  void Send(std::string target, const json::object& body, bool authorize, Duration limit,
            Done done);

  const std::shared_ptr<Clock> clock_;
  const EtcdOptions options_;
  const std::unique_ptr<HttpClient> http_;
  const std::shared_ptr<LogSink> log_;
  LogLimit warnings_{std::chrono::hours(1), 4};
  bool behind_proxy_ = false;
  int failed_watches_ = 0;  // in a row, of the present form
  RequestTurns turns_{*clock_, options_.max_requests};
  size_t endpoint_ = 0;
  std::string token_;
  std::shared_ptr<SharedLogin> login_;  // the latest, while it is in flight
  bool users_off_ = false;              // etcd has said that authentication is off
  std::map<uint64_t, std::unique_ptr<HttpExchange>> exchanges_;
  uint64_t last_exchange_ = 0;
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
