// NestedCall: applies what a call inherits from its ParentCall.
#ifndef GRID_HANDLERS_INTERNAL_NESTED_CALL_H_
#define GRID_HANDLERS_INTERNAL_NESTED_CALL_H_

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "handlers/cancellation.h"
#include "handlers/parent_call.h"
#include "serialization/metadata.h"

namespace grid::internal {

// Adds the entries of `inherited` whose keys are not in `own`. The error is marked as not sent.
absl::Status InheritMetadata(MetadataView inherited, Metadata& own);

// Changes RequestOptions or StreamOptions as parent_call.h says, except for cancellation.
// Afterwards `options` may refer to `metadata`, which must be empty before.
template <typename Options>
absl::Status Inherit(Options& options, Metadata& metadata) {
  if (!options.parent) return absl::OkStatus();
  const Inheritance parent = options.parent.Get();
  options.deadline = std::min(options.deadline, parent.deadline);
  if (options.priority == Priority::kDefault) options.priority = parent.priority;
  if (!options.trace) {
    options.trace = parent.meta.trace;
    options.trace_state = parent.meta.trace_state;
  }
  if (options.metadata.empty()) {
    options.metadata = parent.meta.metadata;
    return absl::OkStatus();
  }
  metadata = Metadata(options.metadata);
  absl::Status status = InheritMetadata(parent.meta.metadata, metadata);
  options.metadata = metadata;
  return status;
}

// Passes the cancellation of a parent on to one nested call, for as long as this object exists.
class ParentWatch {
 public:
  ParentWatch() = default;
  ParentWatch(const ParentWatch&) = delete;
  ParentWatch& operator=(const ParentWatch&) = delete;
  ~ParentWatch() {
    if (parent_ != nullptr) parent_->Forget(this);
  }

  // May be called once; `parent` may be null. `cancel` runs on the thread that cancels the parent,
  // or inside this call. It may still be running when the watch is destroyed.
  void Start(std::shared_ptr<Cancellation> parent, absl::AnyInvocable<void()> cancel);

 private:
  std::shared_ptr<Cancellation> parent_;
};

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_NESTED_CALL_H_
