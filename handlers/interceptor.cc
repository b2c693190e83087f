#include "handlers/interceptor.h"

#include <algorithm>
#include <cstddef>
#include <iterator>

namespace grid {
namespace {

constexpr std::string_view kActionNames[] = {
    "call",  "send",     "publish",  "subscribe", "activate", "start",
    "stop",  "discover", "register", "join",      "status",   "trace",
    "flush", "drain",    "members",  "log-level", "reload",   "disconnect"};
static_assert(std::size(kActionNames) == static_cast<size_t>(CallAction::kDisconnect) + 1);

}  // namespace

std::string_view CallActionName(CallAction action) {
  return kActionNames[static_cast<size_t>(action)];
}

std::optional<CallAction> ParseCallAction(std::string_view name) {
  const auto* const found = std::find(std::begin(kActionNames), std::end(kActionNames), name);
  if (found == std::end(kActionNames)) return std::nullopt;
  return static_cast<CallAction>(found - std::begin(kActionNames));
}

absl::Status InterceptedCall::SetMetadata(std::string_view key, std::string_view value) {
  Metadata entries;
  absl::Status status;
  for (const MetadataView::Entry entry : meta_.metadata) {
    if (entry.key != key) status.Update(entries.Add(entry.key, entry.value));
  }
  status.Update(entries.Add(key, value));
  if (!status.ok()) return status;
  changed_ = entries;
  meta_.metadata = changed_.view();
  return absl::OkStatus();
}

}  // namespace grid
