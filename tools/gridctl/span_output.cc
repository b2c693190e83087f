#include "tools/gridctl/span_output.h"

#include <chrono>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "tools/common/json_text.h"
#include "tools/gridctl/otlp.h"

namespace grid::tools {
namespace {

constexpr std::chrono::seconds kPatience{10};
constexpr std::string_view kDefaultTarget = "/v1/traces";

}  // namespace

absl::StatusOr<std::unique_ptr<SpanOutput>> SpanOutput::Open(const std::string& to) {
  std::unique_ptr<SpanOutput> output(new SpanOutput());
  output->name_ = to;
  const size_t host = to.find("://");
  if (host == std::string::npos) {
    output->file_.open(to, std::ios::app);
    if (output->file_) return output;
    return absl::UnavailableError(absl::StrCat("--otlp: can't write to ", to));
  }
  const size_t path = to.find('/', host + 3);
  output->origin_ = to.substr(0, path);
  if (path != std::string::npos) output->target_ = to.substr(path);
  if (output->target_.size() < 2) output->target_ = kDefaultTarget;
  auto client = MakeHttpClient(output->io_, RealClock(), TlsOptions());
  if (!client.ok()) return client.status();
  output->client_ = *std::move(client);
  return output;
}

absl::Status SpanOutput::Write(const std::vector<internal::TracedCall>& calls) {
  std::string text = SerializeJson(OtlpSpans(calls, [this] { return random_(); }));
  if (client_ != nullptr) return Post(std::move(text));
  file_ << text << std::endl;
  return file_ ? absl::OkStatus() : absl::UnavailableError(absl::StrCat("can't write to ", name_));
}

absl::Status SpanOutput::Post(std::string body) {
  std::optional<absl::StatusOr<int>> code;
  const auto exchange = client_->Post(
      {.origin = origin_,
       .target = target_,
       .body = std::move(body),
       .fields = {{"Content-Type", "application/json"}},
       .limit = kPatience},
      [](std::string_view) {}, [&](absl::StatusOr<int> answer) { code = std::move(answer); });
  io_.restart();
  while (!code.has_value() && io_.run_one() > 0) {
  }
  if (!code.has_value()) return absl::InternalError("the HTTP request did not complete");
  if (!code->ok()) {
    return {code->status().code(), absl::StrCat(name_, ": ", code->status().message())};
  }
  if (**code / 100 == 2) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat(name_, " answered with ", **code));
}

}  // namespace grid::tools
