// DeliveryServer: takes the letters that other processes send to ours (actor_protocol.h).
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_DELIVERY_SERVER_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_DELIVERY_SERVER_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "grid/actor/actor_limits.h"
#include "grid/actor/internal/actor_runtime.h"
#include "grid/actor/internal/host/residents.h"
#include "handlers/registrar.h"

namespace grid::internal {

struct DeliverHeader;

class DeliveryServer : public std::enable_shared_from_this<DeliveryServer> {
 public:
  DeliveryServer(std::shared_ptr<ActorRuntime> runtime, std::shared_ptr<Residents> residents,
                 const ActorLimits& limits)
      : runtime_(std::move(runtime)), residents_(std::move(residents)), limits_(limits) {}

  // Registers the handlers, which keep `server`. Errors: those of the registrar.
  static absl::Status Serve(Registrar& registrar, std::shared_ptr<DeliveryServer> server);
  // From now on letters are answered with ClosedError.
  void Close() { closed_.store(true); }

 private:
  class Single;
  class Many;

  void ServeOne(Buffer request, RequestContext& context, SingleReply reply);
  void ServeMany(Stream stream, RequestContext& context);
  // Passes the letter through the server's interceptors to its target.
  void Deliver(const LocalDelivery& to, Letter&& letter, const RequestContext& context);
  // Takes one of max_deliveries for each target.
  absl::Status Admit(const DeliverHeader& header);
  // Letters whose outcome is open.
  std::atomic_ref<uint64_t> open() const { return runtime_->counters[&ActorStats::deliveries]; }

  const std::shared_ptr<ActorRuntime> runtime_;
  const std::shared_ptr<Residents> residents_;
  const ActorLimits limits_;
  std::atomic<bool> closed_{false};
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_DELIVERY_SERVER_H_
