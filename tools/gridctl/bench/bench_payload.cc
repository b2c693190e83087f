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

bool HasNumber(const std::string& text) { return text.find(kNumber) != std::string::npos; }

std::string WithNumber(const std::string& text, uint64_t number) {
  return absl::StrReplaceAll(text, {{kNumber, absl::StrCat(number)}});
}

absl::StatusOr<std::string> PackedJson(const TypedPayloads& payloads, const std::string& text) {
  const absl::StatusOr<Buffer> packed = payloads.EncodeRequest(text);
  if (!packed.ok()) return internal::PayloadError("--payload", packed.status());
  return std::string(AsText(packed->view()));
}

}  // namespace

BenchPayload::BenchPayload(std::vector<std::string> texts, bool templates)
    : texts_(std::move(texts)),
      numbered_(templates && std::any_of(texts_.begin(), texts_.end(), HasNumber)) {}

absl::Status BenchPayload::PackJson(TypedPayloads payloads) {
  for (const std::string& text : texts_) {
    const absl::StatusOr<bool> converts = payloads.ConvertsRequest(WithNumber(text, 0));
    if (!converts.ok()) return internal::PayloadError("--payload", converts.status());
    if (!*converts) return absl::OkStatus();
  }
  for (std::string& text : texts_) {
    absl::StatusOr<std::string> packed =
        PackedJson(payloads, numbered_ ? WithNumber(text, 0) : text);
    if (!packed.ok()) return packed.status();
    if (!numbered_) text = *std::move(packed);
  }
  if (numbered_) pack_each_ = std::move(payloads);
  return absl::OkStatus();
}

std::string_view BenchPayload::Next(std::string* room) const {
  if (texts_.size() == 1 && !numbered_) return texts_[0];
  const uint64_t number = next_.fetch_add(1, std::memory_order_relaxed);
  const std::string& text = texts_[number % texts_.size()];
  if (!numbered_) return text;
  *room = WithNumber(text, number);
  if (pack_each_.has_value()) *room = PackedJson(*pack_each_, *room).value_or(*room);
  return *room;
}

}  // namespace grid::tools
