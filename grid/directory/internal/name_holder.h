// NameHolder: registers a name, and registers it again whenever the registration is lost.
//
//   Wake --> attempt --> attempted --OK--> held --lease lost--> lost --> attempt
//               ^            | failed
//               +-- pause, or Wake
//
// The owner keeps the Registration, and keeps this object for as long as it wants the name. Belongs
// to the thread of `io`; without a `pause`, it may be destroyed on any thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_NAME_HOLDER_H_
#define GRID_GRID_DIRECTORY_INTERNAL_NAME_HOLDER_H_

#include <boost/asio/io_context.hpp>
#include <functional>
#include <memory>
#include <optional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/directory/directory.h"
#include "grid/loop/loop_timer.h"

namespace grid::internal {

class NameHolder final : public std::enable_shared_from_this<NameHolder> {
 public:
  using Registered = Completion<absl::StatusOr<Registration>>;
  // These run on the thread of `io`. `attempted` follows each attempt that has begun, even if the
  // owner has dropped this object meanwhile.
  struct Owner {
    // Begins a Directory::Register. False: not now, and not before the next Wake.
    std::function<bool(Registered)> attempt;
    std::function<void(absl::StatusOr<Registration>)> attempted;
    std::function<void(const absl::Status& why)> lost;
  };

  // After a failed attempt, the next one follows after `pause`; without one, only after a Wake.
  // `clock` must outlive this object.
  NameHolder(boost::asio::io_context& io, Clock& clock, std::optional<Duration> pause, Owner owner);

  // Makes an attempt, unless the name is held or one is in flight.
  void Wake();
  // For a name that the owner has registered by itself. Any thread, before any other function.
  void Follow(const LeaseToken& token);

 private:
  void OnAttempted(absl::StatusOr<Registration> registered);
  void OnLost(const LeaseToken& token);

  boost::asio::io_context& io_;
  Clock& clock_;
  const std::optional<Duration> pause_;
  const Owner owner_;
  std::optional<LoopTimer> timer_;
  bool busy_ = false;  // the name is held, or an attempt is in flight
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_NAME_HOLDER_H_
