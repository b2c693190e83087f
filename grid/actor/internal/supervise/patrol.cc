#include "grid/actor/internal/supervise/patrol.h"

#include <algorithm>
#include <atomic>
#include <map>
#include <mutex>
#include <random>
#include <set>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/actor_metrics.h"
#include "grid/actor/internal/host/letter_ledger.h"
#include "grid/actor/internal/supervise/patrol_plan.h"
#include "grid/actor/internal/supervise/start_protocol.h"
#include "grid/base/if_alive.h"
#include "grid/base/log_limit.h"
#include "grid/base/totals.h"
#include "grid/directory/internal/name_holder.h"
#include "grid/loop/alarms.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/loop_timer.h"

namespace grid {
namespace internal {

// Contends for the name of the patrol. While it holds the name (a term), it watches what runs, and
// starts and stops actors. Everything runs on the thread of PatrolOptions::io, unless a comment
// says otherwise.
class PatrolCore final : public std::enable_shared_from_this<PatrolCore> {
 public:
  // A count beyond this is an error, and changes nothing.
  static constexpr size_t kMaxCount = 100'000;

  PatrolCore(Directory& directory, Membership& members, KindStarter& starter, PatrolOptions options,
             Name name)
      : directory_(directory),
        members_(members),
        starter_(starter),
        options_(std::move(options)),
        random_(options_.seed != 0 ? options_.seed : std::random_device()()),
        count_(options_.count),
        each_member_(options_.each_member),
        timer_(*options_.io, *options_.clock, [this] { OnTimer(); }),
        name_(std::move(name)) {}

  asio::io_context& io() { return *options_.io; }
  void Start();
  void SetCount(Activation::CountFunction count);
  void Stop(Completion<absl::Status> completion);
  void Close();

  // --- Any thread ---

  bool acting() const {
    std::lock_guard lock(mutex_);
    return token_.valid();
  }
  PatrolStats Stats() const {
    PatrolStats stats{.acting = acting() ? 1u : 0u};
    totals_.AddTo(PatrolMetrics(), &stats);
    return stats;
  }

 private:
  // How long a surplus actor may take to process the messages in its mailbox before it is killed.
  static constexpr std::chrono::seconds kDrain{30};
  // The pause before a failed start or stop is retried.
  static constexpr BackOff kBackOff{.first = std::chrono::seconds(1),
                                    .most = std::chrono::seconds(30)};
  static constexpr size_t kMaxUnderWay = 64;  // starts and stops at a time; others wait

  // A watch of the directory.
  struct Watch {
    const char* what;  // for the log
    Selector selector;
    void (PatrolCore::*changed)(const WatchEvent&);
    std::optional<Watcher> watcher = std::nullopt;  // nothing: to be begun again
    uint64_t number = 0;                            // events for earlier watchers are ignored
    bool known = false;                             // its snapshot has arrived
  };
  // A start or stop for one name: in flight, failed, or unconfirmed.
  struct Work {
    bool under_way = false;
    bool reported = false;  // the watch has reported a change since it began
    uint32_t failures = 0;  // in a row
    TimePoint next = TimePoint::min();
  };

  void Log(LogLevel level, const std::string& what) const {
    options_.log->Log(level, absl::StrCat("supervisor of ", options_.path.text(), ": ", what));
  }

  Attributes With() const {
    return options_.placement.has_value() ? options_.placement->with() : Attributes();
  }

  void Begin(Watch& watch);
  void Next(Watch& watch);
  void OnEvent(Watch* from, uint64_t number, const absl::StatusOr<WatchEvent>& event);
  static void End(Watch& watch);

  // Waiting.
  void OnPatrols(const WatchEvent& event);
  bool Contend(NameHolder::Registered registered);
  void OnRegistered(absl::StatusOr<Registration> registered);
  void OnLost();

