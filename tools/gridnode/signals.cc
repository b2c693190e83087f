#include "tools/gridnode/signals.h"

#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include "grid/admin/settings/command_line.h"

namespace grid::tools {
namespace {

sigset_t Signals() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGTERM);
  sigaddset(&signals, SIGINT);
  sigaddset(&signals, SIGHUP);
  return signals;
}

}  // namespace

void BlockSignals() {
  const sigset_t signals = Signals();
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
}

void WaitForStop(const std::function<void()>& reload) {
  const sigset_t signals = Signals();
  for (int signal = 0; signal != SIGTERM && signal != SIGINT;) {
    if (sigwait(&signals, &signal) == 0 && signal == SIGHUP) reload();
  }
  struct sigaction at_once = {};
  at_once.sa_handler = [](int) { _exit(kExitFailure); };
  sigaction(SIGTERM, &at_once, nullptr);
  sigaction(SIGINT, &at_once, nullptr);
  sigset_t ends = signals;
  sigdelset(&ends, SIGHUP);
  pthread_sigmask(SIG_UNBLOCK, &ends, nullptr);
}

}  // namespace grid::tools
