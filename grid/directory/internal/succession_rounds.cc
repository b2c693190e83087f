#include "grid/directory/internal/succession_rounds.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace grid::internal {
namespace {

// How many epochs are reserved ahead: a round lasts a second.
constexpr uint64_t kReserved = uint64_t{1} << 20;
// How long an answer is waited for. What it promises is over by then.
constexpr std::chrono::seconds kAnswer{5};
constexpr std::chrono::seconds kFarewell{1};

PromiseAnswer FromMessage(const PromiseAnswerMessage& message) {
  PromiseAnswer answer{.promised = message.promised,
                       .fresh = message.fresh,
                       .able = message.able,
                       .open = message.open,
                       .epochs = message.epochs};
  if (message.follows >= 0) answer.follows = static_cast<size_t>(message.follows);
  return answer;
}

PromiseAnswerMessage ToMessage(const PromiseAnswer& answer) {
  return {.promised = answer.promised,
          .fresh = answer.fresh,
          .able = answer.able,
          .open = answer.open,
          .follows = answer.follows.has_value() ? static_cast<int32_t>(*answer.follows) : -1,
          .epochs = answer.epochs};
}

}  // namespace

SuccessionRounds::SuccessionRounds(SuccessionRoundsOptions options,
                                   std::shared_ptr<RegistryHost> host)
    : options_(std::move(options)),
      host_(std::move(host)),
      gate_(std::make_shared<IoGate>(*options_.io)),
      succession_({.hosts = options_.hosts.size(), .self = options_.self},
                  options_.clock->LeaseNow()) {
  for (const DirectoryHost& host : options_.hosts) names_.push_back(host.name);
  host_->Close({});
}

// --- Any thread ---

absl::Status SuccessionRounds::Serve(Registrar& registrar) {
  return kDirectoryPromise.Register(
      registrar,
      [weak = weak_from_this()](const PromiseCallMessage& message,
                                RequestContext& context) -> absl::StatusOr<PromiseAnswerMessage> {
        const auto self = weak.lock();
        if (self == nullptr) return absl::UnavailableError("the directory server has stopped");
        return self->OnAsked(message, context.caller().host);
      },
      {.run_on = RunOn::kIoThread, .priority = Priority::kControl});
}

absl::StatusOr<PromiseAnswerMessage> SuccessionRounds::OnAsked(const PromiseCallMessage& message,
                                                               const std::string& caller) {
  const auto known = std::find_if(options_.hosts.begin(), options_.hosts.end(),
                                  [&](const DirectoryHost& host) { return host.name == caller; });
  if (known == options_.hosts.end()) {
    return absl::PermissionDeniedError(
        absl::StrCat(caller, " is not in this member's list of voters"));
  }
  if (message.hosts != names_) {
    return absl::FailedPreconditionError(
        absl::StrCat("the member lists differ; restart the members one at a time with the same "
                     "list. This voter has: ",
                     absl::StrJoin(names_, ", ")));
  }
  const size_t host = static_cast<size_t>(known - options_.hosts.begin());
  const TimePoint now = options_.clock->LeaseNow();
  std::lock_guard lock(mutex_);
  const PromiseAnswer answer = succession_.OnAsked(host,
                                                   {.wanted = message.wanted,
                                                    .open = message.open,
                                                    .leaving = message.leaving,
                                                    .epochs = message.epochs},
                                                   now);
  // It may be our turn.
  if (succession_.next() <= now) {
    gate_->PostTo(weak_from_this(), [](SuccessionRounds& self) { self.Plan(); });
  }
  return ToMessage(answer);
}

bool SuccessionRounds::Admits(const std::string& member) {
  const std::vector<std::string>& configured = options_.table.expected;
  if (std::find(configured.begin(), configured.end(), member) != configured.end()) return true;
  std::lock_guard lock(mutex_);
  if (succession_.open_is_known()) return true;
  if (!succession_.open()) {
    succession_.SetOpen();
    gate_->PostTo(weak_from_this(), [](SuccessionRounds& self) { self.Round(); });
  }
  return false;
}

void SuccessionRounds::Start() {
  gate_->PostTo(weak_from_this(), [](SuccessionRounds& self) {
    self.timer_.emplace(*self.options_.io, *self.options_.clock, [&self] { self.Round(); });
    self.Round();
  });
}

void SuccessionRounds::Close() {
  gate_->Post([self = shared_from_this()] { self->timer_.reset(); });
  gate_->Close();
}

