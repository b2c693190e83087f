// SubscriberRestarts: starts an on-call subscriber again that the library has stopped, because a publication
// would not. It repeats a failed start until the actor runs, or has run and ended on purpose.
// The pauses grow to 16 s. After a minute the log says that publications now skip the actor. The member
// then tries every 5 min and at each reload, until it stops.
//
// A call on any member may start the actor meanwhile, so a watch follows the names that are down.
//
// Belongs to the thread of `io`. Everything that it is given must outlive it.
#ifndef GRID_GRID_ACTOR_INTERNAL_SUPERVISE_SUBSCRIBER_RESTARTS_H_
#define GRID_GRID_ACTOR_INTERNAL_SUPERVISE_SUBSCRIBER_RESTARTS_H_

#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "absl/status/statusor.h"
#include "grid/actor/kind_starter.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/directory/directory.h"

namespace grid::internal {

class SubscriberRestarts final : public std::enable_shared_from_this<SubscriberRestarts> {
 public:
  SubscriberRestarts(boost::asio::io_context& io, Clock& clock, Directory& directory,
                     KindStarter& starter, std::shared_ptr<LogSink> log)
      : io_(io), clock_(clock), directory_(directory), starter_(starter), log_(std::move(log)) {}

  void Start(StartRequest request);
  // Repeats the starts that are due. Call it each second.
  void Tick();
  // Makes all starts due, because the new code may work.
  void OnReload();

 private:
  struct Subscriber {
    StartRequest request;
    TimePoint since;                   // its stop, or the last reload
    TimePoint due = TimePoint::max();  // the maximum while its start is in flight
    uint32_t attempts = 0;
    bool held = false;       // by a start whose outcome is unknown
    bool abandoned = false;  // its publishers no longer wait
  };

  void Request(Subscriber& subscriber);
  void OnResponse(const Name& name, const absl::StatusOr<StartResult>& started);
  void WatchNames();
  void OnNames(uint64_t watch, const absl::StatusOr<WatchEvent>& event);

  boost::asio::io_context& io_;
  Clock& clock_;
  Directory& directory_;
  KindStarter& starter_;
  const std::shared_ptr<LogSink> log_;
  std::map<Name, Subscriber> down_;
  std::optional<Watcher> names_;
  uint64_t watches_ = 0;
  bool lacks_watch_ = false;  // of a name in `down_`
  bool failing_ = false;      // no start has succeeded since the last ones were due
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SUPERVISE_SUBSCRIBER_RESTARTS_H_
