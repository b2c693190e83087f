#include "grid/directory/internal/client/paced_backend.h"

#include <utility>
#include <vector>

#include "grid/directory/directory.h"
#include "grid/directory/internal/client/request_turns.h"

namespace grid::internal {
namespace {

class PacedBackend final : public DirectoryBackend {
 public:
  PacedBackend(std::unique_ptr<DirectoryBackend> table, std::shared_ptr<Clock> clock, size_t most)
      : clock_(std::move(clock)), turns_(*clock_, most), table_(std::move(table)) {}

  void Register(RegisterCall call, Duration limit, Done<Entry> done) override {
    turns_.Run(*table_, &DirectoryBackend::Register, std::move(call), limit, std::move(done));
  }
  void Update(UpdateCall call, Duration limit, StatusDone done) override {
    turns_.Run(*table_, &DirectoryBackend::Update, std::move(call), limit, std::move(done));
  }
  void Deregister(DeregisterCall call, Duration limit, StatusDone done) override {
    // It never misses its turn, or a later Register of the same name would pass it.
    turns_.Run(Duration::max(), std::move(done),
               [this, call = std::move(call), limit](Duration, StatusDone answered) mutable {
                 table_->Deregister(std::move(call), limit, std::move(answered));
               });
  }
  void Resolve(Selector selector, Duration limit, Done<std::vector<Entry>> done) override {
    turns_.Run(*table_, &DirectoryBackend::Resolve, std::move(selector), limit, std::move(done));
  }

  void Renew(LeaseCall call, Duration limit, Done<LeaseGrant> done) override {
    table_->Renew(std::move(call), limit, std::move(done));
  }
  void Reregister(std::vector<RegisterCall> calls, Duration limit,
                  Done<std::vector<absl::Status>> done) override {
    table_->Reregister(std::move(calls), limit, std::move(done));
  }
  void OnFound(absl::AnyInvocable<void()> found) override { table_->OnFound(std::move(found)); }
  void End(LeaseCall call, Duration limit, StatusDone done) override {
    table_->End(std::move(call), limit, std::move(done));
  }
  void Flush(Duration limit, Done<uint64_t> done) override {
    table_->Flush(limit, std::move(done));
  }
  std::unique_ptr<Subscription> Subscribe(const Selector& selector,
                                          SubscriptionSink& sink) override {
    return table_->Subscribe(selector, sink);
  }
  bool complete() const override { return table_->complete(); }
  void AddStats(DirectoryStats& stats) const override {
    table_->AddStats(stats);
    stats.request_limit += turns_.missed();
  }
  void Close() override { table_->Close(); }

 private:
  const std::shared_ptr<Clock> clock_;
  RequestTurns turns_;
  const std::unique_ptr<DirectoryBackend> table_;
};

}  // namespace

std::unique_ptr<DirectoryBackend> MakePacedBackend(std::unique_ptr<DirectoryBackend> table,
                                                   std::shared_ptr<Clock> clock, size_t most) {
  return std::make_unique<PacedBackend>(std::move(table), std::move(clock), most);
}

}  // namespace grid::internal
