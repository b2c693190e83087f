// gridctl bench: what a handler achieves over one or more connections.
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grid/base/text_cursor.h"
#include "grid/base/text_file.h"
#include "tools/gridctl/bench/bench_link.h"
#include "tools/gridctl/bench/bench_run.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/offered.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

using std::chrono::milliseconds;

constexpr size_t kMaxBenchPayload = size_t{32} << 20;
// With a rate, so that those that are late hold up no others.
constexpr int kInflightWithRate = 1000;

struct BenchFlags {
  ClientFlags client;
  std::vector<std::string> also;  // further remotes
  int connections = 1;
  std::string mode = "echo";
  HandlerFlags handler;  // id 0: the mode's
  int inflight = 1;
  double rate = 0;  // 0: none
  bool retry = false;
  bool raw = false;
  size_t size = 512;
  std::optional<std::string> payload;
  std::string payload_file;
  std::string payload_lines;
  uint32_t capacity = 16;
  std::string duration;
  std::string warm_up;
  std::string save;
  bool csv = false;
  bool json = isatty(STDOUT_FILENO) == 0;
};

absl::StatusOr<std::shared_ptr<BenchPayload>> PayloadOf(const BenchFlags& flags) {
  if (flags.payload.has_value()) {
    return std::make_shared<BenchPayload>(std::vector{*flags.payload}, /*templates=*/true);
  }
  if (!flags.payload_file.empty()) {
    absl::StatusOr<std::string> content = internal::ReadFile(flags.payload_file, kMaxBenchPayload);
    if (!content.ok()) return content.status();
    return std::make_shared<BenchPayload>(std::vector{*std::move(content)}, /*templates=*/false);
  }
  if (flags.payload_lines.empty()) return std::make_shared<BenchPayload>(flags.size);
  const auto file = internal::ReadTextFile(flags.payload_lines, kMaxBenchPayload);
  if (!file.ok()) return file.status();
  std::vector<std::string> lines =
      absl::StrSplit(file->text, absl::ByAnyChar("\r\n"), absl::SkipEmpty());
  if (lines.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(flags.payload_lines, ": has no lines"));
  }
  return std::make_shared<BenchPayload>(std::move(lines), /*templates=*/true);
}

// Of each link.
BenchOptions LoopOptions(const BenchFlags& flags, std::shared_ptr<const BenchPayload> payload,
                         size_t links) {
  const int usual = flags.mode == "stream" ? 4 : flags.mode == "oneway" ? 9 : 78;
  return {.handler = flags.handler.id != 0 ? flags.handler.Id() : HandlerId{usual},
          .echoes = flags.handler.id == 0,
          .inflight = flags.inflight,
          .capacity = flags.capacity,
          .size = flags.size,
          .payload = std::move(payload),
          .rate = flags.rate / static_cast<double>(links),
          .retry = flags.retry};
}

std::unique_ptr<BenchLoop> MakeLoop(BenchLink& link, const BenchFlags& flags,
                                    const BenchOptions& options) {
  if (flags.mode == "stream") return MakeStreamLoop(link.peer(), options);
  if (flags.mode == "oneway") return MakeOneWayLoop(link.peer(), options);
  std::unique_ptr<const Requester> to;
  if (flags.handler.subroute.empty()) {
    to = std::make_unique<Connection>(link.peer());
  } else {
    to = std::make_unique<Subroute>(link.peer().Subroute(flags.handler.subroute));
  }
  return MakeEchoLoop(link.io(), std::move(to), options);
}

std::vector<std::string> Remotes(const BenchFlags& flags) {
  std::vector<std::string> remotes = flags.also;
  remotes.insert(remotes.begin(), flags.client.remote);
  return remotes;
}

// Each has a name of its own, since a node keeps one connection to a name.
absl::StatusOr<BenchLinks> ConnectAll(const BenchFlags& flags) try {
  BenchLinks links;
  for (const std::string& remote : Remotes(flags)) {
    for (int i = 0; i < flags.connections; ++i) {
      ClientFlags client = flags.client;
      client.remote = remote;
      if (!links.empty() && !client.node.local.empty()) {
        absl::StrAppend(&client.node.local, ".", links.size());
      }
      auto link = BenchLink::Connect(client);
      if (!link.ok()) return link.status();
      links.push_back(*std::move(link));
    }
  }
  return links;
} catch (const std::runtime_error& error) {
  return absl::ResourceExhaustedError(
      absl::StrCat("--connections: out of threads or file descriptors: ", error.what()));
}

