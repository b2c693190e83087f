#include "grid/loop/retries.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "handlers/internal/status_text.h"

namespace grid::internal {

std::optional<std::chrono::milliseconds> RetryProgress::Pause(
    uint32_t attempts, const BackOff& back_off, Duration left,
    absl::FunctionRef<double()> random) const {
  if (made >= attempts) return std::nullopt;
  const std::chrono::milliseconds pause = back_off.Pause(made + 1, random());
  return pause < left ? std::optional(pause) : std::nullopt;
}

absl::Status RetryProgress::Error(const absl::Status& last, std::string_view destination) const {
  std::string note(destination);
  if (made > 1) absl::StrAppend(&note, note.empty() ? "" : ", ", "attempt ", made);
  return WithDelivery(
      note.empty() ? last : WithText(last, absl::StrCat(last.message(), " (", note, ")")), worst,
      IsRemote(last));
}

}  // namespace grid::internal
