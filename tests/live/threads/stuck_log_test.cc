// The default log while the reader of standard error is stuck or has gone.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <linux/capability.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <thread>

#include "absl/strings/str_cat.h"
#include "grid/base/log.h"
#include "handlers/internal/standard_error.h"

namespace grid::stuck_log_test {

using ::testing::HasSubstr;

// Replaces standard error while it exists.
class Redirect {
 public:
  explicit Redirect(const std::string& kind) {
    std::array<int, 2> ends{};
    if (kind == "pipe") {
      EXPECT_EQ(pipe(ends.data()), 0);
    } else if (kind == "socket") {
      EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()), 0);
    } else if (kind == "fifo") {
      const std::string path = absl::StrCat(::testing::TempDir(), "log-fifo-", getpid());
      EXPECT_EQ(mkfifo(path.c_str(), 0600), 0);
      ends = {open(path.c_str(), O_RDWR), open(path.c_str(), O_WRONLY)};
      unlink(path.c_str());
    } else {
      ends[0] = posix_openpt(O_RDWR | O_NOCTTY);
      EXPECT_EQ(unlockpt(ends[0]), 0);
      ends[1] = open(ptsname(ends[0]), O_WRONLY | O_NOCTTY);
    }
    reader_ = fdopen(ends[0], "r");
    dup2(ends[1], STDERR_FILENO);
    close(ends[1]);
  }
  ~Redirect() {
    internal::WriteToStandardError("\n");  // follows any write of the log's thread
    dup2(original, STDERR_FILENO);
    close(original);
    if (reader_ != nullptr) CloseReader();
  }

  std::string NextLine() {
    std::array<char, 8192> line{};
    return fgets(line.data(), line.size(), reader_) != nullptr ? line.data() : "";
  }
  void CloseReader() {
    fclose(reader_);
    reader_ = nullptr;
  }

  const int original = dup(STDERR_FILENO);

 private:
  FILE* reader_ = nullptr;
};

// Longer than PIPE_BUF, so that some are written in parts.
std::string Numbered(int number) { return absl::StrCat(std::string(5000, 'x'), number, "."); }

void LogLines(int count) {
  const auto log = DefaultLog();
  for (int i = 0; i < count; ++i) log->Log(LogLevel::kWarning, Numbered(i));
}

class StuckLog : public ::testing::TestWithParam<std::string> {};
INSTANTIATE_TEST_SUITE_P(, StuckLog, ::testing::Values("pipe", "socket", "fifo", "terminal"));

void ExpectFirstLinesAndCountOfRest(Redirect& redirect) {
  const uint64_t before = internal::DroppedLogLines();
  LogLines(1000);
  EXPECT_EQ(fcntl(STDERR_FILENO, F_GETFL) & O_NONBLOCK, 0);
  const auto dropped = static_cast<int>(internal::DroppedLogLines() - before);
  EXPECT_GT(dropped, 0);
  EXPECT_LT(dropped, 800);
  for (int i = 0; i < 1000 - dropped; ++i) ASSERT_THAT(redirect.NextLine(), HasSubstr(Numbered(i)));
  EXPECT_THAT(redirect.NextLine(), HasSubstr(absl::StrCat("dropped ", dropped, " log lines")));
  LogLines(1);
  EXPECT_THAT(redirect.NextLine(), HasSubstr(Numbered(0)));
}

TEST_P(StuckLog, KeepsTheFirstLinesInOrderAndCountsTheRest) {
  Redirect redirect(GetParam());
  ExpectFirstLinesAndCountOfRest(redirect);
}

// Runs `body` and exits, with a standard error that this process can't open again, as after su.
[[noreturn]] void RunAsAnotherUser(const std::string& kind, void (*body)(Redirect&)) {
  Redirect redirect(kind);
  // This runs after the log's own function, whose thread may still use the descriptor.
  std::atexit([] { _exit(::testing::Test::HasFailure() ? 1 : 0); });
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  std::array<__user_cap_data_struct, 2> no_capabilities{};
  EXPECT_EQ(syscall(SYS_capset, &header, no_capabilities.data()), 0);
  EXPECT_EQ(fchmod(STDERR_FILENO, 0), 0);
  EXPECT_EQ(open("/proc/self/fd/2", O_WRONLY | O_NOCTTY), -1);
  body(redirect);
  std::exit(2);
}

class LogOfAnotherUser : public ::testing::TestWithParam<std::string> {
 protected:
  void ExpectPasses(void (*body)(Redirect&)) {
    GTEST_FLAG_SET(death_test_style, "threadsafe");
    EXPECT_EXIT(RunAsAnotherUser(GetParam(), body), ::testing::ExitedWithCode(0), "");
  }
};
INSTANTIATE_TEST_SUITE_P(, LogOfAnotherUser, ::testing::Values("fifo", "terminal"));

TEST_P(LogOfAnotherUser, KeepsTheFirstLinesInOrderAndCountsTheRest) {
  ExpectPasses(ExpectFirstLinesAndCountOfRest);
}

TEST_P(LogOfAnotherUser, AStuckReaderDoesNotPreventTheExit) {
  ExpectPasses([](Redirect&) { LogLines(100); });
}

TEST_P(LogOfAnotherUser, AWorkingReaderGetsEveryLine) {
  ExpectPasses([](Redirect& redirect) {
    for (int i = 0; i < 300; ++i) {
      LogLines(1);
      ASSERT_THAT(redirect.NextLine(), HasSubstr(Numbered(0)));
    }
  });
}

TEST_P(StuckLog, AClosedReaderRaisesNoSignal) {
  const auto before = signal(SIGPIPE, SIG_DFL);
  Redirect next("pipe");
  {
    Redirect closed(GetParam());
    closed.CloseReader();
    LogLines(2);
  }
  LogLines(1);
  EXPECT_THAT(next.NextLine(), HasSubstr("dropped 3 log lines"));
  EXPECT_EQ(signal(SIGPIPE, before), SIG_DFL);
}

[[noreturn]] void LogAndExit(bool reader_resumes) {
  static Redirect* const redirect = new Redirect("pipe");
  static std::thread* reader = nullptr;
  // This runs after the log's own function, which is registered later.
  std::atexit([] {
    if (reader == nullptr) _exit(0);  // the log's thread still uses the descriptor
    close(STDERR_FILENO);
    reader->join();
    _exit(0);
  });
  LogLines(100);
  if (reader_resumes) {
    reader = new std::thread([] {
      int lines = 0;
      while (!redirect->NextLine().empty()) ++lines;
      if (lines != 100) _exit(1);
    });
  }
  std::exit(2);
}

TEST(StuckLogAtExit, FlushesTheBufferButDoesNotWaitForEver) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_EXIT(LogAndExit(true), ::testing::ExitedWithCode(0), "");
  EXPECT_EXIT(LogAndExit(false), ::testing::ExitedWithCode(0), "");
}

}  // namespace grid::stuck_log_test
