// History: the processes, actors and messages of one run of orderly_stops_test.cc, and its rules.
//
//   two holders       No two holders of an exclusive name handle messages at once.
//   lost message      Without a crash, an accepted message is handled, or is reported as lost to
//                     its sender or in the status of Stop.
//   lost publication  The same for each subscriber; the publisher may also count it as missed. An actor
//                     that has idled out is no subscriber. Without a fault, one that moves stays one,
//                     also for the new publisher of an actor that starts.
//   many starts       Each message and each new process causes at most three starts of an actor, and
//                     a supervisor about one a second on each member.
//   subscription      The declared subscriber gets no publication twice. Without a fault it gets each
//                     one, whether it runs or not, unless the report lists it as failed.
//   lost state        A stop hook runs to its end before the next holder begins, if the hooks fit into
//                     the time limit. Excepted are a crash, stop_timeout, an interrupted handler, and a
//                     lost lease without fenced_stop_hook.
//   silent loss       A hook that has not saved is counted by Stop, or else reported to OnStop.
//   late stop         No stop lasts beyond its time limit.
//   failed stop       Without a fault, the stop of one member returns OK,
//   failed call       and running calls and the messages that handlers send succeed.
#ifndef GRID_TESTS_SCENARIO_CLUSTER_STOP_HISTORY_H_
#define GRID_TESTS_SCENARIO_CLUSTER_STOP_HISTORY_H_

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/actor_options.h"
#include "grid/base/clock.h"
#include "grid/directory/lease_token.h"
#include "grid/node_options.h"

namespace grid::orderly_stops {

inline constexpr TimePoint kNotYet = TimePoint::max();
// Work may use all of `drain_timeout`. Releasing the names and leaving then get this much more.
inline constexpr std::chrono::seconds kTimeToLeave{2};
// A publisher may forget a subscriber that has vanished, but not within this time.
inline constexpr std::chrono::seconds kSubscriberGap{2};
inline constexpr std::chrono::seconds kIdleTime{3};  // of Features::kOnCallAndIdles
// A stop that moves a subscriber lasts longer than this, and keeps its subscription listed.
inline constexpr std::chrono::milliseconds kShortestMove{80};
// It is in Kind::subscriptions.
inline constexpr char kDeclaredSubscriber[] = "sim/store/audit";

inline std::string InMs(Duration time) {
  return absl::StrCat(time / std::chrono::milliseconds(1), " ms");
}
// As in the simulation's story.
inline std::string InMs(TimePoint at) {
  return InMs(at.time_since_epoch() - std::chrono::seconds(1000));
}

// One node from a start to its stop or crash.
struct Process {
  int node = 0;
  bool supervises = false, subscribes = false;
  bool crashed = false;
  TimePoint stop_began = kNotYet;
  std::optional<absl::Status> stop_status = {};
  Duration stop_took{0};
  uint64_t missed = 0;    // PublisherStats::missed
  Duration hook_time{0};  // of the hooks during its stop, divided by the number of permits
  TimePoint hooks_held_until = {};  // by a handler of their actor, by a callee or by the store

  bool serves() const { return !crashed && stop_began == kNotYet; }
  bool stopping() const { return !crashed && stop_began != kNotYet && !stop_status.has_value(); }
  bool stop_failed() const { return stop_status.has_value() && !stop_status->ok(); }
};

// The features that the actors of one drawn kind combine.
struct Features {
  enum Start { kOnCall, kOnCallAndIdles, kCount, kEachMember, kExplicit, kStarts };
  enum Failure { kNone, kOnFirstMember, kEverywhere };

  std::string path = {};
  Start start = kOnCall;
  int actors = 1;
  bool hook = false, subscribes = false, timer = false;
  bool child = false;  // which has a hook, and is stopped by its parent's hook or OnStop
  bool quits = false;  // right after each start
  Duration long_call{0};
  // OnStart takes this time, calls this actor unless the name is empty, and may then fail.
  Duration start_time{0};
  std::string dependency = {};
  Failure failure = kNone;
  bool publishes = false;  // at the beginning of OnStart, with a new publisher