  // Acting.
  void BeginTerm();
  void EndTerm();
  void OnTimer();
  void OnActors(const WatchEvent& event);
  // Drops `index` from unconfirmed_, if it is there.
  void Confirm(size_t index);
  // Lets the events and completions that are ready share one call of Act.
  void ActSoon();
  // Starts the missing actors, and stops the surplus ones.
  void Act();
  void ActOnEachMember();
  bool UpdateDesired();
  // Whether the first placement still waits for members to join.
  bool AwaitsMembers() const;
  bool HasRoom() const;
  // `on`: the member; empty: any.
  void StartOne(const Name& name, const std::string& on);
  void OnStarted(uint64_t term, const Name& name, const absl::StatusOr<StartResult>& started);
  void StopOne(const Entry& entry);
  void OnStopped(uint64_t term, const Name& name, const absl::StatusOr<StopResult>& stopped);
  // Marks `name` as being worked on. False: not now.
  bool Take(const Name& name);
  // A start on `member`, or a stop, has ended. A failed one is retried after a pause.
  void Finish(const Name& name, const char* what, const absl::Status& status,
              uint64_t PatrolStats::*failures, const std::string& member = {});

  Directory& directory_;
  Membership& members_;
  KindStarter& starter_;
  const PatrolOptions options_;
  std::mt19937_64 random_;
  Totals<PatrolStats> totals_;
  FailureLogLimit log_limit_;

  Activation::CountFunction count_;
  bool each_member_;
  bool counted_ = false;  // PatrolStats::desired is known
  bool closed_ = false;
  LoopTimer timer_;  // the period
  const std::shared_ptr<Alarms> restarts_ = std::make_shared<Alarms>(*options_.io, options_.clock);
  // Grows with each beginning and end of a term. Completions of earlier terms are ignored.
  uint64_t term_ = 0;

  // The patrol's name, and its holder.
  const Name name_;
  Watch patrols_{.what = "the supervisor lock",
                 .selector = Selector::Of({name_}),
                 .changed = &PatrolCore::OnPatrols};
  WatchView locks_{patrols_.selector, 1};
  std::string patroller_;               // the member that was logged last
  std::shared_ptr<NameHolder> holder_;  // from Start to Close
  Registration registration_;
  mutable std::mutex mutex_;
  LeaseToken token_ ABSL_GUARDED_BY(mutex_);  // of registration_

  // The latest time for the first placement. It is in the past if that may be a failover.
  TimePoint place_by_ = TimePoint::max();

