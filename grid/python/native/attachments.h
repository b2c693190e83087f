// Attachments from Python: copies, and buffers that the program has lent to the library.
//
// A lent buffer stays exported, so Python can neither free nor resize it. Ending an export needs the GIL,
// which the library's threads never take. They queue it for ReleaseReturnedBuffers.
#ifndef GRID_GRID_PYTHON_NATIVE_ATTACHMENTS_H_
#define GRID_GRID_PYTHON_NATIVE_ATTACHMENTS_H_

#include "grid/python/native/port.h"

#include <condition_variable>
#include <functional>
#include <list>
#include <mutex>

#include "serialization/attachment.h"

namespace grid::python {

// Ends the exports that the library no longer needs. Needs the GIL, and may run Python code.
void ReleaseReturnedBuffers();

// Loan: the operations that use the memory of a grid.Shared, of an upload, or of the option `into`.
// Any thread.
class Loan : public std::enable_shared_from_this<Loan> {
 public:
  // What a loan can do to an operation that uses its memory. Each may be null.
  struct User {
    std::function<void()> cancel = nullptr;
    std::function<void()> reclaim = nullptr;  // says that the program waits for the memory
  };

  // Returns the same bytes, which count as in use until the last copy is dropped. Needs the GIL, and
  // raises after Close.
  Attachment Track(Attachment bytes, User user);
  void Close();
  // Cancels the operations. Returns whether there are any.
  bool Recall() { return Notify(&User::cancel); }
  // Replies, or returns, once the memory is no longer in use.
  void Await(ReplyTo reply);
  void Wait();

 private:
  // Runs this function of each user. Returns whether there are any.
  bool Notify(std::function<void()> User::* action);

  std::mutex mutex_;
  std::condition_variable unused_;
  std::list<User> uses_;
  std::vector<ReplyTo> waiting_;
  bool closed_ = false;
};
using LoanHandle = std::shared_ptr<Loan>;

// The pair (buffer, loan). The buffer is borrowed from the arguments of a function.
struct Lent {
  // Exports the buffer for as long as the result or a copy exists. Raises TypeError.
  Attachment Export(bool writable) const;

  PyObject* buffer = nullptr;
  LoanHandle loan;
};

// A payload with an optional attachment. The attachment is either a copy or a lent buffer.
struct Body {
  bool has_attachment() const { return copy != nullptr || lent.has_value(); }
  // `user` is the operation that the result is for.
  Attachment Attached(Loan::User user) const;
  Buffer Whole(Loan::User user) const;

  Borrowed payload;
  std::shared_ptr<Attachment> copy;
  std::optional<Lent> lent;
};

void Read(PyObject* object, Label label, Lent& out);
void Read(PyObject* object, Label label, Body& out);

}  // namespace grid::python

#endif  // GRID_GRID_PYTHON_NATIVE_ATTACHMENTS_H_
