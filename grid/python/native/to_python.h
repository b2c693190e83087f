// Makes Python's objects and exceptions of C++ values. All functions need the GIL. No destructor
// releases an object, because Python unwinds a daemon thread at exit without the GIL.
#ifndef GRID_GRID_PYTHON_NATIVE_TO_PYTHON_H_
#define GRID_GRID_PYTHON_NATIVE_TO_PYTHON_H_

#define Py_LIMITED_API 0x030B0000  // the stable ABI of Python 3.11
#include <Python.h>

#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/strings/cord.h"
#include "handlers/delivery.h"
#include "serialization/attachment.h"

namespace grid::python {

using Deadline = std::chrono::steady_clock::time_point;  // the clock of time.monotonic
using Seconds = std::chrono::duration<double>;
using Event = absl::AnyInvocable<PyObject*() const>;  // values that become an object later

inline PyObject* make_error = nullptr;  // (code, text, delivery, details) -> grid.Error
inline int fork_count = 0;
inline bool exiting = false;

// The content of a capsule. It is abandoned after a fork and at exit.
struct Handle {
  static void Destroy(PyObject* capsule) {
    auto* handle = static_cast<Handle*>(PyCapsule_GetPointer(capsule, PyCapsule_GetName(capsule)));
    if (handle->forks == fork_count && !exiting) delete handle;
  }

  std::shared_ptr<void> value;
  int forks = fork_count;
};

// Each returns a new reference, or null with an exception.
template <typename... T>
PyObject* TupleOf(const T&... values);
inline PyObject* ToPython(int64_t number) { return PyLong_FromLongLong(number); }
inline PyObject* ToPython(const Event& event) { return event(); }
inline PyObject* ToPython(Deadline time) {
  return PyFloat_FromDouble(Seconds(time.time_since_epoch()).count());
}
inline PyObject* ToPython(std::string_view text) {
  return PyUnicode_DecodeUTF8(text.data(), std::ssize(text), "surrogateescape");
}
inline PyObject* ToPython(BytesView bytes) {
  return PyBytes_FromStringAndSize(AsText(bytes).data(), std::ssize(bytes));
}
PyObject* ToPython(const Attachment& bytes);  // a read-only buffer, without a copy
inline PyObject* ToPython(const Buffer& body) {
  return body.has_attachment() ? TupleOf(body.view(), body.attachment()) : ToPython(body.view());
}
template <typename T>
PyObject* ToPython(const std::shared_ptr<T>& value) {
  return PyCapsule_New(new Handle{value}, typeid(T).name(), Handle::Destroy);
}
template <typename A, typename B>
PyObject* ToPython(const std::pair<A, B>& pair) {
  return TupleOf(pair.first, pair.second);
}
template <typename T>
PyObject* ToPython(const std::vector<T>& values) {
  PyObject* list = PyList_New(std::ssize(values));
  for (Py_ssize_t i = 0; list != nullptr && i < std::ssize(values); ++i) {
    PyObject* const item = ToPython(values[static_cast<size_t>(i)]);
    if (item == nullptr || PyList_SetItem(list, i, item) != 0) Py_CLEAR(list);
  }
  return list;
}
inline PyObject* ToPython(const absl::Status& status) {
  if (status.ok()) return Py_NewRef(Py_None);
  std::vector<std::pair<std::string, Buffer>> details;
  status.ForEachPayload([&](absl::string_view url, const absl::Cord& data) {
    if (url.substr(0, 5) != "grid/") details.emplace_back(url, Buffer::CopyOf(std::string(data)));
  });
  const std::string text(status.message()), delivery(DeliveryName(DeliveryOf(status)));
  return PyObject_CallFunction(make_error, "N",
                               TupleOf(status.raw_code(), text, delivery, details));
}
template <typename T>
PyObject* ToPython(const absl::StatusOr<T>& result) {
  return result.ok() ? ToPython(*result) : ToPython(result.status());
}
template <typename... T>
PyObject* TupleOf(const T&... values) {
  static constexpr char format[] = {'(', (static_cast<void>(sizeof(T)), 'N')..., ')', 0};
  return Py_BuildValue(format, (PyErr_Occurred() != nullptr ? nullptr : ToPython(values))...);
}

struct PythonError {};  // thrown when a Python exception has been set

[[noreturn]] inline void Raise(PyObject* type, const std::string& text) {
  PyErr_Format(type, "%s", text.c_str());
  throw PythonError();
}
// Raises an error as a grid.Error that was not sent.
inline void Check(const absl::Status& status) {
  if (status.ok()) return;
  if (PyObject* const error = ToPython(NotSent(status))) {
    PyErr_SetObject(reinterpret_cast<PyObject*>(Py_TYPE(error)), error);
    Py_DECREF(error);
  }
  throw PythonError();
}
template <typename T>
T Checked(absl::StatusOr<T> result) {
  Check(result.status());
  return *std::move(result);
}

}  // namespace grid::python

#endif  // GRID_GRID_PYTHON_NATIVE_TO_PYTHON_H_
