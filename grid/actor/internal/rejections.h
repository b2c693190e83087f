// Details of the rejections of a message, which its sender uses to decide what to do next. Pure functions.
#ifndef GRID_GRID_ACTOR_INTERNAL_REJECTIONS_H_
#define GRID_GRID_ACTOR_INTERNAL_REJECTIONS_H_

#include "absl/status/status.h"
#include "absl/strings/cord.h"
#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "handlers/delivery.h"

namespace grid::internal {

inline absl::Status SystemStoppedError() {
  return NotSent(absl::FailedPreconditionError("the actor system was stopped"));
}

inline constexpr absl::string_view kMailboxFullUrl = "grid/mailbox-full";
// A peer without extensions gets no payloads, so each such rejection must contain this text.
inline constexpr absl::string_view kMailboxIsFull = ": the mailbox is full";

inline absl::Status MailboxFullError(absl::string_view text) {
  absl::Status rejection = absl::ResourceExhaustedError(text);
  rejection.SetPayload(kMailboxFullUrl, absl::Cord());
  return rejection;
}

inline bool IsMailboxFull(const absl::Status& rejection) {
  return rejection.GetPayload(kMailboxFullUrl).has_value() ||
         absl::StrContains(rejection.message(), kMailboxIsFull);
}

// What a member knows of a target that it does not have.
enum class TargetFate { kUnknown, kEnded, kRegisteredAgain };

inline constexpr absl::string_view kFateUrl = "grid/fate";

inline absl::Status WithFate(absl::Status rejection, TargetFate fate) {
  rejection.SetPayload(kFateUrl, absl::Cord(fate == TargetFate::kEnded ? "ended" : "registered"));
  return rejection;
}

inline TargetFate FateOf(const absl::Status& rejection) {
  const auto fate = rejection.GetPayload(kFateUrl);
  if (!fate.has_value()) return TargetFate::kUnknown;
  return *fate == "ended" ? TargetFate::kEnded : TargetFate::kRegisteredAgain;
}

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_REJECTIONS_H_
