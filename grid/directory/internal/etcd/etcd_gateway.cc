#include "grid/directory/internal/etcd/etcd_gateway.h"

#include <algorithm>
#include <boost/json/serialize.hpp>
#include <functional>
#include <limits>
#include <optional>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "grid/base/error_kind.h"
#include "grid/base/host_url.h"
#include "grid/base/text_cursor.h"
#include "grid/directory/internal/etcd/etcd_keys.h"
#include "grid/directory/internal/etcd/refused_writes.h"
#include "grid/loop/io_strand.h"
#include "handlers/internal/status_text.h"

namespace grid::internal {
namespace {

// How long a refused write counts unless it is repeated. A key may be denied on purpose.
constexpr std::chrono::seconds kRefusedWriteKeptFor{60};
constexpr char kEtcdIsFull[] = "etcd has reached a limit";

// What may be carried out twice. A transaction finds what it compares with changed by itself, and a
// second lease would be nobody's.
bool Idempotent(std::string_view target) {
  return target == "/v3/kv/range" || target == "/v3/lease/keepalive" ||
         target == "/v3/lease/revoke" || target == "/v3/auth/authenticate";
}

// gRPC's codes are absl's. An error that says nothing may pass.
absl::Status ErrorOf(const json::object& error, int http) {
  auto code = static_cast<int>(JsonNumber(error, "code"));
  if (code == 0) code = static_cast<int>(JsonNumber(error, "grpc_code"));  // of streams, to 3.5
  std::string text = JsonText(error, "message");
  if (text.empty()) text = JsonText(error, "error");
  const std::string message =
      absl::StrCat("etcd: ", text.empty() ? absl::StrCat("HTTP ", http) : text);
  if (code <= 0 && http == 404) {
    return absl::UnavailableError(
        absl::StrCat(message,
                     ": the endpoint has no HTTP/JSON gateway (/v3); use etcd's client port (2379, "
                     "not 2380), and "
                     "run etcd 3.4 or later with enable-grpc-gateway set to true"));
  }
  if (code <= 0 || code > 16) return absl::UnavailableError(message);
  if (message.contains("database space exceeded")) {
    const absl::Status full = absl::ResourceExhaustedError(
        absl::StrCat("etcd is full and refuses all writes (", text,
                     "): compact and defragment it or raise --quota-backend-bytes, then run "
                     "`etcdctl alarm disarm`"));
    return WithErrorKind(full, kEtcdIsFull);
  }
  const auto known = static_cast<absl::StatusCode>(code);
  const bool passes = known == absl::StatusCode::kUnknown || known == absl::StatusCode::kInternal ||
                      message.contains("too many requests") ||
                      message.contains("not supported for learner");
  return absl::Status(passes ? absl::StatusCode::kUnavailable : known, message);
}

// Of an answer that is not 200.
absl::Status ErrorOfBody(std::string_view body, int http) {
  if (const auto parsed = EtcdParse(body); parsed.ok()) return ErrorOf(*parsed, http);
  // The gateway's own refusal, in plain text.
  if (body.contains("CommonName")) {
    return absl::PermissionDeniedError(
        "etcd with authentication enabled refuses a client certificate with a common name (CN): "
        "use one without");
  }
  return ErrorOf({}, http);
}

// The first key that a transaction puts; empty for any other request.
std::string WrittenKeyOf(const json::object& request) {
  for (const json::value& step : JsonArray(request, "success")) {
    const json::object& put = JsonObject(JsonObject(step), "request_put");
    if (!put.empty()) return EtcdBytes(put, "key");
  }
  return "";
}

// A renewal is answered as a stream, and has its header inside.
uint64_t ClusterIdOf(const json::object& answer) {
  const json::object& result = answer.contains("result") ? JsonObject(answer, "result") : answer;
  return JsonNumber(JsonObject(result, "header"), "cluster_id");
}

constexpr std::chrono::seconds kFirstLoginLimit{30}, kLongestLoginLimit{120};
// No other endpoint makes up for a lost login, so the first one must end before the lease does.
constexpr std::chrono::seconds kFirstLoginLimitOfSoleEndpoint{5};

void CollectEtcdKeys(const json::value& part, std::set<std::string>& keys) {
  constexpr size_t kMaxNamedKeys = 6;
  if (const json::array* const steps = part.if_array()) {
    for (const json::value& step : *steps) CollectEtcdKeys(step, keys);
  } else if (const json::object* const fields = part.if_object()) {
    if (fields->contains("key") && keys.size() < kMaxNamedKeys)
      keys.insert(Quoted(EtcdBytes(*fields, "key")));
    for (const auto& field : *fields) CollectEtcdKeys(field.value(), keys);
  }
}

// etcd does not say which key of a request it denies.
absl::Status WithDeniedKeys(const absl::Status& denial, const json::object& request) {
  std::set<std::string> keys;
  CollectEtcdKeys(request, keys);
  if (keys.empty()) return denial;
  const std::string text = absl::StrCat(
      denial.message(), keys.size() > 1 ? " for one of " : " for ", absl::StrJoin(keys, ", "));
  return WithErrorKind(WithText(denial, text), "etcd denies access to a key");
}

// Whether the token is to blame: it has run out, users have changed since it was given, or there is
// none and there are users now.
bool NeedsNewToken(const absl::Status& status) {
  return absl::IsUnauthenticated(status) ||
         absl::StrContains(status.message(), "revision of auth store is old") ||
         absl::StrContains(status.message(), "user name is empty");
}

}  // namespace

std::string EtcdBytes(const json::object& object, std::string_view field) {
  std::string bytes;
  absl::Base64Unescape(JsonText(object, field), &bytes);
  return bytes;
}

std::string EtcdBase64(std::string_view bytes) {
  return absl::Base64Escape(absl::string_view(bytes.data(), bytes.size()));
}

absl::StatusOr<json::object> EtcdParse(std::string_view text) {
  std::optional<json::value> value = ParseJson(text);
  if (!value.has_value() || !value->is_object())
    return absl::UnavailableError("etcd's response is not a JSON object");
  return std::move(value->get_object());
}

absl::StatusOr<std::shared_ptr<EtcdGateway>> EtcdGateway::Make(EtcdOptions etcd,
                                                               boost::asio::io_context& io,
                                                               std::shared_ptr<Clock> clock,
                                                               std::shared_ptr<LogSink> log) {
  if (etcd.endpoints.empty()) {
    return absl::InvalidArgumentError("EtcdOptions::endpoints: there must be at least one");
  }
  for (const std::string& endpoint : etcd.endpoints) {
    const auto url = ParseHostUrl(endpoint);
    if (url.ok()) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("EtcdOptions::endpoints: ", url.status().message()));
  }
  if (etcd.user.empty() != (etcd.password.empty() && etcd.current_password == nullptr)) {
    return absl::InvalidArgumentError("EtcdOptions: user and password go together");
  }
  if (etcd.max_requests == 0) {
    return absl::InvalidArgumentError("EtcdOptions::max_requests: must be at least 1");
  }
  if (etcd.watch_progress.count() < 0 || etcd.watch_progress > std::chrono::hours(24)) {
    return absl::InvalidArgumentError("EtcdOptions::watch_progress: must be 0 to a day");
  }
  auto http = MakeHttpClient(io, clock,
                             {.certificate_file = etcd.certificate_file,
                              .key_file = etcd.key_file,
                              .ca_file = etcd.ca_file,
                              .key_passphrase = etcd.key_passphrase},
                             {.max_idle = etcd.max_idle_connections}, log);
  if (!http.ok()) {
    return absl::Status(http.status().code(),
                        absl::StrReplaceAll(http.status().message(),
                                            {{"TlsOptions", "EtcdOptions"},
                                             {"key_passphrase", "EtcdOptions::key_passphrase"}}));
  }
  return std::make_shared<EtcdGateway>(io, std::move(clock), std::move(etcd), *std::move(http),
                                       GuardedLog(log));
}

