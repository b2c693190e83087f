#include "grid/membership/internal/directory_member.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/if_alive.h"
#include "grid/membership/membership_metrics.h"

namespace grid::internal {
namespace {

constexpr std::chrono::milliseconds kLargeViewPause{300};
constexpr size_t kMaxWatches = 1'000;

absl::Status Left() { return absl::CancelledError("this node has left the cluster"); }

}  // namespace

DirectoryMember::DirectoryMember(Directory& directory, DirectoryMemberOptions options, Name name)
    : options_(std::move(options)),
      name_(std::move(name)),
      board_(std::make_shared<PublishedView>(*options_.io, kMaxWatches)),
      directory_(&directory),
      random_(options_.seed != 0 ? options_.seed : std::random_device()()),
      attributes_(options_.attributes),
      retry_(*options_.io, *options_.clock, BackOff(), random_, [this] { Sync(); }),
      table_(options_.table),
      tombstones_(options_.max_tombstones),
      watch_retry_(*options_.io, *options_.clock, BackOff(), random_, [this] { Watch(); }),
      table_timer_(*options_.io, *options_.clock,
                   [this] { Publish(table_.Tick(options_.clock->Now())); }),
      take_down_(*options_.io, *options_.clock, [this] { TakeDown(); }) {
  attributes_.insert_or_assign(Member::kUrl, options_.member);
}

MembershipStats DirectoryMember::Stats() const {
  MembershipStats stats{.views = board_->View()->number, .watch_limit = board_->watch_limit()};
  stats_.AddTo(MembershipMetrics(), &stats);
  return stats;
}

absl::StatusOr<std::shared_ptr<DirectoryMember>> DirectoryMember::Join(
    Directory& directory, DirectoryMemberOptions options) {
  const absl::StatusOr<std::string> segment = SegmentOf(options.member);
  if (!segment.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("NodeOptions::local: ", segment.status().message()));
  }
  absl::StatusOr<Name> name = Name::Parse(absl::StrCat(kMemberPath, "/", *segment));
  if (!name.ok()) return name.status();
  if (options.clock == nullptr) options.clock = RealClock();
  options.log = GuardedLog(options.log);
  std::shared_ptr<DirectoryMember> self(
      new DirectoryMember(directory, std::move(options), *std::move(name)));
  PostTo(self->io(), [self] { self->Start(); });
  DirectoryMember* const joined = self.get();
  auto end = [self = std::move(self)](DirectoryMember* member) mutable {
    {
      std::lock_guard lock(member->directory_mutex_);
      member->directory_ = nullptr;
    }
    // Destroy it on its own thread, where its timers are.
    PostTo(member->io(), [self = std::move(self)] { self->Close(); });
  };
  return std::shared_ptr<DirectoryMember>(joined, std::move(end));
}

void DirectoryMember::Start() {
  // Sync wakes it, because registrations and updates take turns.
  holder_ = std::make_shared<NameHolder>(
      io(), *options_.clock, std::nullopt,
      NameHolder::Owner{
          .attempt =
              [this](NameHolder::Registered registered) { return Register(std::move(registered)); },
          .attempted = IfAlive(this, &DirectoryMember::OnRegistered),
          .lost = [this](const absl::Status& why) { OnLost(why); }});
  if (!options_.client) {
    table_.Put(
        Member{.name = options_.member, .state = MemberState::kJoining, .attributes = attributes_});
  }
  Watch();
  Sync();
}

void DirectoryMember::Close() {
  left_ = true;
  retry_.Clear();
  watch_retry_.Clear();
  table_timer_.Clear();
  take_down_.Clear();
  held_up_.clear();
  watcher_ = Watcher();
  registration_ = Registration();
  stats_[&MembershipStats::joined] = 0;
  Finish(version_, Left());
  FinishLeaving(Left());
  for (auto& [number, done] : std::exchange(declaring_, {})) done.Complete(&io(), Left());
  board_->End(absl::CancelledError("the membership has ended"));
}

// --- Our own registration ---

void DirectoryMember::Change(AttributeChanges changes, Completion<absl::Status> completion) {
  PostTo(io(), [self = shared_from_this(), changes = std::move(changes),
                completion = std::move(completion)]() mutable {
    self->BeginChange(changes, std::move(completion));
  });
}

