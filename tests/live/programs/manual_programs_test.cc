// Runs the command lines that the manual shows: each block "sh run", as it stands, on free ports.
#include <filesystem>
#include <map>
#include <regex>
#include <set>
#include <string>
#include <vector>

#include "tests/live/outside_program.h"
#include "tests/live/tools_fixture.h"
#include "tests/paths.h"
#include "tests/unit/docs/generated_page.h"
#include "tests/unit/docs/markdown.h"

namespace grid::live {
namespace {

using ::testing::HasSubstr;

std::vector<std::string> Commands() {
  std::vector<std::string> scripts;
  std::set<std::string> pages = {"README.md", "tools/examples/blob_store/README.md",
                                 "tools/examples/operating/README.md"};
  for (const auto& file : std::filesystem::recursive_directory_iterator(SourcePath("grid/docs"))) {
    if (file.path().extension() == ".md")
      pages.insert("grid/docs" / file.path().lexically_relative(SourcePath("grid/docs")));
  }
  for (const std::string& page : pages) {
    for (const docs::Block& block : docs::Blocks(docs::ReadSource(page))) {
      if (block.info == "sh run") scripts.push_back(block.text);
    }
  }
  return scripts;
}

// The script with free ports in place of those that it names.
std::string OnFreePorts(const std::string& script) {
  const Names names;
  const std::vector<std::string> free = {names.node, names.dialler, names.dialled, names.other};
  const std::regex address("127\\.0\\.0\\.1:[0-9]+");
  std::map<std::string, std::string> replaced;
  std::string out;
  size_t at = 0;
  for (std::sregex_iterator it(script.begin(), script.end(), address), end; it != end; ++it) {
    if (!replaced.contains(it->str())) {
      const std::string& name = free.at(replaced.size());
      replaced[it->str()] = name.substr(name.rfind('/') + 1);
    }
    const auto position = static_cast<size_t>(it->position());
    out += script.substr(at, position - at) + replaced[it->str()];
    at = position + it->str().size();
  }
  return out + script.substr(at);
}

TEST(ManualPrograms, CommandLinesPrintWhatItSays) {
  NeedProgram("/usr/bin/curl");
  const std::vector<std::string> scripts = Commands();
  ASSERT_FALSE(scripts.empty());
  for (const std::string& script : scripts) {
    // timeout ends the whole group of processes, so that no node is left behind.
    const Result result = RunProgram({"env", "PATH=" + std::string(kBinDir) + ":/usr/bin:/bin",
                                      "timeout", "100", "bash", "-euc", OnFreePorts(script)});
    EXPECT_EQ(result.status, 0) << script << result.out << result.err;
    size_t at = 0;
    for (const std::string& line : docs::Lines(script)) {
      if (!line.starts_with("# > ")) continue;
      const std::string expected = line.substr(4);
      const size_t found = result.out.find(expected, at);
      ASSERT_NE(found, std::string::npos)
          << "not printed, or not in this place: " << expected << "\nin:\n"
          << result.out;
      at = found + expected.size();
    }
    EXPECT_GT(at, 0u) << "nothing is said about what is printed";
  }
}

TEST(ManualPrograms, ThePythonScriptPrintsWhatItSays) {
  NeedProgram("python3");
  const std::string address = AddressOf(Names().node);
  Process server({ProgramPath("example_http_inventory"), address});
  ASSERT_TRUE(
      WaitUntil([&] { return Http(address, "GET", "/openapi.json").starts_with("HTTP/1.1 200"); }));
  std::string script, expected;
  for (const docs::Block& block : docs::Blocks(docs::ReadSource("grid/docs/http.md"))) {
    if (block.info == "python")
      script += std::regex_replace(block.text, std::regex("127.0.0.1:7420"), address);
  }
  for (const std::string& line : docs::Lines(script)) {
    if (const size_t at = line.find("# > "); at != std::string::npos)
      expected += line.substr(at + 4) + "\n";
  }
  const Result result = RunProgram({"env", "no_proxy=*", "python3", "-c", script});
  EXPECT_EQ(result.out, expected) << result.err;
  EXPECT_NE(expected, "");
}

TEST(GeneratedPages, CommandsAreCurrent) {
  NeedProgram("python3");
  const Result page = RunProgram(
      {"env", "python3", SourcePath("tools/dev/commands_page.py"), std::string(kBinDir)});
  ASSERT_EQ(page.status, 0) << page.err;
  docs::ExpectCurrent(
      "grid/docs/reference/commands.md", page.out,
      "tools/dev/commands_page.py build/release/bin > grid/docs/reference/commands.md");
}

// Every option that programs.md names exists, and the generated pages name all that exist.
TEST(ManualPrograms, OptionsAreThoseOfTheHelp) {
  const auto options = [](const std::string& text) {
    const std::regex option("--[a-z][a-z-]*");
    return std::set<std::string>(std::sregex_token_iterator(text.begin(), text.end(), option),
                                 std::sregex_token_iterator());
  };
  std::string help = RunProgram({kGridnode, "--help"}).out;
  const std::string commands = RunProgram({kGridctl, "--help"}).out;
  const std::regex command_line("\n  ([a-z][a-z-]*) +");
  for (std::sregex_iterator line(
           commands.begin() + static_cast<ptrdiff_t>(commands.find("Subcommands:")), commands.end(),
           command_line);
       line != std::sregex_iterator(); ++line) {
    const std::string command = (*line)[1];
    const Result shown = RunProgram({kGridctl, command, "--help"});
    EXPECT_THAT(shown.out, HasSubstr("Usage: gridctl"));
    help += shown.out;
  }
  const std::set<std::string> known = options(help);
  EXPECT_THAT(options(docs::ReadSource("grid/docs/reference/programs.md")),
              ::testing::IsSubsetOf(known));
  EXPECT_THAT(options(docs::ReadSource("grid/docs/reference/options.md") +
                      docs::ReadSource("grid/docs/reference/commands.md")),
              ::testing::IsSupersetOf(known));
}

}  // namespace
}  // namespace grid::live
