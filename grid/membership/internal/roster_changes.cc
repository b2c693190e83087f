// Roster: what this member does, as facts for the others.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/text.h"
#include "grid/membership/internal/roster.h"
#include "serialization/messagepack.h"

namespace grid::internal {

absl::Status Roster::CheckMember() const {
  if (options_.client) return absl::FailedPreconditionError("a client is not a member");
  if (left_) return absl::CancelledError("this node has left the cluster");
  return absl::OkStatus();
}

uint64_t Roster::Make(Fact fact) {
  const FactId id(fact.member, fact.kind, fact.key);
  facts_.Put(std::move(fact), 0);
  return TellUntilHeard(id);
}

uint64_t Roster::TellUntilHeard(const FactId& id) {
  const uint64_t change = ++last_change_;
  unheard_.try_emplace(id, Unheard{.change = change}).first->second.sent = 0;
  return change;
}

uint64_t Roster::heard() const {
  // With nobody there it can't be told, and need not be. Others may leave together with us.
  const auto gone = [this](const auto& entry) {
    const Known& known = entry.second;
    return !known.alive() || (left_ && known.contact.last == Contact::End::kLost);
  };
  if (std::all_of(known_.begin(), known_.end(), gone)) return last_change_;
  uint64_t heard = last_change_;
  for (const auto& [id, unheard] : unheard_) heard = std::min(heard, unheard.change - 1);
  return heard;
}

uint64_t Roster::TellAttributes() {
  Attributes told = own_.attributes;
  told.erase(Member::kUrl);
  Buffer bytes;
  // Attributes that have passed CheckAttributes can be encoded.
  (void)Encode(told, bytes);
  ++view_number_;
  return Make({.member = options_.self,
               .kind = Fact::kMember,
               .incarnation = own_.incarnation,
               .version = ++version_,
               .value = std::string(AsText(bytes.view()))});
}

void Roster::JoinAgain(uint64_t incarnation) {
  ++stats_.renounced;
  std::vector<Fact> values = facts_.ValuesOf(options_.self);
  facts_.Forget(options_.self);
  own_.incarnation = incarnation;
  standing_ = 0;
  TellAttributes();
  for (Fact& value : values) {
    value.incarnation = incarnation;
    Make(std::move(value));
  }
}

absl::StatusOr<uint64_t> Roster::Change(const AttributeChanges& changes) {
  if (absl::Status status = CheckMember(); !status.ok()) return status;
  absl::StatusOr<Attributes> attributes = WithChanges(own_.attributes, changes);
  if (!attributes.ok()) return attributes.status();
  own_.attributes = *std::move(attributes);
  return TellAttributes();
}

absl::StatusOr<uint64_t> Roster::Set(const std::string& key, std::string value) {
  if (absl::Status status = CheckMember(); !status.ok()) return status;
  if (key.empty() || key.size() > kMaxAttributeKeyBytes) {
    return absl::InvalidArgumentError(
        absl::StrCat("a key has 1 to ", kMaxAttributeKeyBytes, " bytes"));
  }
  if (value.size() > options_.max_value_bytes) {
    ++stats_.value_limit;
    return absl::ResourceExhaustedError(absl::StrCat("the value has ", value.size(),
                                                     " bytes, more than max_value_bytes, ",
                                                     options_.max_value_bytes));
  }
  if (!facts_.Has(FactId(options_.self, Fact::kValue, key)) &&
      facts_.CountValues(options_.self) >= options_.max_keys) {
    ++stats_.key_limit;
    return absl::ResourceExhaustedError(
        absl::StrCat("too many keys: the limit max_keys is ", options_.max_keys));
  }
  ++values_number_;
  return Make({.member = options_.self,
               .kind = Fact::kValue,
               .key = key,
               .incarnation = own_.incarnation,
               .version = ++version_,
               .value = std::move(value)});
}

absl::StatusOr<uint64_t> Roster::DeclareDown(const std::string& name, uint64_t incarnation) {
  if (absl::Status status = CheckMember(); !status.ok()) return status;
  if (name == options_.self && incarnation == own_.incarnation) {
    JoinAgain(incarnation + 1);
    return last_change_;
  }
  Known* const known = Find(name);
  const uint64_t newest = name == options_.self ? own_.incarnation
                          : known != nullptr    ? known->member.incarnation
                                                : 0;
  if (incarnation == 0 || newest < incarnation) {
    return absl::NotFoundError(
        absl::StrCat(name, " is not known, or not as incarnation ", incarnation));
  }
  if (newest > incarnation || !known->alive()) return 0;
  Judge(*known, kDownStanding);
  // Once more, as a fact of ours that is told until somebody has heard it.
  return Make({.member = name,
               .kind = Fact::kStanding,
               .incarnation = incarnation,
               .version = kDownStanding});
}

absl::StatusOr<uint64_t> Roster::List(const std::string& name, bool listed) {
  if (absl::Status status = CheckMember(); !status.ok()) return status;
  if (name == options_.self) {
    return listed ? absl::StatusOr<uint64_t>(0)
                  : absl::InvalidArgumentError("a member can't remove itself: use Leave");
  }
  Known* known = Find(name);
  if (listed) {
    if (known != nullptr && known->lasting()) return 0;
    known = FindOrAdd(name);
    if (known == nullptr) {
      return absl::ResourceExhaustedError(
          absl::StrCat("too many members: the limit max_members is ", options_.max_members));
    }
  } else {
    if (known == nullptr) return absl::NotFoundError(absl::StrCat(name, " is not a member"));
    if (known->removed()) return 0;
    if (known->seed) {
      return absl::FailedPreconditionError(
          absl::StrCat(name, " is a configured member and can't be removed at run time"));
    }
  }
  // The next odd version, or the next even one.
  known->listed += known->listed % 2 == (listed ? 1 : 0) ? 2 : 1;
  if (!listed && known->alive()) Judge(*known, kDownStanding);
  ++view_number_;
  return Make({.member = name, .kind = Fact::kListed, .version = known->listed});
}

uint64_t Roster::Leave() {
  if (options_.client || left_) return 0;
  left_ = true;
  facts_.Forget(options_.self);
  ++view_number_;
  ++values_number_;
  return Make({.member = options_.self,
               .kind = Fact::kStanding,
               .incarnation = own_.incarnation,
               .version = kDownStanding});
}

void Roster::SetOthers(std::vector<Member> members) {
  others_.clear();
  for (auto& [name, known] : known_) known.elsewhere = false;
  own_elsewhere_ = false;
  for (Member& member : members) {
    const bool there = member.state != MemberState::kDown;
    if (member.name == options_.self) {
      own_elsewhere_ = there && member.state != MemberState::kJoining;
      continue;
    }
    std::string name = member.name;
    if (Known* const known = there ? FindOrAdd(name) : nullptr) known->elsewhere = true;
    others_.insert_or_assign(std::move(name), std::move(member));
  }
  ++view_number_;
}

}  // namespace grid::internal