  bool supervised() const { return start == kCount || start == kEachMember; }
  bool moves() const { return (start == kOnCall || start == kCount) && failure == kNone; }
  std::string Text() const {
    constexpr std::array kStartNames = {"on call", "on call, idles", "count", "each member",
                                        "explicit"};
    constexpr std::array kFailureNames = {"", ", fails on 0", ", fails"};
    return absl::StrCat(actors, " x ", path, ": ", kStartNames[start], hook ? ", hook" : "",
                        subscribes ? ", subscribes" : "", timer ? ", timer" : "",
                        publishes ? ", publishes" : "", child ? ", child" : "",
                        quits ? ", quits" : "", ", call of ", InMs(long_call), ", start of ",
                        InMs(start_time), dependency.empty() ? "" : ", needs ", dependency,
                        kFailureNames[failure]);
  }
};

// One activation of an actor.
struct Holder {
  std::string name = {};
  Process* process = nullptr;
  bool subscription = false;  // of Node::Subscribe; all other names are exclusive
  TimePoint began = {}, ended = kNotYet;
  bool aborted = false;  // OnStop has reported a lost lease
  bool in_handler = false, has_handled = false;
  TimePoint last_used = {};  // when its last handler began
  LeaseToken lease = {};
  TimePoint last_held = {};                  // when `lease` was last seen to be valid
  std::set<const Process*> publishers = {};  // these have reached it, so they know it
  bool has_hook = false, fenced = false;
  bool interrupted = false;  // a handler has outlasted the lease
  bool stopped_ok = false;   // as OnStop was told
  TimePoint hook_began = kNotYet, hook_finished = kNotYet;
  bool saved = false;                  // the hook has finished, and its call has succeeded
  const Features* features = nullptr;  // null unless its kind was drawn
  bool loaded = false;                 // its OnStart has given it a state to save

  bool lives() const { return ended == kNotYet && !process->crashed; }
  bool busy() const { return in_handler && lives(); }
};

// A message to an actor, a plain call or a publication. Only its number travels.
struct Message {
  int64_t number = 0;
  const Process* sender = nullptr;
  std::string to = {};
  Duration work{0};
  // After its work the handler sends a message to `next`, unless that is empty.
  std::string next = {};
  Duration next_work{0};
  bool awaits_next = false;
  bool only_delivered = false;  // it is acknowledged in the mailbox
  bool running_work = false;    // a handler has sent it, or it is a plain call that has begun

  TimePoint sent = {}, completed = kNotYet;
  absl::Status outcome = {};
  std::set<std::string> handled_by = {};

  bool publication = false;
  bool new_publisher = false;                       // instead of the one that its process keeps
  std::vector<const Holder*> subscribers = {};      // those that the publisher must know
  std::set<std::string> reached = {}, failed = {};  // as reported

  std::string Text() const {
    const std::string result = completed == kNotYet
                                   ? std::string("no outcome")
                                   : absl::StrCat("at ", InMs(completed), " ", outcome.ToString());
    return absl::StrCat("message ", number, " from ", sender->node, " to ", to, " (sent at ",
                        InMs(sent), only_delivered ? ", ack=delivered; " : "; ", result, ")");
  }
};

class History {
 public:
  // The first violation of each rule, by the rule's name.
  using Violations = std::map<std::string, std::string>;

  bool calm = false;  // there is no fault, and one member stops at a time
  std::deque<Process> processes;
  std::deque<Holder> holders;
  std::deque<Message> messages;

  void BeginHandler(Holder& holder, const Message& message, TimePoint now) {
    for (const Holder& other : holders) {
      if (&other == &holder || other.name != holder.name) continue;
      // Short handlers rarely overlap, but a holder that follows its successor proves as much.
      if (!other.busy() && !(other.has_handled && other.began > holder.began)) continue;
      overlaps_.emplace("two holders", absl::StrCat(holder.name, " runs on ", other.process->node,
                                                    ", and at ", InMs(now), " on ",
                                                    holder.process->node, " for ", message.Text()));
    }
    if (holder.name == kDeclaredSubscriber && message.handled_by.contains(holder.name)) {
      overlaps_.emplace("subscription", "it repeats " + message.Text());
    }
    holder.in_handler = holder.has_handled = true;
    holder.last_used = now;
    if (message.publication && !message.new_publisher) holder.publishers.insert(message.sender);
  }