std::string LoadText(const BenchFlags& flags, const BenchOptions& options, size_t links) {
  std::string text = absl::StrCat(flags.mode, " by handler ", options.handler.value());
  if (!flags.handler.name.empty())
    absl::StrAppend(&text, " ", internal::Quoted(flags.handler.name));
  if (links > 1) absl::StrAppend(&text, ", ", links, " connections");
  absl::StrAppend(&text, ", ", options.inflight, links > 1 ? " in flight on each" : " in flight");
  if (flags.mode != "oneway") {
    std::string room;
    absl::StrAppend(&text, ", ", options.payload->Next(&room).size(), " B");
  }
  if (flags.rate > 0) absl::StrAppend(&text, ", ", flags.rate, " calls/s requested");
  return text;
}

absl::Status CheckBench(const BenchFlags& flags) {
  const bool payload =
      flags.payload.has_value() || !flags.payload_file.empty() || !flags.payload_lines.empty();
  if (flags.mode != "echo" &&
      (flags.rate > 0 || flags.retry || payload || !flags.handler.subroute.empty())) {
    return absl::InvalidArgumentError(
        "--rate, --retry, --subroute and the payloads are for --mode echo");
  }
  if (flags.client.member && (flags.connections > 1 || !flags.also.empty())) {
    return absl::InvalidArgumentError(
        "--member has one connection; --connections and --also are for clients");
  }
  return absl::OkStatus();
}

// As `call` does.
absl::Status PackIfTyped(BenchPayload& payload, Client& client, const BenchFlags& flags) {
  const bool given =
      flags.payload.has_value() || !(flags.payload_file + flags.payload_lines).empty();
  if (!given) return absl::OkStatus();
  absl::StatusOr<TypedPayloads> payloads =
      AskPayloads(client, flags.client, flags.handler, {.raw = flags.raw});
  return payloads.ok() ? payload.PackJson(*std::move(payloads)) : payloads.status();
}

bool PrintMeasured(const BenchResult& result, const BenchFlags& flags) {
  if (flags.csv) return PrintText(ResultCsv(result));
  if (!flags.json) return PrintText(ResultText(result));
  return PrintJsonText(ResultJson(result));
}

int RunBench(BenchFlags& flags) {
  if (const absl::Status right = CheckBench(flags); !right.ok()) return Fail(right);
  auto payload = PayloadOf(flags);
  if (!payload.ok()) return Fail(payload.status());
  const absl::StatusOr<BenchLinks> links = ConnectAll(flags);
  if (!links.ok()) return Fail(links.status());
  const absl::Status found = ResolveHandler(links->front()->client(), flags.client, &flags.handler);
  if (!found.ok()) return Fail(found);
  const absl::Status packed = PackIfTyped(**payload, links->front()->client(), flags);
  if (!packed.ok()) return Fail(packed);
  const BenchOptions options = LoopOptions(flags, *std::move(payload), links->size());
  absl::StatusOr<BenchResult> result =
      MeasureLinks(*links, [&](BenchLink& link) { return MakeLoop(link, flags, options); },
                   {.warm_up = admin::DurationOr(flags.warm_up, milliseconds(500)),
                    .duration = admin::DurationOr(flags.duration, milliseconds(5000))});
  if (!result.ok()) return Fail(result.status());
  result->load = LoadText(flags, options, links->size());

  if (!PrintMeasured(*result, flags)) return CantWrite();
  if (!flags.save.empty()) {
    const absl::Status saved = WriteFile(flags.save, ResultFile(*result));
    if (!saved.ok()) return Fail(saved);
  }
  const BenchCounts& counts = result->counts;
  if (counts.errors == 0) return 0;
  return Fail(absl::UnknownError(
      absl::StrCat(counts.errors, " errors, the first: ", counts.first_error.message())));
}

