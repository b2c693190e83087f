#include "grid/actor/internal/send/recipients_context.h"

#include <random>
#include <vector>

#include "grid/actor/internal/locate/target_cache.h"
#include "grid/actor/internal/send/recipients_core.h"

namespace grid::internal {
namespace {

uint64_t SeedOrRandom(uint64_t seed) {
  if (seed != 0) return seed;
  std::random_device device;
  return (uint64_t{device()} << 32) | device();
}

}  // namespace

RecipientsContext::RecipientsContext(RecipientsContextOptions options)
    : io_(*options.io),
      clock_(options.clock != nullptr ? std::move(options.clock) : RealClock()),
      limits_(options.limits),
      letters_(options.post->letters()),
      alarms_(std::make_shared<Alarms>(io_, clock_)),
      random_(SeedOrRandom(options.seed)),
      numbers_(Random()),
      carrier_(std::move(options.post)),
      directory_(options.directory) {}

RecipientsContext::~RecipientsContext() { Close(); }

void RecipientsContext::Close() {
  std::vector<std::shared_ptr<RecipientsCore>> cores;
  std::shared_ptr<MessageCarrier> post;
  {
    std::lock_guard lock(mutex_);
    if (std::exchange(closed_, true)) return;
    // Those whose last handle is going just now have nothing under way.
    for (RecipientsCore* core : cores_) {
      if (auto held = core->weak_from_this().lock()) cores.push_back(std::move(held));
    }
    cores_.clear();
    post = std::move(carrier_);
    directory_ = nullptr;
  }
  alarms_->Close();
  for (const auto& core : cores) core->Close();
}

uint64_t RecipientsContext::Random() {
  return RandomOf(random_.fetch_add(kRandomStep) + kRandomStep);
}

uint64_t RecipientsContext::NextNumber() {
  const uint64_t number = numbers_.fetch_add(1);
  return number != 0 ? number : numbers_.fetch_add(1);
}

bool RecipientsContext::WithDirectory(absl::FunctionRef<void(Directory&)> function) {
  std::lock_guard lock(mutex_);
  if (closed_) return false;
  function(*directory_);
  return true;
}

bool RecipientsContext::StartCallee(const Name& name, std::chrono::milliseconds limit,
                                    CalleeStarted started) {
  std::lock_guard lock(mutex_);
  return !closed_ && callee_starter_ != nullptr && callee_starter_(name, limit, std::move(started));
}

void RecipientsContext::SetCalleeStarter(CalleeStarter starter) {
  std::lock_guard lock(mutex_);
  callee_starter_ = std::move(starter);
}

std::shared_ptr<MessageCarrier> RecipientsContext::Add(RecipientsCore& core) {
  std::lock_guard lock(mutex_);
  if (closed_) return nullptr;
  cores_.insert(&core);
  return carrier_;
}

void RecipientsContext::Remove(RecipientsCore& core) {
  std::lock_guard lock(mutex_);
  cores_.erase(&core);
}

std::vector<std::shared_ptr<RecipientsCore>> RecipientsContext::ThoseWhoMean(const Entry& entry) {
  std::vector<std::shared_ptr<RecipientsCore>> cores;
  {
    std::lock_guard lock(mutex_);
    for (RecipientsCore* core : cores_) {
      if (!core->selector().Matches(entry)) continue;
      if (auto held = core->weak_from_this().lock()) cores.push_back(std::move(held));
    }
  }
  return cores;
}

void RecipientsContext::Learn(const Entry& entry) {
  for (const auto& core : ThoseWhoMean(entry)) core->cache().Learn(entry);
}

void RecipientsContext::Forget(const Entry& entry) {
  for (const auto& core : ThoseWhoMean(entry)) core->cache().Forget(entry);
}

void RecipientsContext::TellWhenConnected(const std::string& member,
                                          std::weak_ptr<TargetCache> cache) {
  std::shared_ptr<MessageCarrier> post;
  {
    std::lock_guard lock(mutex_);
    if (closed_) return;
    const auto [at, first] = disconnected_.try_emplace(member);
    Caches& caches = at->second;
    std::erase_if(caches, [](const auto& weak) { return weak.expired(); });
    caches.insert(std::move(cache));
    if (!first) return;
    post = carrier_;
  }
  post->WhenConnected(member, [weak = weak_from_this(), member](const absl::Status& connected) {
    if (const auto self = weak.lock()) self->OnConnected(member, connected);
  });
}

void RecipientsContext::OnConnected(const std::string& member, const absl::Status& connected) {
  Caches caches;
  {
    std::lock_guard lock(mutex_);
    const auto found = disconnected_.find(member);
    if (found == disconnected_.end()) return;
    caches.swap(found->second);
    disconnected_.erase(found);
  }
  if (!connected.ok()) return;
  for (const auto& weak : caches) {
    if (const auto cache = weak.lock()) cache->Reached(member);
  }
}

}  // namespace grid::internal
