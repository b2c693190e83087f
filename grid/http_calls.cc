#include "grid/http_calls.h"

#include <memory>
#include <utility>

#include "grid/http/call_request.h"
#include "grid/http/forwarded_calls.h"
#include "grid/http/gateway.h"
#include "grid/http/http_client_session.h"
#include "grid/manager.h"
#include "grid/node.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/transport/plain_request.h"

namespace grid {
namespace {

absl::Status CheckHttpOptions(const HttpCallOptions& options) {
  // A level of JSON may be two levels of types, such as an optional list.
  constexpr int kDeepest = internal::kMaxValueDepth / 2;
  constexpr size_t kLargest = size_t{1} << 30;
  const char* wrong = nullptr;
  if (options.max_depth < 1 || options.max_depth > kDeepest) wrong = "max_depth must be 1 to 64";
  if (options.max_request_bytes > kLargest) wrong = "max_request_bytes must be at most 1 GiB";
  if (options.max_buffered_bytes < options.max_request_bytes) {
    wrong = "max_buffered_bytes must be at least max_request_bytes";
  }
  if (options.idle_timeout.count() <= 0 || options.idle_timeout.count() > UINT32_MAX) {
    wrong = "idle_timeout must be 1 ms to 49 days";
  }
  if (wrong == nullptr) return absl::OkStatus();
  return absl::InvalidArgumentError(std::string("HttpCallOptions::") + wrong);
}

absl::Status EnabledAlreadyError() {
  return absl::AlreadyExistsError("calls over HTTP are enabled already");
}

absl::Status EnableGateway(Manager& manager, const Node* node, const HttpCallOptions& options) {
  if (absl::Status valid = CheckHttpOptions(options); !valid.ok()) return valid;
  if (manager.is_client()) return absl::FailedPreconditionError("a client accepts no HTTP calls");
  const std::shared_ptr<internal::ManagerCore> core = internal::CoreAccess::Of(manager);
  if (core->acceptor().serves_plain_requests()) return EnabledAlreadyError();
  // This comes first, so that its error leaves the calls off.
  if (node != nullptr) {
    if (absl::Status served = internal::ServeForwardedCalls(manager); !served.ok()) return served;
  }
  if (!core->context().options.extensions.client) {
    core->context().Log(
        LogLevel::kWarning,
        "calls over HTTP are enabled, but all will be refused: the extension `client` is off");
  }
  const auto gateway = std::make_shared<internal::Gateway>(options, node);
  // The core keeps this function, so it must not keep the core.
  const TakePlainRequest take = [gateway,
                                 weak = std::weak_ptr(core)](internal::PlainRequest first) {
    if (auto running = weak.lock())
      internal::ServeHttpClient(std::move(running), gateway, std::move(first));
  };
  const bool first = core->acceptor().ServePlainRequests(
      [take](std::string_view path) { return internal::IsGatewayPath(path) ? take : nullptr; });
  return first ? absl::OkStatus() : EnabledAlreadyError();
}

}  // namespace

absl::Status EnableHttpCalls(Manager& manager, const HttpCallOptions& options) {
  return EnableGateway(manager, nullptr, options);
}

absl::Status EnableHttpCalls(Node& node, const HttpCallOptions& options) {
  return EnableGateway(node.manager(), &node, options);
}

}  // namespace grid