void AddLoadOptions(CLI::App& command, BenchFlags* flags) {
  command.add_option("--also", flags->also, "an additional node to load; repeatable")
      ->allow_extra_args(false);
  command.add_option("--connections", flags->connections, "connections to each node")
      ->check(CLI::Range(1, 1000))
      ->capture_default_str();
  command.add_option("--mode", flags->mode, "echo, stream or oneway")
      ->check(CLI::IsMember({"echo", "stream", "oneway"}))
      ->capture_default_str();
  AddHandlerOption(command, "--handler", &flags->handler,
                   "id or name of the handler; default: 78, 4 or 9, depending on the mode");
  command.add_option("--subroute", flags->handler.subroute, "subroute of the handler");
  CLI::Option* inflight =
      command
          .add_option("--inflight", flags->inflight,
                      "requests or messages in flight on each connection; 1000 with --rate")
          ->check(CLI::Range(1, 100'000))
          ->capture_default_str();
  command
      .add_option_function<double>(
          "--rate",
          [=](double rate) {
            flags->rate = rate;
            if (inflight->count() == 0) flags->inflight = kInflightWithRate;
          },
          "total requests to start per second, without waiting for responses (open loop)")
      ->transform(CLI::AsNumberWithUnit(std::map<std::string, double>{{"k", 1e3}, {"m", 1e6}}))
      ->check(CLI::Range(0.001, 1e8));
  CLI::Option* size =
      command.add_option("--size", flags->size, "payload size, such as 512, 64k or 1MiB")
          ->transform(CLI::AsSizeValue(/*kb_is_1000=*/false))
          ->check(CLI::Range(size_t{0}, kMaxBenchPayload))
          ->capture_default_str();
  CLI::Option* text = command
                          .add_option("--payload", flags->payload,
                                      "the payload, in JSON for a typed handler; "
                                      "{n} stands for the request's number")
                          ->excludes(size);
  CLI::Option* file =
      command.add_option("--payload-file", flags->payload_file, "file with the payload")
          ->excludes(size)
          ->excludes(text);
  command
      .add_option("--payload-lines", flags->payload_lines,
                  "file whose lines are the payloads, one after the other, with {n} as above")
      ->excludes(size)
      ->excludes(text)
      ->excludes(file);
  command.add_flag("--raw", flags->raw, "send the payloads as they are");
  command.add_option("--capacity", flags->capacity, "capacity of a stream's handler, both ways")
      ->check(CLI::Range(1, 4096))
      ->capture_default_str();
  admin::AddDurationOption(command, "--duration", &flags->duration,
                           "duration of the measurement; default: 5s");
  admin::AddDurationOption(command, "--warm-up", &flags->warm_up,
                           "warm-up time, during which only errors are counted; default: 500ms");
}

}  // namespace

void AddBench(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand("bench", "measure a handler's throughput and latency");
  command->footer(
      "Modes: echo (unary calls), stream (bidirectional streams), oneway (server streams; --size\n"
      "has no effect, and latencies are the times between messages). bytes_per_s counts payload\n"
      "in both directions. server_cpu_s is null unless the remote nodes run on this machine. With\n"
      "--rate, latency is measured from when the request was due. SIGINT ends the run early and\n"
      "prints the results so far.\n"
      "Payloads, --subroute and --rate apply to requests, and not to streams.");
  auto flags = std::make_shared<BenchFlags>();
  AddClientFlags(*command, &flags->client);
  AddLoadOptions(*command, flags.get());
  command->add_option("--save", flags->save, "also write the result to this file, for compare");
  CLI::Option* csv =
      command->add_flag("--csv", flags->csv, "print CSV: a header line and a line of values");
  AddJsonFlag(*command, &flags->json,
              "print a JSON object; the default if the output is not a terminal")
      ->excludes(csv);
  command->add_flag("--retry", flags->retry,
                    "wait for a restarting node, and retry the calls that it refused");
  command->callback([=] { *chosen = [flags] { return RunBench(*flags); }; });
}

}  // namespace grid::tools
