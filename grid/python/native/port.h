// Port: the queue through which the library's threads reach Python. They never take the GIL and hold no
// Python object, so pings and leases outlast a busy interpreter. Any thread. Each operation puts one
// event, which bounds the queue.
#ifndef GRID_GRID_PYTHON_NATIVE_PORT_H_
#define GRID_GRID_PYTHON_NATIVE_PORT_H_

#include "grid/python/native/from_python.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include <mutex>

#include "handlers/internal/reply_reader.h"
#include "handlers/internal/steady_condition.h"

namespace grid::python {

class Port {
 public:
  ~Port() {
    if (descriptor_ >= 0) close(descriptor_);
  }

  // Python gets the values as a tuple.
  template <typename... Values>
  void Put(Values... values) {
    std::unique_lock lock(mutex_);
    events_.emplace_back([... kept = std::move(values)] { return TupleOf(kept...); });
    if (events_.size() > 1) return;  // the first event has woken the reader
    const int descriptor = descriptor_;
    lock.unlock();
    if (descriptor >= 0) eventfd_write(descriptor, 1);
    filled_.notify_one();
  }
  std::vector<Event> Take() {
    reader_.Offer(nullptr, 0);  // if Wait has not run, because an idle port must not keep a link
    // Clear the signal first, so that a later event sets it again.
    if (eventfd_t signals = 0; descriptor_ >= 0) eventfd_read(descriptor_, &signals);
    const std::lock_guard lock(mutex_);
    return std::exchange(events_, {});
  }
  // An eventfd that is readable while there are events, for a reader that does not use Wait. -1 after an error.
  int Descriptor() {
    const std::lock_guard lock(mutex_);
    if (descriptor_ < 0) descriptor_ = eventfd(events_.empty() ? 0 : 1, EFD_CLOEXEC | EFD_NONBLOCK);
    return descriptor_;
  }
  // For a request whose thread calls Wait next. Null if the port is read by its descriptor.
  internal::ReplyReader* Reader() { return descriptor_ < 0 ? reader_.ForThisThread() : nullptr; }
  void Wait(Period limit) {
    reader_.Run();
    std::unique_lock lock(mutex_);
    filled_.wait_for(lock, limit, [this] { return !events_.empty(); });
  }
  size_t size() {
    const std::lock_guard lock(mutex_);
    return events_.size();
  }

 private:
  int descriptor_ = -1;  // only the reader sets it
  internal::ReplyReader reader_;
  std::mutex mutex_;
  internal::SteadyCondition filled_;
  std::vector<Event> events_;
};

// Puts events that begin with `number`. In Python it is the pair (port, number).
struct ReplyTo {
  template <typename... Values>
  void operator()(Values... values) const {
    port->Put(number, std::move(values)...);
  }

  std::shared_ptr<Port> port;
  int64_t number = 0;
};

inline void Read(PyObject* object, Label label, ReplyTo& out) {
  Expect(PyTuple_Check(object) && PyTuple_Size(object) == 2, object, label, "a pair");
  Read(PyTuple_GetItem(object, 0), label, out.port);
  out.number = PyLong_AsLongLong(PyTuple_GetItem(object, 1));
}

}  // namespace grid::python

#endif  // GRID_GRID_PYTHON_NATIVE_PORT_H_
