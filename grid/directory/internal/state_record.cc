#include "grid/directory/internal/state_record.h"

#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grid/directory/state_store.h"

namespace grid::internal {

std::string StateRecord::ToString() const {
  return absl::StrCat("grid-state 1 ", epoch, " ",
                      state.has_value() ? std::to_string(state->size()) : "-", "\n",
                      state.value_or(""));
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

absl::Status CheckStateSize(const Name& name, const std::string& state) {
  if (state.size() <= StateStore::kMaxBytes) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrCat(name.text(), ": a state of ", state.size(),
                                                   " bytes; StateStore::kMaxBytes is ",
                                                   StateStore::kMaxBytes));
}

}  // namespace grid::internal
