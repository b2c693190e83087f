#include "grid/actor/patrol.h"

#include <atomic>
#include <map>
#include <mutex>
#include <random>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/actor_metrics.h"
#include "grid/actor/internal/host/letter_ledger.h"
#include "grid/actor/patrol_plan.h"
#include "grid/base/if_alive.h"
#include "grid/base/log_limit.h"
#include "grid/base/totals.h"
#include "grid/directory/internal/name_holder.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/loop_timer.h"

namespace grid {
namespace internal {

// Contends for the name of the patrol. While it holds the name (a term), it watches what runs, and
// starts and stops actors. Everything runs on the thread of PatrolOptions::io, unless a comment
// says otherwise.
class PatrolCore final : public std::enable_shared_from_this<PatrolCore> {
 public:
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
  // What a watch has reported of the directory.
  struct Watch {
    const char* what;  // for the log
    Selector selector;
    void (PatrolCore::*changed)();
    std::optional<Watcher> watcher = std::nullopt;  // nothing: to be begun again
    uint64_t number = 0;                            // events for earlier watchers are ignored
    WatchView view = WatchView(selector, 1);
    bool known = false;  // `view` is current
  };
  // A start or stop for one name: under way, or failed.
  struct Work {
    bool under_way = false;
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
  void OnPatrols();
  bool Contend(NameHolder::Registered registered);
  void OnRegistered(absl::StatusOr<Registration> registered);
  void OnLost();

  // Acting.
  void BeginTerm();
  void EndTerm();
  void OnTimer();
  // Starts what is missing, and stops what is too many.
  void Act();
  bool UpdateDesired();
  PatrolPlan Plan(const std::vector<Entry>& held) const;
  // `on`: the member; empty: any.
  void StartOne(const Name& name, const std::string& on,
                const std::map<std::string, size_t>& running);
  void OnStarted(uint64_t term, const Name& name, const absl::StatusOr<StartResult>& started);
  void StopOne(const Entry& entry);
  void OnStopped(uint64_t term, const Name& name, const absl::StatusOr<StopResult>& stopped);
  // Marks `name` as being worked on. False: not now.
  bool Take(const Name& name);
  // A start or stop has ended; what failed is tried again after a pause.
  void Finish(const Name& name, const char* what, const absl::Status& status,
              uint64_t PatrolStats::*failures);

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
  // Grows with each beginning and end of a term. Completions of earlier terms are ignored.
  uint64_t term_ = 0;

  // The patrol's name, and its holder.
  const Name name_;
  Watch patrols_{.what = "the supervisor lock",
                 .selector = Selector::Of({name_}),
                 .changed = &PatrolCore::OnPatrols};
  std::string patroller_;               // the member that was logged last
  std::shared_ptr<NameHolder> holder_;  // from Start to Close
  Registration registration_;
  mutable std::mutex mutex_;
  LeaseToken token_ ABSL_GUARDED_BY(mutex_);  // of registration_

