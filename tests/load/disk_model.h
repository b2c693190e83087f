// DiskModel: slots that serve calls in the order of their arrival, on a cluster's virtual clock.
#ifndef GRID_TESTS_LOAD_DISK_MODEL_H_
#define GRID_TESTS_LOAD_DISK_MODEL_H_

#include <algorithm>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <cstddef>
#include <memory>
#include <vector>

#include "grid/base/clock.h"
#include "grid/loop/loop_timer.h"
#include "grid/testing/cluster.h"
#include "handlers/context.h"

namespace grid::load_test {

class DiskModel {
 public:
  // `stops_cancelled`: a cancelled call leaves its slot or the queue at once.
  DiskModel(size_t slots, bool stops_cancelled)
      : stops_cancelled_(stops_cancelled), free_at_(slots) {}

  // When a call that arrives now would be done.
  TimePoint DoneAt(TimePoint now, Duration work) const {
    return std::max(now, *std::min_element(free_at_.begin(), free_at_.end())) + work;
  }

  // Waits for a slot, and holds it for the time `work`.
  boost::asio::awaitable<void> Serve(testing::Cluster& cluster, Duration work,
                                     RequestContext& context) {
    if (stops_cancelled_ && context.cancelled()) co_return;
    const auto job = std::make_shared<Job>(cluster, work);
    jobs_.push_back(job.get());
    Schedule(*job, cluster.Now());
    if (stops_cancelled_) context.OnCancel([job] { job->wait.cancel(); });
    co_await job->wait.async_wait(boost::asio::as_tuple(boost::asio::use_awaitable));
    job->timer.Clear();
    std::erase(jobs_, job.get());
    if (cluster.Now() >= job->begins + work) co_return;
    // Schedule the other calls again, because this one has left early.
    std::fill(free_at_.begin(), free_at_.end(), TimePoint());
    for (Job* const other : jobs_) Schedule(*other, cluster.Now());
  }

 private:
  struct Job {
    Job(testing::Cluster& cluster, Duration time)
        : work(time),
          wait(cluster.io(), boost::asio::steady_timer::time_point::max()),
          timer(cluster.io(), cluster.clock(), [this] { wait.cancel(); }) {}

    const Duration work;
    TimePoint begins = TimePoint::max();
    boost::asio::steady_timer wait;  // cancelled to resume the call
    LoopTimer timer;
  };

  // Gives the job the slot that is free first. A job that has begun keeps its time.
  void Schedule(Job& job, TimePoint now) {
    TimePoint& free_at = *std::min_element(free_at_.begin(), free_at_.end());
    job.begins = std::min(job.begins, std::max(now, free_at));
    free_at = job.begins + job.work;
    job.timer.Set(free_at);
  }

  bool stops_cancelled_;
  std::vector<TimePoint> free_at_;  // by slot
  std::vector<Job*> jobs_;          // in the order of their arrival
};

}  // namespace grid::load_test

#endif  // GRID_TESTS_LOAD_DISK_MODEL_H_
