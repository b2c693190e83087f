#include "grid/admin/report/span_output.h"

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstdlib>
#include <deque>
#include <fstream>
#include <iterator>
#include <mutex>
#include <optional>
#include <random>
#include <string_view>
#include <thread>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "grid/admin/report/json_text.h"
#include "grid/admin/report/otlp.h"
#include "grid/base/host_url.h"
#include "grid/base/log_limit.h"
#include "grid/base/text.h"
#include "grid/loop/io_strand.h"
#include "grid/transport/http_client.h"
#include "handlers/internal/resources.h"
#include "handlers/internal/steady_condition.h"
#include "handlers/retry.h"

namespace grid::admin {
namespace {

using internal::TracedCall;

class SpanEncoder {
 public:
  SpanEncoder() {
    const char* const service = std::getenv("OTEL_SERVICE_NAME");
    if (service != nullptr && *service != '\0') service_ = service;
  }
  std::string Encode(const std::vector<TracedCall>& calls) {
    return SerializeJson(OtlpSpans(calls, service_, [this] { return random_(); }));
  }

 private:
  std::string service_ = "grid";
  std::mt19937_64 random_{std::random_device()()};
};

class SpanFile final : public SpanOutput {
 public:
  explicit SpanFile(const std::string& path) : path_(path), file_(path, std::ios::app) {}

  absl::Status status() const {
    if (file_) return absl::OkStatus();
    return absl::UnavailableError(absl::StrCat("can't write to ", path_));
  }
  absl::Status Write(const std::vector<TracedCall>& calls) override {
    file_ << encoder_.Encode(calls) << std::endl;
    return status();
  }

 private:
  const std::string path_;
  std::ofstream file_;
  SpanEncoder encoder_;
};

// Sends from a thread of its own, so that the trace is read on while the collector is busy.
class SpanCollector final : public SpanOutput {
 public:
  SpanCollector(std::string origin, std::string target, Options options)
      : options_(std::move(options)), origin_(std::move(origin)), target_(std::move(target)) {}
  ~SpanCollector() override { End(Phase::kAbandoned); }

  absl::Status Start() {
    auto client = MakeHttpClient(io_, RealClock(), TlsOptions());
    if (!client.ok()) return client.status();
    client_ = *std::move(client);
    return internal::CreateThreads(
        [this] { sender_ = internal::NamedThread("grid-spans", [this] { SendAll(); }); });
  }

  absl::Status Write(const std::vector<TracedCall>& calls) override {
    std::lock_guard lock(mutex_);
    const size_t taken = std::min(calls.size(), kMaxQueued - queue_.size());
    std::copy_n(calls.begin(), taken, std::back_inserter(queue_));
    dropped_ += calls.size() - taken;
    changed_.notify_one();
    return failure_;
  }

  absl::Status Finish() override {
    End(Phase::kFinishing);
    const uint64_t lost = lost_ + dropped_ + queue_.size();
    if (options_.best_effort && lost > 0) {
      options_.warn(
          absl::StrCat("the export to ", origin_, " has ended; spans lost in all: ", lost));
    }
    return failure_;
  }

 private:
  enum class Phase { kRunning, kFinishing, kAbandoned };

  static constexpr size_t kMaxQueued = 20'000;
  static constexpr size_t kMaxBatch = 2'000;
  static constexpr size_t kMaxBodyBytes = 1'000'000;  // nginx refuses more than 1 MiB by default
  static constexpr size_t kMaxResponseBytes = 64 << 10;
  static constexpr std::chrono::seconds kRequestTimeout{10};
  // Of one batch. It is the default of OpenTelemetry's collector for its own exports.
  static constexpr std::chrono::seconds kMaxRetryTime{300};
  // With best_effort, no request begins later than this after Finish.
  static constexpr std::chrono::seconds kMaxFinishTime{2};
  static constexpr BackOff kBackOff{.first = std::chrono::milliseconds(500),
                                    .most = std::chrono::seconds(30)};

  void End(Phase phase) {
    if (!sender_.joinable()) return;
    {
      std::lock_guard lock(mutex_);
      phase_ = phase;
      ended_at_ = RealClock()->Now();
    }
    changed_.notify_one();
    sender_.join();
  }

  void SendAll() {
    IoStrand::Of(io_).DriveByThisThread();
    std::unique_lock lock(mutex_);
    while (failure_.ok()) {
      changed_.wait(lock, [this] { return !queue_.empty() || phase_ != Phase::kRunning; });
      if (queue_.empty() || phase_ == Phase::kAbandoned) return;
      if (options_.best_effort && phase_ == Phase::kFinishing &&
          RealClock()->Now() > ended_at_ + kMaxFinishTime) {
        return Warn("stop", "is too slow to take the last spans");
      }
      std::vector<TracedCall> batch(
          queue_.begin(),
          queue_.begin() + static_cast<std::ptrdiff_t>(std::min(queue_.size(), batch_spans_)));
      const size_t dropped = std::exchange(dropped_, 0);
      lock.unlock();
      if (dropped > 0) {
        lost_ += dropped;
        Warn("queue", absl::StrCat("is too slow: ", dropped, " spans were dropped, because ",
                                   kMaxQueued, " were waiting"));
      }
      // Encoded once, so that a repeated batch has the same span ids.
      const std::string body = EncodeWhatFits(batch);
      lock.lock();
      queue_.erase(queue_.begin(), queue_.begin() + std::ssize(batch));
      lock.unlock();
      absl::Status sent = Send(body);
      if (!sent.ok()) {
        lost_ += batch.size();
        // At once: the next Write, which returns the error, may be far off.
        if (!absl::IsCancelled(sent)) Warn("refusal", std::string(sent.message()));
        sent = absl::UnavailableError("the export has failed");
      }
      lock.lock();
      if (!options_.best_effort || phase_ != Phase::kRunning) failure_ = std::move(sent);
    }
  }

