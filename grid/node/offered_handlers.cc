#include "grid/node/offered_handlers.h"

#include <algorithm>

#include "grid/runtime/manager_core.h"

namespace grid::internal {
namespace {

constexpr size_t kMostOffered = 10'000;

OfferedHandler OfferOf(const HandlerEntry& entry) {
  const auto named = [](const std::string& type) { return type.empty() ? "bytes" : type; };
  return {.handler = entry.id.value(),
          .subroute = entry.subroute,
          .stream = entry.is_stream(),
          .on_worker = entry.run_on == RunOn::kWorkerPool,
          .request = named(entry.types.request),
          .input = entry.in_capacity > 0 ? named(entry.types.input) : "",
          .response = named(entry.types.response),
          .messagepack = entry.types.messagepack,
          .name = entry.name};
}

}  // namespace

absl::Status ServeOfferedHandlers(Manager& manager) {
  return kOfferedHandlers.Register(manager, [&manager](const NoPayload&) {
    std::vector<const HandlerEntry*> all = CoreAccess::Of(manager)->handlers().All();
    std::sort(all.begin(), all.end(), [](const HandlerEntry* a, const HandlerEntry* b) {
      return a->id == b->id ? a->subroute < b->subroute : a->id.value() < b->id.value();
    });
    const size_t told = std::min(all.size(), kMostOffered);
    OfferedHandlers offered{.more = all.size() - told};
    for (size_t i = 0; i < told; ++i) offered.handlers.push_back(OfferOf(*all[i]));
    return offered;
  });
}

}  // namespace grid::internal
