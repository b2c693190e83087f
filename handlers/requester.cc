#include "handlers/requester.h"

#include <memory>
#include <utility>

#include "handlers/blocking_call.h"
#include "handlers/delivery.h"
#include "handlers/internal/reply_reader.h"

namespace grid {

absl::StatusOr<Buffer> Requester::RequestBlocking(HandlerId handler, PayloadRef payload,
                                                  const RequestOptions& options) const {
  if (absl::Status may = CheckMayBlock(); !may.ok()) return NotSent(std::move(may));
  struct Reply : internal::BlockingResult<absl::StatusOr<Buffer>> {
    internal::ReplyReader reader;
  };
  // Not on the stack, because StartRequest may throw after it has started the request.
  const auto reply = std::allocate_shared<Reply>(RecyclingAllocator<Reply>());
  ReplyHandler completion(internal::SetterOf<absl::StatusOr<Buffer>>(reply));
  // Skip the direct read in an inline handler, because the standby thread must get its loop at once.
  if (BlockingTurns::Here() == nullptr) completion.set_reader(reply->reader.ForThisThread());
  StartRequest(handler, payload, options, std::move(completion));
  reply->reader.Run();
  reply->arrived.Wait();
  return *std::move(reply->value);
}

}  // namespace grid
