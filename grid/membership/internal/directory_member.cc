#include "grid/membership/internal/directory_member.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/if_alive.h"

namespace grid::internal {
namespace {

constexpr std::chrono::milliseconds kLargeViewPause{300};
constexpr size_t kMaxWatches = 1'000;

// Returns nothing for an entry under another member's name, or below a member's name.
std::optional<Member> MemberOf(const Entry& entry) {
  if (entry.name.size() != Name::kMinSegments ||
      entry.name.key() != SegmentOf(entry.member).value_or(""))
    return std::nullopt;
  Member member{
      .name = entry.member, .incarnation = entry.incarnation, .attributes = entry.attributes};
  if (member.Attribute(Member::kDraining) == "true") member.state = MemberState::kLeaving;
  return member;
}

}  // namespace

DirectoryMember::DirectoryMember(Directory& directory, DirectoryMemberOptions options, Name name)
    : options_(std::move(options)),
      name_(std::move(name)),
      board_(std::make_shared<PublishedView>(*options_.io, kMaxWatches)),
      directory_(&directory),
      random_(options_.seed != 0 ? options_.seed : std::random_device()()),
      attributes_(options_.attributes),
      retry_(*options_.io, *options_.clock, BackOff(), random_, [this] { Sync(); }),
      watch_retry_(*options_.io, *options_.clock, BackOff(), random_, [this] { Watch(); }),
      view_timer_(*options_.io, *options_.clock, [this] { Publish(); }) {
  attributes_.insert_or_assign(Member::kUrl, options_.member);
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
  Watch();
  Sync();
}

void DirectoryMember::Close() {
  left_ = true;
  retry_.Clear();
  watch_retry_.Clear();
  view_timer_.Clear();
  watcher_ = Watcher();
  registration_ = Registration();
  board_->End(absl::CancelledError("the membership has ended"));
}

// --- Our own registration ---

void DirectoryMember::Change(AttributeChanges changes) {
  PostTo(io(), [self = shared_from_this(), changes = std::move(changes)] {
    self->ApplyChanges(changes);
  });
}

void DirectoryMember::ApplyChanges(const AttributeChanges& changes) {
  absl::StatusOr<Attributes> attributes = WithChanges(attributes_, changes);
  if (!attributes.ok()) {
    // Leave out the optional attribute, because the program may use the whole limit.
    Attributes fewer = attributes_;
    fewer.erase(kGossipIncarnation);
    attributes = WithChanges(std::move(fewer), changes);
  }
  if (!attributes.ok()) return;
  attributes_ = *std::move(attributes);
  changed_ = true;
  Sync();
}

void DirectoryMember::Leave() {
  PostTo(io(), [self = shared_from_this()] {
    self->left_ = true;
    self->retry_.Clear();
    self->Sync();
  });
}

void DirectoryMember::Sync() {
  if (busy_ || options_.client) return;
  if (left_) {
    registration_ = Registration();
  } else if (!registration_) {
    holder_->Wake();
  } else if (std::exchange(changed_, false)) {
    busy_ = true;
    registration_.Update(
        attributes_, std::chrono::milliseconds(0),
        Then([](DirectoryMember& self, const absl::Status& told) { self.OnTold(told); }));
  }
}

bool DirectoryMember::Register(NameHolder::Registered registered) {
  if (busy_ || left_) return false;
  changed_ = false;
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
  } else if (!left_) {
    Warn(absl::StrCat("membership: can't join as ", name_.text(), ": ", told.message()));
  }
  OnTold(told);
}

void DirectoryMember::Warn(const std::string& line) {
  if (warnings_.Due(line, options_.clock->Now())) options_.log->Log(LogLevel::kWarning, line);
}

void DirectoryMember::OnTold(const absl::Status& told) {
  busy_ = false;
  if (told.ok()) {
    retry_.Succeeded();
    warnings_.Reset();
  }
  if (told.ok() || left_) return Sync();
  changed_ = true;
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
  Sync();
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

void DirectoryMember::Apply(const WatchEvent& event) {
  // Keep a member whose entry a failover replaces, because it would appear as joining meanwhile.
  if (event.replaced) return;
  if (event.whole()) {
    const TimePoint until = options_.clock->Now() + options_.lease;
    for (auto& [name, listed] : listed_) listed.until = std::min(listed.until, until);
  }
  for (const Entry& entry : event.entries) {
    std::optional<Member> member = MemberOf(entry);
    if (!member.has_value()) continue;
    const auto found = listed_.find(entry.member);
    if (event.kind != WatchEvent::Kind::kRemoved) {
      listed_.insert_or_assign(entry.member, Listed{*std::move(member)});
    } else if (found != listed_.end() && found->second.member.incarnation == entry.incarnation) {
      listed_.erase(found);
    }
  }
  Publish();
}

void DirectoryMember::Publish() {
  const TimePoint now = options_.clock->Now();
  if (now < next_view_) return view_timer_.Set(next_view_);
  std::erase_if(listed_, [now](const auto& entry) { return entry.second.until <= now; });
  if (listed_.size() >= PublishedView::kLargeCluster) next_view_ = now + kLargeViewPause;
  MembershipView view;
  TimePoint next = TimePoint::max();
  for (const auto& [name, listed] : listed_) {
    view.members.push_back(listed.member);
    if (listed.until != TimePoint::max()) view.members.back().state = MemberState::kSuspect;
    next = std::min(next, listed.until);
  }
  next == TimePoint::max() ? view_timer_.Clear() : view_timer_.Set(next);
  board_->Publish(std::move(view));
}

}  // namespace grid::internal
