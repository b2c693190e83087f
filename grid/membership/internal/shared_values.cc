#include "grid/membership/internal/shared_values.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"

namespace grid::internal {

class SharedValues::ValueWatch final : public EventWatch<std::vector<SharedValue>> {
 public:
  ValueWatch(std::shared_ptr<SharedValues> values, std::string key)
      : EventWatch(values->io_, values->gate_), values_(std::move(values)), key_(std::move(key)) {}

 private:
  std::optional<std::vector<SharedValue>> Take() override {
    std::vector<SharedValue> values = values_->Get(key_);
    std::map<std::string, std::string> told;
    for (const SharedValue& value : values) told.emplace(value.member, value.value);
    if (told_ == told) return std::nullopt;
    told_ = std::move(told);
    return values;
  }
  absl::Status CheckWaiting() const override { return values_->CheckWaiting(); }

  const std::shared_ptr<SharedValues> values_;
  const std::string key_;
  std::optional<std::map<std::string, std::string>> told_;  // by member; nothing before the first
};

absl::Status SharedValues::Set(const std::string& key, std::string value) {
  absl::Status status = host_->Use(
      [&](Gossip& gossip) { return gossip.roster().Set(key, std::move(value)).status(); });
  gate_->PostTo(weak_from_this(), [](SharedValues& self) { self.Deliver(); });
  return status;
}

std::vector<SharedValue> SharedValues::Get(std::string_view key) const {
  std::vector<Fact> facts = host_->Use([&](Gossip& gossip) { return gossip.roster().Values(key); });
  std::vector<SharedValue> values;
  values.reserve(facts.size());
  for (Fact& fact : facts) {
    values.push_back({.member = std::move(fact.member),
                      .value = std::move(fact.value),
                      .age = std::chrono::milliseconds(fact.age)});
  }
  return values;
}

std::vector<std::string> SharedValues::Keys() const {
  const std::set<std::string> keys =
      host_->Use([](Gossip& gossip) { return gossip.roster().facts().Keys(); });
  return {keys.begin(), keys.end()};
}

absl::Status SharedValues::CheckLimit() {
  std::erase_if(watches_, [](const auto& watch) { return watch.expired(); });
  if (watches_.size() + waiting_ < max_watches_) return absl::OkStatus();
  ++watch_limit_;
  return absl::ResourceExhaustedError(absl::StrCat(
      "too many watches of the shared state: the limit max_watches is ", max_watches_));
}

absl::StatusOr<SharedStateWatcher> SharedValues::Watch(std::string key) {
  std::lock_guard lock(mutex_);
  if (absl::Status status = CheckLimit(); !status.ok()) return status;
  auto watch = std::make_shared<ValueWatch>(shared_from_this(), std::move(key));
  watches_.push_back(watch);
  return SharedStateWatcher(std::move(watch));
}

void SharedValues::StartAgreed(std::string key,
                               Completion<absl::StatusOr<std::string>> completion) {
  gate_->Begin(std::move(completion), [self = shared_from_this(), key = std::move(key)](
                                          Completion<absl::StatusOr<std::string>> agreed,
                                          Cancellation& cancellation) {
    absl::Status status = self->ended_;
    if (status.ok()) {
      std::lock_guard lock(self->mutex_);
      status = self->CheckLimit();
      self->waiting_ += status.ok();
    }
    if (!status.ok()) return agreed.Complete(&self->io_, std::move(status));
    const uint64_t number = ++self->last_agreement_;
    self->agreements_.emplace(number, Agreement{.key = key, .completion = std::move(agreed)});
    cancellation.OnCancel([weak = std::weak_ptr<SharedValues>(self), number] {
      const auto values = weak.lock();
      if (values != nullptr) {
        values->EndAgreement(number, absl::CancelledError("cancelled"));
      }
    });
    self->Deliver();
  });
}

// --- The membership's thread ---

std::optional<std::string> SharedValues::AgreedValue(const std::string& key) const {
  return host_->Use([&](Gossip& gossip) -> std::optional<std::string> {
    const std::vector<Fact> values = gossip.roster().Values(key);
    const std::vector<Member> members = gossip.roster().View();
    const auto there = std::count_if(members.begin(), members.end(), [](const Member& member) {
      return member.state != MemberState::kDown;
    });
    // Only those have values.
    const bool all = gossip.joined() && !values.empty() && std::ssize(values) == there;
    if (!all || std::any_of(values.begin(), values.end(),
                            [&](const Fact& fact) { return fact.value != values[0].value; })) {
      return std::nullopt;
    }
    return values[0].value;
  });
}

void SharedValues::EndAgreement(uint64_t number, absl::StatusOr<std::string> result) {
  const auto found = agreements_.find(number);
  if (found == agreements_.end()) return;
  auto completion = std::move(found->second.completion);
  agreements_.erase(found);
  {
    std::lock_guard lock(mutex_);
    --waiting_;
  }
  completion.Complete(&io_, std::move(result));
}

std::vector<std::shared_ptr<SharedValues::ValueWatch>> SharedValues::Watches() {
  std::lock_guard lock(mutex_);
  std::vector<std::shared_ptr<ValueWatch>> watches;
  for (const auto& weak : watches_) {
    if (auto watch = weak.lock()) watches.push_back(std::move(watch));
  }
  return watches;
}

void SharedValues::Deliver() {
  for (const auto& watch : Watches()) watch->Deliver();
  std::map<uint64_t, std::string> agreed;
  for (const auto& [number, agreement] : agreements_) {
    if (auto value = AgreedValue(agreement.key)) agreed.emplace(number, *std::move(value));
  }
  for (auto& [number, value] : agreed) EndAgreement(number, std::move(value));
  const absl::Status left = CheckWaiting();
  while (!left.ok() && !agreements_.empty()) EndAgreement(agreements_.begin()->first, left);
}

absl::Status SharedValues::CheckWaiting() const {
  const bool left = host_->Use([](Gossip& gossip) { return gossip.roster().left(); });
  return left ? absl::CancelledError("this node has left the cluster") : absl::OkStatus();
}

void SharedValues::End(const absl::Status& why) {
  ended_ = why;
  // Watchers may outlive `io_`.
  gate_->Close();
  for (const auto& watch : Watches()) watch->End(why);
  while (!agreements_.empty()) EndAgreement(agreements_.begin()->first, why);
}

}  // namespace grid::internal