EtcdGateway::EtcdGateway(boost::asio::io_context& io, std::shared_ptr<Clock> clock,
                         EtcdOptions options, std::unique_ptr<HttpClient> http,
                         std::shared_ptr<LogSink> log)
    : io_(io),
      clock_(std::move(clock)),
      options_(std::move(options)),
      http_(std::move(http)),
      log_(std::move(log)) {}

EtcdGateway::~EtcdGateway() { RefusedWrites::OfProcess().ForgetWriter(this); }

void EtcdGateway::Warn(const char* line, const absl::Status& cause) {
  if (warnings_.Due(line, Now()))
    log_->Log(LogLevel::kWarning, absl::StrCat(line, cause.message()));
}

void EtcdGateway::OnWatchStart(bool duplex, bool started) {
  if (duplex != duplex_watches()) return;
  if (started) {
    failed_watches_ = 0;
    if (!behind_proxy_) return;
    return Warn(
        "etcd: watches can't ask for their progress, probably because of an HTTP proxy; they "
        "are renewed every 30 s instead. A TCP proxy would show a hung member sooner");
  }
  // One failure may be that of a member that has just begun to hang.
  if (++failed_watches_ < 2) return;
  failed_watches_ = 0;
  behind_proxy_ = duplex;
  if (duplex) return;
  Warn(
      "etcd: watches get no response, so the directory is read again and again; if an HTTP proxy "
      "is in between, turn off its buffering of responses (nginx: proxy_buffering off)");
}

