#include "grid/discovery/internal/api_caller.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "grid/base/error_kind.h"
#include "grid/base/text_file.h"
#include "grid/runtime/manager/handshake.h"

namespace grid::internal {
namespace {

// Of a body, or of one line of a watch.
constexpr size_t kMostResponseBytes = size_t{64} << 20;
constexpr uint32_t kLongestRetryAfterSeconds = 120;
constexpr BackOff kApiBackOff{.first = std::chrono::milliseconds(250),
                              .most = std::chrono::seconds(5)};

}  // namespace

struct ApiCaller::Call {
  std::function<void(std::string_view)> on_line;
  Done done;
  ApiResponse response = {};
};

ApiCaller::ApiCaller(ApiServer server, const DiscoveryContext& context,
                     std::function<void()> resume)
    : server_(std::move(server)),
      clock_(context.clock),
      timer_(*context.io, *clock_, kApiBackOff, random_, std::move(resume)) {}

void ApiCaller::Cancel() {
  timer_.Clear();
  exchange_.reset();
  call_.reset();
}

void ApiCaller::Send(Request request, Done done) {
  Cancel();
  retry_after_ = Duration(0);
  const auto call = std::make_shared<Call>(Call{std::move(request.on_line), std::move(done)});
  HttpPost post{.origin = server_.origin,
                .target = std::move(request.target),
                .body = std::move(request.body),
                .limit = request.limit,
                .idempotent = true,
                .on_field =
                    [call](std::string_view name, std::string_view value) {
                      call->response.fields[absl::AsciiStrToLower(std::string(name))] = value;
                    },
                .method = std::move(request.method)};
  if (!server_.token_file.empty()) {
    const absl::StatusOr<std::string> token = ReadSecret("the token", server_.token_file);
    if (!token.ok()) return call->done(token.status());
    if (!std::all_of(token->begin(), token->end(), absl::ascii_isgraph)) {
      return call->done(absl::InvalidArgumentError(
          absl::StrCat(server_.token_file, " must have one line with the token and nothing else")));
    }
    post.authorization = absl::StrCat("Bearer ", *token);
  } else if (!server_.token.empty()) {
    post.authorization = absl::StrCat("Bearer ", server_.token);
  }
  call_ = call;
  exchange_ = server_.http->Post(
      std::move(post), [this, call](std::string_view part) { OnPart(std::shared_ptr(call), part); },
      [this, call](const absl::StatusOr<int>& code) { Finish(std::shared_ptr(call), code); });
}

void ApiCaller::OnPart(const std::shared_ptr<Call>& call, std::string_view part) {
  std::string& body = call->response.body;
  while (call == call_) {
    const size_t end = call->on_line != nullptr ? part.find('\n') : std::string_view::npos;
    body.append(part.substr(0, end));
    if (body.size() > kMostResponseBytes) {
      return Finish(call,
                    absl::ResourceExhaustedError(absl::StrCat(
                        "the response is too large: the limit is ", kMostResponseBytes, " bytes")));
    }
    if (end == std::string_view::npos) return;
    part.remove_prefix(end + 1);
    call->on_line(std::exchange(body, {}));
  }
}

void ApiCaller::Finish(const std::shared_ptr<Call>& call, const absl::StatusOr<int>& code) {
  if (call != call_) return;
  Cancel();
  if (!code.ok()) return call->done(code.status());
  call->response.code = *code;
  uint32_t seconds = 0;
  if (absl::SimpleAtoi(call->response.fields["retry-after"], &seconds)) {
    retry_after_ = std::chrono::seconds(std::min(seconds, kLongestRetryAfterSeconds));
  }
  call->done(std::move(call->response));
}

void ApiCaller::Pause(Duration time) {
  Cancel();
  timer_.Succeeded();
  timer_.Set(clock_->Now() + time);
}

void ApiCaller::PauseAfterFailure() {
  Cancel();
  timer_.SetAfterFailure();
  if (retry_after_ == Duration(0)) return;
  // The members of a cluster should not all come back at the same moment.
  const double extra = std::uniform_real_distribution<double>(0, 0.25)(random_);
  timer_.Set(clock_->Now() + std::chrono::duration_cast<Duration>(retry_after_ * (1 + extra)));
}

absl::Status ApiError(int code, std::string_view text) {
  const absl::Status error = absl::UnavailableError(
      absl::StrCat("HTTP ", code, ": ", Printable(text.substr(0, text.find('\n')))));
  return WithErrorKind(error,
                       code == 401 || code == 403 ? "access is denied" : "the request fails");
}

}  // namespace grid::internal