  // While we act. An index stands for the name <path>/<index>.
  bool in_term_ = false;
  Watch held_{.what = "the running actors",
              .selector = Selector::Under(options_.path),
              .changed = &PatrolCore::OnActors};
  std::map<std::pair<size_t, uint64_t>, Entry> actors_;  // by index and epoch
  std::map<std::string, size_t> running_;                // by member, with unconfirmed starts
  std::set<size_t> due_;                                 // the indexes that Act has to check
  size_t checked_count_ = 0;                             // the count for which due_ is complete
  std::map<size_t, Work> work_;
  std::set<std::pair<TimePoint, size_t>> paused_;  // by Work::next
  // Work that has succeeded, but that the watch has not reported yet; with the member of a start.
  std::map<size_t, std::string> unconfirmed_;
  bool act_posted_ = false;
  size_t under_way_ = 0;
};

void PatrolCore::Start() {
  if (closed_) return;
  timer_.Set(options_.clock->Now() + options_.period);
  // The period's timer and the watch wake it.
  holder_ = std::make_shared<NameHolder>(
      io(), *options_.clock, std::nullopt,
      NameHolder::Owner{
          .attempt =
              [this](NameHolder::Registered registered) { return Contend(std::move(registered)); },
          .attempted = IfAlive(this, &PatrolCore::OnRegistered),
          .lost = [this](const absl::Status&) { OnLost(); }});
  Begin(patrols_);
}

// --- Watching ---

void PatrolCore::Begin(Watch& watch) {
  absl::StatusOr<Watcher> watcher = directory_.Watch(watch.selector);
  if (!watcher.ok()) return OnEvent(&watch, watch.number, watcher.status());
  watch.watcher = *std::move(watcher);
  ++watch.number;
  Next(watch);
}

void PatrolCore::Next(Watch& watch) {
  watch.watcher->Next(BindTo(io(), IfAlive(this, &PatrolCore::OnEvent, &watch, watch.number)));
}

void PatrolCore::OnEvent(Watch* from, uint64_t number, const absl::StatusOr<WatchEvent>& event) {
  Watch& watch = *from;
  if (watch.number != number) return;
  if (!event.ok()) {
    // The period's timer watches again, unless the directory has been stopped.
    End(watch);
    if (!absl::IsCancelled(event.status())) {
      Log(LogLevel::kWarning,
          absl::StrCat("can't watch ", watch.what, ": ", event.status().message()));
    }
    return;
  }
  watch.known = true;
  Next(watch);
  (this->*watch.changed)(*event);
}

// The entries that the watch has reported stay until the next snapshot.
void PatrolCore::End(Watch& watch) {
  ++watch.number;
  watch.watcher.reset();
  watch.known = false;
}

// --- Waiting ---

void PatrolCore::OnPatrols(const WatchEvent& event) {
  locks_.Apply(event);
  const std::vector<Entry> locks = locks_.Entries();
  std::string patroller = locks.empty() ? "" : locks.front().member;
  if (patroller != patroller_) {
    patroller_ = std::move(patroller);
    if (!patroller_.empty() && patroller_ != members_.self()) {
      place_by_ = TimePoint::min();
      Log(LogLevel::kInfo,
          absl::StrCat(patroller_, " is the active supervisor; this node is on standby"));
    }
  }
  holder_->Wake();
}

bool PatrolCore::Contend(NameHolder::Registered registered) {
  if (!patrols_.known || !patroller_.empty()) return false;
  directory_.StartRegister(name_, Holding::kExclusive, {}, std::chrono::milliseconds(0),
                           std::move(registered));
  return true;
}

void PatrolCore::OnRegistered(absl::StatusOr<Registration> registered) {
  if (closed_) return;
  if (!registered.ok()) {
    // If another member holds the name, the watch reports its release. After any other error, the
    // period's timer tries again.
    if (!HolderOf(registered.status()).has_value()) {
      Log(LogLevel::kWarning, absl::StrCat("can't become the active supervisor, will retry: ",
                                           registered.status().message()));
    }
    return;
  }
  registration_ = *std::move(registered);
  {
    std::lock_guard lock(mutex_);
    token_ = registration_.token();
  }
  BeginTerm();
}

void PatrolCore::OnLost() {
  ++totals_[&PatrolStats::lost];
  Log(LogLevel::kWarning, "this node lost its lease and is no longer the active supervisor");
  registration_ = Registration();
  EndTerm();
}

// --- Acting ---

void PatrolCore::BeginTerm() {
  ++term_;
  ++totals_[&PatrolStats::terms];
  in_term_ = true;
  constexpr std::chrono::seconds kLongestJoin{3};
  place_by_ = std::min<TimePoint>(place_by_, options_.clock->Now() + kLongestJoin);
  Log(LogLevel::kInfo, "this node is now the active supervisor");
  Begin(held_);
}

void PatrolCore::EndTerm() {
  ++term_;
  in_term_ = false;
  End(held_);
  actors_.clear();
  due_.clear();
  work_.clear();
  paused_.clear();
  unconfirmed_.clear();
  under_way_ = 0;
  totals_[&PatrolStats::running] = 0;
}

void PatrolCore::OnTimer() {
  if (closed_) return;
  timer_.Set(options_.clock->Now() + options_.period);
  // Watches that have ended begin again.
  if (!patrols_.watcher.has_value()) Begin(patrols_);
  if (in_term_ && !held_.watcher.has_value()) Begin(held_);
  holder_->Wake();
  Act();
}

bool PatrolCore::UpdateDesired() {
  std::string error;
  try {
    const std::shared_ptr<const MembershipView> members = members_.View();
    const MembershipView& view = *members;
    const size_t count =
        each_member_ ? MembersFor(options_.path, With(), view).size() : count_(view);
    if (count <= kMaxCount) {
      totals_[&PatrolStats::desired] = count;
      counted_ = true;
      return true;
    }
    error = absl::StrCat(count, ", more than max_count, ", kMaxCount);
  } catch (const std::exception& exception) {
    error = exception.what();
  } catch (...) {
    error = "an exception";
  }
  ++totals_[&PatrolStats::count_errors];
  Log(LogLevel::kError,
      absl::StrCat("the count function failed, so the previous count stays in effect: ", error));
  return counted_;
}

void PatrolCore::OnActors(const WatchEvent& event) {
  ActSoon();
  if (event.kind == WatchEvent::Kind::kChanged) return;
  if (event.whole()) {
    actors_.clear();
    running_.clear();
    for (const auto& [index, member] : unconfirmed_) ++running_[member];
    totals_[&PatrolStats::running] = 0;
    checked_count_ = 0;
  }
  const bool added = event.kind != WatchEvent::Kind::kRemoved;
  for (const Entry& entry : event.entries) {
    if (added) {
      ++totals_[&PatrolStats::running];
    } else {
      --totals_[&PatrolStats::running];
    }
    if ((added ? ++running_[entry.member] : --running_[entry.member]) == 0)
      running_.erase(entry.member);
    const std::optional<size_t> index = PatrolledIndex(options_.path, entry.name);
    if (!index.has_value()) continue;
    actors_.erase({*index, entry.epoch});
    if (added) actors_.emplace(std::pair(*index, entry.epoch), entry);
    place_by_ = TimePoint::min();
    due_.insert(*index);
    Confirm(*index);
    if (const auto work = work_.find(*index); work != work_.end()) work->second.reported = true;
  }
}

void PatrolCore::Confirm(size_t index) {
  const auto done = unconfirmed_.extract(index);
  if (done.empty()) return;
  if (--running_[done.mapped()] == 0) running_.erase(done.mapped());
  paused_.erase({work_[index].next, index});
  work_.erase(index);
}

bool PatrolCore::HasRoom() const {
  // A watch that falls behind by max_watch_events sends all entries again, so work keeps its pace.
  constexpr size_t kMaxUnconfirmed = 512;
  return under_way_ < kMaxUnderWay && unconfirmed_.size() < kMaxUnconfirmed;
}

bool PatrolCore::Take(const Name& name) {
  if (!HasRoom()) return false;
  const size_t index = *PatrolledIndex(options_.path, name);
  Work& work = work_[index];
  if (work.under_way || paused_.contains({work.next, index})) return false;
  work.under_way = true;
  work.reported = false;
  ++under_way_;
  return true;
}

void PatrolCore::Finish(const Name& name, const char* what, const absl::Status& status,
                        uint64_t PatrolStats::*failures, const std::string& member) {
  const size_t index = *PatrolledIndex(options_.path, name);
  Work& work = work_[index];
  work.under_way = false;
  --under_way_;
  if (status.ok()) {
    unconfirmed_[index] = member;
    ++running_[member];
    work.next = options_.clock->Now() + options_.period;
  } else if (const auto pause = RestartPauseOf(status); pause.count() > 0) {
    if (log_limit_.Due(KindOfName(name.text()), "pause", options_.clock->Now())) {
      Log(LogLevel::kWarning,
          absl::StrCat(name.text(), " is restarted after a pause: ", status.message()));
    }
    work.next = options_.clock->Now() + pause;
    restarts_->At(work.next, IfAlive(this, &PatrolCore::ActSoon));
  } else {
    ++totals_[failures];
    if (log_limit_.Due(KindOfName(name.text()), what, options_.clock->Now())) {
      Log(LogLevel::kWarning, absl::StrCat(name.text(), " did not ", what, ": ", status.message()));
    }
    const double random = std::uniform_real_distribution<double>(0, 1)(random_);
    ++work.failures;
    work.next = options_.clock->Now() + kBackOff.Pause(work.failures + 1, random);
  }
  paused_.emplace(work.next, index);
  if (work.reported) Confirm(index);
  if (status.ok()) due_.insert(index);
  // Without other work, a retry waits for the next change or period, however short its pause is.
  if (status.ok() || (!each_member_ && !due_.empty())) ActSoon();
}

void PatrolCore::ActSoon() {
  if (!std::exchange(act_posted_, true)) PostTo(io(), IfAlive(this, &PatrolCore::Act));
}

bool PatrolCore::AwaitsMembers() const {
  if (options_.clock->Now() >= place_by_) return false;
  const std::shared_ptr<const MembershipView> view = members_.View();
  const auto joins = [](const Member& member) { return member.state == MemberState::kJoining; };
  const auto absent = [&](const std::string& name) { return view->Find(name) == nullptr; };
  return std::ranges::any_of(view->members, joins) ||
         (options_.known_members != nullptr &&
          std::ranges::any_of(options_.known_members(), absent));
}

void PatrolCore::Act() {
  act_posted_ = false;
  // Check the lease by the clock, because its end may not have been reported yet.
  if (!in_term_ || !held_.known || !acting()) return;
  if (!UpdateDesired()) return;
  const TimePoint now = options_.clock->Now();
  while (!paused_.empty() && paused_.begin()->first <= now) {
    const size_t index = paused_.extract(paused_.begin()).value().second;
    Confirm(index);
    due_.insert(index);
  }
  if (each_member_) return ActOnEachMember();
  const size_t count = totals_[&PatrolStats::desired];
  if (count > 1 && AwaitsMembers()) {
    constexpr std::chrono::milliseconds kJoinPoll{50};
    return timer_.Set(std::min<TimePoint>(place_by_, now + kJoinPoll));
  }
  while (checked_count_ < count) due_.insert(checked_count_++);
  while (checked_count_ > count) due_.insert(--checked_count_);
  while (!due_.empty() && HasRoom()) {
    // Starts go first, from the smallest index. Stops follow, from the greatest.
    const size_t index = *due_.begin() < count ? *due_.begin() : *due_.rbegin();
    due_.erase(index);
    const auto actor = actors_.lower_bound({index, 0});
    const bool runs = actor != actors_.end() && actor->first.first == index;
    if (runs && index >= count) StopOne(actor->second);
    if (!runs && index < count) StartOne(*PatrolledName(options_.path, index), "");
  }
}

// This leaves due_ as it is, for the case that SetCount is called.
void PatrolCore::ActOnEachMember() {
  std::vector<Entry> held;
  held.reserve(actors_.size());
  for (const auto& [key, entry] : actors_) held.push_back(entry);
  const PatrolPlan plan =
      PlanEachMember(options_.path, MembersFor(options_.path, With(), *members_.View()), held);
  for (size_t i = 0; i < plan.start.size(); ++i) StartOne(plan.start[i], plan.on[i]);
  for (const Entry& entry : plan.stop) StopOne(entry);
}

void PatrolCore::StartOne(const Name& name, const std::string& on) {
  if (!Take(name)) return;
  std::optional<Placement> placement = options_.placement;
  if (!on.empty()) {
    const bool isolated = placement.has_value() && placement->isolated();
    placement = isolated ? Placement::On(on).Isolated() : Placement::On(on);
  }
  StartRequest request{.name = name,
                       .placement = std::move(placement),
                       .parameters = options_.parameters,
                       .policy = {.deadline = std::chrono::seconds(10), .back_off = {}},
                       .running = running_,
                       .supervised = true};
  starter_.Start(std::move(request),
                 BindTo(io(), IfAlive(this, &PatrolCore::OnStarted, term_, name)));
}

void PatrolCore::OnStarted(uint64_t term, const Name& name,
                           const absl::StatusOr<StartResult>& started) {
  if (term != term_) return;
  if (started.ok() && !started->already_running) ++totals_[&PatrolStats::started];
  Finish(name, "start", started.status(), &PatrolStats::start_failures,
         started.ok() ? started->member : "");
}

void PatrolCore::StopOne(const Entry& entry) {
  if (!Take(entry.name)) return;
  StopRequest request{.name = entry.name,
                      .member = entry.member,
                      .epoch = entry.epoch,
                      .mode = StopMode::kAfterQueue,
                      .limit = kDrain,
                      .timeout = kDrain + std::chrono::seconds(60)};
  starter_.Stop(std::move(request),
                BindTo(io(), IfAlive(this, &PatrolCore::OnStopped, term_, entry.name)));
}

void PatrolCore::OnStopped(uint64_t term, const Name& name,
                           const absl::StatusOr<StopResult>& stopped) {
  if (term != term_) return;
  // The actor has ended although its stop hook has failed, which its member has logged.
  const absl::Status status =
      absl::IsDataLoss(stopped.status()) ? absl::OkStatus() : stopped.status();
  if (status.ok()) ++totals_[&PatrolStats::stopped];
  if (stopped.ok() && stopped->killed) ++totals_[&PatrolStats::killed];
  Finish(name, "stop", status, &PatrolStats::stop_failures);
}

void PatrolCore::SetCount(Activation::CountFunction count) {
  count_ = std::move(count);
  each_member_ = false;
  Act();
}

void PatrolCore::Close() {
  closed_ = true;
  holder_ = nullptr;
  timer_.Clear();
  restarts_->Close();
  End(patrols_);
  EndTerm();
  {
    std::lock_guard lock(mutex_);
    token_ = LeaseToken();
  }
  registration_ = Registration();
}

void PatrolCore::Stop(Completion<absl::Status> completion) {
  Registration registration = std::move(registration_);
  Close();
  if (!registration) return completion.Complete(&io(), absl::OkStatus());
  registration.Release(std::move(completion));
}

}  // namespace internal

Patrol::Patrol(std::shared_ptr<internal::PatrolCore> core) : core_(std::move(core)) {}

absl::StatusOr<std::unique_ptr<Patrol>> Patrol::Make(Directory& directory, Membership& members,
                                                     KindStarter& starter, PatrolOptions options) {
  absl::Status status = CheckStartParameters(options.parameters);
  if (options.placement.has_value()) status.Update(options.placement->Check());
  absl::StatusOr<Name> name = PatrolName(options.path);
  status.Update(name.status());
  // The longest of the names that it may ever start.
  status.Update(PatrolledName(options.path, internal::PatrolCore::kMaxCount).status());
  if (!status.ok()) return status;
  if (options.clock == nullptr) options.clock = RealClock();
  options.log = internal::GuardedLog(options.log);
  auto core = std::make_shared<internal::PatrolCore>(directory, members, starter,
                                                     std::move(options), *std::move(name));
  PostTo(core->io(), [core] { core->Start(); });
  return std::unique_ptr<Patrol>(new Patrol(std::move(core)));
}

Patrol::~Patrol() {
  IoStrand::Of(core_->io()).RunNow([this] {
    core_->Close();
    core_.reset();  // its timers belong there
  });
}

void Patrol::SetCount(Activation::CountFunction count) {
  PostTo(core_->io(),
         [core = core_, count = std::move(count)]() mutable { core->SetCount(std::move(count)); });
}

bool Patrol::acting() const { return core_->acting(); }
PatrolStats Patrol::Stats() const { return core_->Stats(); }

void Patrol::StartStop(Completion<absl::Status> completion) {
  PostTo(core_->io(), [core = core_, completion = std::move(completion)]() mutable {
    core->Stop(std::move(completion));
  });
}

}  // namespace grid
