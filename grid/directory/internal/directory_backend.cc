#include "grid/directory/internal/directory_backend.h"

namespace grid {

void DirectoryBackend::Reregister(std::vector<RegisterCall> calls, Duration limit,
                                  Done<std::vector<absl::Status>> done) {
  struct Results {
    std::vector<absl::Status> statuses;
    size_t missing;
    Done<std::vector<absl::Status>> done;
  };
  const auto results = std::make_shared<Results>(
      Results{std::vector<absl::Status>(calls.size()), calls.size(), std::move(done)});
  for (size_t i = 0; i < calls.size(); ++i) {
    Register(std::move(calls[i]), limit, [results, i](const absl::StatusOr<Entry>& entry) {
      results->statuses[i] = entry.status();
      if (--results->missing == 0) results->done(std::move(results->statuses));
    });
  }
}

void DirectoryBackend::LiftEpochs(LeaseCall call, Duration limit, StatusDone done) {
  Renew(std::move(call), limit,
        [done = std::move(done)](const absl::StatusOr<LeaseGrant>& grant) mutable {
          done(grant.status());
        });
}

}  // namespace grid
