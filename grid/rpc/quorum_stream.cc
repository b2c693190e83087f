#include "grid/quorum_stream.h"

#include <utility>

#include "grid/runtime/group/quorum_upload.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

absl::Status MovedUploadError() {
  return NotSent(absl::FailedPreconditionError("this QuorumStream was moved: use the new one"));
}

}  // namespace

void StartUploadWrite(const UploadHandle& upload, UploadMessages messages,
                      WriteHandler completion) {
  if (upload == nullptr) return completion.Post(MovedUploadError());
  upload->Write(std::move(messages), std::move(completion));
}

void StartUploadFinish(const UploadHandle& upload, RawQuorumCompletion completion) {
  if (upload == nullptr) return completion.Post(MovedUploadError());
  upload->Finish(std::move(completion));
}

absl::Status WriteUpload(const UploadHandle& upload, UploadMessages messages,
                         UploadTimeout timeout) {
  if (upload == nullptr) return MovedUploadError();
  if (absl::Status may = upload->CheckMayBlock(); !may.ok()) return NotSent(may);
  const QuorumUpload::Blocking blocking{timeout};
  return BlockingCall<absl::Status>([&](auto completion) {
    upload->Write(std::move(messages), WriteHandler(std::move(completion)), &blocking);
  });
}

RawQuorum FinishUpload(const UploadHandle& upload, UploadTimeout timeout) {
  if (upload == nullptr) return MovedUploadError();
  if (absl::Status may = upload->CheckMayBlock(); !may.ok()) return NotSent(may);
  const QuorumUpload::Blocking blocking{timeout};
  return BlockingCall<RawQuorum>([&](auto completion) {
    upload->Finish(RawQuorumCompletion(std::move(completion)), &blocking);
  });
}

void ReclaimFromUpload(const UploadHandle& upload, size_t messages) {
  if (upload != nullptr) upload->Reclaim(messages);
}

void CancelUpload(const UploadHandle& upload) {
  if (upload != nullptr) upload->Cancel(/*unless_finishing=*/false);
}

}  // namespace grid::internal
