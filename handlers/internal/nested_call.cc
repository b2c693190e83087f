#include "handlers/internal/nested_call.h"

#include "absl/strings/str_cat.h"
#include "handlers/delivery.h"

namespace grid::internal {

absl::Status InheritMetadata(MetadataView inherited, Metadata& own) {
  for (const auto [key, value] : inherited) {
    if (own.view().Find(key).has_value()) continue;
    if (const absl::Status added = own.Add(key, value); !added.ok()) {
      return NotSent(absl::InvalidArgumentError(
          absl::StrCat(added.message(), ", including those of the parent call")));
    }
  }
  return absl::OkStatus();
}

void ParentWatch::Start(std::shared_ptr<Cancellation> parent, absl::AnyInvocable<void()> cancel) {
  if (parent == nullptr) return;
  parent_ = parent;
  // The nested call expires by itself no later than the parent, and then reports the right error.
  parent->OnCancel(
      [parent = parent.get(), cancel = std::move(cancel)]() mutable {
        if (!absl::IsDeadlineExceeded(parent->why())) cancel();
      },
      this);
}

}  // namespace grid::internal
