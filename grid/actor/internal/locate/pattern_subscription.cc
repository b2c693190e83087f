#include "grid/actor/internal/locate/pattern_subscription.h"

namespace grid::internal {

void PatternSubscription::Learn(Fate news) {
  for (Fate known = fate; known < news && !fate.compare_exchange_weak(known, news);) {
  }
}

bool BacklogShare::Reserve(const std::shared_ptr<PatternSubscription>& of, size_t queued,
                           size_t more, size_t limit) {
  Release();
  of_ = of;
  const bool fits = of->backlog_bytes + queued + more <= limit;
  bytes_ = queued + (fits ? more : 0);
  of->backlog_bytes += bytes_;
  return fits;
}

}  // namespace grid::internal
