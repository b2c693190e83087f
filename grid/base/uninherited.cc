#include "grid/base/uninherited.h"

#include <fcntl.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <mutex>
#include <set>

namespace grid::internal {
namespace {

class Uninheritables {
 public:
  // Lives for ever: fork() uses it.
  static Uninheritables& All() {
    static auto& all = *new Uninheritables;
    return all;
  }

  void Add(int socket) {
    const std::lock_guard lock(mutex_);
    sockets_.insert(socket);
  }
  void Remove(int socket) {
    const std::lock_guard lock(mutex_);
    sockets_.erase(socket);
  }

 private:
  // The lock is held over the fork, so that the child finds the set whole.
  Uninheritables() {
    pthread_atfork([] { All().mutex_.lock(); }, [] { All().mutex_.unlock(); },
                   [] {
                     All().Cover();
                     All().mutex_.unlock();
                   });
  }

  // An event that never comes can be polled, as asio does for a program that calls notify_fork.
  void Cover() const {
    const int nothing = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    for (const int socket : sockets_) {
      if (nothing < 0 || dup3(nothing, socket, O_CLOEXEC) < 0) close(socket);
    }
    if (nothing >= 0) close(nothing);
  }

  std::mutex mutex_;
  std::set<int> sockets_;
};

}  // namespace

Uninherited::Uninherited(int socket) : socket_(socket) {
  fcntl(socket, F_SETFD, FD_CLOEXEC);
  Uninheritables::All().Add(socket);
}
Uninherited::~Uninherited() { Uninheritables::All().Remove(socket_); }

}  // namespace grid::internal
