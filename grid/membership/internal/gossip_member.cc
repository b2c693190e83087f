#include "grid/membership/internal/gossip_member.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "grid/base/invariant.h"
#include "handlers/delivery.h"
#include "handlers/internal/interceptor_chain.h"

namespace grid::internal {
namespace {

Contact::End WhyNoAnswer(const absl::Status& status) {
  if (absl::IsUnimplemented(status)) return Contact::End::kNotSpoken;
  const Delivery delivery = DeliveryOf(status);
  if (delivery == Delivery::kRejected) return Contact::End::kRefused;
  if (delivery == Delivery::kNotSent || IsDisconnected(status)) return Contact::End::kLost;
  // Also if its process has ended its membership, and goes on.
  return Contact::End::kSilent;
}

absl::Status Ended() { return absl::CancelledError("the membership has ended"); }

}  // namespace

GossipMember::GossipMember(Manager& manager, GossipMembershipOptions options, GossipOptions gossip)
    : options_(std::move(options)),
      host_(std::make_shared<GossipHost>(options_.clock, std::move(gossip))),
      board_(std::make_shared<PublishedView>(*options_.io, options_.max_watches)),
      values_(std::make_shared<SharedValues>(*options_.io, host_, options_.max_watches)),
      gate_(std::make_shared<IoGate>(*options_.io)),
      manager_(&manager),
      random_(options_.seed != 0 ? options_.seed : std::random_device()()),
      timer_(std::make_unique<LoopTimer>(*options_.io, *options_.clock, [this] { Round(); })) {}

// --- Any thread ---

absl::Status GossipMember::Serve(Registrar& registrar) {
  const RegisterOptions quick{.run_on = RunOn::kIoThread, .priority = Priority::kControl};
  absl::Status status = kGossip.Register(
      registrar,
      [weak = weak_from_this()](const GossipMessage& message,
                                RequestContext& context) -> absl::StatusOr<GossipAnswer> {
        const auto self = weak.lock();
        if (self == nullptr) return Ended();
        const Caller& caller = context.caller();
        GossipAnswer answer = self->host_->Use([&](Gossip& gossip) {
          return gossip.OnMessage(caller.host, caller.is_client, message, self->host_->Now());
        });
        self->PostUpdate();
        return answer;
      },
      quick);
  status.Update(kGossipReach.Register(
      registrar,
      [weak = weak_from_this()](const ReachQuestion& question, RequestContext& context)
          -> asio::awaitable<absl::StatusOr<ReachAnswer>> {
        const auto self = weak.lock();
        if (self == nullptr) co_return Ended();
        if (context.caller().is_client) {
          co_return absl::PermissionDeniedError("a client can't request an indirect probe");
        }
        const Opinion opinion = co_await Initiate<const asio::use_awaitable_t<>, Opinion>(
            asio::use_awaitable, &GossipMember::StartReach, self, question.member);
        co_return ReachAnswer{static_cast<uint8_t>(opinion)};
      },
      quick));
  status.Update(kGossipList.Register(
      registrar,
      [weak = weak_from_this()](const ListMessage& message,
                                RequestContext& context) -> absl::Status {
        const auto self = weak.lock();
        if (self == nullptr) return Ended();
        const std::string change = (message.listed ? "add " : "remove ") + message.member;
        return Intercepted(context, CallAction::kMembers, change, [&] {
          if (!context.caller().IsMemberOrOperator()) {
            return absl::PermissionDeniedError("a client can't add or remove members");
          }
          const absl::StatusOr<std::string> host = HostName(message.member);
          if (!host.ok()) return host.status();
          absl::Status listed = self->host_->Use(
              [&](Gossip& gossip) { return gossip.roster().List(*host, message.listed).status(); });
          self->PostUpdate();
          return listed;
        });
      },
      quick));
  return status;
}

void GossipMember::LetGo() {
  gate_->Close();
  std::lock_guard lock(manager_mutex_);
  manager_ = nullptr;
}

void GossipMember::SetOthers(std::vector<Member> members) {
  host_->Use([&](Gossip& gossip) { gossip.SetOthers(std::move(members)); });
  PostUpdate();
}

void GossipMember::SetSeeds(std::vector<std::string> seeds, std::vector<std::string> contacts) {
  std::vector<std::string> former = host_->Use([&](Gossip& gossip) {
    std::vector<std::string> before = gossip.roster().options().seeds;
    gossip.roster().SetSeeds(std::move(seeds), contacts);
    return before;
  });
  gate_->PostTo(weak_from_this(), [former = std::move(former)](GossipMember& self) {
    // The program may have added these peers, but it has now left their removal to us.
    self.added_.insert(former.begin(), former.end());
    self.peers_view_ = 0;
    self.peers_.clear();
    self.Update();
  });
}

void GossipMember::SetListed(const std::vector<std::string>& names) {
  host_->Use([&](Gossip& gossip) { gossip.roster().SetListed(names); });
  PostUpdate();
}

void GossipMember::HastenRound() {
  gate_->PostTo(weak_from_this(), [](GossipMember& self) {
    if (self.timer_ != nullptr) self.Round();
  });
}

std::vector<std::string> GossipMember::Unreachable() const {
  return host_->Use([](Gossip& gossip) { return gossip.Unreachable(); });
}

std::map<std::string, Duration> GossipMember::Departed() const {
  return host_->Use([](const Gossip& gossip) { return gossip.roster().Departed(); });
}

MembershipStats GossipMember::Stats() const {
  const auto view = board_->View();
  return host_->Use([&](const Gossip& gossip) {
    const GossipStats stats = gossip.roster().stats();
    return MembershipStats{.members = view->members.size(),
                           .joined = gossip.joined() && !gossip.alone() &&
                                     gossip.roster().incarnation() != 0 && !gossip.roster().left(),
                           .views = view->number,
                           .lost = stats.renounced,
                           .suspected = stats.suspected,
                           .retries = stats.unanswered,
                           .tombstones = stats.down,
                           .declared = declared_.load(),
                           .renounced = stats.renounced,
                           .ignored = stats.ignored,
                           .member_limit = stats.member_limit,
                           .watch_limit = board_->watch_limit() + values_->watch_limit(),
                           .refuted = stats.refuted,
                           .bad_links = stats.bad_links,
                           .key_limit = stats.key_limit,
                           .value_limit = stats.value_limit,
                           .message_limit = stats.message_limit};
  });
}

Connection GossipMember::ConnectionTo(const std::string& member) {
  std::lock_guard lock(manager_mutex_);
  return manager_ != nullptr ? manager_->Connection(member) : Connection();
}

void GossipMember::Send(Gossip::Talk talk, absl::AnyInvocable<void()> done) {
  const Connection to = ConnectionTo(talk.to);
  kGossip.Call(to, talk.message, {.timeout = Gossip::kTalkTime, .priority = Priority::kControl},
               [weak = weak_from_this(), from = talk.to, number = talk.number,
                done = std::move(done)](absl::StatusOr<GossipAnswer> answer) mutable {
                 if (const auto self = weak.lock()) {
                   self->OnAnswer(from, number, std::move(answer));
                 }
                 if (done != nullptr) done();
               });
}

void GossipMember::OnAnswer(const std::string& from, uint64_t number,
                            absl::StatusOr<GossipAnswer> answer) {
  host_->Use([&](Gossip& gossip) {
    if (answer.ok()) {
      gossip.OnAnswer(from, number, *std::move(answer), host_->Now());
    } else {
      gossip.OnNoAnswer(from, WhyNoAnswer(answer.status()));
    }
  });
  PostUpdate();
}

void GossipMember::Ask(const Gossip::Question& question) {
  const Connection to = ConnectionTo(question.to);
  kGossipReach.Call(
      to, ReachQuestion{question.about},
      {.timeout = Gossip::kQuestionTime, .priority = Priority::kControl},
      [weak = weak_from_this(), about = question.about](const absl::StatusOr<ReachAnswer>& answer) {
        const auto self = weak.lock();
        if (self == nullptr) return;
        const uint8_t opinion = answer.ok() ? answer->opinion : 0;
        self->host_->Use([&](Gossip& gossip) {
          gossip.OnOpinion(about, opinion <= static_cast<uint8_t>(Opinion::kReachable)
                                      ? static_cast<Opinion>(opinion)
                                      : Opinion::kUnknown);
        });
        self->PostUpdate();
      });
}

void GossipMember::StartReach(std::string member, Completion<Opinion> completion) {
  Gossip::Talk talk = host_->Use([&](Gossip& gossip) { return gossip.TalkTo(member); });
  Send(std::move(talk), [weak = weak_from_this(), member = std::move(member),
                         completion = std::move(completion)]() mutable {
    const auto self = weak.lock();
    completion(self == nullptr ? Opinion::kUnknown : self->host_->Use([&](Gossip& gossip) {
      return gossip.OpinionOf(member);
    }));
  });
}

void GossipMember::PostUpdate() {
  if (large_ || update_posted_.exchange(true)) return;
  gate_->PostTo(weak_from_this(), [](GossipMember& self) { self.Update(); });
}

// --- The membership's thread ---

void GossipMember::Start() { Round(); }

void GossipMember::Close() {
  GRID_INVARIANT(IoStrand::Of(io()).IsHeldByCaller());
  timer_ = nullptr;
  for (Waiter& waiter : std::exchange(waiters_, {})) {
    waiter.completion.Complete(&io(), waiter.unheard.ok() ? absl::OkStatus() : Ended());
  }
  values_->End(Ended());
  board_->End(Ended());
}

void GossipMember::Round() {
  GRID_INVARIANT(IoStrand::Of(io()).IsHeldByCaller());
  timer_->Set(options_.clock->Now() + Gossip::kRound);
  UpdatePeers();
  if (may_be_displaced_) CheckOwnName();
  Gossip::Round round =
      host_->Use([&](Gossip& gossip) { return gossip.Tick(host_->Now(), random_); });
  for (Gossip::Talk& talk : round.talks) Send(std::move(talk), nullptr);
  for (const Gossip::Question& question : round.questions) Ask(question);
  Update();
}

void GossipMember::CheckOwnName() {
  {
    std::lock_guard lock(manager_mutex_);
    may_be_displaced_ = manager_ != nullptr && manager_->Stats().total.same_name > 0;
  }
  host_->Use([&](Gossip& gossip) { gossip.roster().SetDisplaced(may_be_displaced_); });
}

void GossipMember::UpdatePeers() {
  std::set<std::string> peers;
  const bool changed = host_->Use([&](Gossip& gossip) {
    const uint64_t number = gossip.roster().view_number();
    if (std::exchange(peers_view_, number) == number) return false;
    peers = gossip.roster().Peers();
    return true;
  });
  if (!changed) return;
  std::lock_guard lock(manager_mutex_);
  if (manager_ == nullptr) return;
  for (const std::string& peer : peers) {
    if (peers_.contains(peer)) continue;
    const absl::Status added = manager_->AddPeer(peer);
    if (added.ok()) added_.insert(peer);
    if (added.ok() || absl::IsAlreadyExists(added)) continue;
    options_.log->Log(LogLevel::kWarning,
                      absl::StrCat("membership: can't connect to ", peer, ": ", added.message()));
  }
  for (const std::string& peer : std::set(added_)) {
    if (!peers.contains(peer) && added_.erase(peer) > 0) (void)manager_->RemovePeer(peer);
  }
  peers_ = std::move(peers);
  large_ = peers_.size() >= PublishedView::kLargeCluster;
}

void GossipMember::Update() {
  GRID_INVARIANT(IoStrand::Of(io()).IsHeldByCaller());
  update_posted_ = false;
  if (timer_ == nullptr) return;
  // A program may call a member as soon as it is in the view.
  UpdatePeers();
  std::optional<MembershipView> next;
  bool majority = true, values = false, alone = false, left = false;
  uint64_t heard = 0, renounced = 0;
  host_->Use([&](Gossip& gossip) {
    const Roster& roster = gossip.roster();
    majority = gossip.majority();
    const bool view = gossip.joined() && view_number_ != roster.view_number();
    if (view) {
      view_number_ = roster.view_number();
      next = roster.ViewWithAbsent();
    }
    values = std::exchange(values_number_, roster.values_number()) != values_number_;
    if (!waiters_.empty()) heard = roster.heard();
    alone = gossip.alone();
    left = roster.left();
    renounced = roster.stats().renounced;
  });
  if (std::exchange(renounced_, renounced) != renounced) {
    may_be_displaced_ = true;
    options_.log->Log(LogLevel::kWarning,
                      "membership: the other members marked this node down; joining again. Check "
                      "for a paused process or a network fault");
  }
  if (!std::exchange(left_, left) && left) {
    options_.log->Log(LogLevel::kInfo, "membership: this node has left the cluster");
  }
  const auto last = board_->View();
  if (!next.has_value() && last->number != 0 && majority != last->majority) next = *last;
  if (next.has_value()) {
    next->number = last->number;
    next->majority = majority;
  }
  const bool news = next.has_value() && (last->number == 0 || *next != *last);
  if (news) board_->Publish(*std::move(next));
  if (news || values) values_->Deliver();

  std::vector<Waiter> done;
  for (Waiter& waiter : std::exchange(waiters_, {})) {
    (waiter.change <= heard || alone ? done : waiters_).push_back(std::move(waiter));
  }
  for (Waiter& waiter : done) {
    waiter.completion.Complete(&io(), waiter.change <= heard ? absl::OkStatus() : waiter.unheard);
  }
}

void GossipMember::Await(const absl::StatusOr<uint64_t>& change, absl::Status unheard,
                         Completion<absl::Status> completion) {
  if (!change.ok()) return completion.Complete(&io(), change.status());
  if (timer_ == nullptr) return completion.Complete(&io(), Ended());
  waiters_.push_back({*change, std::move(unheard), std::move(completion)});
  Update();
}

}  // namespace grid::internal
