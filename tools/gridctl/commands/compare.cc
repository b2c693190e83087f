// gridctl compare: results of `gridctl bench` beside each other, as a table and as a picture.
#include <CLI/CLI.hpp>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "grid/base/text_file.h"
#include "tools/gridctl/bench/bench_comparison.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

constexpr size_t kMaxResult = size_t{1} << 20;

struct CompareFlags {
  std::vector<std::string> files;
  std::string picture;
  bool json = false;
};

int RunCompare(const CompareFlags& flags) {
  if (!flags.picture.empty() && !absl::EndsWithIgnoreCase(flags.picture, ".svg")) {
    return Fail(absl::InvalidArgumentError("--picture: the format is SVG; name the file NAME.svg"));
  }
  std::vector<SavedResult> results;
  for (const std::string& path : flags.files) {
    const auto file = internal::ReadTextFile(path, kMaxResult);
    if (!file.ok()) return Fail(file.status());
    absl::StatusOr<SavedResult> result = ParseSavedResult(path, file->text);
    if (!result.ok()) return Fail(result.status());
    results.push_back(*std::move(result));
  }
  if (!flags.picture.empty()) {
    const absl::StatusOr<std::string> picture = ComparisonPicture(results);
    if (!picture.ok()) return Fail(picture.status());
    if (const absl::Status written = WriteFile(flags.picture, *picture); !written.ok()) {
      return Fail(written);
    }
  }
  const bool printed =
      flags.json ? PrintJson(ComparisonJson(results)) : PrintText(ComparisonText(results));
  return printed ? 0 : CantWrite();
}

}  // namespace

void AddCompare(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand("compare", "compare results of bench side by side");
  command->footer("Each figure is followed by its ratio to that of the first file.");
  auto flags = std::make_shared<CompareFlags>();
  command->add_option("FILE", flags->files, "results that bench saved or printed as JSON")
      ->required()
      ->expected(1, 8);
  command->add_option("--picture", flags->picture,
                      "draw the latencies by percentile into this file, as SVG");
  AddJsonFlag(*command, &flags->json,
              "print a JSON object: results, each with file, figures, ratios");
  command->callback([=] { *chosen = [flags] { return RunCompare(*flags); }; });
}

}  // namespace grid::tools
