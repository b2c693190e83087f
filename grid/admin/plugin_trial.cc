#include "grid/admin/plugin_trial.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/futex.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <string_view>
#include <thread>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_replace.h"

namespace grid::internal {
namespace {

constexpr std::chrono::seconds kPluginTrialTimeout{5};
constexpr std::chrono::seconds kPluginTrialRetryTime{2};
constexpr std::chrono::milliseconds kPluginTrialRetryPause{10};
constexpr size_t kMaxPluginTrialOutput = 64 << 10;
constexpr size_t kMaxProtobufMessage = 300;
// The child writes this after dlopen. Its exit status is lost in a host that ignores SIGCHLD.
constexpr std::string_view kPluginTrialLoaded = "grid: the trial has ended";

// The last of these is the failed check itself, which remains if the host diverts Protobuf's log.
constexpr std::string_view kProtobufConflicts[] = {"File already exists in database",
                                                   "File is already registered",
                                                   "Symbol name \"",
                                                   "Extension conflicts with",
                                                   "Multiple extension registrations",
                                                   "GeneratedDatabase()->Add"};

void CloseHostDescriptors() {
#ifdef SYS_close_range
  if (syscall(SYS_close_range, STDERR_FILENO + 1, ~0U, 0) == 0) return;
#endif
  // Some containers allow a billion descriptors.
  const long end = std::min(sysconf(_SC_OPEN_MAX), 1L << 20);
  for (int descriptor = STDERR_FILENO + 1; descriptor < end; ++descriptor) close(descriptor);
}

// Makes the usual ways to change a file or reach a server fail. Otherwise a constructor could leave
// something behind, such as a lock file, that fails its real run. This is no security boundary.
// With `end_at_held_lock`, a wait for a mutex ends the process by SIGSYS.
std::vector<sock_filter> PluginTrialFilter(bool end_at_held_lock) {
  constexpr uint32_t kDenied[] = {
#ifdef SYS_creat
      SYS_creat,    SYS_mkdir,     SYS_rmdir,    SYS_mknod,
      SYS_link,     SYS_symlink,   SYS_unlink,   SYS_rename,
#endif
#ifdef SYS_renameat
      SYS_renameat,
#endif
      SYS_mkdirat,  SYS_mknodat,   SYS_linkat,   SYS_symlinkat,
      SYS_unlinkat, SYS_renameat2, SYS_truncate, SYS_socket};
  constexpr uint32_t kOpenFlags = offsetof(seccomp_data, args) + 2 * sizeof(uint64_t) +
                                  (std::endian::native == std::endian::big ? 4 : 0);
  constexpr uint32_t kFutexOperation = kOpenFlags - sizeof(uint64_t);
  const sock_filter allow = BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW);
  const sock_filter deny = BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EACCES);
  std::vector<sock_filter> code;
  code.push_back(BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)));
  for (const uint32_t call : kDenied) {
    code.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1));
    code.push_back(deny);
  }
  if (end_at_held_lock) {
    code.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_futex, 0, 4));
    code.push_back(BPF_STMT(BPF_LD | BPF_W | BPF_ABS, kFutexOperation));
    code.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, FUTEX_WAIT_PRIVATE, 0, 1));
    code.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRAP));
    code.push_back(allow);
  }
  code.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_openat, 0, 3));
  code.push_back(BPF_STMT(BPF_LD | BPF_W | BPF_ABS, kOpenFlags));
  code.push_back(BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, O_WRONLY | O_RDWR | O_CREAT, 0, 1));
  code.push_back(deny);
  code.push_back(allow);
  return code;
}

