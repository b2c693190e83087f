#include "grid/membership/internal/published_view.h"

#include <utility>

#include "absl/strings/str_cat.h"

namespace grid::internal {

class PublishedView::ViewWatch final : public EventWatch<ViewPtr> {
 public:
  explicit ViewWatch(std::shared_ptr<PublishedView> published)
      : EventWatch(published->io_, published->gate_), published_(std::move(published)) {}

 private:
  std::optional<ViewPtr> Take() override {
    ViewPtr view = published_->View();
    if (view->number <= told_) return std::nullopt;
    told_ = view->number;
    return view;
  }

  const std::shared_ptr<PublishedView> published_;
  uint64_t told_ = 0;  // the number of the last view given
};

PublishedView::ViewPtr PublishedView::View() const {
  std::lock_guard lock(mutex_);
  return view_;
}

absl::StatusOr<MembershipWatcher> PublishedView::Watch() {
  std::lock_guard lock(mutex_);
  std::erase_if(watches_, [](const auto& watch) { return watch.expired(); });
  if (watches_.size() >= max_watches_) {
    ++watch_limit_;
    return absl::ResourceExhaustedError(absl::StrCat(
        "too many watches of the membership: the limit max_watches is ", max_watches_));
  }
  auto watch = std::make_shared<ViewWatch>(shared_from_this());
  watches_.push_back(watch);
  return MembershipWatcher(std::move(watch));
}

std::vector<std::shared_ptr<PublishedView::ViewWatch>> PublishedView::Watches() const {
  std::lock_guard lock(mutex_);
  std::vector<std::shared_ptr<ViewWatch>> watches;
  for (const auto& weak : watches_) {
    if (auto watch = weak.lock()) watches.push_back(std::move(watch));
  }
  return watches;
}

void PublishedView::Publish(MembershipView view) {
  {
    std::lock_guard lock(mutex_);
    view.number = view_->number + 1;
    view_ = std::make_shared<const MembershipView>(std::move(view));
  }
  for (const auto& watch : Watches()) watch->Deliver();
}

void PublishedView::End(const absl::Status& why) {
  // Watchers may outlive `io_`.
  gate_->Close();
  for (const auto& watch : Watches()) watch->End(why);
}

}  // namespace grid::internal
