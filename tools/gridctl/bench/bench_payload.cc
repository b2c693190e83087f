#include "tools/gridctl/bench/bench_payload.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "serialization/codec.h"
#include "serialization/messagepack.h"

namespace grid::tools {
namespace {

constexpr const char* kNumber = "{n}";

bool HasNumber(const std::string& text) { return text.contains(kNumber); }

std::string WithNumber(const std::string& text, uint64_t number) {
  return absl::StrReplaceAll(text, {{kNumber, absl::StrCat(number)}});
}

}  // namespace

BenchPayload::BenchPayload(std::vector<std::string> texts, bool templates)
    : texts_(std::move(texts)),
      numbered_(templates && std::any_of(texts_.begin(), texts_.end(), HasNumber)) {}

absl::Status BenchPayload::PackJson(TypedPayloads payloads) {
  bool converts = false;
  for (std::string& text : texts_) {
    const TypedPayloads::Converted converted =
        payloads.ConvertRequest(numbered_ ? WithNumber(text, 0) : text);
    if (!converted.ok()) return internal::PayloadError("--payload", converted.status());
    if (!converted->has_value()) continue;
    converts = true;
    if (!numbered_) text = AsText((*converted)->view());
  }
  if (numbered_ && converts) pack_each_ = std::move(payloads);
  return absl::OkStatus();
}

std::string_view BenchPayload::Next(std::string* room) const {
  if (texts_.size() == 1 && !numbered_) return texts_[0];
  const uint64_t number = next_.fetch_add(1, std::memory_order_relaxed);
  const std::string& text = texts_[number % texts_.size()];
  if (!numbered_) return text;
  *room = WithNumber(text, number);
  if (!pack_each_.has_value()) return *room;
  const TypedPayloads::Converted converted = pack_each_->ConvertRequest(*room);
  if (converted.ok() && converted->has_value()) *room = AsText((*converted)->view());
  return *room;
}

}  // namespace grid::tools