void DirectoryMember::BeginChange(const AttributeChanges& changes,
                                  Completion<absl::Status> completion) {
  if (options_.client) {
    return completion.Complete(&io(), absl::FailedPreconditionError("a client is not a member"));
  }
  if (left_) return completion.Complete(&io(), Left());
  absl::StatusOr<Attributes> attributes = WithChanges(attributes_, changes);
  if (!attributes.ok()) {
    // Leave out the optional attribute, because the program may use the whole limit.
    Attributes fewer = attributes_;
    fewer.erase(kGossipIncarnation);
    attributes = WithChanges(std::move(fewer), changes);
  }
  if (!attributes.ok()) return completion.Complete(&io(), attributes.status());
  attributes_ = *std::move(attributes);
  waiters_.emplace(++version_, std::move(completion));
  Sync();
}

void DirectoryMember::Leave(Completion<absl::Status> completion) {
  PostTo(io(), [this, self = shared_from_this(), completion = std::move(completion)]() mutable {
    leaving_.push_back(std::move(completion));
    left_ = true;
    retry_.Clear();
    Finish(version_, Left());
    Sync();
  });
}

void DirectoryMember::Sync() {
  if (busy_) return;
  if (left_ && !registration_) return FinishLeaving(absl::OkStatus());
  if (left_) {
    busy_ = true;
    stats_[&MembershipStats::joined] = 0;
    registration_.Release(Then([](DirectoryMember& self, const absl::Status& status) {
      self.busy_ = false;
      self.FinishLeaving(status);
    }));
    return;
  }
  if (options_.client || (registration_ && told_ == version_)) return;
  if (!registration_) return holder_->Wake();
  busy_ = true;
  const uint64_t version = version_;
  registration_.Update(attributes_, std::chrono::milliseconds(0),
                       Then([version](DirectoryMember& self, const absl::Status& told) {
                         self.OnTold(version, told);
                       }));
}

bool DirectoryMember::Register(NameHolder::Registered registered) {
  if (busy_ || left_) return false;
  registering_ = version_;
  WithDirectory([&](Directory& directory) {
    busy_ = true;
    directory.StartRegister(name_, Holding::kExclusive, attributes_, std::chrono::milliseconds(0),
                            std::move(registered));
  });
  return busy_;
}

void DirectoryMember::OnRegistered(absl::StatusOr<Registration> registered) {
  const absl::Status told = registered.status();
  if (told.ok()) {
    registration_ = *std::move(registered);
    stats_[&MembershipStats::joined] = 1;
    CheckOurselves();
  } else if (!left_) {
    Warn(absl::StrCat("membership: can't join as ", name_.text(), ": ", told.message()));
  }
  OnTold(registering_, told);
}

void DirectoryMember::Warn(const std::string& line) {
  if (warnings_.Due(line, options_.clock->Now())) options_.log->Log(LogLevel::kWarning, line);
}

void DirectoryMember::OnTold(uint64_t version, const absl::Status& told) {
  busy_ = false;
  if (told.ok()) {
    told_ = version;
    retry_.Succeeded();
    warnings_.Reset();
  }
  Finish(version, told);
  if (told.ok() || left_) return Sync();
  retry_.SetAfterFailure();
}

void DirectoryMember::OnLost(const absl::Status& why) {
  if (!registration_ || left_) return;
  options_.log->Log(
      LogLevel::kWarning,
      absl::StrCat(
          "membership: lost the registration ", name_.text(),
          ", joining again; if this is unexpected, check for a paused process or a network fault: ",
          why.message()));
  registration_ = Registration();
  stats_[&MembershipStats::joined] = 0;
  ++stats_[&MembershipStats::lost];
  // An attempt to tell of a change fails by itself, and goes on from there.
  if (!busy_) Sync();
}

void DirectoryMember::Finish(uint64_t version, const absl::Status& status) {
  while (!waiters_.empty() && waiters_.begin()->first <= version) {
    waiters_.extract(waiters_.begin()).mapped().Complete(&io(), status);
  }
}

void DirectoryMember::FinishLeaving(const absl::Status& status) {
  for (auto& completion : std::exchange(leaving_, {})) completion.Complete(&io(), status);
}

