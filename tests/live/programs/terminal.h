// Terminal: a program on a terminal of its own, whose keys the test presses.
#ifndef GRID_TESTS_LIVE_PROGRAMS_TERMINAL_H_
#define GRID_TESTS_LIVE_PROGRAMS_TERMINAL_H_

#include <poll.h>
#include <pty.h>
#include <signal.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#include <chrono>
#include <fstream>
#include <string>
#include <string_view>
#include <vector>

namespace grid::live {

class Terminal {
 public:
  explicit Terminal(const std::vector<std::string>& argv) {
    std::vector<char*> arguments;
    for (const std::string& argument : argv)
      arguments.push_back(const_cast<char*>(argument.c_str()));
    arguments.push_back(nullptr);
    const winsize size{.ws_row = 40, .ws_col = 160, .ws_xpixel = 0, .ws_ypixel = 0};
    pid_ = forkpty(&fd_, nullptr, nullptr, &size);
    if (pid_ != 0) return;
    execvp(arguments[0], arguments.data());
    _exit(127);
  }
  ~Terminal() {
    if (pid_ > 0) {
      kill(pid_, SIGKILL);
      waitpid(pid_, nullptr, 0);
    }
    close(fd_);
  }
  Terminal(const Terminal&) = delete;
  Terminal& operator=(const Terminal&) = delete;

  void Press(std::string_view keys) {
    [[maybe_unused]] const ssize_t written = write(fd_, keys.data(), keys.size());
  }
  // Whether the program shows `text` from now on; what was shown before does not count.
  bool Shows(std::string_view text, std::chrono::seconds limit) {
    const auto end = std::chrono::steady_clock::now() + limit;
    for (shown_.clear(); shown_.find(text) == std::string::npos;) {
      if (!Read(end)) return false;
    }
    return true;
  }
  const std::string& shown() const { return shown_; }
  // Its exit status, or 128 + signal; -1 if it goes on.
  int Wait(std::chrono::seconds limit) {
    const auto end = std::chrono::steady_clock::now() + limit;
    while (Read(end)) {
    }
    int status = 0;
    if (std::chrono::steady_clock::now() >= end || waitpid(pid_, &status, 0) != pid_) return -1;
    pid_ = -1;
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
  }
  // Whether what is typed is shown, as before a program has changed that.
  bool Echoes() const {
    termios now{};
    return tcgetattr(fd_, &now) == 0 && (now.c_lflag & ECHO) != 0;
  }
  // Whether the program's main thread is blocked, as in a read.
  bool Sleeps() const {
    std::string stat;
    std::getline(std::ifstream("/proc/" + std::to_string(pid_) + "/stat"), stat);
    return stat.find(") S ") != std::string::npos;
  }

 private:
  // False at `end`, or once nobody has the terminal open.
  bool Read(std::chrono::steady_clock::time_point end) {
    using std::chrono::milliseconds;
    const auto left =
        std::chrono::duration_cast<milliseconds>(end - std::chrono::steady_clock::now());
    pollfd output{.fd = fd_, .events = POLLIN, .revents = 0};
    if (left.count() <= 0 || poll(&output, 1, static_cast<int>(left.count())) <= 0) return false;
    char chunk[4096];
    const ssize_t size = read(fd_, chunk, sizeof(chunk));
    if (size > 0) shown_.append(chunk, static_cast<size_t>(size));
    return size > 0;
  }

  int fd_ = -1;
  pid_t pid_ = -1;
  std::string shown_;
};

}  // namespace grid::live

#endif  // GRID_TESTS_LIVE_PROGRAMS_TERMINAL_H_