  void BeginPublication(Message& message) {
    message.publication = true;
    std::map<std::string, const Holder*> latest;
    for (Holder& holder : holders) {
      if (holder.lives() && holder.lease.valid()) holder.last_held = message.sent;
      const bool returns = calm && holder.features != nullptr && holder.features->moves();
      if (message.new_publisher) {
        const bool listed = returns && holder.features->subscribes && holder.loaded &&
                            holder.features->start == Features::kOnCall &&
                            holder.ended >= message.sent - kShortestMove;
        if (listed) latest[holder.name] = &holder;
      } else if (holder.publishers.contains(message.sender) &&
                 (returns || message.sent - holder.last_held <= kSubscriberGap)) {
        latest[holder.name] = &holder;
      }
    }
    for (const auto& [name, holder] : latest) message.subscribers.push_back(holder);
  }

  bool AnyBusy() const {
    return std::any_of(holders.begin(), holders.end(),
                       [](const Holder& one) { return one.busy(); });
  }
  bool IsQuietSince(TimePoint since) const {
    return std::none_of(holders.begin(), holders.end(),
                        [since](const Holder& one) { return one.busy() || one.last_used > since; });
  }
  // Whether a holder has lost its lease, and its hook still runs or waits for a permit. Check can
  // judge it only after its OnStop.
  bool AnyEnding() const {
    return std::any_of(holders.begin(), holders.end(), [](const Holder& one) {
      return one.lives() && one.has_hook && (one.has_handled || one.loaded) && !one.lease.valid();
    });
  }
  bool AnyStopping() const {
    return std::any_of(processes.begin(), processes.end(),
                       [](const Process& one) { return one.stopping(); });
  }

  // The messages that are neither handled nor reported so far.
  Violations Losses() const {
    Violations found;
    std::map<const Process*, uint64_t> unreported;  // by publisher
    for (const Message& message : messages) {
      if (message.sender->crashed || !message.outcome.ok()) continue;
      if (message.completed == kNotYet) {
        if (!message.sender->stop_failed()) found.emplace("lost message", message.Text());
      } else if (message.publication) {
        CheckPublication(message, unreported[message.sender], found);
      } else if (message.handled_by.empty() && !MayBeLostInMailbox(message)) {
        found.emplace("lost message", message.Text());
      }
    }
    return found;
  }

  Violations Check() const {
    Violations found = Losses();
    found.insert(overlaps_.begin(), overlaps_.end());
    for (const Holder& holder : holders) CheckSaved(holder, found);
    CheckStarts(found);
    for (const Process& process : processes) {
      const std::string stop = absl::StrCat("the stop of ", process.node);
      if (process.stopping()) found.emplace("late stop", stop + " does not end");
      if (process.stop_took > NodeOptions().drain_timeout + kTimeToLeave) {
        found.emplace("late stop", absl::StrCat(stop, " took ", InMs(process.stop_took)));
      }
      if (calm && process.stop_failed()) {
        found.emplace("failed stop",
                      absl::StrCat(stop, " returned ", process.stop_status->ToString()));
      }
    }
    for (const Message& message : messages) {
      if (calm && message.publication && message.outcome.ok() &&
          !message.handled_by.contains(kDeclaredSubscriber) &&
          !message.failed.contains(kDeclaredSubscriber)) {
        found.emplace("subscription", "it lacks " + message.Text());
      }
      if (calm && message.running_work && !message.outcome.ok()) {
        found.emplace("failed call", message.Text());
      }
    }
    return found;
  }

 private:
  void CheckStarts(Violations& found) const {
    std::map<std::string, size_t> sent, starts;
    for (const Message& message : messages) ++sent[message.to];
    for (const Holder& holder : holders) {
      if (holder.features == nullptr) continue;
      size_t most = 3 * (sent[holder.name] + processes.size());
      if (holder.features->supervised()) {
        const auto time = (holder.began - holders.front().began) / std::chrono::seconds(1);
        most += processes.size() * static_cast<size_t>(10 + time);
      }
      if (++starts[holder.name] > most) {
        found.emplace("many starts",
                      absl::StrCat(holder.name, " has over ", most, " at ", InMs(holder.began)));
      }
    }
  }

