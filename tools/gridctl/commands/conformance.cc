// gridctl conformance: the battery against the remote.
#include <CLI/CLI.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <cstdio>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "grid/admin/report/json_text.h"
#include "tools/gridctl/battery/battery.h"
#include "tools/gridctl/client.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

constexpr std::chrono::seconds kCaseTimeout{60};

struct ConformanceFlags {
  ClientFlags client;
  std::string only;
  std::string restart;
  std::string json_file;
};

const char* OutcomeName(Outcome outcome) {
  switch (outcome) {
    case Outcome::kPass:
      return "PASS";
    case Outcome::kFail:
      return "FAIL";
    case Outcome::kSkip:
      return "SKIP";
  }
  return "FAIL";
}

void PrintResult(const CaseResult& result) {
  const char* colon = result.why.empty() ? "" : ": ";
  PrintLine(absl::StrCat(OutcomeName(result.outcome), " ", result.name, colon, result.why));
}

absl::Status WriteJson(const std::string& path, const BatterySummary& summary) {
  boost::json::array cases;
  for (const CaseResult& result : summary.results) {
    boost::json::object entry;
    entry["name"] = result.name;
    entry["result"] = OutcomeName(result.outcome);
    entry["why"] = result.why;
    entry["ms"] = result.took.count();
    cases.push_back(std::move(entry));
  }
  boost::json::object out;
  out["passed"] = summary.passed;
  out["total"] = summary.total();
  out["skipped"] = summary.skipped;
  out["cases"] = std::move(cases);
  return WriteFile(path, admin::SerializeJson(out) + "\n");
}

int RunConformance(const ConformanceFlags& flags) {
  // Outlives the client: a case that was given up may complete when its connection goes.
  boost::asio::io_context io(1);
  auto client =
      Client::Connect(flags.client, admin::DurationOr(flags.client.timeout_text, kDefaultTimeout));
  if (!client.ok()) return Fail(client.status());
  const BatteryOptions options{
      .peer = (*client)->peer(),
      .only = flags.only,
      .case_timeout = admin::DurationOr(flags.client.timeout_text, kCaseTimeout),
      .restart_command = flags.restart};
  const BatterySummary summary = RunBattery(io, options, PrintResult);
  std::printf("%d of %d\n", summary.passed, summary.total());
  std::fflush(stdout);
  if (!flags.json_file.empty()) {
    if (absl::Status status = WriteJson(flags.json_file, summary); !status.ok())
      return Fail(status);
  }
  if (summary.results.empty()) {
    return Fail(
        absl::NotFoundError(absl::StrCat("--only: no case has \"", flags.only, "\" in its name")));
  }
  return summary.failed == 0 ? 0 : 1;
}

}  // namespace

void AddConformance(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand(
      "conformance", "run the conformance tests against a node that hosts the conformance service");
  command->footer(
      "--timeout is the limit for connecting and for each case (default: 60s). With --member, the\n"
      "two names determine which side dials: choose --local for one direction or the other.");
  auto flags = std::make_shared<ConformanceFlags>();
  AddClientFlags(*command, &flags->client);
  command->add_option("--only", flags->only, "only cases with this text in their name");
  command->add_option(
      "--restart", flags->restart,
      "shell command that kills and restarts the remote, for the cases that need it");
  command->add_option("--json", flags->json_file, "file for the results as JSON");
  command->callback([=] {
    flags->client.patient = !flags->restart.empty();
    *chosen = [flags] { return RunConformance(*flags); };
  });
}

}  // namespace grid::tools
