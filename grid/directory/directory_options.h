// DirectoryOptions: everything that can be set about a Directory, with its default.
#ifndef GRID_GRID_DIRECTORY_DIRECTORY_OPTIONS_H_
#define GRID_GRID_DIRECTORY_DIRECTORY_OPTIONS_H_

#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/directory/call_policy.h"
#include "grid/directory/process_id.h"

namespace grid {

// Unless a limit says otherwise, reaching it is kResourceExhausted, which names it. Each has a
// counter in DirectoryStats.
struct DirectoryLimits {
  size_t max_registrations = 100'000;  // held or being registered; see kFreeSystemNames
  size_t max_watches = 1'000;
  size_t max_watch_events = 1'000;  // unread events per watch; beyond it, all entries are resent
  size_t max_operations = 10'000;   // in flight
  // Selectors whose last resolution is kept for when the directory can't be reached. Beyond it the
  // oldest is dropped, which is no error.
  size_t max_cached = 1'000;
  // For a hosted directory: the number of requests in flight. Further operations wait, so that
  // they do not delay the renewal of the lease. For etcd, see EtcdOptions::max_requests.
  size_t max_requests = 64;
};

struct DirectoryOptions {
  // Runs the directory. If several threads run the io_context, the directory uses one at a time. It
  // must outlive the Directory, and run until Stop has completed or the functions that the
  // destructor posts have run. After that it is no longer used, even if a Manager or handles
  // remain. Required.
  boost::asio::io_context* io = nullptr;
  // This node's name. Required, except for a hosted directory, which uses the Manager's name.
  // Create only one Directory for each member, because a newer one ends the session of the older.
  std::string member = {};
  // Makes this node a client, which has no session and holds no names. Register fails with
  // kFailedPrecondition.
  bool client = false;

  // How long the directory keeps this member's registrations without a renewal; 1 s to a day.
  // If the directory grants less, that applies, and `margin` and `renew` shrink in proportion.
  std::chrono::milliseconds lease{15'000};
  // How long before the lease expires its tokens become invalid. 0: a third of the lease.
  std::chrono::milliseconds margin{0};
  // Time between renewals; less than `lease` minus `margin`. 0: a fifth of the lease.
  std::chrono::milliseconds renew{0};

  // Default timeout of an operation, for all its attempts together.
  std::chrono::milliseconds timeout{60'000};
  // Timeout of one attempt; for a renewal at most `renew`.
  std::chrono::milliseconds attempt{2'000};
  // How long Stop waits for the directory.
  std::chrono::milliseconds stop{1'000};
  BackOff back_off = {};  // between attempts, renewals that failed, and subscriptions

  DirectoryLimits limits = {};

  // Null: the real clock, DefaultLog.
  std::shared_ptr<Clock> clock = {};
  std::shared_ptr<LogSink> log = {};
  // The random seed for backoff and incarnations; 0: chosen by the system.
  uint64_t seed = 0;
  // For simulations, and for programs with a lock of their own. Null: this process, with a lock that
  // proves the end of a predecessor on the same machine and in the same network namespace.
  std::shared_ptr<const ProcessId> process = {};

  // kInvalidArgument names the field and its range.
  absl::Status Check() const;
};

}  // namespace grid

#endif  // GRID_GRID_DIRECTORY_DIRECTORY_OPTIONS_H_
