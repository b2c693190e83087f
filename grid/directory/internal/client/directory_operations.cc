// What users ask of a DirectoryCore, and how operations run.
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/directory/directory_metrics.h"
#include "grid/directory/internal/client/directory_core.h"
#include "grid/directory/internal/client/directory_watch.h"
#include "grid/directory/internal/client/held_registration.h"
#include "grid/directory/internal/client/request_turns.h"

namespace grid::internal {

void DirectoryCore::Run(TimePoint deadline, Cancellation& cancellation, RetryLoop::Attempt attempt,
                        RetryLoop::Done finished) {
  if (stopped_) return finished(IoGate::StoppedError());
  if (stats_[&DirectoryStats::operations] >= options_.limits.max_operations) {
    ++stats_[&DirectoryStats::operation_limit];
    return finished(absl::ResourceExhaustedError(
        absl::StrCat("too many directory operations in flight: the limit max_operations is ",
                     options_.limits.max_operations)));
  }
  ++stats_[&DirectoryStats::operations];
  const std::weak_ptr<RetryLoop> loop =
      StartLoop(deadline, std::move(attempt),
                [this, finished = std::move(finished)](absl::Status status) mutable {
                  --stats_[&DirectoryStats::operations];
                  finished(std::move(status));
                });
  cancellation.OnCancel([loop] {
    if (const auto running = loop.lock()) running->End(absl::CancelledError("cancelled"));
  });
}

std::shared_ptr<RetryLoop> DirectoryCore::StartLoop(TimePoint deadline, RetryLoop::Attempt attempt,
                                                    RetryLoop::Done finished) {
  auto loop = std::make_shared<RetryLoop>(shared_from_this(), deadline, std::move(attempt),
                                          std::move(finished));
  loops_.insert(loop);
  loop->Run();
  return loop;
}

void DirectoryCore::WakeAll() {
  // Watches first, so that they report the changes that the operations are about to make.
  const auto watches = watches_;
  for (const auto& [address, watch] : watches) watch->Wake();
  const auto loops = loops_;
  for (const auto& loop : loops) loop->Wake();
}

// --- Register ---

// One Register: it may be sent several times, and be given up while the answer is on its way.
struct DirectoryCore::RegisterOperation {
  RegisterCall call;
  Completion<absl::StatusOr<Registration>> completion;
  std::optional<Entry> entry = std::nullopt;  // what we got
  bool unanswered = false;                    // sent, and what became of it is not known
  bool over = false;
};

void DirectoryCore::Register(RegisterCall call, TimePoint deadline, Cancellation& cancellation,
                             Completion<absl::StatusOr<Registration>> completion) {
  absl::Status refused = CheckAttributes(call.attributes);
  const bool system = call.name.realm() == kSystemRealm;
  const size_t counted = stats_[&DirectoryStats::registrations] + 1 -
                         std::min(system_names_ + system, kFreeSystemNames);
  if (options_.client) {
    refused = absl::FailedPreconditionError("a client of the directory can't hold names");
  } else if (counted > options_.limits.max_registrations) {
    ++stats_[&DirectoryStats::registration_limit];
    refused = absl::ResourceExhaustedError(
        absl::StrCat("too many registrations: the limit max_registrations is ",
                     options_.limits.max_registrations));
  }
  if (!refused.ok()) return completion.Complete(&io_, std::move(refused));
  ++stats_[&DirectoryStats::registrations];
  system_names_ += system;
  call.request = ++last_request_;
  registering_shared_ += call.holding == Holding::kShared;
  const auto operation = std::make_shared<RegisterOperation>(
      RegisterOperation{.call = std::move(call), .completion = std::move(completion)});
  Run(
      deadline, cancellation,
      [this, operation](Duration limit, RetryLoop::Done done) {
        AttemptRegister(operation, limit, std::move(done));
      },
      [this, operation](absl::Status status) { FinishRegister(*operation, std::move(status)); });
}

void DirectoryCore::AttemptRegister(const std::shared_ptr<RegisterOperation>& operation,
                                    Duration limit, RetryLoop::Done done) {
  if (!up_) return done(why_down_);
  operation->call.incarnation = incarnation_;
  // What is given away from now on is newer than all that was seen; a repeated call may be answered
  // with what its first attempt got.
  const uint64_t newer_than = operation->unanswered ? 0 : seen_epoch_;
  operation->unanswered = true;
  backend_->Register(
      operation->call, limit,
      [self = shared_from_this(), operation, incarnation = incarnation_, newer_than,
       done = std::move(done)](absl::StatusOr<Entry> entry) mutable {
        if (entry.ok() && entry->epoch <= newer_than) {
          self->TellRestored(*entry, newer_than);
        }
        if (operation->over) {
          // It may have waited for its turn, and left after FinishRegister's Deregister.
          if (entry.ok() || MayPass(entry.status())) {
            self->Deregister(operation->call.name, entry.ok() ? entry->epoch : 0,
                             operation->call.request);
          }
          return;
        }
        if (entry.ok() && incarnation != self->incarnation_) {
          // It went with its session.
          return done(absl::UnavailableError("the lease expired during the operation"));
        }
        if (entry.ok() || !MayPass(entry.status())) operation->unanswered = false;
        if (absl::IsAborted(entry.status())) self->Renew();
        if (entry.ok()) operation->entry = *entry;
        done(entry.status());
      });
}

void DirectoryCore::TellRestored(const Entry& entry, uint64_t seen) {
  Log(LogLevel::kError,
      absl::StrCat(
          "epochs have gone back: ", entry.name.text(), " has ", entry.epoch, " after ", seen,
          " was seen. The directory was restored from an older state, so fencing can mistake new "
          "holders for old ones (grid/docs/operating.md, \"Restoring etcd\")"));
}

void DirectoryCore::FinishRegister(RegisterOperation& operation, absl::Status status) {
  operation.over = true;
  const RegisterCall& call = operation.call;
  if (call.holding == Holding::kShared) {
    lost_shared_ |= !up_;  // its holder is likely to try again
    // The directory may be waiting for this to be complete.
    if (--registering_shared_ == 0 && said_returning_ && up_ && !stopped_) Renew();
  }
  // The timer may not have seen yet that the lease has run out.
  if (status.ok() && (!up_ || LeaseNow() >= until_)) {
    status = absl::UnavailableError("the lease expired during the operation");
    operation.unanswered = true;
  }
  if (!status.ok()) {
    --stats_[&DirectoryStats::registrations];
    system_names_ -= call.name.realm() == kSystemRealm;
    if (operation.unanswered && call.incarnation == incarnation_)
      Deregister(call.name, 0, call.request);
    return operation.completion.Complete(&io_, std::move(status));
  }
  SawEpoch(operation.entry->epoch);
  auto hold = std::make_shared<HeldRegistration>(shared_from_this(), *std::move(operation.entry),
                                                 call.request, until_);
  holds_.insert(hold);
  operation.completion.Complete(&io_, Registration(std::move(hold)));
}

void DirectoryCore::Deregister(const Name& name, uint64_t epoch, uint64_t request,
                               RetryLoop::Done finished) {
  if (stopped_) return finished(IoGate::StoppedError());
  const DeregisterCall call{.member = options_.member,
                            .incarnation = incarnation_,
                            .name = name,
                            .epoch = epoch,
                            .request = request};
  ++deregistering_;
  StartLoop(
      TimePoint::max(),
      [this, call](Duration limit, RetryLoop::Done done) {
        // A session that has ended took its registrations along.
        if (incarnation_ != call.incarnation) return done(absl::OkStatus());
        backend_->Deregister(call, limit, std::move(done));
      },
      [this, finished = std::move(finished)](absl::Status status) mutable {
        --deregistering_;
        finished(std::move(status));
      });
}

// --- Resolve, Watch ---

absl::StatusOr<Resolution> DirectoryCore::Resolved(const Selector& selector,
                                                   absl::StatusOr<std::vector<Entry>> found) {
  const std::string text = selector.ToString();
  if (found.ok()) {
    const bool complete = backend_->complete();
    for (const Entry& entry : *found) SawEpoch(entry.epoch);
    if (complete) Remember(text, *found);
    return Resolution{.entries = *std::move(found), .complete = complete};
  }
  // A table that renews our lease is only busy: it is asked again.
  const bool busy = MissedItsTurn(found.status()) && !failure_told_;
  if (busy || !MayPass(found.status())) return found.status();
  std::optional<std::vector<Entry>> seen = LastSeen(selector, text);
  if (!seen.has_value()) return found.status();
  ++stats_[&DirectoryStats::stale];
  return Resolution{.entries = *std::move(seen), .stale = true};
}

std::optional<std::vector<Entry>> DirectoryCore::LastSeen(const Selector& selector,
                                                          const std::string& text) {
  // A watch knows of it later than any Resolve.
  for (const auto& [address, watch] : watches_) {
    if (watch->view().filled() && watch->view().selector() == selector) {
      return watch->view().Entries();
    }
  }
  const auto found = cache_.find(text);
  if (found == cache_.end()) return std::nullopt;
  return found->second;
}

void DirectoryCore::Remember(const std::string& text, const std::vector<Entry>& entries) {
  if (options_.limits.max_cached == 0) return;
  const auto [at, added] = cache_.insert_or_assign(text, entries);
  if (!added) return;
  cached_.push_back(text);
  if (cached_.size() <= options_.limits.max_cached) return;
  cache_.erase(cached_.front());
  cached_.pop_front();
  ++stats_[&DirectoryStats::cache_limit];
}

absl::StatusOr<Watcher> DirectoryCore::Watch(Selector selector) {
  if (absl::Status status = selector.Check(); !status.ok()) return status;
  if (stats_[&DirectoryStats::watches].fetch_add(1) >= options_.limits.max_watches) {
    --stats_[&DirectoryStats::watches];
    ++stats_[&DirectoryStats::watch_limit];
    return absl::ResourceExhaustedError(
        absl::StrCat("too many watches: the limit max_watches is ", options_.limits.max_watches));
  }
  auto watch = std::make_shared<DirectoryWatch>(shared_from_this(), std::move(selector));
  gate_->Post([self = shared_from_this(), watch] {
    self->watches_.emplace(watch.get(), watch);
    self->stopped_ ? watch->End(IoGate::StoppedError()) : watch->Start();
  });
  return Watcher(std::move(watch));
}

DirectoryStats DirectoryCore::Stats() const {
  std::lock_guard lock(backend_mutex_);
  DirectoryStats stats = backend_stats_;
  if (backend_ != nullptr) backend_->AddStats(stats);
  stats_.AddTo(DirectoryMetrics(), &stats);
  return stats;
}

}  // namespace grid::internal