absl::Status EtcdGateway::WithTlsHint(const absl::Status& error, size_t endpoint) const {
  if (cluster_id_ != 0 || options_.endpoints[endpoint].starts_with("https://")) return error;
  return WithText(
      error,
      absl::StrCat(error.message(),
                   "; if etcd speaks TLS, use etcds:// (https:// in EtcdOptions); if this port "
                   "speaks only gRPC, use that of etcd's --listen-client-http-urls"));
}

asio::awaitable<EtcdAnswer> EtcdGateway::Send(size_t endpoint, HttpPost post) {
  const uint64_t number = ++last_exchange_;
  post.origin = options_.endpoints[endpoint];
  post.idempotent = Idempotent(post.target);
  std::string answer;
  const auto keep = [&](std::string_view part) {
    // Drop the rest, because the answer is unusable beyond the limit.
    if (answer.size() <= options_.max_answer_bytes) answer.append(part);
  };
  const auto code = co_await AwaitCallback<absl::StatusOr<int>>(io_, [&](auto done) {
    exchanges_[number] = http_->Post(std::move(post), keep, std::move(done));
  });
  exchanges_.erase(number);
  if (!code.ok()) {
    LeaveEndpoint(endpoint);
    absl::Status error = code.status();
    if (absl::IsUnauthenticated(error))
      co_return WithErrorKind(error, "etcd's certificate is not trusted");
    if (absl::IsDeadlineExceeded(error) && !answer.empty())
      error.SetPayload(kPartialResponsePayload, {});
    co_return error.GetPayload(kNoHttpResponsePayload) ? WithTlsHint(error, endpoint) : error;
  }
  if (answer.size() > options_.max_answer_bytes) co_return TooLarge();
  EtcdAnswer parsed = EtcdParse(answer);
  // What etcd answers as a stream has its error inside.
  const bool inside = parsed.ok() && !JsonObject(*parsed, "error").empty();
  if (const uint64_t id = parsed.ok() ? ClusterIdOf(*parsed) : 0; id != 0) cluster_id_ = id;
  if (*code == 200 && !inside) co_return parsed;
  const absl::Status error =
      inside ? ErrorOf(JsonObject(*parsed, "error"), *code) : ErrorOfBody(answer, *code);
  if (!absl::IsUnavailable(error)) co_return error;
  LeaveEndpoint(endpoint);  // another member may have a leader, or be no learner
  co_return *code == 400 && !parsed.ok() ? WithTlsHint(error, endpoint) : error;
}

absl::Status EtcdGateway::TooLarge() {
  ++answers_too_large_;
  return absl::ResourceExhaustedError(absl::StrCat("max_answer_bytes (", options_.max_answer_bytes,
                                                   "): etcd's response is larger"));
}

