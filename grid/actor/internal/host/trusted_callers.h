// TrustedCallers: matches callers against ActorOptions::trusted_callers. Immutable; any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_TRUSTED_CALLERS_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_TRUSTED_CALLERS_H_

#include <algorithm>
#include <string>
#include <vector>

#include "grid/base/host_url.h"
#include "handlers/context.h"
#include "handlers/internal/subject.h"

namespace grid::internal {

class TrustedCallers {
 public:
  TrustedCallers() = default;
  explicit TrustedCallers(const std::vector<std::string>& entries) {
    for (const std::string& entry : entries) {
      const bool subject = IsSubjectForm(entry);
      entries_.push_back({subject, subject ? NormalSubject(entry) : NormalName(entry)});
    }
  }

  // An empty list has all callers.
  bool Has(const Caller& caller) const {
    if (entries_.empty()) return true;
    const std::string subject = NormalSubject(caller.tls_subject);
    return std::any_of(entries_.begin(), entries_.end(), [&](const Entry& entry) {
      return entry.text == (entry.is_subject ? subject : caller.host);
    });
  }

 private:
  struct Entry {
    bool is_subject;
    std::string text;
  };

  std::vector<Entry> entries_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_TRUSTED_CALLERS_H_
