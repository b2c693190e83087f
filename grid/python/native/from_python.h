// Exports C++ functions to Python, and reads their arguments. A wrong one raises TypeError or
// ValueError with its name. All functions need the GIL.
#ifndef GRID_GRID_PYTHON_NATIVE_FROM_PYTHON_H_
#define GRID_GRID_PYTHON_NATIVE_FROM_PYTHON_H_

#include "grid/python/native/to_python.h"

#include <optional>
#include <tuple>

#include "serialization/metadata.h"

namespace grid::python {

using Period = std::chrono::milliseconds;
using Label = std::string_view;
using TextPairs = std::vector<std::pair<std::string, std::string>>;

inline constexpr std::chrono::days kMaxTime{49};

inline void Expect(bool holds, PyObject* object, Label label, const char* expected,
                   PyObject* error = PyExc_TypeError) {
  if (holds) return;
  PyErr_Format(error, "%s: expected %s, not this %S", std::string(label).c_str(), expected,
               Py_TYPE(object));
  throw PythonError();
}

// Borrows None or a bytes-like object.
struct Borrowed : Py_buffer {
  Borrowed() : Py_buffer{} {}
  Borrowed(const Borrowed&) = delete;
  ~Borrowed() { PyBuffer_Release(this); }
  BytesView view() const { return {static_cast<const uint8_t*>(buf), static_cast<size_t>(len)}; }
};

inline void Read(PyObject* object, Label, PyObject*& out) { out = object; }
inline void Read(PyObject* object, Label label, bool& out) {
  Expect(PyBool_Check(object), object, label, "a bool");
  out = object == Py_True;
}
inline void Read(PyObject* object, Label label, int& out) {
  Expect(PyLong_Check(object) && !PyBool_Check(object), object, label, "an int");
  const int64_t value = PyLong_AsLongLong(object);
  Expect(value >= 0 && value <= INT32_MAX, object, label, "0 to 2**31 - 1", PyExc_ValueError);
  out = static_cast<int>(value);
}
inline void Read(PyObject* object, Label label, uint64_t& out) {
  Expect(PyLong_Check(object), object, label, "an int");
  out = PyLong_AsUnsignedLongLongMask(object);
}
template <typename Unit>
void Read(PyObject* object, Label label, std::chrono::duration<int64_t, Unit>& out) {
  const Seconds time(PyFloat_AsDouble(object));
  Expect(PyErr_Occurred() == nullptr && !PyBool_Check(object), object, label, "seconds");
  Expect(time.count() >= 0 && time <= kMaxTime, object, label, "0 to 49 days", PyExc_ValueError);
  out = std::chrono::ceil<std::chrono::duration<int64_t, Unit>>(time);
}
inline void Read(PyObject* object, Label, Deadline& out) {
  const Seconds time(PyFloat_AsDouble(object));
  const bool finite = time < Deadline::duration::max() / 2;
  out = finite ? Deadline(duration_cast<Deadline::duration>(time)) : Deadline::max();
}
inline void Read(PyObject* object, Label label, std::string& out) {
  PyObject* const bytes = PyUnicode_AsEncodedString(object, "utf-8", "surrogateescape");
  Expect(bytes != nullptr, object, label, "a str that UTF-8 can encode");
  out.assign(PyBytes_AsString(bytes), static_cast<size_t>(PyBytes_Size(bytes)));
  Py_DECREF(bytes);
}
inline void Read(PyObject* object, Label label, std::vector<std::string>& out) {
  if (!PyList_Check(object)) return Read(object, label, out.emplace_back());
  for (Py_ssize_t i = 0; i < PyList_Size(object); ++i)
    Read(PyList_GetItem(object, i), label, out.emplace_back());
}
inline void Read(PyObject* object, Label label, TextPairs& out) {
  if (object == Py_None) return;
  Expect(PyDict_Check(object), object, label, "a mapping");
  PyObject *key = nullptr, *value = nullptr;
  for (Py_ssize_t position = 0; PyDict_Next(object, &position, &key, &value) != 0;) {
    Read(key, label, out.emplace_back().first);
    Read(value, label, out.back().second);
  }
}
inline void Read(PyObject* object, Label label, Metadata& out) {
  TextPairs pairs;
  Read(object, label, pairs);
  for (const auto& [key, value] : pairs) Check(out.Add(key, value));
}
inline void Read(PyObject* object, Label label, Borrowed& out) {
  const bool read = object == Py_None || PyObject_GetBuffer(object, &out, PyBUF_SIMPLE) == 0;
  Expect(read, object, label, "contiguous bytes, without an attachment");
}
template <typename T>
void Read(PyObject* object, Label, std::shared_ptr<T>& out) {
  const auto* handle = static_cast<Handle*>(PyCapsule_GetPointer(object, typeid(T).name()));
  if (handle == nullptr) throw PythonError();
  if (handle->forks != fork_count) Check(absl::FailedPreconditionError("a fork has ended it"));
  out = std::static_pointer_cast<T>(handle->value);
}
template <typename T>
void Read(PyObject* object, Label label, std::optional<T>& out) {
  if (object != Py_None) Read(object, label, out.emplace());
}

// Releases the arguments before the caller converts the result, which may run Python code.
template <typename Result, typename... Parameters>
Result Invoke(Result (*function)(Parameters...), const Label* labels, PyObject* const* objects,
              Py_ssize_t count) {
  if (count != sizeof...(Parameters)) Raise(PyExc_TypeError, "wrong number of arguments");
  std::tuple<std::decay_t<Parameters>...> values;
  std::apply([&](auto&... value) { (Read(*objects++, *labels++, value), ...); }, values);
  return std::apply(function, std::move(values));
}

inline std::vector<PyMethodDef>& ExportedFunctions() {
  static auto& functions = *new std::vector<PyMethodDef>();
  return functions;
}

// Adds `kFunction` to the module grid._native. `labels` names its parameters.
template <auto kFunction, typename... Labels>
bool Export(const char* name, Labels... labels) {
  static const Label names[] = {labels..., ""};
  const auto call = +[](PyObject*, PyObject* const* objects, Py_ssize_t count) -> PyObject* {
    try {  // no catch (...), which would stop the unwinding of a daemon thread
      if constexpr (std::is_void_v<decltype(Invoke(kFunction, names, objects, count))>) {
        Invoke(kFunction, names, objects, count);
        return Py_NewRef(Py_None);
      } else {
        return ToPython(Invoke(kFunction, names, objects, count));
      }
    } catch (const PythonError&) {
      return nullptr;
    } catch (const std::exception& error) {
      return PyErr_Format(PyExc_RuntimeError, "%s", error.what());
    }
  };
  const auto erased = reinterpret_cast<PyCFunction>(reinterpret_cast<void (*)()>(call));
  ExportedFunctions().push_back({name, erased, METH_FASTCALL, nullptr});
  return true;
}

}  // namespace grid::python

#endif  // GRID_GRID_PYTHON_NATIVE_FROM_PYTHON_H_