void SuccessionRounds::Leave(absl::AnyInvocable<void()> done) {
  gate_->PostTo(weak_from_this(), [done = std::move(done)](SuccessionRounds& self) mutable {
    self.leaving_.push_back(std::move(done));
    self.unheard_ = self.options_.hosts.size() - 1;
    {
      std::lock_guard lock(self.mutex_);
      self.succession_.Leave();
    }
    self.Round();
  });
}

// --- The thread of io ---

void SuccessionRounds::Round() {
  const TimePoint asked = options_.clock->LeaseNow();
  const std::optional<uint64_t> last = host_->last_epoch();
  PromiseCall call;
  {
    std::lock_guard lock(mutex_);
    call = succession_.Ask(last.has_value() ? *last + kReserved : 0, asked);
  }
  for (size_t host = 0; host < options_.hosts.size(); ++host) {
    if (host == options_.self) continue;
    kDirectoryPromise.Call(
        options_.hosts[host].connection,
        {.wanted = call.wanted,
         .open = call.open,
         .leaving = call.leaving,
         .epochs = call.epochs,
         .hosts = names_},
        {.timeout = call.leaving ? kFarewell : kAnswer, .priority = Priority::kControl},
        [gate = gate_, weak = weak_from_this(), host, call,
         asked](absl::StatusOr<PromiseAnswerMessage> answer) {
          gate->PostTo(weak,
                       [host, call, asked, answer = std::move(answer)](SuccessionRounds& self) {
                         self.OnAnswer(host, call, asked, answer);
                       });
        });
  }
  Apply();
}

void SuccessionRounds::OnAnswer(size_t host, const PromiseCall& call, TimePoint asked,
                                const absl::StatusOr<PromiseAnswerMessage>& answer) {
  {
    const TimePoint now = options_.clock->LeaseNow();
    std::lock_guard lock(mutex_);
    if (answer.ok()) succession_.OnAnswer(host, call, FromMessage(*answer), asked, now);
    if (absl::IsUnimplemented(answer.status())) succession_.OnOldRelease(host, call, asked, now);
  }
  std::erase(with_other_lists_, names_[host]);
  if (absl::IsFailedPrecondition(answer.status()) || absl::IsPermissionDenied(answer.status())) {
    with_other_lists_.push_back(names_[host]);
    const std::string line =
        absl::StrCat("directory: ", names_[host], " refused to vote: ", answer.status().message());
    if (warnings_.Due(line, options_.clock->Now())) options_.log->Log(LogLevel::kWarning, line);
  }
  if (call.leaving && unheard_ > 0 && --unheard_ == 0) {
    for (auto& done : std::exchange(leaving_, {})) done();
  }
  Apply();
}

void SuccessionRounds::Apply() {
  const TimePoint now = options_.clock->LeaseNow();
  TimePoint until;
  uint64_t reserved;
  std::optional<size_t> keeper;
  {
    std::lock_guard lock(mutex_);
    until = succession_.until();
    reserved = succession_.reserved();
    keeper = succession_.keeper(now);
  }
  if (now >= until) {
    if (std::exchange(keeps_, false)) {
      options_.log->Log(
          LogLevel::kWarning,
          "directory: this node is no longer the leader (it is stopping or has lost the majority)");
    }
    std::vector<std::string> keepers = with_other_lists_;
    if (keeper.has_value() && keeper != options_.self) keepers = {names_[*keeper]};
    host_->Close(std::move(keepers));
  } else if (!host_->Extend(until, reserved)) {
    Begin(until);
  }
  Plan();
}

void SuccessionRounds::Begin(TimePoint until) {
  keeps_ = true;
  options_.log->Log(LogLevel::kInfo, "directory: this node is now the leader");
  const auto wall = std::chrono::duration_cast<std::chrono::microseconds>(
      options_.clock->WallNow().time_since_epoch());
  RegistryOptions table = options_.table;
  table.grace_end = options_.clock->Now() + table.lease;
  {
    std::lock_guard lock(mutex_);
    // A majority that was restarted remembers no epochs; then the clock helps.
    table.last_epoch = std::max(succession_.epochs(), static_cast<uint64_t>(wall.count()));
    if (succession_.open()) table.expected.clear();
    for (size_t host = 0; host < options_.hosts.size(); ++host) {
      if (succession_.left(host)) std::erase(table.expected, options_.hosts[host].name);
    }
  }
  host_->Open(std::move(table), until);
  host_->Extend(until, 0);  // until a majority knows of epochs above these
  Round();
}

void SuccessionRounds::Plan() {
  if (!timer_.has_value()) return;
  std::lock_guard lock(mutex_);
  const TimePoint next = succession_.next();
  timer_->Set(options_.clock->Now() + (next - options_.clock->LeaseNow()));
}

}  // namespace grid::internal
