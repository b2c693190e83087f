#include "grid/membership/internal/gossip.h"

#include <algorithm>
#include <utility>

namespace grid::internal {
namespace {

constexpr size_t kUrgentPerRound = 3;
constexpr size_t kHelpers = 5;
// With nobody's answer for so long we are alone.
constexpr std::chrono::seconds kAloneAfter{3};

// Moves `count` members, chosen at random, to the front, and removes the others.
template <typename Members>
void Choose(Members& members, size_t count, std::mt19937_64& random) {
  count = std::min(count, members.size());
  for (size_t i = 0; i < count; ++i) {
    std::swap(members[i], members[i + random() % (members.size() - i)]);
  }
  members.resize(count);
}

}  // namespace

Gossip::Round Gossip::Tick(TimePoint now, std::mt19937_64& random) {
  // After a suspension what the others have sent is still to be read, and our connections may be
  // gone: that is no evidence against anybody.
  const Duration passed = now - last_tick_;
  const bool suspended = passed > kTalkTime;
  running_ += std::min<Duration>(passed, 2 * kRound);
  last_tick_ = now;
  roster_.SetTime(now, running_);

  Others others, urgent, helpers, doubtful;
  bool anybody = false, tried = true;
  // What a minority has observed says nothing about the others. Its suspicions begin again when it
  // is back in the majority, so that it does not declare healthy members down when a partition heals.
  const bool minority = !MayDeclare();
  for (auto& entry : roster_.known()) {
    Known& known = entry.second;
    const Contact& contact = known.contact;
    if ((suspended || minority) && known.suspect()) known.since = running_;
    anybody |= known.alive();
    tried &= contact.last != Contact::End::kNone || !known.expected();
    if (contact.last == Contact::End::kNotSpoken) continue;
    if (contact.ask) doubtful.push_back(&entry);
    if (known.alive() && !known.suspect() && !contact.failed()) helpers.push_back(&entry);
    if (contact.talks > 0) continue;
    if (known.expected()) others.push_back(&entry);
    // In a large cluster, chance takes minutes to pick a member again. For that long, one lost
    // message would look like a broken link.
    const bool unconfirmed =
        contact.link_broken.has_value() && running_ - *contact.link_broken < roster_.options().lost;
    if (IsOverdue(known) || (unconfirmed && known.alive())) urgent.push_back(&entry);
  }
  alone_ = anybody && running_ - last_answer_ > kAloneAfter;
  joined_ |= tried || running_ > kAloneAfter;
  roster_.SetAlone(alone_);
  PublishUnreachable();

  Round round;
  for (Other* entry : doubtful) Ask(*entry, helpers, random, round);
  // Tell every member of our leave, because the few of one round may be leaving too.
  const bool tells_leave = roster_.left() && !std::exchange(told_leave_, true);
  if (!tells_leave)
    Choose(others, roster_.options().client ? 1 : roster_.options().fan_out, random);
  // For a suspect, this is its last chance, and the last check of our own connection.
  Choose(urgent, kUrgentPerRound, random);
  for (Other* entry : urgent) {
    if (!std::ranges::contains(others, entry)) others.push_back(entry);
  }
  for (const Other* entry : others) {
    round.talks.push_back(TalkTo(entry->first));
    if (tells_leave) round.talks.back().message.digest = {};  // asks for no facts
  }
  return round;
}

Gossip::Talk Gossip::TalkTo(const std::string& member) {
  Parcel parcel{.number = ++last_message_};
  if (Known* const known = roster_.Find(member)) {
    ++known->contact.talks;
    roster_.AddCorrection(member, known->member.incarnation, parcel);
  }
  roster_.AddUnheard(parcel);
  return {.to = member,
          .number = parcel.number,
          .message = {.incarnation = roster_.incarnation(),
                      .facts = std::move(parcel.facts),
                      .digest = roster_.facts().NextDigest()}};
}

GossipAnswer Gossip::OnMessage(const std::string& from, bool from_client, GossipMessage message,
                               TimePoint now) {
  roster_.facts().SetTime(now);
  Parcel parcel{.number = ++last_message_};
  // A client may report only that this member is suspected. The members that suspected it may have
  // restarted since, and the client would then never get a refutation.
  std::erase_if(message.facts, [&](const Fact& fact) {
    return from_client &&
           !(fact.member == roster_.options().self && fact.kind == Fact::kStanding &&
             fact.incarnation == roster_.incarnation() && fact.version < kDownStanding / 2);
  });
  roster_.Hear(std::move(message.facts), parcel.number);
  if (!from_client) {
    if (Known* const known = roster_.Find(from)) {
      // Talk to the member again, because its message shows that it now serves gossip.
      if (known->contact.last == Contact::End::kNotSpoken) known->contact = {};
      known->contact.met = true;
    }
    roster_.AddCorrection(from, message.incarnation, parcel);
  }
  if (!roster_.facts().AddMissing(message.digest, roster_.options().max_message_bytes, parcel)) {
    ++roster_.stats().message_limit;
  }
  return {.facts = std::move(parcel.facts)};
}

void Gossip::OnAnswer(const std::string& from, uint64_t number, GossipAnswer answer,
                      TimePoint now) {
  roster_.facts().SetTime(now);
  joined_ = true;
  last_answer_ = running_;
  roster_.OnHeard(number);
  // It may be a new incarnation, with which we have had no contact yet.
  roster_.Hear(std::move(answer.facts), ++last_message_);
  Known* const known = roster_.Find(from);
  if (known == nullptr) return;
  // None may be under way: a new incarnation begins with none.
  known->contact = {
      .last = Contact::End::kAnswered, .met = true, .talks = std::max(0, known->contact.talks - 1)};
}

void Gossip::OnNoAnswer(const std::string& from, Contact::End why) {
  Known* const known = roster_.Find(from);
  if (known == nullptr) return;
  Contact& contact = known->contact;
  contact.talks = std::max(0, contact.talks - 1);
  contact.last = why;
  if (!contact.failed()) {
    joined_ = true;
    last_answer_ = running_;
    // Declare it down, because it has been restarted with `--directory none`.
    if (why == Contact::End::kNotSpoken && known->alive()) roster_.Judge(*known, kDownStanding);
    return;
  }
  ++roster_.stats().retries;
  if (roster_.options().client || !known->alive()) return;
  if (IsOverdue(*known) && MayDeclare()) {
    roster_.Judge(*known, kDownStanding);
  } else if (contact.asked == 0 && IsSettled(*known)) {
    contact.ask = true;
  }
}

void Gossip::SetOthers(std::vector<Member> members) {
  roster_.SetOthers(std::move(members));
  joined_ = true;
}

// --- Conclusions ---

void Gossip::Ask(Other& about, Others helpers, std::mt19937_64& random, Round& round) {
  Contact& contact = about.second.contact;
  contact.ask = contact.known = false;
  contact.opinion = Opinion::kUnknown;
  Choose(helpers, kHelpers, random);
  contact.asked = static_cast<int>(helpers.size());
  for (const Other* helper : helpers) {
    round.questions.push_back({.to = helper->first, .about = about.first});
  }
  if (helpers.empty()) Conclude(about.second);
}

void Gossip::OnOpinion(const std::string& about, Opinion opinion) {
  Known* const known = roster_.Find(about);
  // Asked about an earlier incarnation.
  if (known == nullptr || known->contact.asked == 0) return;
  Contact& contact = known->contact;
  contact.opinion = std::max(contact.opinion, opinion);
  if (--contact.asked == 0) Conclude(*known);
}

void Gossip::Conclude(Known& known) {
  Contact& contact = known.contact;
  contact.known = true;
  const bool reachable = contact.opinion == Opinion::kReachable;
  if (reachable) ++roster_.stats().bad_links;
  if (!reachable) contact.link_broken.reset();
  if (reachable && !contact.link_broken.has_value()) contact.link_broken = running_;
  if (reachable || !contact.failed() || !known.alive() || known.suspect()) return;
  // If nobody else answers us, either, it is more likely our fault, unless there are only two.
  if (contact.opinion != Opinion::kUnknown || (alone_ && MayDeclare())) {
    roster_.Judge(known, known.standing + 1);
  }
}

Opinion Gossip::OpinionOf(const std::string& member) {
  const Known* const known = roster_.Find(member);
  if (known == nullptr || !known->alive() || !IsSettled(*known)) return Opinion::kUnknown;
  if (!known->contact.failed()) return Opinion::kReachable;
  return known->contact.last == Contact::End::kLost ? Opinion::kLost : Opinion::kSilent;
}

bool Gossip::IsOverdue(const Known& known) const {
  const Contact& contact = known.contact;
  if (!known.suspect() || !contact.failed() || !contact.known) return false;
  if (contact.opinion == Opinion::kReachable) return false;
  const bool lost = contact.last == Contact::End::kLost && contact.opinion != Opinion::kSilent;
  return running_ - known.since >= (lost ? roster_.options().lost : roster_.options().silent);
}

bool Gossip::IsSettled(const Known& known) const {
  // The connection to a new member takes a few seconds.
  return known.contact.met || running_ - known.since >= roster_.options().lost;
}

std::vector<std::string> Gossip::Unreachable() {
  std::vector<std::string> members;
  for (const auto& [name, known] : roster_.known()) {
    const std::optional<Duration>& since = known.contact.link_broken;
    // A connection that is only being made again takes less time.
    const bool lasting = since.has_value() && running_ - *since >= roster_.options().lost;
    if (lasting && known.alive() && known.contact.failed()) members.push_back(name);
  }
  return members;
}

// Earlier than Unreachable names them, so that the other ends know the number by then.
void Gossip::PublishUnreachable() {
  size_t count = 0;
  for (const auto& [name, known] : roster_.known()) {
    // One lost message is not worth telling all members.
    const std::optional<Duration>& since = known.contact.link_broken;
    const bool broken = since.has_value() && running_ - *since >= roster_.options().lost / 2 &&
                        known.contact.failed();
    count += broken && known.alive() && !roster_.IsJoining(known);
  }
  // One broken link does not say which of its ends is at fault.
  if (count == 1) count = 0;
  if (count != unreachable_ && roster_.Set(kUnreachableKey, std::to_string(count)).ok()) {
    unreachable_ = count;
  }
}

bool Gossip::majority() const {
  const size_t seeds = roster_.options().seeds.size();
  return seeds == 0 || 2 * roster_.SeedsUp() > seeds;
}

bool Gossip::MayDeclare() const { return 2 * roster_.SeedsUp() >= roster_.options().seeds.size(); }

}  // namespace grid::internal
