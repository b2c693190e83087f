#include "tools/gridctl/bench_payload.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "serialization/codec.h"
#include "serialization/messagepack.h"
#include "tools/common/any_message.h"
#include "tools/gridctl/offered.h"

namespace grid::tools {
namespace {

constexpr const char* kNumber = "{n}";

bool HasNumber(const std::string& text) { return text.find(kNumber) != std::string::npos; }

std::string WithNumber(const std::string& text, uint64_t number) {
  return absl::StrReplaceAll(text, {{kNumber, absl::StrCat(number)}});
}

absl::StatusOr<std::string> PackedJson(const std::string& text) {
  const absl::StatusOr<std::optional<AnyMessage>> message = TypedPayload(text);
  if (!message.ok()) return message.status();
  Buffer packed;
  if (absl::Status status = Encode(*message, packed); !status.ok()) return status;
  return std::string(AsText(packed.view()));
}

}  // namespace

BenchPayload::BenchPayload(std::vector<std::string> texts, bool templates)
    : texts_(std::move(texts)),
      numbered_(templates && std::any_of(texts_.begin(), texts_.end(), HasNumber)) {}

bool BenchPayload::LooksLikeJson() const {
  return std::all_of(texts_.begin(), texts_.end(), BeginsLikeJson);
}

absl::Status BenchPayload::PackJson() {
  for (std::string& text : texts_) {
    absl::StatusOr<std::string> packed = PackedJson(numbered_ ? WithNumber(text, 0) : text);
    if (!packed.ok()) return packed.status();
    if (!numbered_) text = *std::move(packed);
  }
  pack_each_ = numbered_;
  return absl::OkStatus();
}

std::string_view BenchPayload::Next(std::string* room) const {
  if (texts_.size() == 1 && !numbered_) return texts_[0];
  const uint64_t number = next_.fetch_add(1, std::memory_order_relaxed);
  const std::string& text = texts_[number % texts_.size()];
  if (!numbered_) return text;
  *room = WithNumber(text, number);
  if (pack_each_) *room = PackedJson(*room).value_or(*room);
  return *room;
}

}  // namespace grid::tools
