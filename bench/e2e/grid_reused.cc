#include "bench/e2e/grid_reused.h"

#include <memory>

#include "bench/e2e/repeated_call.h"
#include "handlers/reused.h"

namespace grid::bench {

using ReusedListing = Reused<Listing>;
constexpr SingleHandler<uint64_t, ReusedListing> kListReused{HandlerId{20}};

// RepeatedCall finds this by the namespace of the listing's entries.
size_t SizeOf(const ReusedListing& listing) { return listing->size(); }

absl::Status RegisterReusedListing(Manager& manager, const RegisterOptions& options) {
  const auto stored = std::make_shared<const Listing>(MakeListing());
  return kListReused.Register(
      manager, [stored](uint64_t) { return ReusedListing(*stored); }, options);
}

Tally CallReusedListing(const Connection& server, const std::string& caller,
                        const Workload& workload, const Window& window) {
  const RepeatedCall<uint64_t, ReusedListing> call{kListReused, server, kListedObjects};
  return RepeatAs(caller, call, workload, window);
}

}  // namespace grid::bench
