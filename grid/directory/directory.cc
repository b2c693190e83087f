#include "grid/directory/directory.h"

namespace grid {
namespace {

absl::Status Nothing() { return absl::FailedPreconditionError("the handle is empty"); }

}  // namespace

Registration& Registration::operator=(Registration&& other) noexcept {
  if (this == &other) return *this;
  if (backend_ != nullptr) backend_->StartRelease({});
  backend_ = std::move(other.backend_);
  return *this;
}

Registration::~Registration() {
  if (backend_ != nullptr) backend_->StartRelease({});
}

void Registration::StartUpdate(std::shared_ptr<RegistrationBackend> backend, Attributes attributes,
                               std::chrono::milliseconds timeout,
                               Completion<absl::Status> completion) {
  if (backend == nullptr) return completion(Nothing());
  backend->StartUpdate(std::move(attributes), timeout, std::move(completion));
}

void Registration::StartRelease(std::shared_ptr<RegistrationBackend> backend,
                                Completion<absl::Status> completion) {
  if (backend == nullptr) return completion(Nothing());
  backend->StartRelease(std::move(completion));
}

}  // namespace grid
