// ConfirmationQueue: the member's new subscriptions, while they wait until other nodes know of them
// (server/subscription_confirmer.h). One batch is in flight at a time.
//
// A program that subscribes in a loop would wait for the most distant publisher each time. Such waits
// spend a credit of time, and without credit a subscription stays unconfirmed.
//
// Belongs to the directory's thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_CLIENT_CONFIRMATION_QUEUE_H_
#define GRID_GRID_DIRECTORY_INTERNAL_CLIENT_CONFIRMATION_QUEUE_H_

#include <chrono>
#include <cstddef>
#include <deque>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/base/log_limit.h"
#include "grid/directory/name.h"
#include "handlers/completion.h"

namespace grid::internal {

class DirectoryCore;

inline constexpr size_t kNamesPerConfirmation = 1'000;

class ConfirmationQueue {
 public:
  explicit ConfirmationQueue(DirectoryCore& core) : core_(core) {}

  // Always completes with OK. An unconfirmed subscription is counted and logged.
  void Add(Name name, bool spends_credit, Completion<absl::Status> completion);
  // Completes all subscriptions, and later ones at once.
  void Close();

 private:
  static constexpr std::chrono::seconds kFullCredit{10};
  // The credit regains so much for each subscription, and a tenth of the elapsed time.
  static constexpr std::chrono::milliseconds kCreditPerSubscription{1};

  struct Waiting {
    Name name;
    bool spends_credit;
    Completion<absl::Status> completion;
  };

  void SendBatch();
  void OnBatch(size_t size, const absl::StatusOr<std::vector<std::string>>& late);
  void CompleteFirst(size_t count);
  // Must precede each change of `spending_`.
  void UpdateCredit();
  void CountUnconfirmed(size_t count, const std::string& cause);

  DirectoryCore& core_;
  std::deque<Waiting> waiting_;  // the first ones are in flight
  size_t spending_ = 0;          // of these
  Duration credit_ = kFullCredit;
  TimePoint credited_;
  LogLimit warnings_{std::chrono::minutes(1), 1};
  bool closed_ = false;
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_CLIENT_CONFIRMATION_QUEUE_H_
