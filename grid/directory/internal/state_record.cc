#include "grid/directory/internal/state_record.h"

#include <type_traits>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grid/base/log.h"

namespace grid::internal {

std::string StateRecord::Head(uint64_t epoch) { return absl::StrCat("grid-state 1 ", epoch); }

std::string StateRecord::ToString() const {
  return absl::StrCat(Head(epoch), " ", state.has_value() ? std::to_string(state->size()) : "-",
                      "\n", state.value_or(""));
}

absl::StatusOr<StateRecord> StateRecord::Parse(std::string_view text) {
  const size_t end = text.find('\n');
  const std::vector<std::string> words =
      absl::StrSplit(std::string(text.substr(0, std::min(end, text.size()))), ' ');
  StateRecord record;
  uint64_t size = 0;
  const bool head = end != std::string_view::npos && words.size() == 4 &&
                    words[0] == "grid-state" && absl::SimpleAtoi(words[2], &record.epoch);
  if (head && words[1] != "1") {
    return absl::DataLossError(absl::StrCat("was written by a later release: format ", words[1]));
  }
  const std::string_view state = head ? text.substr(end + 1) : std::string_view();
  if (head && words[3] == "-" && state.empty()) return record;
  if (!head || !absl::SimpleAtoi(words[3], &size) || state.size() != size) {
    return absl::DataLossError("is not a state, or damaged");
  }
  record.state.emplace(state);
  return record;
}

absl::Status StateRecord::Enter(const Name& name, uint64_t holder, Access access) {
  if (holder < epoch) {
    absl::Status fenced = absl::FailedPreconditionError(
        absl::StrCat(name.text(), ": the holder with epoch ", holder,
                     " has lost the name; a later one has epoch ", epoch));
    return access == Access::kLoad ? WithFence(std::move(fenced), epoch) : fenced;
  }
  epoch = holder;
  return absl::OkStatus();
}

template <typename Result>
void RecordStore::Admit(Change change, Completion<Result> completion) {
  const size_t size = change.state.has_value() ? change.state->size() : 0;
  if (size > kMaxBytes) {
    return completion.Post(
        absl::ResourceExhaustedError(absl::StrCat(change.name.text(), ": a state of ", size,
                                                  " bytes; StateStore::kMaxBytes is ", kMaxBytes)));
  }
  static std::atomic<bool> warned{false};
  if (change.saves() && change.epoch == 0 && !warned.exchange(true)) {
    DefaultLog()->Log(LogLevel::kWarning,
                      absl::StrCat(change.name.text(),
                                   " is saved with epoch 0, which fences no earlier holder off; "
                                   "pass ActorContext::epoch"));
  }
  const uint64_t bytes = size + 1024;  // a change without a state takes memory too
  if ((*waiting_bytes_ += bytes) > max_waiting_bytes_) {
    *waiting_bytes_ -= bytes;
    return completion.Post(absl::ResourceExhaustedError(
        absl::StrCat(change.name.text(), ": too many states wait for the store: the limit is ",
                     max_waiting_bytes_, " bytes")));
  }
  if (asio::cancellation_slot slot = completion.cancellation_slot(); slot.is_connected()) {
    slot.assign([cancelled = change.cancelled](asio::cancellation_type) { *cancelled = true; });
  }
  change.finish = [waiting = waiting_bytes_, bytes,
                   completion = std::move(completion)](Loaded result) mutable {
    *waiting -= bytes;
    if constexpr (std::is_same_v<Result, Loaded>) {
      return completion.With(std::move(result));
    } else {
      return completion.With(result.status());
    }
  };
  StartChange(std::move(change));
}

void RecordStore::StartLoad(Name name, uint64_t epoch, Completion<Loaded> completion) {
  Admit({std::move(name), epoch, StateRecord::Access::kLoad, std::nullopt}, std::move(completion));
}

void RecordStore::StartSave(Name name, uint64_t epoch, std::string state,
                            Completion<absl::Status> completion) {
  Admit({std::move(name), epoch, StateRecord::Access::kSave, std::move(state)},
        std::move(completion));
}

void RecordStore::StartErase(Name name, uint64_t epoch, Completion<absl::Status> completion) {
  Admit({std::move(name), epoch, StateRecord::Access::kSave, std::nullopt}, std::move(completion));
}

}  // namespace grid::internal
