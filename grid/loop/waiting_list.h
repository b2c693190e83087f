// WaitingList: completions that wait for one event, each until the event comes or its slot gets a
// terminal cancellation, as from the kill of an actor that waits.
//
//   list->Add(std::move(completion));
//   list->Tell(why);                       // completes all of them, and later ones
//
// Any thread.
#ifndef GRID_GRID_LOOP_WAITING_LIST_H_
#define GRID_GRID_LOOP_WAITING_LIST_H_

#include <boost/asio/cancellation_type.hpp>
#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/loop/waiting_line.h"
#include "handlers/completion.h"

namespace grid::internal {

// Completes after this call has returned: on the completion's own executor, otherwise on `io`.
void CompleteOn(boost::asio::io_context& io, Completion<absl::Status> completion,
                absl::Status result);

class WaitingList final : public std::enable_shared_from_this<WaitingList> {
 public:
  // Completions without an executor of their own run on `io`, and none inside these functions.
  explicit WaitingList(boost::asio::io_context& io) : io_(io) {}

  void Add(Completion<absl::Status> completion);
  // Only the first call counts.
  void Tell(const absl::Status& what);

 private:
  void GiveUp(uint64_t number, asio::cancellation_type type);

  boost::asio::io_context& io_;
  std::mutex mutex_;
  std::optional<absl::Status> told_ ABSL_GUARDED_BY(mutex_);
  WaitingLine<Completion<absl::Status>> waiting_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_LOOP_WAITING_LIST_H_