asio::awaitable<EtcdAnswer> EtcdGateway::Ask(std::string target, json::object body,
                                             TimePoint deadline) {
  std::string key = WrittenKeyOf(body);
  EtcdAnswer answer = co_await login_.Ask(std::move(target), std::move(body), deadline);
  if (!key.empty()) NoteWrite(std::move(key), answer.status(), kRefusedWriteKeptFor);
  co_return answer;
}

void EtcdGateway::NoteWrite(std::string key, const absl::Status& result, Duration kept_for) {
  // Other errors pass by themselves, or concern one request, such as one that is too large.
  const bool refused = AttachedErrorKind(result) == kEtcdIsFull || absl::IsDataLoss(result) ||
                       absl::IsPermissionDenied(result);
  if (!refused && !result.ok()) return;
  if (refused) Warn("etcd refuses writes: ", result);
  RefusedWrites::Write write{result, std::move(key), this, Now() + kept_for};
  // Let the node prompt a state store, because a timer would keep its io_context from returning.
  if (refused && write.key.starts_with(options_.prefix + "!state/")) {
    const auto probe = [this, own_key = write.key, alive = std::weak_ptr<bool>(alive_)] {
      if (!alive.expired()) RetryRefusedWrite(own_key, std::chrono::seconds(2), Duration(0));
    };
    write.retry = [this, probe] { PostTo(io_, probe); };
  }
  RefusedWrites::OfProcess().Note(cluster_id_, std::move(write));
}

// etcd checks its alarms and the user's rights also for a put whose condition fails.
void EtcdGateway::RetryRefusedWrite(const std::string& own_key, Duration limit, Duration period) {
  const auto refused = RefusedWrites::OfProcess().Find(cluster_id_, Now());
  if (!refused.has_value()) return;
  const bool denied = absl::IsPermissionDenied(refused->result);
  if (denied && refused->writer != this) return;  // that writer may be another user
  const std::string key = denied ? refused->key : own_key;
  constexpr uint64_t kNoRevision = std::numeric_limits<int64_t>::max();
  const json::object probe =
      etcd::Transaction({etcd::Created(key, "", kNoRevision)}, {etcd::PutWithoutLease(key, "")});
  Run(login_.Ask("/v3/kv/txn", probe, Now() + limit), [this, key, period](const auto& answer) {
    if (!absl::IsPermissionDenied(answer.status()))
      NoteWrite(key, answer.status(), period + kRefusedWriteKeptFor);
  });
}

namespace {

class LineStream final : public HttpExchange {
 public:
  LineStream(size_t max_bytes, std::atomic<uint64_t>& too_large,
             absl::AnyInvocable<void(const json::object&)> on_line,
             absl::AnyInvocable<void(absl::Status)> done)
      : max_bytes_(max_bytes),
        too_large_(too_large),
        on_line_(std::move(on_line)),
        done_(std::move(done)) {}
  ~LineStream() override { *alive_ = false; }
  void Write(std::string_view chunk) override { exchange_->Write(chunk); }

  void Start(HttpClient& http, HttpPost post) {
    exchange_ = http.Post(
        std::move(post), [this](std::string_view part) { OnPart(part); },
        [this](absl::StatusOr<int> code) {
          if (!code.ok()) return End(code.status());
          End(*code == 200 ? absl::UnavailableError("etcd ended the stream")
                           : ErrorOfBody(line_, *code));
        });
  }

 private:
  void OnPart(std::string_view part) {
    const std::shared_ptr<bool> alive = alive_;
    for (;;) {
      const size_t end = part.find('\n');
      line_.append(part.substr(0, end));
      if (line_.size() > max_bytes_) {
        ++too_large_;
        return End(absl::ResourceExhaustedError(
            absl::StrCat("max_answer_bytes (", max_bytes_, "): an event is larger")));
      }
      if (end == std::string_view::npos) return;
      part.remove_prefix(end + 1);
      const absl::StatusOr<json::object> parsed = EtcdParse(std::exchange(line_, {}));
      if (!parsed.ok()) return End(parsed.status());
      if (const json::object& error = JsonObject(*parsed, "error"); !error.empty()) {
        return End(ErrorOf(error, 200));
      }
      on_line_(JsonObject(*parsed, "result"));
      if (!*alive) return;
    }
  }
  void End(absl::Status why) {
    if (done_ == nullptr) return;
    std::exchange(done_, nullptr)(std::move(why));
  }

