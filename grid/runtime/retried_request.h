// RetriedRequest: one request, retried as RequestOptions::retry permits.
//
// Keeps itself alive until it has completed. Any thread.
#ifndef GRID_GRID_RUNTIME_RETRIED_REQUEST_H_
#define GRID_GRID_RUNTIME_RETRIED_REQUEST_H_

#include <boost/asio/cancellation_signal.hpp>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "handlers/call_meta.h"
#include "handlers/delivery.h"
#include "handlers/requester.h"
#include "serialization/buffer.h"
#include "serialization/subroute_id.h"

namespace grid::internal {

class ManagerCore;
class Peer;

class RetriedRequest final : public std::enable_shared_from_this<RetriedRequest> {
 public:
  // `meta`: that of `options`. `deadline`: of all attempts.
  RetriedRequest(std::shared_ptr<ManagerCore> core, std::shared_ptr<Peer> peer, HandlerId handler,
                 const SubrouteId* subroute, Buffer payload, KeptCallMeta meta,
                 const RequestOptions& options, TimePoint deadline, ReplyHandler completion);

  void Start();

 private:
  void Attempt();
  void OnReply(absl::StatusOr<Buffer> reply);
  void Pause(TimePoint until, absl::Status last);
  void Cancel();
  void Fail(const absl::Status& last);

  const std::shared_ptr<ManagerCore> core_;
  const std::shared_ptr<Peer> peer_;
  const HandlerId handler_;
  std::optional<SubrouteId> subroute_;
  const Buffer payload_;
  const KeptCallMeta meta_;
  RequestOptions options_;  // of one attempt
  const Retry retry_;
  const TimePoint deadline_;  // of all attempts
  ReplyHandler completion_;
  // Of the attempts so far; one is under way at a time.
  uint32_t attempts_ = 0;
  Delivery worst_ = Delivery::kNotSent;

  std::mutex mutex_;
  bool cancelled_ ABSL_GUARDED_BY(mutex_) = false;
  boost::asio::cancellation_signal attempt_ ABSL_GUARDED_BY(mutex_);
  uint64_t pause_ ABSL_GUARDED_BY(mutex_) = 0;  // the waiter's number in the Peer; 0: none
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_RETRIED_REQUEST_H_
