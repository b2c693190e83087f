#include "grid/directory/call_policy.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/text_cursor.h"

namespace grid {
namespace {

using internal::DurationText;
using internal::TextCursor;
using std::chrono::milliseconds;

constexpr milliseconds kLongest{UINT32_MAX};
constexpr std::pair<Delivery, bool CallPolicy::*> kRetries[] = {
    {Delivery::kNotSent, &CallPolicy::retry_not_sent},
    {Delivery::kRejected, &CallPolicy::retry_rejected},
    {Delivery::kMaybeExecuted, &CallPolicy::retry_maybe_executed},
    {Delivery::kExecuted, &CallPolicy::retry_executed}};
constexpr Acknowledgement kLevels[] = {Acknowledgement::kAccepted, Acknowledgement::kDelivered,
                                       Acknowledgement::kProcessed};

absl::Status OutOfRange(const char* field, const std::string& range) {
  return absl::InvalidArgumentError(absl::StrCat("CallPolicy::", field, " must be ", range));
}

absl::Status ReadMillis(TextCursor& cursor, milliseconds& field) {
  const absl::StatusOr<milliseconds> value = cursor.Millis();
  if (!value.ok()) return value.status();
  field = *value;
  return absl::OkStatus();
}

absl::Status ReadNumber(TextCursor& cursor, uint32_t& field) {
  const absl::StatusOr<uint64_t> value = cursor.Number(UINT32_MAX);
  if (!value.ok()) return value.status();
  field = static_cast<uint32_t>(*value);
  return absl::OkStatus();
}

// "50ms*2..1s".
absl::Status ReadBackOff(TextCursor& cursor, BackOff& back_off) {
  absl::Status status = ReadMillis(cursor, back_off.first);
  if (status.ok()) status = cursor.Expect("*");
  if (status.ok()) status = ReadNumber(cursor, back_off.factor);
  if (status.ok()) status = cursor.Expect("..");
  if (status.ok()) status = ReadMillis(cursor, back_off.most);
  return status;
}

// "not-sent,rejected", in the order of the classes; "none".
absl::Status ReadRetry(TextCursor& cursor, CallPolicy& policy) {
  for (const auto& [delivery, field] : kRetries) policy.*field = false;
  if (cursor.Skip("none")) return absl::OkStatus();
  bool first = true;
  for (const auto& [delivery, field] : kRetries) {
    const std::string name(DeliveryName(delivery));
    if (!cursor.Skip(first ? name : absl::StrCat(",", name))) continue;
    policy.*field = true;
    first = false;
  }
  if (!first) return absl::OkStatus();
  return cursor.Refuse(
      "expected none, or some of not-sent,rejected,maybe-executed,executed in this order");
}

absl::Status ReadAcknowledgement(TextCursor& cursor, Acknowledgement& field) {
  for (const Acknowledgement level : kLevels) {
    if (!cursor.Skip(AcknowledgementName(level))) continue;
    field = level;
    return absl::OkStatus();
  }
  return cursor.Refuse("expected accepted, delivered or processed");
}

// "off", or a duration.
absl::Status ReadOptional(TextCursor& cursor, milliseconds& field) {
  field = milliseconds(0);
  return cursor.Skip("off") ? absl::OkStatus() : ReadMillis(cursor, field);
}

absl::Status ReadSwitch(TextCursor& cursor, bool& field) {
  field = cursor.Skip("on");
  return field || cursor.Skip("off") ? absl::OkStatus() : cursor.Refuse("expected on or off");
}

std::string OptionalText(milliseconds value) {
  return value.count() == 0 ? "off" : DurationText(value);
}

absl::Status ReadJitter(TextCursor& cursor, CallPolicy& policy) {
  const absl::Status status = ReadNumber(cursor, policy.back_off.jitter_percent);
  return status.ok() ? cursor.Expect("%") : status;
}

struct Field {
  std::string_view key;
  absl::Status (*read)(TextCursor& cursor, CallPolicy& policy);
};
constexpr Field kFields[] = {
    {"deadline=", [](auto& cursor, auto& policy) { return ReadMillis(cursor, policy.deadline); }},
    {"attempts=", [](auto& cursor, auto& policy) { return ReadNumber(cursor, policy.attempts); }},
    {"backoff=", [](auto& cursor, auto& policy) { return ReadBackOff(cursor, policy.back_off); }},
    {"jitter=", ReadJitter},
    {"retry=", ReadRetry},
    {"dedup=", [](auto& cursor, auto& policy) { return ReadOptional(cursor, policy.deduplicate); }},
    {"ack=",
     [](auto& cursor, auto& policy) { return ReadAcknowledgement(cursor, policy.acknowledge); }},
    {"handover=",
     [](auto& cursor, auto& policy) { return ReadOptional(cursor, policy.hand_over); }},
    {"wait=",
     [](auto& cursor, auto& policy) { return ReadSwitch(cursor, policy.wait_for_holder); }},
};

}  // namespace

std::string_view AcknowledgementName(Acknowledgement level) {
  switch (level) {
    case Acknowledgement::kAccepted:
      return "accepted";
    case Acknowledgement::kDelivered:
      return "delivered";
    case Acknowledgement::kProcessed:
      break;
  }
  return "processed";
}

bool CallPolicy::Retries(Delivery delivery) const {
  for (const auto& [of, field] : kRetries) {
    if (of == delivery) return this->*field;
  }
  return false;
}

absl::Status CallPolicy::Check() const {
  if (deadline < milliseconds(1) || deadline > kLongest) {
    return OutOfRange("deadline", "1 ms to 49 days");
  }
  if (attempts < 1 || attempts > 1000) return OutOfRange("attempts", "1 to 1000");
  if (back_off.first < milliseconds(0) || back_off.first > kLongest) {
    return OutOfRange("back_off.first", "0 to 49 days");
  }
  if (back_off.factor < 1 || back_off.factor > 100) {
    return OutOfRange("back_off.factor", "1 to 100");
  }
  if (back_off.most < back_off.first || back_off.most > kLongest) {
    return OutOfRange("back_off.most", "back_off.first to 49 days");
  }
  if (back_off.jitter_percent > 100) return OutOfRange("back_off.jitter_percent", "0 to 100");
  if (deduplicate < milliseconds(0) || deduplicate > kLongest) {
    return OutOfRange("deduplicate", "0 to 49 days");
  }
  if (hand_over < milliseconds(0) || hand_over > kLongest) {
    return OutOfRange("hand_over", "0 to 49 days");
  }
  return absl::OkStatus();
}

std::string CallPolicy::ToString() const {
  std::string retry;
  for (const auto& [delivery, field] : kRetries) {
    if (!(this->*field)) continue;
    absl::StrAppend(&retry, retry.empty() ? "" : ",", std::string(DeliveryName(delivery)));
  }
  return absl::StrCat(
      "deadline=", DurationText(deadline), " attempts=", attempts,
      " backoff=", DurationText(back_off.first), "*", back_off.factor, "..",
      DurationText(back_off.most), " jitter=", back_off.jitter_percent,
      "% retry=", retry.empty() ? "none" : retry, " dedup=", OptionalText(deduplicate),
      " ack=", std::string(AcknowledgementName(acknowledge)), " handover=", OptionalText(hand_over),
      " wait=", wait_for_holder ? "on" : "off");
}

absl::StatusOr<CallPolicy> CallPolicy::Parse(std::string_view text) {
  TextCursor cursor("call policy", text);
  CallPolicy policy;
  size_t next = 0;  // fields come in their order, each once
  while (!cursor.done()) {
    if (cursor.position() > 0) {
      if (absl::Status status = cursor.Expect(" "); !status.ok()) return status;
    }
    while (next < std::size(kFields) && !cursor.Skip(kFields[next].key)) ++next;
    if (next == std::size(kFields)) {
      return cursor.Refuse(
          "expected one of deadline= attempts= backoff= jitter= retry= dedup= ack= handover= "
          "wait=, "
          "in this order");
    }
    if (absl::Status status = kFields[next++].read(cursor, policy); !status.ok()) return status;
  }
  if (absl::Status status = policy.Check(); !status.ok()) return status;
  return policy;
}

}  // namespace grid
