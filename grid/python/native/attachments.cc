#include "grid/python/native/attachments.h"

#include <pthread.h>

#include <algorithm>

#include "serialization/buffer_pool.h"

namespace grid::python {
namespace {

// Below this size, taking the GIL back may cost more than the copy.
constexpr size_t kLeastCopyWithoutGil = size_t{4} << 20;

// The exports that wait for a thread with the GIL. Any thread.
class ReturnedBuffers {
 public:
  void Add(Borrowed* buffer) {
    const std::lock_guard lock(mutex_);
    buffers_.push_back(buffer);
    if (port->size() == 0) port->Put();
  }
  // Null if there is none.
  Borrowed* Take() {
    const std::lock_guard lock(mutex_);
    if (buffers_.empty()) return nullptr;
    Borrowed* const last = buffers_.back();
    buffers_.pop_back();
    return last;
  }

  const std::shared_ptr<Port> port = std::make_shared<Port>();  // has an event after an Add

 private:
  std::mutex mutex_;
  std::vector<Borrowed*> buffers_;
};

// A forked child gets a new one, because a thread of the parent may hold the lock.
ReturnedBuffers* returned_buffers = new ReturnedBuffers;
[[maybe_unused]] const int kReplacesBuffers =
    pthread_atfork(nullptr, nullptr, [] { returned_buffers = new ReturnedBuffers; });

// Like the constructor of Attachment, for a `release` that neither runs Python nor calls the library. The
// thread that has written the bytes can then run it at once, and need not wake the I/O thread for it.
Attachment WithQuietRelease(BytesView bytes, absl::AnyInvocable<void()> release) {
  struct Owner final : internal::AttachmentOwner {
    explicit Owner(absl::AnyInvocable<void()> function) : release(std::move(function)) {}
    ~Owner() override { release(); }
    bool HasRelease() const override { return false; }

    absl::AnyInvocable<void()> release;
  };
  return Attachment::OwnedBy(bytes, std::make_shared<const Owner>(std::move(release)));
}

// A received attachment as a read-only buffer of Python.
struct Block {
  static PyTypeObject* Type() {
    static PyType_Slot slots[] = {{Py_bf_getbuffer, reinterpret_cast<void*>(GetBuffer)},
                                  {Py_tp_dealloc, reinterpret_cast<void*>(Destroy)},
                                  {}};
    static PyType_Spec spec = {"grid.Block", sizeof(Block), 0, Py_TPFLAGS_DISALLOW_INSTANTIATION,
                               slots};
    static PyObject* type = nullptr;  // the GIL guards it
    if (type == nullptr) type = PyType_FromSpec(&spec);
    return reinterpret_cast<PyTypeObject*>(type);
  }
  static Block& Of(PyObject* self) { return *reinterpret_cast<Block*>(self); }
  static int GetBuffer(PyObject* self, Py_buffer* view, int flags) {
    const BytesView bytes = Of(self).bytes->view();
    return PyBuffer_FillInfo(view, self, const_cast<uint8_t*>(bytes.data()), std::ssize(bytes),
                             /*readonly=*/1, flags);
  }
  static void Destroy(PyObject* self) {
    if (Of(self).forks == fork_count && !exiting) delete Of(self).bytes;  // as for a Handle
    PyObject* const type = reinterpret_cast<PyObject*>(Py_TYPE(self));
    PyObject_Free(self);
    Py_DECREF(type);
    ReleaseReturnedBuffers();  // the bytes may be those of `into`
  }

