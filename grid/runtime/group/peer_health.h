// PeerHealth: whether the calls of a group should avoid one peer on one subroute.
//
//   healthy --- fails far more often than the others ---> avoided <-----------+
//      ^                                                     | after a pause  | it fails: the
//      +------- probes fare as the others' calls do ------ a probe -----------+ pause doubles
//
// A peer is judged against the others. If they fail as often, the cause is in the requests or in the
// load, and avoiding the peer would only make that worse. The test is Page's CUSUM: if the others
// never fail, three failures in a row are enough, and so are many failures in a longer run.
//
// A state machine without threads or a clock.
#ifndef GRID_GRID_RUNTIME_GROUP_PEER_HEALTH_H_
#define GRID_GRID_RUNTIME_GROUP_PEER_HEALTH_H_

#include <cstdint>
#include <span>

#include "grid/base/clock.h"

namespace grid::internal {

class PeerHealth {
 public:
  // How far a group has come: pauses last for a time, and also for a number of its calls.
  struct Position {
    TimePoint now;
    uint64_t calls;
  };
  struct Outcome {
    bool failed;
    Duration timeout;  // that the call had
    double others;     // from RateOfBest
  };

  bool avoided() const { return avoided_; }
  bool probing() const { return probing_; }
  // Changes with avoided(). The outcome of a call from an earlier period must not be reported.
  uint32_t period() const { return period_; }

  // How often the best of the other connected peers may fail; 1 if there is none.
  double RateOfBest(std::span<const PeerHealth* const> others) const;
  bool ProbeIsDue(const Position& at) const;
  void OnProbeStarted() { probing_ = true; }
  // Also for a probe that has no outcome, because it was cancelled.
  void OnProbeEnded() { probing_ = false; }
  void OnOutcome(const Outcome& outcome, const Position& at);
  // Whether the last pause is long over, and no probe is in flight.
  bool IsOutdated(TimePoint now) const;
  void EndAvoidance();

 private:
  // The evidence that the probes of an avoided peer must undo.
  double Bar() const;
  void Pause(const Outcome& outcome, const Position& at);
  void SetAvoided(bool avoided);

  double failure_rate_ = 0;  // 0 to 1, of its last samples_ calls
  double evidence_ = 0;      // the log-likelihood ratio that it is worse than the others
  bool avoided_ = false, probing_ = false, last_failed_ = false;
  uint32_t period_ = 0, samples_ = 0;
  uint32_t doublings_ = 0;  // of the pause
  uint32_t relapses_ = 0;   // how often it was avoided lately
  uint32_t successes_ = 0;  // since its last pause
  Position paused_until_ = {};
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_GROUP_PEER_HEALTH_H_