  // Shortens `batch` until its body fits, or to one span. Sizes the next batch to nearly fill a body.
  std::string EncodeWhatFits(std::vector<TracedCall>& batch) {
    for (;;) {
      std::string body = encoder_.Encode(batch);
      batch_spans_ =
          std::clamp<size_t>(batch.size() * (kMaxBodyBytes * 98 / 100) / body.size(), 1, kMaxBatch);
      if (body.size() < kMaxBodyBytes || batch.size() == 1) return body;
      batch.resize(batch_spans_);
    }
  }

  absl::Status Send(const std::string& body) {
    const TimePoint give_up = RealClock()->Now() + kMaxRetryTime;
    for (uint32_t attempt = 2;; ++attempt) {
      const CollectorVerdict verdict = Post(body);
      if (verdict.kind == CollectorVerdict::Kind::kAccepted) {
        lost_ += verdict.rejected;
        if (!verdict.text.empty()) Warn("partial success", verdict.text);
        return absl::OkStatus();
      }
      const std::chrono::milliseconds pause = std::max<std::chrono::milliseconds>(
          verdict.retry_after, kBackOff.Pause(attempt, std::uniform_real_distribution()(random_)));
      if (verdict.kind == CollectorVerdict::Kind::kRefused ||
          RealClock()->Now() + pause > give_up) {
        return absl::UnavailableError(verdict.text);
      }
      Warn("retry", absl::StrCat(verdict.text, "; retrying in ", pause.count(), " ms"));
      std::unique_lock lock(mutex_);
      const auto gives_up = [this] {
        return phase_ == Phase::kAbandoned || (options_.best_effort && phase_ == Phase::kFinishing);
      };
      if (changed_.wait_for(lock, pause, gives_up)) return absl::CancelledError();
    }
  }

  CollectorVerdict Post(const std::string& body) {
    std::string retry_after, response;
    std::optional<absl::StatusOr<int>> code;
    const auto on_field = [&](std::string_view name, std::string_view value) {
      if (absl::EqualsIgnoreCase(internal::Piece(name), "Retry-After")) retry_after = value;
    };
    const auto exchange = client_->Post(
        {.origin = origin_,
         .target = target_,
         .body = body,
         .limit = kRequestTimeout,
         .on_field = on_field},
        [&](std::string_view part) {
          response += part.substr(0, kMaxResponseBytes - response.size());
        },
        [&](absl::StatusOr<int> answer) { code = std::move(answer); });
    io_.restart();
    while (!code.has_value() && io_.run_one() > 0) {
    }
    const absl::StatusOr<int> result =
        code.value_or(absl::InternalError("the request did not end"));
    if (result.ok())
      return ReadCollectorResponse(*result, retry_after, response, RealClock()->WallNow());
    const bool passing =
        absl::IsUnavailable(result.status()) || absl::IsDeadlineExceeded(result.status());
    return {passing ? CollectorVerdict::Kind::kRetry : CollectorVerdict::Kind::kRefused,
            absl::StrCat("did not answer: ", result.status().message())};
  }

  void Warn(std::string_view kind, std::string what) {
    if (options_.best_effort) {
      if (!warnings_.Due(kind, RealClock()->Now())) return;
      if (lost_ > 0) absl::StrAppend(&what, "; spans lost so far: ", lost_);
    }
    options_.warn(absl::StrCat(origin_, " ", what));
  }

  const Options options_;
  const std::string origin_;
  const std::string target_;  // in no message, because its query may have a key

  std::mutex mutex_;
  internal::SteadyCondition changed_;
  std::deque<TracedCall> queue_;
  size_t dropped_ = 0;  // for lack of room, and not yet in lost_
  Phase phase_ = Phase::kRunning;
  TimePoint ended_at_;
  absl::Status failure_;

  // The sender's own.
  boost::asio::io_context io_;
  std::unique_ptr<HttpClient> client_;
  std::mt19937_64 random_{std::random_device()()};
  SpanEncoder encoder_;
  size_t batch_spans_ = kMaxBatch;
  LogLimit warnings_{std::chrono::minutes(1), /*most=*/8};
  uint64_t lost_ = 0;
  std::thread sender_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<SpanOutput>> SpanOutput::Open(const std::string& to,
                                                             Options options) {
  if (!to.contains("://")) {
    auto file = std::make_unique<SpanFile>(to);
    if (!file->status().ok()) return file->status();
    if (to.contains(':') && ParseHostUrl("http://" + to).ok()) {
      options.warn(
          absl::StrCat("writing spans to a file named ", to, "; for a collector, use http://", to));
    }
    return file;
  }
  const size_t path = std::min(to.find('/', to.find("://") + 3), to.size());
  const std::string origin = to.substr(0, path);
  // The parser's error would quote a password.
  if (!ParseHostUrl(origin).ok()) {
    return absl::InvalidArgumentError(
        "expected a file, or http(s)://HOST:PORT[/PATH] without a user or password");
  }
  auto collector = std::make_unique<SpanCollector>(
      origin, to.size() - path > 1 ? to.substr(path) : "/v1/traces", std::move(options));
  if (absl::Status started = collector->Start(); !started.ok()) return started;
  return collector;
}

}  // namespace grid::admin
