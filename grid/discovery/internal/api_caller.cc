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

ApiCaller::ApiCaller(ApiServer server, DiscoveryContext context)
    : server_(std::move(server)),
      context_(std::move(context)),
      timer_(*context_.io, *context_.clock, kApiBackOff, random_, [this] { Resume(0); }) {}

void ApiCaller::Run(asio::awaitable<void> sequence) {
  timer_.Clear();
  exchange_.reset();
  resume_ = nullptr;
  running_ = std::make_shared<bool>();
  auto run = [running = std::weak_ptr(running_),
              sequence = std::move(sequence)]() mutable -> asio::awaitable<void> {
    if (!running.expired()) co_await std::move(sequence);
  };
  Spawn(*context_.io, std::move(run), [report = context_.report](std::string_view what) {
    report(absl::InternalError(std::string(what)));
  });
}

asio::awaitable<absl::StatusOr<int>> ApiCaller::AwaitResume() {
  return AwaitCallback<absl::StatusOr<int>>(*context_.io,
                                            [this](auto resume) { resume_ = std::move(resume); });
}

void ApiCaller::Resume(absl::StatusOr<int> code) {
  exchange_.reset();
  std::exchange(resume_, nullptr)(std::move(code));
}

asio::awaitable<absl::StatusOr<ApiResponse>> ApiCaller::Send(Request request) {
  retry_after_ = Duration(0);
  const absl::StatusOr<std::string> token =
      server_.token_file.empty() ? server_.token : ReadSecret("the token", server_.token_file);
  if (!token.ok()) co_return token.status();
  if (!server_.token_file.empty() && !std::ranges::all_of(*token, absl::ascii_isgraph)) {
    co_return absl::InvalidArgumentError(
        absl::StrCat(server_.token_file, " must have one line with the token and nothing else"));
  }
  ApiResponse response;
  const auto on_field = [&](std::string_view name, std::string_view value) {
    response.fields[absl::AsciiStrToLower(std::string(name))] = value;
  };
  const auto on_part = [&](std::string_view part) {
    for (;;) {
      const size_t end = request.on_line != nullptr ? part.find('\n') : std::string_view::npos;
      response.body.append(part.substr(0, end));
      if (response.body.size() > kMostResponseBytes) {
        return Resume(absl::ResourceExhaustedError(absl::StrCat(
            "the response is too large: the limit is ", kMostResponseBytes, " bytes")));
      }
      if (end == std::string_view::npos) return;
      part.remove_prefix(end + 1);
      if (const int code = request.on_line(std::exchange(response.body, {}))) return Resume(code);
    }
  };
  exchange_ = server_.http->Post({.origin = server_.origin,
                                  .target = std::move(request.target),
                                  .body = std::move(request.body),
                                  .authorization = token->empty() ? "" : "Bearer " + *token,
                                  .limit = request.limit,
                                  .idempotent = true,
                                  .on_field = on_field,
                                  .method = std::move(request.method)},
                                 on_part, std::bind_front(&ApiCaller::Resume, this));
  const absl::StatusOr<int> code = co_await AwaitResume();
  if (!code.ok()) co_return code.status();
  response.code = *code;
  if (uint32_t seconds = 0; absl::SimpleAtoi(response.fields["retry-after"], &seconds))
    retry_after_ = std::chrono::seconds(std::min(seconds, kLongestRetryAfterSeconds));
  co_return response;
}

asio::awaitable<void> ApiCaller::Pause(Duration time) {
  timer_.Succeeded();
  timer_.Set(context_.clock->Now() + time);
  (co_await AwaitResume()).IgnoreError();
}

asio::awaitable<void> ApiCaller::PauseAfterFailure() {
  timer_.SetAfterFailure();
  if (retry_after_ != Duration(0)) {
    // The members of a cluster should not all come back at the same moment.
    const double factor = std::uniform_real_distribution<double>(1, 1.25)(random_);
    timer_.Set(context_.clock->Now() + std::chrono::duration_cast<Duration>(retry_after_ * factor));
  }
  (co_await AwaitResume()).IgnoreError();
}

absl::Status ApiError(int code, std::string_view text) {
  const absl::Status error = absl::UnavailableError(
      absl::StrCat("HTTP ", code, ": ", Printable(text.substr(0, text.find('\n')))));
  return WithErrorKind(error,
                       code == 401 || code == 403 ? "access is denied" : "the request fails");
}

}  // namespace grid::internal