  const size_t max_bytes_;
  std::atomic<uint64_t>& too_large_;
  absl::AnyInvocable<void(const json::object&)> on_line_;
  absl::AnyInvocable<void(absl::Status)> done_;  // null once called
  std::string line_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  std::unique_ptr<HttpExchange> exchange_;
};

}  // namespace

std::unique_ptr<HttpExchange> EtcdGateway::Open(
    std::string target, json::object body, Duration limit, bool duplex,
    absl::AnyInvocable<void(const json::object&)> on_line,
    absl::AnyInvocable<void(absl::Status)> done) {
  auto stream = std::make_unique<LineStream>(options_.max_answer_bytes, answers_too_large_,
                                             std::move(on_line), std::move(done));
  stream->Start(*http_, {.origin = options_.endpoints[endpoint_],
                         .target = std::move(target),
                         .body = json::serialize(body),
                         .authorization = login_.token(),
                         // Otherwise a member that is cut off from the others says nothing.
                         .fields = {{"Grpc-Metadata-hasleader", "true"}},
                         .limit = limit,
                         .endless = true,
                         .duplex = duplex});
  return stream;
}

// --- The login ---

EtcdLogin::EtcdLogin(boost::asio::io_context& io, EtcdGateway& gateway)
    : io_(io),
      gateway_(gateway),
      options_(gateway.options()),
      first_limit_(options_.endpoints.size() > 1 ? kFirstLoginLimit
                                                 : kFirstLoginLimitOfSoleEndpoint) {}

asio::awaitable<EtcdAnswer> EtcdLogin::Ask(std::string target, json::object body,
                                           TimePoint deadline) {
  const bool has_user = !options_.user.empty();
  for (bool logged_in = false;;) {
    while (has_user && token_.empty() && !users_off_) {
      const auto login = co_await AwaitCallback<absl::Status>(
          io_, std::bind_front(&EtcdLogin::AwaitLogin, this, deadline));
      if (!login.ok()) co_return login;
      logged_in = true;
    }
    const std::string sent = token_;
    EtcdAnswer answer =
        co_await gateway_.Send(gateway_.endpoint(), {.target = target,
                                                     .body = json::serialize(body),
                                                     .authorization = sent,
                                                     .limit = deadline - gateway_.Now()});
    const absl::Status why = answer.status();
    if (!has_user) co_return answer;
    if (absl::IsDeadlineExceeded(why)) gateway_.Run(CheckToken());
    if (absl::IsPermissionDenied(why)) co_return WithDeniedKeys(why, body);
    if (!NeedsNewToken(why)) co_return answer;
    if (sent == token_) {  // otherwise another request has already replaced it
      token_.clear();
      users_off_ = false;
    }
    // The password was right, but etcd has restarted or changed its users since the login.
    const bool stale = absl::StrContains(why.message(), "auth token") ||
                       absl::StrContains(why.message(), "auth store");
    if (logged_in) co_return stale ? absl::UnavailableError(why.message()) : why;
  }
}

