// PublisherCore: what the copies of one Publisher share: the next sequence number, and the
// publications that wait for their turn or are under way.
//
//   Publish --> waiting_ --(max_under_way)--> numbered, a GatherOperation --> its report
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_PUBLISHER_CORE_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_PUBLISHER_CORE_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/actor/internal/send/recipients_core.h"
#include "grid/actor/internal/topics/paced_topic.h"
#include "grid/actor/publisher.h"

namespace grid::internal {

class PublisherCore final : public std::enable_shared_from_this<PublisherCore> {
 public:
  // `to` may be null.
  PublisherCore(std::shared_ptr<RecipientsCore> to, const PublisherOptions& options);

  void Publish(EncodedMessage&& message, std::optional<PublishReport> again,
               PublishCompletion completion);
  PublisherStats Stats() const;

 private:
  struct Item {
    std::optional<PublishReport> again;
    PublishCompletion completion;
    size_t bytes = 0;
    Publication publication = {};  // once its turn has come
  };
  using ItemPtr = std::shared_ptr<Item>;
  struct Waiting {
    ItemPtr item;
    std::shared_ptr<GatherOperation> gather;
  };

  absl::Status Check(const EncodedMessage& message,
                     const std::optional<PublishReport>& again) const;
  absl::Status CheckRoom(size_t bytes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Pump();
  std::shared_ptr<RecipientsCore> ToThose(const PublishReport& report) const;
  void OnResults(const ItemPtr& item, const RawResults& results);
  void Cancel(const std::weak_ptr<GatherOperation>& which);

  const std::shared_ptr<RecipientsCore> to_;
  const PublisherOptions options_;
  const absl::Status check_;
  const uint64_t id_;
  const uint64_t incarnation_;
  const std::shared_ptr<PacedTopic> paced_;  // null: subscribers wait for each other

  mutable std::mutex mutex_;
  uint64_t sequence_ ABSL_GUARDED_BY(mutex_) = 0;  // the last one that was given
  std::deque<Waiting> waiting_ ABSL_GUARDED_BY(mutex_);
  size_t waiting_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  size_t under_way_ ABSL_GUARDED_BY(mutex_) = 0;
  bool pumping_ ABSL_GUARDED_BY(mutex_) = false;
  PublisherStats stats_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_PUBLISHER_CORE_H_