  void CheckSaved(const Holder& holder, Violations& found) const {
    const Process& process = *holder.process;
    if (!holder.has_hook || !(holder.has_handled || holder.loaded) || process.crashed) return;
    const std::string who = absl::StrCat(holder.name, " on ", process.node);
    const bool in_stop = holder.ended > process.stop_began;
    if (holder.ended != kNotYet && !holder.saved &&
        (in_stop ? !process.stop_failed() : holder.stopped_ok)) {
      found.emplace("silent loss", who);
    }
    if (holder.aborted && (!holder.fenced || holder.interrupted)) return;
    const Duration stop_timeout =
        ActorOptions().stop_timeout * 95 / 100;  // the member's clock drifts
    if (holder.ended != kNotYet && holder.hook_began <= holder.ended - stop_timeout) return;
    if (process.stop_failed() && !HooksFit(process)) return;
    TimePoint due = holder.ended;
    for (const Holder& next : holders) {
      // After a lost lease, only the store's fence protects a holder on another member.
      if (holder.aborted && next.process != &process) continue;
      if (next.name == holder.name && next.began > holder.began) due = std::min(due, next.began);
    }
    if (holder.hook_finished <= due) return;
    found.emplace("lost state", absl::StrCat(who, " had not saved at ", InMs(due)));
  }

  // Backlogs are cut 3 s before the limit, and the last hooks of a run need up to 2 s.
  static bool HooksFit(const Process& process) {
    const Duration limit = NodeOptions().drain_timeout;
    return process.hook_time < limit * 8 / 10 &&
           process.hooks_held_until < process.stop_began + limit - std::chrono::seconds(2);
  }

  // The acknowledgement does not name the holder, so each holder of that time counts.
  bool MayBeLostInMailbox(const Message& message) const {
    if (!message.only_delivered) return false;
    return std::any_of(holders.begin(), holders.end(), [&](const Holder& holder) {
      if (holder.name != message.to) return false;
      if (holder.began > message.completed || holder.ended < message.sent) return false;
      const Process& process = *holder.process;
      if (process.crashed) return true;
      // Outside a stop, only OnStop can report that a lost lease has ended the mailbox.
      return (holder.aborted && holder.ended <= process.stop_began) || process.stop_failed();
    });
  }

  // Whether the actor, or its successor after a move, had closed its mailbox for idleness by then.
  bool HasIdledOut(const Holder& actor, TimePoint by) const {
    if (actor.features == nullptr || actor.features->start != Features::kOnCallAndIdles)
      return false;
    return std::any_of(holders.begin(), holders.end(), [&](const Holder& holder) {
      const TimePoint closed = std::min(holder.hook_began, holder.ended);
      return holder.name == actor.name && holder.began >= actor.began && closed <= by &&
             closed - std::max(holder.last_used, holder.began) >= kIdleTime * 9 / 10;
    });
  }

  void CheckPublication(const Message& message, uint64_t& unreported, Violations& found) const {
    for (const std::string& name : message.reached) {
      if (message.handled_by.contains(name)) continue;
      found.emplace("lost publication",
                    absl::StrCat(name, " counts as reached without ", message.Text()));
    }
    if (message.sender->stop_failed()) return;
    for (const Holder* const subscriber : message.subscribers) {
      const std::string& name = subscriber->name;
      if (message.handled_by.contains(name) || message.failed.contains(name)) continue;
      const Process& process = *subscriber->process;
      const bool unsubscribed = subscriber->subscription && process.stop_began <= message.completed;
      if (unsubscribed || HasIdledOut(*subscriber, message.completed) || process.crashed ||
          ++unreported <= message.sender->missed)
        continue;
      found.emplace("lost publication",
                    absl::StrCat(name, " on ", process.node, " lacks ", message.Text(),
                                 ", and missed is ", message.sender->missed));
    }
  }

  Violations overlaps_;
};

}  // namespace grid::orderly_stops

#endif  // GRID_TESTS_SCENARIO_CLUSTER_STOP_HISTORY_H_