// --- Everybody's ---

void DirectoryMember::Watch() {
  absl::StatusOr<Watcher> watcher = absl::CancelledError("closed");
  WithDirectory([&](Directory& directory) {
    watcher = directory.Watch(Selector::Under(*Path::Parse(kMemberPath)));
  });
  if (!watcher.ok()) return OnEvent(watcher.status());
  watcher_ = *std::move(watcher);
  AwaitEvent();
}

void DirectoryMember::AwaitEvent() {
  watcher_.Next(Then([](DirectoryMember& self, absl::StatusOr<WatchEvent> event) {
    self.OnEvent(std::move(event));
  }));
}

void DirectoryMember::OnEvent(absl::StatusOr<WatchEvent> event) {
  if (event.ok()) {
    watch_retry_.Succeeded();
    Apply(*event);
    return AwaitEvent();
  }
  // Closed by us, or the directory was stopped.
  if (absl::IsCancelled(event.status())) return;
  Warn(absl::StrCat("membership: can't watch ", std::string(kMemberPath), ": ",
                    event.status().message()));
  watch_retry_.SetAfterFailure();
}

std::optional<Member> DirectoryMember::MemberOf(const Entry& entry) {
  const absl::StatusOr<std::string> segment = SegmentOf(entry.member);
  // Somebody has registered another's name, or one that is none.
  if (!segment.ok() || entry.name.key() != *segment || entry.name.size() != Name::kMinSegments) {
    ++stats_[&MembershipStats::ignored];
    return std::nullopt;
  }
  Member member{
      .name = entry.member, .incarnation = entry.incarnation, .attributes = entry.attributes};
  if (member.Attribute(Member::kDraining) == "true") member.state = MemberState::kLeaving;
  return member;
}

void DirectoryMember::Apply(const WatchEvent& event) {
  const TimePoint now = options_.clock->Now();
  std::vector<Member> members;
  for (const Entry& entry : event.entries) {
    if (IsTombstone(entry)) continue;
    if (std::optional<Member> member = MemberOf(entry)) members.push_back(*std::move(member));
  }
  // There is a first view, also when it is empty.
  bool changed = event.kind == WatchEvent::Kind::kSnapshot;
  if (event.whole()) {
    changed |= table_.Reset(std::move(members), now);
  } else {
    for (Member& member : members) {
      changed |= event.kind == WatchEvent::Kind::kRemoved
                     ? table_.Remove(member.name, member.incarnation, now)
                     : table_.Put(std::move(member));
    }
  }
  changed |= ApplyTombstones(event);
  Publish(changed);
  CheckOurselves();
}

void DirectoryMember::Publish(bool changed) {
  const TimePoint now = options_.clock->Now();
  const bool publishes = (changed || unpublished_) && now >= next_view_;
  unpublished_ = (changed || unpublished_) && !publishes;
  if (publishes && table_.size() >= PublishedView::kLargeCluster)
    next_view_ = now + kLargeViewPause;
  const TimePoint next = std::min(table_.next(), unpublished_ ? next_view_ : TimePoint::max());
  next == TimePoint::max() ? table_timer_.Clear() : table_timer_.Set(next);
  if (publishes) board_->Publish({.members = table_.Members()});
}

// --- Declaring an incarnation down ---

void DirectoryMember::DeclareDown(Tombstone tombstone, Completion<absl::Status> completion) {
  PostTo(io(), [self = shared_from_this(), tombstone = std::move(tombstone),
                completion = std::move(completion)]() mutable {
    self->BeginDeclareDown(tombstone, std::move(completion));
  });
}

