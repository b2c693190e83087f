#include "grid/directory/internal/etcd/etcd_login.h"

#include <algorithm>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/base/error_kind.h"
#include "grid/base/text_cursor.h"
#include "grid/directory/internal/etcd/etcd_gateway.h"
#include "handlers/internal/status_text.h"

namespace grid::internal {
namespace {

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

EtcdLogin::EtcdLogin(boost::asio::io_context& io, EtcdGateway& gateway)
    : io_(io),
      gateway_(gateway),
      options_(gateway.options()),
      first_limit_(options_.endpoints.size() > 1 ? kFirstLoginLimit
                                                 : kFirstLoginLimitOfSoleEndpoint) {}

void EtcdLogin::Ask(std::string target, json::object body, Duration limit, Done done) {
  SendWithToken(std::make_shared<Question>(
      Question{std::move(target), std::move(body), gateway_.Now() + limit, std::move(done)}));
}

// A login costs etcd a bcrypt, which it finishes even if the caller has gone. Repeating a slow one
// would keep a busy etcd from ever catching up, so only the connection has a short limit.
void EtcdLogin::Login(Duration connect_limit) {
  const std::string password =
      options_.current_password != nullptr ? options_.current_password() : options_.password;
  const Duration limit = std::max(limit_, connect_limit);
  const size_t endpoint = gateway_.endpoint();
  auto done = [this, endpoint, deadline = gateway_.Now() + limit_](const auto& answer) {
    in_flight_.erase(endpoint);
    if (answer.ok()) {
      limit_ = first_limit_;
    } else if (gateway_.Now() >= deadline) {
      limit_ = std::clamp<Duration>(2 * limit_, kFirstLoginLimit, kLongestLoginLimit);
    }
    ResumeWaiters(endpoint, TakeToken(answer));
  };
  HttpPost post{.target = "/v3/auth/authenticate", .limit = limit, .connect_limit = connect_limit};
  // Connect again after a timeout, because the other idle connections may be dead too.
  post.may_reuse = limit_ == first_limit_;
  gateway_.Send(endpoint, std::move(post), {{"name", options_.user}, {"password", password}}, done);
}

absl::Status EtcdLogin::TakeToken(const absl::StatusOr<json::object>& answer) {
  const absl::Status& why = answer.status();
  if (absl::StrContains(why.message(), "authentication is not enabled")) {
    users_off_ = true;
    return absl::OkStatus();
  }
  if (absl::IsInvalidArgument(why) || absl::IsFailedPrecondition(why) ||
      absl::IsPermissionDenied(why)) {
    return absl::UnauthenticatedError(
        absl::StrCat("user \"", options_.user, "\": ", why.message()));
  }
  if (!answer.ok()) return why;
  std::string token = JsonText(*answer, "token");
  if (token.empty()) return absl::UnavailableError("etcd gave no token");
  token_ = std::move(token);
  return absl::OkStatus();
}

void EtcdLogin::SendWithToken(const std::shared_ptr<Question>& question) {
  if (token_.empty() && !users_off_) return AwaitLogin(question);
  auto done = [this, question, sent = token_](absl::StatusOr<json::object> answer) {
    if (absl::IsDeadlineExceeded(answer.status())) CheckToken();
    if (absl::IsPermissionDenied(answer.status()))
      return question->done(WithDeniedKeys(answer.status(), question->body));
    if (!NeedsNewToken(answer.status())) return question->done(std::move(answer));
    if (sent == token_) {  // otherwise another request has already replaced it
      token_.clear();
      users_off_ = false;
    }
    if (!question->logged_in) return SendWithToken(question);
    // The password was right, but etcd has restarted or changed its users since the login.
    const auto why = answer.status().message();
    const bool stale = absl::StrContains(why, "auth token") || absl::StrContains(why, "auth store");
    question->done(stale ? absl::UnavailableError(why) : answer.status());
  };
  const Duration left = question->deadline - gateway_.Now();
  gateway_.Send(gateway_.endpoint(),
                {.target = question->target, .authorization = token_, .limit = left},
                question->body, std::move(done));
}

// Drops the token if etcd serves an empty local transaction without it, but not with it. A restored etcd
// leaves requests with an older token waiting. A slow etcd delays both alike, and so gets no login.
void EtcdLogin::CheckToken() {
  static constexpr std::chrono::seconds kLimit{2}, kPause{6};
  const TimePoint began = gateway_.Now();
  if (token_.empty() || began < next_check_) return;
  next_check_ = began + kPause;
  auto with_token = [this, token = token_](const auto& answer) {
    if (!absl::IsDeadlineExceeded(answer.status()) || token != token_) return;
    gateway_.Warn(
        "etcd ignores requests with the auth token, as after a restore; logging in again");
    token_.clear();
    next_check_ = gateway_.Now() + kFirstLoginLimit;
  };
  auto without_token = [this, began, with_token,
                        endpoint = gateway_.endpoint()](const auto& answer) {
    if (!answer.ok() && !NeedsNewToken(answer.status())) return;
    const Duration limit = kLimit + 4 * (gateway_.Now() - began);
    gateway_.Send(endpoint, {.target = "/v3/kv/txn", .authorization = token_, .limit = limit}, {},
                  with_token);
  };
  // Open a new connection, because a timeout would close an idle one. While DNS is unavailable, the
  // renewals of the lease depend on those.
  gateway_.Send(gateway_.endpoint(), {.target = "/v3/kv/txn", .limit = kLimit, .may_reuse = false},
                {}, without_token);
}

void EtcdLogin::AwaitLogin(const std::shared_ptr<Question>& question) {
  constexpr std::chrono::seconds kShortestConnectLimit{2};
  question->logged_in = true;
  const auto waiter = waiters_.insert(waiters_.end(), Waiter{question, gateway_.endpoint()});
  waiter->timer = std::make_unique<LoopTimer>(io_, gateway_.clock(), [this, waiter] {
    const Waiter late = std::move(*waiter);
    waiters_.erase(waiter);
    gateway_.LeaveEndpoint(late.endpoint);
    late.question->done(absl::DeadlineExceededError(
        absl::StrCat(options_.endpoints[late.endpoint], ": no answer in time to the login")));
  });
  waiter->timer->Set(question->deadline);
  if (in_flight_.insert(gateway_.endpoint()).second)
    Login(std::max<Duration>(question->deadline - gateway_.Now(), kShortestConnectLimit));
}

// A token is valid at all endpoints, while an error concerns only the requests that wait for its own.
void EtcdLogin::ResumeWaiters(size_t endpoint, const absl::Status& login) {
  std::vector<std::shared_ptr<Question>> resumed;
  waiters_.remove_if([&](const Waiter& waiter) {
    if (!login.ok() && waiter.endpoint != endpoint) return false;
    resumed.push_back(waiter.question);
    return true;
  });
  const std::weak_ptr<bool> alive = alive_;
  for (const std::shared_ptr<Question>& question : resumed) {
    if (alive.expired()) return;
    if (login.ok()) {
      SendWithToken(question);
    } else {
      question->done(login);
    }
  }
}

}  // namespace grid::internal