  PyObject header;
  const Attachment* bytes;
  int forks;
};

// Copies the data once, for all attempts of a call. It keeps the GIL, so no thread changes the data meanwhile.
// The pool saves the page faults of fresh memory.
std::shared_ptr<Attachment> CopyData(const Borrowed& data) {
  return std::make_shared<Attachment>(internal::ProcessPool().Copy(data.view()));
}

// No other thread can see the new object, so the copy needs no GIL.
Event BytesOfBlock(PyObject* block) {
  Expect(Py_TYPE(block) == Block::Type(), block, "block", "a received attachment");
  const BytesView from = Block::Of(block).bytes->view();
  PyObject* const bytes = PyBytes_FromStringAndSize(nullptr, std::ssize(from));
  if (bytes == nullptr) throw PythonError();
  char* const to = PyBytes_AsString(bytes);
  PyThreadState* const thread = from.size() >= kLeastCopyWithoutGil ? PyEval_SaveThread() : nullptr;
  std::ranges::copy(AsText(from), to);
  if (thread != nullptr) PyEval_RestoreThread(thread);
  return [bytes] { return bytes; };
}

std::shared_ptr<Port> ReturnsPort() { return returned_buffers->port; }
LoanHandle NewLoan() { return std::make_shared<Loan>(); }
void CloseLoan(const LoanHandle& loan) { loan->Close(); }
void RecallLoan(const LoanHandle& loan) { loan->Recall(); }
void AwaitReturn(ReplyTo reply, const LoanHandle& loan) { loan->Await(std::move(reply)); }

// Cancels the operations that use the memory, and waits for them. No signal interrupts that.
void TakeBack(const LoanHandle& loan) {
  if (loan->Recall()) {
    PyThreadState* const thread = PyEval_SaveThread();
    loan->Wait();
    PyEval_RestoreThread(thread);
  }
  ReleaseReturnedBuffers();
}

[[maybe_unused]] const bool kAttachmentExports[] = {
    Export<CopyData>("copy_data", "Attached.data"),
    Export<BytesOfBlock>("bytes_of", "block"),
    Export<ReturnsPort>("returns_port"),
    Export<NewLoan>("new_loan"),
    Export<CloseLoan>("close_loan", "loan"),
    Export<RecallLoan>("recall", "loan"),
    Export<AwaitReturn>("await_return", "reply", "loan"),
    Export<TakeBack>("take_back", "loan")};

}  // namespace

PyObject* ToPython(const Attachment& bytes) {
  PyTypeObject* const type = Block::Type();
  PyObject* const block = type == nullptr ? nullptr : PyType_GenericAlloc(type, 0);
  if (block == nullptr) return nullptr;
  bytes.HandOver();  // the program may keep it for as long as it likes
  Block::Of(block).bytes = new Attachment(bytes);
  Block::Of(block).forks = fork_count;
  return block;
}

// Takes one at a time, because a release may let another thread run, which must find the rest.
void ReleaseReturnedBuffers() {
  while (Borrowed* const buffer = returned_buffers->Take()) {
    PyBuffer_Release(
        buffer);  // outside the destructor, through which Python can't end a daemon thread
    delete buffer;
  }
}

Attachment Loan::Track(Attachment bytes, User user) {
  std::unique_lock lock(mutex_);
  if (closed_) {
    lock.unlock();
    Check(absl::FailedPreconditionError("the `with` of this grid.Shared has ended"));
  }
  const auto use = uses_.insert(uses_.end(), std::move(user));
  const BytesView view = bytes.view();
  return WithQuietRelease(
      view, [this, self = shared_from_this(), use, bytes = std::move(bytes)]() mutable {
        bytes = {};  // first, so that a waiter finds the export among the returned ones
        const std::lock_guard locked(mutex_);
        uses_.erase(use);
        if (!uses_.empty()) return;
        for (const ReplyTo& reply : std::exchange(waiting_, {})) reply(absl::OkStatus());
        unused_.notify_all();
      });
}

void Loan::Close() {
  const std::lock_guard lock(mutex_);
  closed_ = true;
}

bool Loan::Notify(std::function<void()> User::* action) {
  std::unique_lock lock(mutex_);
  const std::list<User> uses = uses_;
  lock.unlock();  // an action may end its use at once
  for (const User& user : uses) {
    if (user.*action != nullptr) (user.*action)();
  }
  return !uses.empty();
}

void Loan::Await(ReplyTo reply) {
  Notify(&User::reclaim);
  const std::lock_guard lock(mutex_);
  uses_.empty() ? reply(absl::OkStatus()) : waiting_.push_back(std::move(reply));
}

void Loan::Wait() {
  std::unique_lock lock(mutex_);
  unused_.wait(lock, [this] { return uses_.empty(); });
}

Attachment Lent::Export(bool writable) const {
  auto exported = std::make_unique<Borrowed>();
  if (writable) {
    Expect(PyObject_GetBuffer(buffer, exported.get(), PyBUF_WRITABLE) == 0, buffer, "into",
           "contiguous bytes that can be written");
  } else {
    Read(buffer, "Shared.data", *exported);
  }
  const BytesView bytes = exported->view();
  return WithQuietRelease(bytes, [kept = exported.release()] { returned_buffers->Add(kept); });
}

Attachment Body::Attached(Loan::User user) const {
  if (copy != nullptr) return *copy;
  if (!lent.has_value()) return {};
  Attachment bytes = lent->Export(/*writable=*/false);
  return bytes.empty() ? Attachment() : lent->loan->Track(std::move(bytes), std::move(user));
}

Buffer Body::Whole(Loan::User user) const {
  Buffer whole = Buffer::CopyOf(payload.view());
  if (Attachment bytes = Attached(std::move(user)); !bytes.empty()) whole.Attach(std::move(bytes));
  return whole;
}

void Read(PyObject* object, Label label, Lent& out) {
  Expect(PyTuple_Check(object) && PyTuple_Size(object) == 2, object, label, "a pair");
  out.buffer = PyTuple_GetItem(object, 0);
  Read(PyTuple_GetItem(object, 1), label, out.loan);
}

void Read(PyObject* object, Label label, Body& out) {
  if (!PyTuple_Check(object) || PyTuple_Size(object) != 2) return Read(object, label, out.payload);
  Read(PyTuple_GetItem(object, 0), label, out.payload);
  PyObject* const attachment = PyTuple_GetItem(object, 1);
  if (PyTuple_Check(attachment)) return Read(attachment, label, out.lent);
  Read(attachment, label, out.copy);
  if (out.copy->empty()) out.copy = nullptr;
}

}  // namespace grid::python
