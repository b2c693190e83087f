// RefusedThreads: while it exists the system refuses new threads, because their stacks would not fit.
#ifndef GRID_TESTS_LIVE_REFUSED_THREADS_H_
#define GRID_TESTS_LIVE_REFUSED_THREADS_H_

#include <pthread.h>

#include <cstddef>

namespace grid::live {

class RefusedThreads {
 public:
  RefusedThreads() {
    pthread_getattr_default_np(&usual_);
    pthread_attr_t huge;
    pthread_attr_init(&huge);
    pthread_attr_setstacksize(&huge, size_t{1} << 60);
    pthread_setattr_default_np(&huge);
    pthread_attr_destroy(&huge);
  }
  ~RefusedThreads() {
    pthread_setattr_default_np(&usual_);
    pthread_attr_destroy(&usual_);
  }
  RefusedThreads(const RefusedThreads&) = delete;
  RefusedThreads& operator=(const RefusedThreads&) = delete;

 private:
  pthread_attr_t usual_{};
};

}  // namespace grid::live

#endif  // GRID_TESTS_LIVE_REFUSED_THREADS_H_
