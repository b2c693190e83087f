#include "grid/actor/member_drain.h"

#include <mutex>
#include <string>

#include "absl/base/thread_annotations.h"
#include "grid/actor/internal/supervise/kind_host.h"
#include "grid/actor/internal/supervise/start_protocol.h"
#include "handlers/delivery.h"
#include "handlers/internal/interceptor_chain.h"

namespace grid {

using internal::CarryStatus;
using internal::DrainAnswer;

class MemberDrain::Core final {
 public:
  Core(KindHost& kinds, ActorSystem& actors, Membership& members)
      : kinds_(&kinds), actors_(&actors), members_(&members) {}

  void Close() {
    std::lock_guard lock(mutex_);
    kinds_ = nullptr;
  }

  // The lock is held while the others are used: Close waits for that. None of them calls back.
  void Drain(Completion<absl::StatusOr<uint64_t>> completion) {
    std::unique_lock lock(mutex_);
    if (kinds_ == nullptr) {
      lock.unlock();
      return completion(
          WithDelivery(absl::UnavailableError("the member has stopped"), Delivery::kRejected));
    }
    kinds_->Refuse(absl::UnavailableError("this member is draining"));
    members_->Change({{Member::kDraining, "true"}}, [completion = std::move(completion),
                                                     marked = actors_->MarkDraining()](
                                                        const absl::Status& told) mutable {
      completion(told.ok() ? absl::StatusOr<uint64_t>(marked) : absl::StatusOr<uint64_t>(told));
    });
  }

 private:
  std::mutex mutex_;
  KindHost* kinds_ ABSL_GUARDED_BY(mutex_);  // null: closed
  ActorSystem* const actors_;
  Membership* const members_;
};

MemberDrain::MemberDrain(KindHost& kinds, ActorSystem& actors, Membership& members)
    : core_(std::make_shared<Core>(kinds, actors, members)) {}
MemberDrain::~MemberDrain() { core_->Close(); }

void MemberDrain::StartDrain(Completion<absl::StatusOr<uint64_t>> completion) {
  core_->Drain(std::move(completion));
}

absl::Status MemberDrain::Serve(Registrar& registrar) {
  return internal::kMemberDrain.Register(
      registrar,
      [weak = std::weak_ptr<Core>(core_)](const NoPayload&, RequestContext& context)
          -> asio::awaitable<absl::StatusOr<DrainAnswer>> {
        const auto report = internal::InterceptInHandler(context, CallAction::kDrain);
        if (!report.ok()) co_return CarryStatus<DrainAnswer>(report.status(), Delivery::kRejected);
        const auto core = weak.lock();
        absl::Status refused;
        if (!context.caller().IsMemberOrOperator()) {
          refused = absl::PermissionDeniedError("a client can't drain a member");
        } else if (core == nullptr) {
          refused = absl::UnavailableError("the member has stopped");
        }
        if (!refused.ok()) {
          report->Send(refused);
          co_return CarryStatus<DrainAnswer>(refused, Delivery::kRejected);
        }
        const absl::StatusOr<uint64_t> marked =
            co_await internal::Initiate<const asio::use_awaitable_t<>, absl::StatusOr<uint64_t>>(
                asio::use_awaitable, &Core::Drain, core);
        report->Send(marked.status());
        // It drains by now, whatever others were told.
        if (!marked.ok()) co_return CarryStatus<DrainAnswer>(marked.status(), Delivery::kExecuted);
        co_return DrainAnswer{.actors = *marked};
      });
}

void internal::StartDrainMember(const Connection& member, std::chrono::milliseconds timeout,
                                Completion<absl::StatusOr<uint64_t>> completion) {
  internal::kMemberDrain.Call(
      member, NoPayload{}, {.timeout = timeout, .priority = Priority::kControl},
      [completion = std::move(completion),
       host = member.host()](absl::StatusOr<DrainAnswer> answer) mutable {
        absl::Status status = answer.ok() ? StatusOf(*answer, host) : answer.status();
        if (!status.ok()) return completion(std::move(status));
        completion(answer->actors);
      });
}

}  // namespace grid
