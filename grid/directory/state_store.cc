#include "grid/directory/state_store.h"

#include "absl/strings/cord.h"
#include "absl/strings/numbers.h"

namespace grid {
namespace {

// Payloads that begin with "grid/" also arrive from an isolated actor.
constexpr char kFenceUrl[] = "grid/state/fence";

}  // namespace

void StateStore::StartErase(Name name, uint64_t, Completion<absl::Status> completion) {
  completion.Post(
      absl::UnimplementedError(name.text() + ": this StateStore does not implement StartErase"));
}

absl::Status WithFence(absl::Status status, uint64_t epoch) {
  status.SetPayload(kFenceUrl, absl::Cord(std::to_string(epoch)));
  return status;
}

std::optional<uint64_t> FenceOf(const absl::Status& status) {
  const auto text = status.GetPayload(kFenceUrl);
  uint64_t epoch = 0;
  if (!text.has_value() || !absl::SimpleAtoi(std::string(*text), &epoch)) return std::nullopt;
  return epoch;
}

}  // namespace grid
