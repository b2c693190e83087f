#include "bench/cluster/group_streams.h"

#include <algorithm>
#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <cstddef>
#include <cstdlib>
#include <optional>
#include <random>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "bench/cluster/throw_if_error.h"
#include "grid/peer_group.h"
#include "grid/sleep.h"
#include "grid/testing/cluster.h"
#include "grid/with_timeout.h"
#include "handlers/stream_handler.h"

namespace grid::bench {
namespace {

// Its payload is the index of the job.
using JobHandler = StreamHandler<uint64_t, NoPayload, int>;
constexpr JobHandler kGroupJob{HandlerId{1}};
constexpr int kDownloadParts = 3;
constexpr int kSamplesInPeriod = 25;

template <typename To = Duration>
To FromSeconds(double seconds) {
  return std::chrono::ceil<To>(std::chrono::duration<double>(seconds));
}

struct StreamPlan {
  struct Fault {
    absl::Status error() const { return {static_cast<absl::StatusCode>(code), kind}; }

    std::string kind;
    int replica = 0, code = 0;
    double begin = 0, end = 0, amount = 0;
  };
  struct Job {
    double work = 0;
    bool exists = true;
    int reads = 0;  // after so many messages the caller drops the stream
    unsigned view = 0;
  };
  struct Caller {
    double begin = 0, pause = 0;
    std::vector<size_t> jobs;
  };

  explicit StreamPlan(std::istream& in) {
    in >> style >> routing >> replicas >> places >> timeout >> is_deadline >> attempts >> end >>
        periods;
    for (std::string verb; in >> verb;) {
      if (verb == "fault") {
        Fault& fault = faults.emplace_back();
        in >> fault.kind >> fault.replica >> fault.begin >> fault.end >> fault.amount >> fault.code;
      } else if (verb == "caller") {
        Caller& caller = callers.emplace_back();
        in >> caller.begin >> caller.pause;
      } else if (verb == "job" && !callers.empty()) {
        callers.back().jobs.push_back(jobs.size());
        Job& job = jobs.emplace_back();
        in >> job.work >> job.exists >> job.reads >> job.view;
      } else {
        throw std::invalid_argument("unknown step: " + verb);
      }
    }
    if (!in.eof()) throw std::invalid_argument("the plan has an invalid number");
  }

  // The earliest such fault that overlaps the times; null if there is none.
  const Fault* Find(std::string_view kind, int replica, double from, double to) const {
    const Fault* found = nullptr;
    for (const Fault& fault : faults) {
      if (fault.kind == kind && fault.replica == replica && fault.begin <= to && from < fault.end &&
          (found == nullptr || fault.begin < found->begin))
        found = &fault;
    }
    return found;
  }

  std::string style, routing;
  int replicas = 0, places = 0, attempts = 0, periods = 0;
  double timeout = 0, end = 0;
  bool is_deadline = false;  // otherwise the timeout limits each read
  std::vector<Fault> faults;
  std::vector<Job> jobs;
  std::vector<Caller> callers;
};

// The node after the replicas is their client.
class GroupStreams {
 public:
  GroupStreams(uint64_t seed, StreamPlan plan)
      : plan_(std::move(plan)),
        routing_(Routing::Parse(absl::StrCat("one(", plan_.routing, ")")).value()),
        luck_(seed),
        open_(plan_.replicas),
        draining_(plan_.replicas),
        cluster_({.nodes = plan_.replicas + 1,
                  .seed = seed,
                  .network = {.min_latency = std::chrono::microseconds(100),
                              .max_latency = std::chrono::microseconds(400)},
                  .add_peers = false,
                  .clients = {plan_.replicas},
                  .setup = [this](int node, Manager& manager) { Register(node, manager); }}) {
    std::vector<std::string> hosts;
    for (int node = 0; node <= plan_.replicas; ++node) {
      ThrowIfError(cluster_.Start(node));
      if (node < plan_.replicas) hosts.push_back(cluster_.name(node));
    }
    group_ = PeerGroup::Of(cluster_.manager(plan_.replicas), hosts).value();
    cluster_.RunFor(std::chrono::seconds(1));
    zero_ = cluster_.Now();
  }