// noexcept, because Protobuf before version 22 throws, and the host's stack must not unwind here.
// Nothing may allocate before the filter is installed, because the allocator may be locked.
[[noreturn]] void RunPluginTrial(const char* path, int output, const sock_fprog& filter) noexcept {
  setpgid(0, 0);
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  // Neither the host's crash reporter nor a core dump should see this process.
  for (int number = 1; number < NSIG; ++number) std::signal(number, SIG_DFL);
  prctl(PR_SET_DUMPABLE, 0);
  dup2(output, STDOUT_FILENO);
  dup2(output, STDERR_FILENO);
  dup2(open("/dev/null", O_RDONLY), STDIN_FILENO);
  CloseHostDescriptors();
  prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L);
  prctl(PR_SET_SECCOMP, long{SECCOMP_MODE_FILTER}, &filter, 0L, 0L);
  dlopen(path, RTLD_NOW | RTLD_LOCAL);
  const ssize_t written =
      write(STDERR_FILENO, kPluginTrialLoaded.data(), kPluginTrialLoaded.size());
  _exit(written < 0 ? EXIT_FAILURE : EXIT_SUCCESS);
}

// Returns the end of the child's output, once it has loaded the plugin or died, or the time is over.
std::string ReadPluginTrial(int input, std::chrono::steady_clock::time_point deadline) {
  std::string output;
  while (std::chrono::steady_clock::now() < deadline && !output.contains(kPluginTrialLoaded)) {
    pollfd readable = {.fd = input, .events = POLLIN, .revents = 0};
    if (poll(&readable, 1, /*timeout=*/100) <= 0) continue;
    char bytes[4096];
    const ssize_t size = read(input, bytes, sizeof(bytes));
    if (size <= 0) break;
    output.append(bytes, static_cast<size_t>(size));
    if (output.size() > kMaxPluginTrialOutput) output.erase(0, kMaxPluginTrialOutput / 2);
  }
  return output;
}

// fork would run the pthread_atfork handlers of all libraries, which can harm this process. That of
// OpenBLAS ends its threads, and hangs if they are computing. _Fork exists since glibc 2.34.
pid_t ForkWithoutHandlers() {
  const auto of_libc = reinterpret_cast<pid_t (*)()>(dlsym(RTLD_DEFAULT, "_Fork"));
  if (of_libc != nullptr) return of_libc();
  return static_cast<pid_t>(syscall(SYS_clone, long{SIGCHLD}, 0L, 0L, 0L, 0L));
}

std::optional<std::string> ProtobufConflictIn(const std::string& output) {
  for (const std::string_view conflict : kProtobufConflicts) {
    const size_t at = output.find(conflict);
    if (at == std::string::npos) continue;
    const std::string rest = output.substr(at, kMaxProtobufMessage);
    return absl::CHexEscape(absl::StrReplaceAll(rest.substr(0, rest.find('\n')), {{"\"", ""}}));
  }
  return std::nullopt;
}

}  // namespace

// The child inherits the locks that other threads hold, such as the allocator's, and would wait for
// them for ever. It then ends, and another child is tried. Only the last one may wait, because the
// lock may also belong to a thread that a constructor has started.
std::optional<std::string> FindProtobufConflict(const std::string& path) {
  const auto start = std::chrono::steady_clock::now();
  for (;;) {
    const bool may_retry = std::chrono::steady_clock::now() < start + kPluginTrialRetryTime;
    std::vector<sock_filter> code = PluginTrialFilter(/*end_at_held_lock=*/may_retry);
    const sock_fprog filter = {.len = static_cast<uint16_t>(code.size()), .filter = code.data()};
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) return std::nullopt;
    const absl::Cleanup close_input = [&] { close(ends[0]); };
    const pid_t child = ForkWithoutHandlers();
    if (child == 0) RunPluginTrial(path.c_str(), ends[1], filter);
    close(ends[1]);
    if (child < 0) return std::nullopt;
    setpgid(child, child);
    const std::string output = ReadPluginTrial(ends[0], start + kPluginTrialTimeout);
    kill(-child, SIGKILL);  // with the processes that a constructor has started
    int status = SIGSYS;    // stays if the host ignores SIGCHLD
    while (waitpid(child, &status, 0) < 0 && errno == EINTR) continue;

    if (output.contains(kPluginTrialLoaded)) return std::nullopt;
    std::optional<std::string> conflict = ProtobufConflictIn(output);
    if (conflict || !may_retry || !WIFSIGNALED(status) || WTERMSIG(status) != SIGSYS)
      return conflict;
    std::this_thread::sleep_for(kPluginTrialRetryPause);
  }
}

}  // namespace grid::internal
