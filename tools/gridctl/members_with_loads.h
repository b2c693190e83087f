// MembersWithLoads: the members as the directory lists them, with the loads that the placement
// least(...) needs. gridctl takes no part in gossip, so it asks a member for them. Any thread.
#ifndef GRID_TOOLS_GRIDCTL_MEMBERS_WITH_LOADS_H_
#define GRID_TOOLS_GRIDCTL_MEMBERS_WITH_LOADS_H_

#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "grid/membership/membership.h"
#include "grid/node/cluster_service.h"
#include "grid/node/load_report.h"

namespace grid::tools {

class MembersWithLoads final : public Membership {
 public:
  explicit MembersWithLoads(std::unique_ptr<Membership> listed) : listed_(std::move(listed)) {}

  void SetValues(std::vector<internal::ReportedValue> values) {
    const std::lock_guard lock(mutex_);
    values_ = std::move(values);
  }
  std::map<std::string, double> Metric(std::string_view key) const override {
    const std::lock_guard lock(mutex_);
    std::map<std::string, double> metric;
    for (const internal::ReportedValue& load : values_) {
      if (load.key != internal::kLoadKey) continue;
      if (const auto number = internal::LoadMetric(load.value, key)) metric[load.member] = *number;
    }
    return metric;
  }

  const std::string& self() const override { return listed_->self(); }
  std::shared_ptr<const MembershipView> View() const override { return listed_->View(); }
  absl::StatusOr<MembershipWatcher> Watch() override { return listed_->Watch(); }
  MembershipStats Stats() const override { return listed_->Stats(); }
  void StartChange(AttributeChanges changes, Completion<absl::Status> completion) override {
    listed_->StartChange(std::move(changes), std::move(completion));
  }
  void StartLeave(Completion<absl::Status> completion) override {
    listed_->StartLeave(std::move(completion));
  }
  void StartDeclareDown(std::string name, uint64_t incarnation,
                        Completion<absl::Status> completion) override {
    listed_->StartDeclareDown(std::move(name), incarnation, std::move(completion));
  }

 private:
  const std::unique_ptr<Membership> listed_;
  mutable std::mutex mutex_;
  std::vector<internal::ReportedValue> values_;  // guarded by mutex_
};

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_MEMBERS_WITH_LOADS_H_