  void Run(std::ostream& out) {
    for (const StreamPlan::Caller& caller : plan_.callers) cluster_.Spawn(RunCaller(caller));
    std::vector<std::string> periods;
    for (int period = 0; period < plan_.periods; ++period) {
      std::vector<double> mean_open(open_.size());
      for (int sample = 0; sample < kSamplesInPeriod; ++sample) {
        cluster_.RunFor(FromSeconds(plan_.end / plan_.periods / kSamplesInPeriod));
        for (int replica = 0; replica < plan_.replicas; ++replica) {
          StopOrStart(replica);
          mean_open[replica] += static_cast<double>(open_[replica]) / kSamplesInPeriod;
        }
      }
      periods.push_back(absl::StrCat("[", absl::StrJoin(mean_open, ","), "]"));
    }
    // Await the last downloads, or a library that delays them would look quick.
    if (plan_.style == "download") {
      cluster_.RunUntil([this] { return succeeded_ + failed_ == begun_; },
                        FromSeconds(plan_.attempts * (kDownloadParts + 1) * plan_.timeout));
    }
    out << "{\"jobs\": " << begun_ << ", \"failed\": " << failed_
        << ", \"mean_seconds\": " << seconds_ / std::max(succeeded_, 1) << ", \"open\": ["
        << absl::StrJoin(periods, ",") << "]}" << std::endl;
  }

 private:
  double Now() const { return std::chrono::duration<double>(cluster_.Now() - zero_).count(); }
  const StreamPlan::Fault* Active(std::string_view kind, int replica) const {
    return plan_.Find(kind, replica, Now(), Now());
  }

  void Register(int node, Manager& manager) {
    if (node == plan_.replicas) return;
    RegisterOptions options;
    if (const auto* limit = plan_.Find("limit", node, 0, plan_.end))
      options.limits = {.max_concurrent = static_cast<uint32_t>(limit->amount), .max_queued = 0};
    const auto serve = [this, node](const uint64_t& job, JobHandler::HandlerStream& stream,
                                    RequestContext&) {
      return Serve(node, plan_.jobs.at(job), stream);
    };
    ThrowIfError(kGroupJob.Register(manager, serve, options));
  }

  void StopOrStart(int replica) {
    const bool crashed = Active("crash", replica) != nullptr;
    const auto* drain = Active("drain", replica);
    if (cluster_.running(replica)) {
      if (crashed || (draining_[replica] && drain == nullptr)) {
        cluster_.Kill(replica);
        draining_[replica] = false;
      } else if (drain != nullptr && !draining_[replica]) {
        const auto limit = FromSeconds<std::chrono::milliseconds>((drain->end - drain->begin) / 2);
        cluster_.manager(replica).Drain(limit, [] {});
        draining_[replica] = true;
      }
    }
    if (!cluster_.running(replica) && !crashed && drain == nullptr)
      ThrowIfError(cluster_.Start(replica));
  }

  absl::Status Admit(int replica) {
    if (const auto* limit = Active("own-limit", replica); limit && open_[replica] >= limit->amount)
      return absl::ResourceExhaustedError("too many streams");
    return DrawError("errors", replica);
  }

  absl::Status DrawError(std::string_view kind, int replica) {
    const auto* errors = Active(kind, replica);
    return errors != nullptr && std::bernoulli_distribution(errors->amount)(luck_)
               ? errors->error()
               : absl::OkStatus();
  }

  // A download shares its replica's places with the other open ones.
  asio::awaitable<absl::Status> Work(int replica, double seconds) {
    if (plan_.style == "download") {
      seconds *= std::max(1.0, static_cast<double>(open_[replica]) / plan_.places);
      if (const auto* slow = Active("slow", replica)) seconds *= slow->amount;
    }
    if (const auto* hang = Active("hang", replica)) seconds += hang->end - Now();
    const auto* cut = plan_.Find("cut", replica, Now(), Now() + seconds);
    const Duration time = FromSeconds(cut != nullptr ? cut->end - Now() : seconds);
    const absl::Status slept = co_await Sleep(time);
    if (slept.ok() && cut != nullptr) co_return cut->error();
    co_return slept;
  }

