// The module grid._native, and its functions for ports and nodes.
#include "grid/python/native/owned_node.h"

#include <pthread.h>

#include <atomic>

#include "grid/base/log.h"
#include "grid/version.h"

namespace grid::python {
namespace {

using PortHandle = std::shared_ptr<Port>;

constexpr size_t kMaxWaitingLogLines = 1'000;
constexpr int kExitWaitMs = 1'000;

std::atomic<int> nodes_in_destruction{0};

PortHandle NewPort() { return std::make_shared<Port>(); }

int64_t DescriptorOf(const PortHandle& port) {
  const int descriptor = port->Descriptor();
  if (descriptor >= 0) return descriptor;
  PyErr_SetFromErrno(PyExc_OSError);
  throw PythonError();
}

std::vector<Event> TakeEvents(const PortHandle& port, Period limit) {
  if (limit.count() > 0 && port->size() == 0) {
    // No guard object: at exit, taking the GIL unwinds the thread, which a destructor must not do.
    PyThreadState* const thread = PyEval_SaveThread();
    port->Wait(limit);
    PyEval_RestoreThread(thread);
  }
  std::vector<Event> events = port->Take();
  ReleaseReturnedBuffers();  // afterwards, so that a completed call has usually left no export
  return events;
}

// Its events are (level of the module logging, text, lines that were dropped before it).
struct PortLog final : LogSink {
  explicit PortLog(PortHandle to) : port(std::move(to)) {}
  void Log(LogLevel level, std::string_view message) override {
    if (port->size() >= kMaxWaitingLogLines) {
      ++dropped;
    } else {
      port->Put(10 * (static_cast<int>(level) + 1), std::string(message), dropped.exchange(0));
    }
  }

  PortHandle port;
  std::atomic<int64_t> dropped{0};
};

// The destructor blocks, and must not run on one of the node's own threads.
void DestroyOnThread(OwnedNode* node) try {
  ++nodes_in_destruction;
  std::thread([node] {
    delete node;
    --nodes_in_destruction;
  }).detach();
} catch (const std::system_error&) {
  --nodes_in_destruction;
}

std::pair<NodeHandle, std::string> NewNode(PyObject* given, PortHandle log_port) {
  NodeSettings settings = ReadOptions(given, std::make_shared<PortLog>(std::move(log_port)));
  const NodeHandle node(new OwnedNode(std::move(settings)), DestroyOnThread);
  return {node, node->name()};
}

void RunNode(ReplyTo to, const NodeHandle& node, bool start) { node->Run(std::move(to), start); }
void CancelCall(const CancelHandle& call) { call->Cancel(absl::CancelledError("cancelled")); }

// Keeps the first factory of the process, and returns that one.
Event ShareErrorFactory(PyObject* factory) {
  if (make_error == nullptr) make_error = Py_NewRef(factory);
  return [] { return Py_NewRef(make_error); };
}

std::string Version() { return GRID_VERSION; }

void AfterFork() {
  ++fork_count;
  nodes_in_destruction = 0;
}
// Count forks with pthread_atfork, because servers such as uWSGI fork without Python's hooks.
[[maybe_unused]] const int kCountsForks = pthread_atfork(nullptr, nullptr, AfterFork);
int64_t CountForks() { return fork_count; }

// Lets destructors finish, which would otherwise race with those of static objects.
void BeforeExit() {
  exiting = true;
  for (int i = 0; i < kExitWaitMs && nodes_in_destruction > 0; ++i) usleep(1'000);
}

[[maybe_unused]] const bool kModuleExports[] = {
    Export<NewPort>("new_port"),
    Export<DescriptorOf>("descriptor", "port"),
    Export<TakeEvents>("take_events", "port", "limit"),
    Export<NewNode>("new_node", "options", "log"),
    Export<RunNode>("start_or_stop", "reply", "node", "start"),
    Export<CancelCall>("cancel", "call"),
    Export<ShareErrorFactory>("share_error_factory", "factory"),
    Export<Version>("version"),
    Export<CountForks>("forks"),
    Export<BeforeExit>("before_exit")};

}  // namespace
}  // namespace grid::python

PyMODINIT_FUNC PyInit__native() {
  static std::vector<PyMethodDef>& functions = grid::python::ExportedFunctions();
  if (functions.back().ml_name != nullptr) functions.push_back({});
  static PyModuleDef module = {
      PyModuleDef_HEAD_INIT, "grid._native", nullptr, -1, functions.data(), {}, {}, {}, {}};
  return PyModule_Create(&module);
}