// A login costs etcd a bcrypt, which it finishes even if the caller has gone. Repeating a slow one
// would keep a busy etcd from ever catching up, so only the connection has a short limit.
asio::awaitable<absl::Status> EtcdLogin::Login(size_t endpoint, Duration connect_limit) {
  const std::string password =
      options_.current_password != nullptr ? options_.current_password() : options_.password;
  const json::object login{{"name", options_.user}, {"password", password}};
  const TimePoint deadline = gateway_.Now() + limit_;
  HttpPost post{.target = "/v3/auth/authenticate", .body = json::serialize(login)};
  post.limit = std::max(limit_, connect_limit);
  post.connect_limit = connect_limit;
  // Connect again after a timeout, because the other idle connections may be dead too.
  post.may_reuse = limit_ == first_limit_;
  const EtcdAnswer answer = co_await gateway_.Send(endpoint, std::move(post));
  if (answer.ok()) {
    limit_ = first_limit_;
    if (JsonText(*answer, "token").empty()) co_return absl::UnavailableError("etcd gave no token");
    token_ = JsonText(*answer, "token");
  } else if (gateway_.Now() >= deadline) {
    limit_ = std::clamp<Duration>(2 * limit_, kFirstLoginLimit, kLongestLoginLimit);
  }
  const absl::Status& why = answer.status();
  if (absl::StrContains(why.message(), "authentication is not enabled")) {
    users_off_ = true;
    co_return absl::OkStatus();
  }
  if (!absl::IsInvalidArgument(why) && !absl::IsFailedPrecondition(why) &&
      !absl::IsPermissionDenied(why))
    co_return why;
  co_return absl::UnauthenticatedError(
      absl::StrCat("user \"", options_.user, "\": ", why.message()));
}

// Drops the token if etcd serves an empty local transaction without it, but not with it. A restored etcd
// leaves requests with an older token waiting. A slow etcd delays both alike, and so gets no login.
asio::awaitable<bool> EtcdLogin::CheckToken() {
  static constexpr std::chrono::seconds kLimit{2}, kPause{6};
  const TimePoint began = gateway_.Now();
  if (token_.empty() || began < next_check_) co_return false;
  next_check_ = began + kPause;
  const std::string token = token_;
  const size_t endpoint = gateway_.endpoint();
  // Open a new connection, because a timeout would close an idle one. While DNS is unavailable, the
  // renewals of the lease depend on those.
  const EtcdAnswer without = co_await gateway_.Send(
      endpoint, {.target = "/v3/kv/txn", .body = "{}", .limit = kLimit, .may_reuse = false});
  if (!without.ok() && !NeedsNewToken(without.status())) co_return false;
  const Duration limit = kLimit + 4 * (gateway_.Now() - began);
  const EtcdAnswer with = co_await gateway_.Send(
      endpoint, {.target = "/v3/kv/txn", .body = "{}", .authorization = token_, .limit = limit});
  if (!absl::IsDeadlineExceeded(with.status()) || token != token_) co_return false;
  gateway_.Warn("etcd ignores requests with the auth token, as after a restore; logging in again");
  token_.clear();
  next_check_ = gateway_.Now() + kFirstLoginLimit;
  co_return true;
}

void EtcdLogin::AwaitLogin(TimePoint deadline, Resume resume) {
  constexpr std::chrono::seconds kShortestConnectLimit{2};
  const size_t endpoint = gateway_.endpoint();
  const auto waiter = waiters_.insert(waiters_.end(), Waiter{std::move(resume), endpoint});
  waiter->timer = std::make_unique<LoopTimer>(io_, gateway_.clock(), [this, waiter] {
    Waiter late = std::move(*waiter);
    waiters_.erase(waiter);
    gateway_.LeaveEndpoint(late.endpoint);
    late.resume(absl::DeadlineExceededError(
        absl::StrCat(options_.endpoints[late.endpoint], ": no answer in time to the login")));
  });
  waiter->timer->Set(deadline);
  if (!in_flight_.insert(endpoint).second) return;
  gateway_.Run(
      Login(endpoint, std::max<Duration>(deadline - gateway_.Now(), kShortestConnectLimit)),
      std::bind_front(&EtcdLogin::ResumeWaiters, this, endpoint));
}

// A token is valid at all endpoints, while an error concerns only the requests that wait for its own.
void EtcdLogin::ResumeWaiters(size_t endpoint, const absl::Status& login) {
  in_flight_.erase(endpoint);
  std::vector<Resume> resumed;
  waiters_.remove_if([&](Waiter& waiter) {
    if (!login.ok() && waiter.endpoint != endpoint) return false;
    resumed.push_back(std::move(waiter.resume));
    return true;
  });
  const std::weak_ptr<bool> alive = alive_;
  for (Resume& resume : resumed) {
    if (!alive.expired()) resume(login);
  }
}

}  // namespace grid::internal
