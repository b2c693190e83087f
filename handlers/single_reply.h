// SingleReply: answers one request, once. An argument of each SingleStarter (registrar.h).
//
//   [](Buffer request, RequestContext& context, SingleReply reply) {
//     database.Read(request, [reply = std::move(reply)](Buffer row) mutable { reply(row); });
//   }
#ifndef GRID_HANDLERS_SINGLE_REPLY_H_
#define GRID_HANDLERS_SINGLE_REPLY_H_

#include <concepts>
#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "serialization/buffer.h"

namespace grid {

// Move-only. Any thread, one at a time. Dropping it unused answers with kInternal.
class SingleReply {
 public:
  // Is told when nobody waits for the answer any more; see Watch.
  class Watcher {
   public:
    virtual void OnCancel(const absl::Status& why) = 0;

   protected:
    ~Watcher() = default;
  };

  // The request that waits for the answer. Implemented by the runtime.
  class Call {
   public:
    // Called once; destroys the Call.
    virtual void Reply(absl::StatusOr<Buffer> result) = 0;
    virtual void Watch(std::shared_ptr<Watcher> /*watcher*/) {}

   protected:
    ~Call() = default;
  };

  SingleReply() = default;
  explicit SingleReply(Call* call) : call_(call) {}
  SingleReply(SingleReply&& other) noexcept : call_(std::exchange(other.call_, nullptr)) {}
  SingleReply& operator=(SingleReply&& other) noexcept {
    if (this != &other) Drop();
    call_ = std::exchange(other.call_, nullptr);
    return *this;
  }
  ~SingleReply() { Drop(); }

  explicit operator bool() const { return call_ != nullptr; }
  // Responds; a second response has no effect. An error reaches the caller as that of a SingleFunction
  // does. Waits for callbacks of the RequestContext that run on other threads. The context is gone
  // afterwards. The operator is overloaded, so its address, as for std::bind, needs a cast:
  //
  //   static_cast<void (SingleReply::*)(absl::StatusOr<Buffer>)>(&SingleReply::operator())
  void operator()(absl::StatusOr<Buffer> result) {
    if (call_ != nullptr) std::exchange(call_, nullptr)->Reply(std::move(result));
  }
  // The same with a status. OK is the empty response.
  template <std::same_as<absl::Status> Status>
  void operator()(const Status& status) {
    (*this)(status.ok() ? absl::StatusOr<Buffer>(Buffer()) : absl::StatusOr<Buffer>(status));
  }

  // For the library's own handlers: RequestContext::OnCancel without its locks. At most once, inside
  // the SingleStarter and before the answer. `watcher` is called on the I/O thread, perhaps while
  // another thread answers, or afterwards.
  void Watch(std::shared_ptr<Watcher> watcher) { call_->Watch(std::move(watcher)); }

 private:
  void Drop() {
    if (call_ != nullptr) (*this)(absl::InternalError("the handler has dropped the request"));
  }

  Call* call_ = nullptr;
};

}  // namespace grid

#endif  // GRID_HANDLERS_SINGLE_REPLY_H_