  asio::awaitable<absl::Status> Serve(int replica, StreamPlan::Job job,
                                      JobHandler::HandlerStream& stream) {
    absl::Status status = Admit(replica);
    if (!status.ok()) co_return status;
    if (!job.exists || Active("empty", replica) != nullptr)
      co_return absl::NotFoundError("no such object");
    ++open_[replica];
    const absl::Cleanup close = [this, replica] { --open_[replica]; };
    // The work before each message. A watch begins with the present state.
    std::vector<double> parts(1, job.work);
    if (plan_.style == "download") parts.assign(kDownloadParts, job.work / kDownloadParts);
    if (plan_.style == "watch") parts.insert(parts.begin(), 0);
    for (const double part : parts) {
      status = co_await Work(replica, part);
      if (status.ok()) status = co_await stream.Write(0);
      if (!status.ok()) co_return status;
    }
    co_return DrawError("late-errors", replica);
  }

  AnyPeer TargetOf(const StreamPlan::Job& job) const {
    if (job.view == 0) return group_->Any(routing_);
    std::vector<std::string> hosts;
    for (int replica = 0; replica < plan_.replicas; ++replica) {
      if ((job.view >> replica & 1) != 0) hosts.push_back(cluster_.name(replica));
    }
    return group_->View(hosts).value().Any(routing_);
  }

  // Whether the caller gets the result that a healthy replica would give.
  asio::awaitable<bool> Attempt(uint64_t index) {
    const StreamPlan::Job& job = plan_.jobs[index];
    OpenOptions options;
    if (plan_.is_deadline) options.timeout = FromSeconds<std::chrono::milliseconds>(plan_.timeout);
    auto stream = kGroupJob.Open(TargetOf(job), index, options);
    if (!stream.ok()) co_return false;
    for (int read = 0; read < job.reads; ++read) {
      const bool limited = !plan_.is_deadline && (plan_.style != "watch" || read == 0);
      auto reading = stream->Read();
      if (limited) reading = WithTimeout(FromSeconds(plan_.timeout), std::move(reading));
      const auto message = co_await std::move(reading);
      if (absl::IsNotFound(message.status())) co_return !job.exists;
      if (absl::IsDeadlineExceeded(message.status()))
        co_return plan_.style == "poll" && job.work > plan_.timeout;
      if (!message.ok()) co_return false;
      if (!message->has_value()) break;
    }
    co_return true;
  }

  asio::awaitable<void> RunCaller(const StreamPlan::Caller& caller) {
    double pause = caller.begin;
    for (const size_t job : caller.jobs) {
      const absl::Status slept = co_await Sleep(FromSeconds(std::exchange(pause, caller.pause)));
      const double began = Now();
      if (!slept.ok() || began >= plan_.end) break;
      ++begun_;
      bool ok = false;
      for (int attempt = 0; attempt < plan_.attempts && !ok; ++attempt) ok = co_await Attempt(job);
      ++(ok ? succeeded_ : failed_);
      if (ok) seconds_ += Now() - began;
    }
  }

  const StreamPlan plan_;
  const Routing routing_;
  std::mt19937_64 luck_;
  std::vector<int> open_;  // streams of each replica
  std::vector<bool> draining_;
  int begun_ = 0, succeeded_ = 0, failed_ = 0;
  double seconds_ = 0;  // of the jobs that have succeeded
  TimePoint zero_;
  testing::Cluster cluster_;
  std::optional<PeerGroup> group_;
};

}  // namespace

void RunGroupStreams(uint64_t seed, std::istream& plan, std::ostream& out) {
  GroupStreams streams(seed, StreamPlan(plan));
  streams.Run(out);
  std::_Exit(0);  // The callers of open streams would try again while the cluster stops.
}

}  // namespace grid::bench
