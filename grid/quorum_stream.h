// QuorumStream: one upload to several replicas, which goes on without a failed, frozen or slow one.
// PeerGroup::OpenQuorum and OpenQuorumEach return it.
//
//   auto upload = replicas.OpenQuorum(kWrite, name, {.count = 2});
//   if (!upload.ok()) co_return upload.status();
//   absl::Status written = co_await upload->Write(chunk);   // for each chunk
//   auto acks = co_await upload->Finish();
//
// Each target has an ordinary stream. Its handler must read to the end before it commits, and then
// return OK. It sends one message as its result, or none if `Resp` is NoPayload. The stream of a target
// that has failed or was dropped is cancelled, and never half-closed, so it can't commit a part.
// An earlier OK counts as a failure, but the caller can't recognize it once it has sent everything. Single
// messages are not acknowledged: use ordered calls for that. A failed upload is not rolled back.
//
// A target is dropped as a straggler once it has held up the writer for about 2 s while a quorum was
// idle. Other time restores that allowance. A target that the quorum needs is never dropped.
//
// When too few targets are left, all are cancelled, and Write and Finish return an error like that of
// PeerGroup::Quorum. Dropping the handle before Finish cancels them, too.
//
// Any thread, with one Write or Finish at a time. Completions run as those of PeerGroup::Quorum. The
// handle may outlive the manager.
#ifndef GRID_GRID_QUORUM_STREAM_H_
#define GRID_GRID_QUORUM_STREAM_H_

#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/peer_group.h"
#include "handlers/peer_result.h"

namespace grid {
namespace internal {

using UploadTimeout = std::optional<std::chrono::milliseconds>;

// The handle is null after a move.
void StartUploadWrite(const UploadHandle& upload, UploadMessages messages, WriteHandler completion);
void StartUploadFinish(const UploadHandle& upload, RawQuorumCompletion completion);
absl::Status WriteUpload(const UploadHandle& upload, UploadMessages messages,
                         UploadTimeout timeout);
RawQuorum FinishUpload(const UploadHandle& upload, UploadTimeout timeout);
void ReclaimFromUpload(const UploadHandle& upload, size_t messages);
void CancelUpload(const UploadHandle& upload);

}  // namespace internal

// `kEach`: it comes from OpenQuorumEach.
template <typename Req, typename Resp, bool kEach>
class QuorumStream {
 public:
  static_assert(!std::is_same_v<Req, NoPayload>,
                "a quorum stream is an upload, but the caller of this StreamHandler sends no "
                "messages; for a download use Open with PeerGroup::Any");

  // With kEach, a std::vector or an array with one message for each target, also for a failed one.
  using Message = std::conditional_t<kEach, std::span<const Req>, Req>;
  using Response = std::conditional_t<kEach, WithTarget<PeerResponse<Resp>>, PeerResponse<Resp>>;
  using Responses = absl::StatusOr<std::vector<Response>>;

  QuorumStream(QuorumStream&&) noexcept = default;
  QuorumStream& operator=(QuorumStream&&) noexcept = default;

  // Waits until the backlog of each live target has room, and then appends to all at once. The
  // message is encoded once, before this returns. Its attachment is not copied, and is in use until
  // its `release`, also after Finish.
  // The first write costs no round trip.
  //
  // After these errors nothing is sent, and the upload stays open:
  //   kCancelled           the wait was cancelled, as by WithTimeout
  //   kInvalidArgument     a message can't be encoded, or their number is wrong
  //   kFailedPrecondition  another Write is in progress, or Finish has been called
  template <typename Token = asio::use_awaitable_t<>>
  auto Write(const Message& message, Token&& token = Token()) {
    internal::UploadMessages encoded = Encode(message);
    return internal::Initiate<Token, absl::Status>(token, &internal::StartUploadWrite, upload_,
                                                   std::move(encoded));
  }

  // Half-closes each target behind its backlog, and completes with the first `count` successes.
  // Cancelling it cancels all targets. One that fails after its half-close may have committed.
  //
  // With Rest::kFinish the other targets go on without the handle, until the stream's deadline. Without
  // one they get Timeouts::request. If many uploads leave the same target behind, some are
  // cancelled (grid/docs/reference/limits.md).
  // A drain or a stop cancels them too, with the warning of PeerGroup::Quorum.
  template <typename Token = asio::use_awaitable_t<>>
  auto Finish(Token&& token = Token()) {
    return internal::InitiateChecked<Token, Responses>(
        [](auto handler, const internal::UploadHandle& upload, internal::ReplyDecoder<Resp> reply) {
          const auto decode = [reply](internal::RawQuorum raw) {
            return PeerGroup::Decoded<Response>(std::move(raw), reply);
          };
          internal::StartUploadFinish(upload, internal::RawQuorumCompletion(internal::Converting(
                                                  std::move(handler), decode)));
        },
        token, upload_, decoder_);
  }

  // The same for threads that may block; they fail where Requester::RequestBlocking does. A timeout
  // acts like a cancellation, with the code kDeadlineExceeded.
  absl::Status WriteBlocking(const Message& message, internal::UploadTimeout timeout = {}) {
    return internal::WriteUpload(upload_, Encode(message), timeout);
  }
  Responses FinishBlocking(internal::UploadTimeout timeout = {}) {
    return PeerGroup::Decoded<Response>(internal::FinishUpload(upload_, timeout), decoder_);
  }

  // Call this before you wait for the `release` of the attachments of the first `messages` writes, also
  // after Finish. A target that still uses one of them after a quorum has released all is dropped as
  // a straggler, in the time that grid/docs/reference/limits.md gives. It does not wait. An upload without a write
  // for one to two Timeouts::request does this by itself.
  void Reclaim(size_t messages = SIZE_MAX) { internal::ReclaimFromUpload(upload_, messages); }

  // Cancels all targets that have not ended, also after Finish.
  void Cancel() { internal::CancelUpload(upload_); }

 private:
  friend class PeerGroup;

  QuorumStream(internal::UploadHandle upload, internal::ReplyDecoder<Resp> decoder)
      : upload_(std::move(upload)), decoder_(decoder) {}

  static internal::UploadMessages Encode(const Message& message) {
    if constexpr (kEach) {
      return internal::UploadMessages(message);
    } else {
      return internal::UploadMessages(std::span<const Req>(std::addressof(message), 1));
    }
  }

  internal::UploadHandle upload_;
  internal::ReplyDecoder<Resp> decoder_;
};

}  // namespace grid

#endif  // GRID_GRID_QUORUM_STREAM_H_
