// What the tests of the programs start from: free names on loopback, running nodes, gridctl's
// results.
#ifndef GRID_TESTS_LIVE_TOOLS_FIXTURE_H_
#define GRID_TESTS_LIVE_TOOLS_FIXTURE_H_

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <boost/asio/ip/tcp.hpp>
#include <chrono>
#include <fstream>
#include <functional>
#include <memory>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/manager.h"
#include "tests/live/free_port.h"
#include "tests/live/process.h"
#include "tests/live/wait_until.h"
#include "tests/paths.h"

namespace grid::live {

using std::chrono::seconds;

inline const std::string kGridctl = ProgramPath("gridctl");
inline const std::string kGridnode = ProgramPath("gridnode");

inline std::vector<std::string> Lines(const std::string& text) {
  std::vector<std::string> lines;
  std::istringstream in(text);
  for (std::string line; std::getline(in, line);) lines.push_back(line);
  return lines;
}

// Of a node's name, which is a URL.
inline std::string PortOf(const std::string& name) { return name.substr(name.rfind(':') + 1); }
inline std::string AddressOf(const std::string& name) { return "127.0.0.1:" + PortOf(name); }

// Names with free ports of their own; of each pair that a test needs, which dials is known.
class Names {
 public:
  explicit Names(std::string scheme = "http") : scheme_(std::move(scheme)) {
    node = Next();
    do dialler = Next();
    while (!ShouldDial(dialler, node));
    do dialled = Next();
    while (ShouldDial(dialled, node));
    other = Next();
  }

  std::string node;     // of the node under test
  std::string dialler;  // for a gridctl that dials it
  std::string dialled;  // for a gridctl that is dialled by it
  std::string other;

 private:
  std::string Next() { return absl::StrCat(scheme_, "://127.0.0.1:", FreePort()); }

  const std::string scheme_;
};

using Arguments = std::vector<std::string>;

inline Arguments operator+(Arguments a, const Arguments& b) {
  a.insert(a.end(), b.begin(), b.end());
  return a;
}

inline void WriteFile(const std::string& path, const std::string& content) {
  std::ofstream(path) << content;
}

inline std::string ReadWholeFile(const std::string& path) {
  std::ifstream file(path);
  std::stringstream content;
  content << file.rdbuf();
  return content.str();
}

struct Result {
  int status = -1;
  std::string out;
  std::string err;
};

inline Result RunProgram(const Arguments& argv, const std::string& input = "",
                         std::chrono::milliseconds limit = kLimit) {
  Process process(argv, input);
  Result result;
  result.status = process.Wait(limit);
  result.out = process.out();
  result.err = process.err();
  return result;
}

// "program: message", one line.
MATCHER_P(OneLineWith, text, "") {
  const std::string& line = arg;
  return line.find(text) != std::string::npos && line.find('\n') == line.size() - 1;
}

// A node that accepts connections; null when it didn't come up.
inline std::unique_ptr<Process> StartNode(const Arguments& arguments) {
  auto node = std::make_unique<Process>(Arguments{kGridnode} + arguments);
  if (node->WaitForOutput("ready ", kLimit)) return node;
  node->Wait(seconds(1));
  ADD_FAILURE() << "gridnode did not come up: " << node->err();
  return nullptr;
}

// The whole answer to one request, head and body.
inline std::string Http(const std::string& name, const std::string& method, const std::string& path,
                        const std::string& fields = "Host: localhost\r\n") {
  boost::asio::ip::tcp::iostream server("127.0.0.1", PortOf(name));
  server.expires_after(seconds(20));
  server << method << " " << path << " HTTP/1.1\r\n"
         << fields << "Connection: close\r\n\r\n"
         << std::flush;
  std::stringstream answer;
  answer << server.rdbuf();
  return answer.str();
}
inline std::string Body(const std::string& answer) {
  return answer.substr(answer.find("\r\n\r\n") + 4);
}

// Waits until the node with the admin port `admin` serves a call of the sleep handler. It ignores other
// requests, because gridctl lists the node's handlers before it calls one.
inline bool WaitUntilServing(const std::string& admin) {
  const auto serving = ::testing::HasSubstr(R"(rpc_server_running{rpc_method="10",subroute=""} 1)");
  return WaitUntil([&] { return ::testing::Value(Http(admin, "GET", "/metrics"), serving); });
}

// A node with two peers that gridctl can be, one for each dial direction; Gridctl is a client.
class ToolsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    node_ = StartNode(NodeArguments());
    ASSERT_NE(node_, nullptr);
  }
  void TearDown() override {
    if (node_ == nullptr || !node_->running()) return;
    node_->Signal(SIGTERM);
    EXPECT_EQ(node_->Wait(kLimit), 0) << node_->err();
  }

  virtual Arguments NodeArguments() {
    return {"--local", names_.node, "--peer", names_.dialler, "--peer", names_.dialled};
  }
  virtual Arguments ClientArguments() { return {}; }

  Result Gridctl(const Arguments& arguments, const std::string& input = "") {
    return RunProgram(
        Arguments{kGridctl} + arguments + Arguments{"--remote", names_.node} + ClientArguments(),
        input);
  }
  // As a member.
  Result GridctlAs(const std::string& local, const Arguments& arguments,
                   const std::string& input = "") {
    return Gridctl(arguments + Arguments{"--member", "--local", local}, input);
  }

  TempDir dir_;
  Names names_;
  std::unique_ptr<Process> node_;
};

}  // namespace grid::live

#endif  // GRID_TESTS_LIVE_TOOLS_FIXTURE_H_