  // While we act.
  bool in_term_ = false;
  Watch held_{.what = "the running actors",
              .selector = Selector::Under(options_.path),
              .changed = &PatrolCore::Act};
  std::map<Name, Work> work_;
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
  watch.view.Apply(*event);
  watch.known = true;
  Next(watch);
  (this->*watch.changed)();
}

// What it has reported stays until the next snapshot.
void PatrolCore::End(Watch& watch) {
  ++watch.number;
  watch.watcher.reset();
  watch.known = false;
}

// --- Waiting ---

void PatrolCore::OnPatrols() {
  const std::vector<Entry> locks = patrols_.view.Entries();
  std::string patroller = locks.empty() ? "" : locks.front().member;
  if (patroller != patroller_) {
    patroller_ = std::move(patroller);
    if (!patroller_.empty() && patroller_ != members_.self()) {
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
    // Somebody was faster; the watch says when they are gone. Anything else passes, or not: the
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
  Log(LogLevel::kInfo, "this node is now the active supervisor");
  Begin(held_);
}

void PatrolCore::EndTerm() {
  ++term_;
  in_term_ = false;
  End(held_);
  work_.clear();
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
    if (count <= options_.max_count) {
      totals_[&PatrolStats::desired] = count;
      counted_ = true;
      return true;
    }
    error = absl::StrCat(count, ", more than max_count, ", options_.max_count);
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

bool PatrolCore::Take(const Name& name) {
  if (under_way_ >= options_.max_under_way) return false;
  Work& work = work_[name];
  if (work.under_way || options_.clock->Now() < work.next) return false;
  work.under_way = true;
  ++under_way_;
  return true;
}

void PatrolCore::Finish(const Name& name, const char* what, const absl::Status& status,
                        uint64_t PatrolStats::*failures) {
  --under_way_;
  if (status.ok()) {
    work_.erase(name);
  } else {
    ++totals_[failures];
    if (log_limit_.Due(KindOfName(name.text()), what, options_.clock->Now())) {
      Log(LogLevel::kWarning, absl::StrCat(name.text(), " did not ", what, ": ", status.message()));
    }
    const double random = std::uniform_real_distribution<double>(0, 1)(random_);
    Work& work = work_[name];
    work.under_way = false;
    ++work.failures;
    work.next = options_.clock->Now() + options_.back_off.Pause(work.failures + 1, random);
  }
  // There is room for another one. What was just done is perhaps not to be seen yet, and done again
  // to no effect, so this waits for the next change or period unless others wait.
  if (under_way_ + 1 == options_.max_under_way) Act();
}

void PatrolCore::Act() {
  // By the clock: also where nobody has told us of the end of the lease.
  if (!in_term_ || !held_.known || !acting()) return;
  if (!UpdateDesired()) return;
  const std::vector<Entry> held = held_.view.Entries();
  std::map<std::string, size_t> running;
  for (const Entry& entry : held) ++running[entry.member];
  totals_[&PatrolStats::running] = held.size();
  const PatrolPlan plan = Plan(held);
  for (size_t i = 0; i < plan.start.size(); ++i) {
    if (under_way_ >= options_.max_under_way) return;
    if (Take(plan.start[i])) StartOne(plan.start[i], plan.on.empty() ? "" : plan.on[i], running);
  }
  for (const Entry& entry : plan.stop) {
    if (under_way_ >= options_.max_under_way) return;
    if (Take(entry.name)) StopOne(entry);
  }
}

PatrolPlan PatrolCore::Plan(const std::vector<Entry>& held) const {
  if (!each_member_) return PlanPatrol(options_.path, totals_[&PatrolStats::desired], held);
  return PlanEachMember(options_.path, MembersFor(options_.path, With(), *members_.View()), held);
}

void PatrolCore::StartOne(const Name& name, const std::string& on,
                          const std::map<std::string, size_t>& running) {
  std::optional<Placement> placement = options_.placement;
  if (!on.empty()) {
    const bool isolated = placement.has_value() && placement->isolated();
    placement = isolated ? Placement::On(on).Isolated() : Placement::On(on);
  }
  StartRequest request{.name = name,
                       .placement = std::move(placement),
                       .parameters = options_.parameters,
                       .policy = options_.start,
                       .running = running};
  starter_.Start(std::move(request),
                 BindTo(io(), IfAlive(this, &PatrolCore::OnStarted, term_, name)));
}

void PatrolCore::OnStarted(uint64_t term, const Name& name,
                           const absl::StatusOr<StartResult>& started) {
  if (term != term_) return;
  if (started.ok() && !started->already_running) ++totals_[&PatrolStats::started];
  Finish(name, "start", started.status(), &PatrolStats::start_failures);
}

void PatrolCore::StopOne(const Entry& entry) {
  StopRequest request{.name = entry.name,
                      .member = entry.member,
                      .epoch = entry.epoch,
                      .mode = StopMode::kAfterQueue,
                      .limit = options_.drain,
                      .timeout = options_.drain + options_.stop_timeout};
  starter_.Stop(std::move(request),
                BindTo(io(), IfAlive(this, &PatrolCore::OnStopped, term_, entry.name)));
}

void PatrolCore::OnStopped(uint64_t term, const Name& name,
                           const absl::StatusOr<StopResult>& stopped) {
  if (term != term_) return;
  if (stopped.ok()) ++totals_[&PatrolStats::stopped];
  if (stopped.ok() && stopped->killed) ++totals_[&PatrolStats::killed];
  Finish(name, "stop", stopped.status(), &PatrolStats::stop_failures);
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
  const auto refused = [](const char* field, const char* range) {
    return absl::InvalidArgumentError(absl::StrCat("PatrolOptions::", field, " must be ", range));
  };
  const auto day = std::chrono::hours(24);
  if (options.io == nullptr) return refused("io", "set");
  if (options.count == nullptr && !options.each_member) return refused("count", "set");
  if (options.period < std::chrono::milliseconds(1) || options.period > day) {
    return refused("period", "1 ms to a day");
  }
  if (options.drain < std::chrono::milliseconds(0) || options.drain > day) {
    return refused("drain", "0 to a day");
  }
  if (options.stop_timeout < std::chrono::milliseconds(1) || options.stop_timeout > day) {
    return refused("stop_timeout", "1 ms to a day");
  }
  if (options.max_under_way < 1) return refused("max_under_way", "at least 1");
  absl::Status status = options.start.Check();
  status.Update(CheckStartParameters(options.parameters));
  if (options.placement.has_value()) status.Update(options.placement->Check());
  absl::StatusOr<Name> name = PatrolName(options.path);
  status.Update(name.status());
  // The longest of the names that it may ever start.
  status.Update(PatrolledName(options.path, options.max_count).status());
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
