#include "tools/gridctl/shell/command_process.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "tools/gridctl/client.h"
#include "tools/gridctl/program.h"

namespace grid::tools {
namespace {

// A command is one packet, with a zero byte between its arguments. The response is its exit status.
constexpr size_t kMaxCommandBytes = 64 << 10;

ssize_t ReceivePacket(int socket, void* into, size_t size) {
  ssize_t received = 0;
  do {
    received = recv(socket, into, size, 0);
  } while (received < 0 && errno == EINTR);
  return received;
}

[[noreturn]] void ServeCommands(int socket) {
  prctl(PR_SET_PDEATHSIG, SIGTERM);
  if (isatty(STDIN_FILENO) == 0) dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO);
  Client::KeepLast();
  std::string packet(kMaxCommandBytes, '\0');
  for (;;) {
    signal(SIGINT, SIG_IGN);  // Ctrl-C at the prompt only clears the line
    const ssize_t size = ReceivePacket(socket, packet.data(), packet.size());
    if (size <= 0) break;
    signal(SIGINT, SIG_DFL);
    sigset_t mask;
    pthread_sigmask(SIG_SETMASK, nullptr, &mask);
    const int status =
        RunCommand(absl::StrSplit(packet.substr(0, static_cast<size_t>(size)), '\0'));
    pthread_sigmask(SIG_SETMASK, &mask, nullptr);  // some commands block signals
    std::fflush(stdout);
    send(socket, &status, sizeof(status), MSG_NOSIGNAL);
  }
  Client::EndKept();
  _exit(0);
}

}  // namespace

int CommandProcess::Run(const std::vector<std::string>& arguments) {
  const std::string packet = absl::StrJoin(arguments, std::string(1, '\0'));
  if (packet.empty() || packet.size() > kMaxCommandBytes) {
    return Fail(absl::InvalidArgumentError(
        absl::StrCat("a command must have 1 to ", kMaxCommandBytes,
                     " bytes; pass a large payload with --payload-file")));
  }
  if (child_ < 0 && !Start()) {
    return Fail(
        absl::UnavailableError(absl::StrCat("can't start a process: ", std::strerror(errno))));
  }
  send(socket_, packet.data(), packet.size(), MSG_NOSIGNAL);
  int status = 0;
  return ReceivePacket(socket_, &status, sizeof(status)) > 0 ? status : End();
}

bool CommandProcess::Start() {
  int pair[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0) return false;
  std::fflush(stdout);
  child_ = fork();
  if (child_ == 0) {
    close(pair[0]);
    ServeCommands(pair[1]);
  }
  close(pair[1]);
  if (child_ < 0) close(pair[0]);
  socket_ = pair[0];
  return child_ > 0;
}

int CommandProcess::End() {
  if (child_ < 0) return 0;
  close(socket_);
  int status = 0;
  while (waitpid(child_, &status, 0) < 0 && errno == EINTR) {
  }
  child_ = -1;
  return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}

}  // namespace grid::tools