void DirectoryMember::BeginDeclareDown(const Tombstone& tombstone,
                                       Completion<absl::Status> completion) {
  const std::string& name = tombstone.first;
  const uint64_t incarnation = tombstone.second;
  const auto refuse = [&](absl::Status why) { completion.Complete(&io(), std::move(why)); };
  if (options_.client) return refuse(absl::FailedPreconditionError("a client is not a member"));
  if (left_) return refuse(Left());
  const auto view = board_->View();
  const Member* const member = view->Find(name);
  if (member == nullptr || member->incarnation < incarnation || incarnation == 0) {
    return refuse(absl::NotFoundError(
        absl::StrCat(name, " is not known, or not as incarnation ", incarnation)));
  }
  const bool replaced = member->incarnation > incarnation;
  if (replaced || member->state == MemberState::kDown) return refuse(absl::OkStatus());
  if (held_up_.size() + declaring_.size() >= options_.max_tombstones) {
    ++stats_[&MembershipStats::tombstone_limit];
    return refuse(absl::ResourceExhaustedError(
        absl::StrCat("this node holds too many tombstones: the limit max_tombstones is ",
                     options_.max_tombstones)));
  }
  absl::StatusOr<Name> what = TombstoneName(tombstone);
  if (!what.ok()) return refuse(what.status());
  const uint64_t number = ++last_declared_;
  declaring_.emplace(number, std::move(completion));
  WithDirectory([&](Directory& directory) {
    directory.Register(
        *std::move(what), Holding::kShared, {{Member::kUrl, name}}, std::chrono::milliseconds(0),
        Then([number, tombstone](DirectoryMember& self, absl::StatusOr<Registration> put_up) {
          self.OnDeclared(number, tombstone, std::move(put_up));
        }));
  });
}

void DirectoryMember::OnDeclared(uint64_t number, const Tombstone& tombstone,
                                 absl::StatusOr<Registration> put_up) {
  const auto found = declaring_.find(number);
  if (found == declaring_.end()) return;  // closed
  auto completion = std::move(found->second);
  declaring_.erase(found);
  const absl::Status status = put_up.status();
  if (status.ok()) {
    ++stats_[&MembershipStats::declared];
    options_.log->Log(LogLevel::kWarning,
                      absl::StrCat("membership: this node declared a member down: ",
                                   tombstone.first, ", incarnation ", tombstone.second));
    const TimePoint until = options_.clock->Now() + options_.table.forget;
    held_up_.emplace(until, *std::move(put_up));
    take_down_.Set(held_up_.begin()->first);
  }
  completion.Complete(&io(), status);
}

void DirectoryMember::TakeDown() {
  held_up_.erase(held_up_.begin(), held_up_.upper_bound(options_.clock->Now()));
  if (!held_up_.empty()) take_down_.Set(held_up_.begin()->first);
}

// --- Learning that an incarnation is down ---

bool DirectoryMember::IsTombstone(const Entry& entry) {
  return entry.name.size() > Name::kMinSegments;
}

bool DirectoryMember::ApplyTombstones(const WatchEvent& event) {
  if (event.whole()) tombstones_.Clear();
  for (const Entry& entry : event.entries) {
    if (!IsTombstone(entry)) continue;
    const std::optional<Tombstone> tombstone = TombstoneOf(entry);
    if (!tombstone.has_value()) {
      ++stats_[&MembershipStats::ignored];
    } else if (event.kind == WatchEvent::Kind::kRemoved) {
      tombstones_.Remove(*tombstone, entry.epoch);
    } else if (!tombstones_.Put(*tombstone, entry.epoch)) {
      ++stats_[&MembershipStats::tombstone_limit];
    }
  }
  stats_[&MembershipStats::tombstones] = tombstones_.size();
  // Each time: an incarnation may be heard of after its tombstone.
  bool changed = false;
  for (const auto& [tombstone, epochs] : tombstones_.all()) {
    changed |= table_.Bury(tombstone.first, tombstone.second, options_.clock->Now());
  }
  return changed;
}

void DirectoryMember::CheckOurselves() {
  if (!registration_ || left_ || tombstones_.size() == 0) return;
  const uint64_t incarnation = registration_.entry().incarnation;
  if (!tombstones_.contains({options_.member, incarnation})) return;
  if (std::exchange(renounced_last_, incarnation) == incarnation) return;
  options_.log->Log(
      LogLevel::kWarning,
      absl::StrCat("membership: another member declared this node down; joining again"));
  ++stats_[&MembershipStats::renounced];
  // The registration is lost with the session, and begun again for that.
  WithDirectory([&](Directory& directory) {
    directory.Renounce(incarnation, "this incarnation was declared down");
  });
}

}  // namespace grid::internal
