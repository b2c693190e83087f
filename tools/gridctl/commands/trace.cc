// gridctl trace: calls as they end.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "grid/admin/report/listings.h"
#include "grid/admin/report/span_output.h"
#include "grid/admin/settings/command_line.h"
#include "grid/node/reports/call_trace.h"
#include "tools/gridctl/cluster_report.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/offered.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

using internal::TracedCall;
using internal::TracedCalls;

struct TraceFlags {
  ClientFlags client;
  HandlerFlags handler;
  internal::TraceQuestion question;
  std::chrono::milliseconds slower{0};
  uint64_t count = 0;  // 0: any number
  std::string otlp;
  bool json = false;
};

int RunTrace(Client& client, TraceFlags& flags) {
  const absl::Status found = ResolveHandler(client, flags.client, &flags.handler);
  if (!found.ok()) return Fail(found);
  flags.question.handler = static_cast<uint16_t>(flags.handler.id);
  std::unique_ptr<admin::SpanOutput> spans;
  if (!flags.otlp.empty()) {
    auto opened = admin::SpanOutput::Open(
        flags.otlp, {.warn = [](const std::string& what) { admin::PrintError("gridctl", what); }});
    if (!opened.ok()) {
      return Fail({opened.status().code(), absl::StrCat("--otlp: ", opened.status().message())});
    }
    spans = *std::move(opened);
    flags.question.spans = true;
  }
  flags.question.slower_than_us = static_cast<uint64_t>(flags.slower.count()) * 1000;
  auto stream = internal::kTraceCalls.Open(client.peer(), flags.question);
  if (!stream.ok()) return FailCall(stream.status());
  for (uint64_t shown = 0; flags.count == 0 || shown < flags.count;) {
    auto next = stream->ReadBlocking();
    if (absl::IsUnimplemented(next.status())) return FailWithoutAdmin(flags.client.remote);
    if (!next.ok()) return FailCall(next.status());
    if (!next->has_value()) break;
    TracedCalls& ended = **next;
    for (const std::string& problem : ended.problems) admin::PrintError("gridctl", problem);
    if (ended.missed > 0) admin::PrintError("gridctl", absl::StrCat(ended.missed, " calls missed"));
    if (flags.count > 0) {
      ended.calls.resize(std::min<uint64_t>(ended.calls.size(), flags.count - shown));
    }
    shown += ended.calls.size();
    if (spans != nullptr) {
      const absl::Status written = spans->Write(ended.calls);
      if (!written.ok()) return Fail(written);
      continue;
    }
    for (const TracedCall& call : ended.calls) {
      if (!(flags.json ? PrintJson(admin::CallJson(call)) : PrintLine(admin::CallLine(call))))
        return CantWrite();
    }
  }
  const absl::Status finished = spans != nullptr ? spans->Finish() : absl::OkStatus();
  return finished.ok() ? 0 : Fail(finished);
}

}  // namespace

void AddTrace(CLI::App& app, Command* chosen) {
  CLI::App* command =
      app.add_subcommand("trace", "print a line for each completed call, until interrupted");
  command->footer(
      "Each line has the time, the handler and its subroute, the member and its peer (< served, >\n"
      "called), the duration, the time queued for a worker, the request and response bytes, the\n"
      "status, and the trace. A call to an unknown handler has its id and UNIMPLEMENTED.\n"
      "\n"
      "Tracing makes calls slightly more expensive, but never blocks them. A node buffers 2,000\n"
      "records for a slow reader. Further ones are dropped, and counted on standard error.\n"
      "\n"
      "A message to an actor has the actor, the type and the outcome. One to several actors shows\n"
      "the first actor and the first error. An attempt at an actor that has stopped or moved is\n"
      "OK, because its sender looks the name up again.\n"
      "\n"
      "--otlp exports as a server does, so --one-of applies only to calls without a trace. With a\n"
      "filter such as --errors, a handler's span is not the parent of nested calls, because it\n"
      "might not be exported. If the collector refuses a batch, the command prints its message\n"
      "and fails.");
  auto flags = std::make_shared<TraceFlags>();
  AddClientFlags(*command, &flags->client);
  command->add_flag("--all", flags->question.of_all, "trace the calls of all members");
  AddHandlerOption(*command, "--handler", &flags->handler,
                   "only this id or name; default: the application's handlers, messages to actors "
                   "(231, 234, 239) and their failed starts (232)");
  command->add_option("--peer", flags->question.peer, "only with a peer whose name contains this");
  command->add_flag("--errors", flags->question.only_errors, "only failed calls");
  admin::AddDurationOption(*command, "--slower", &flags->slower,
                           "only calls that took at least this long, such as 10ms");
  command->add_option("--larger", flags->question.larger_than,
                      "only calls with at least this many bytes, request plus response");
  command->add_option("--one-of", flags->question.one_of, "sample one in this many matching calls")
      ->check(CLI::Range(uint64_t{1}, uint64_t{1} << 53));
  command->add_option("--count", flags->count, "exit after this many calls")
      ->check(CLI::Range(uint64_t{1}, uint64_t{1} << 53));
  command->add_option(
      "--otlp", flags->otlp,
      "write OpenTelemetry spans as JSON to this file, or send them to http://HOST:PORT");
  AddJsonFlag(*command, &flags->json,
              "each as a JSON object: member, served, peer, handler, subroute, status, ended_ms, "
              "took_us, queued_us, request_bytes, response_bytes, trace");
  command->callback([=] {
    *chosen = [flags] {
      return WithClient(flags->client, [&](Client& client) { return RunTrace(client, *flags); });
    };
  });
}

}  // namespace grid::tools
