// NodeServices: what a Python node has besides the Node: its settings, its Admin, its reloads and its
// store of states.
#ifndef GRID_GRID_PYTHON_NATIVE_SERVICES_H_
#define GRID_GRID_PYTHON_NATIVE_SERVICES_H_

#include "grid/python/native/from_python.h"

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/admin/settings/reload.h"
#include "grid/directory/state_store.h"
#include "grid/node/io_thread.h"
#include "grid/settings.h"

namespace grid::python {

struct NodeSettings : Settings {
  // The options for the Node itself.
  NodeOptions ForNode() const;

  std::string state = {}, plugins = {};
};

// Reads a dict of options, and the file of its option `config`. Raises the error.
NodeSettings ReadOptions(PyObject* given, std::shared_ptr<LogSink> log);

class NodeServices {
 public:
  // Raises if the store can't be made. `node` must outlive this object.
  NodeServices(Node& node, NodeSettings given);
  ~NodeServices();

  // These three block. Reload needs a member that has started.
  absl::Status Start();
  absl::Status Stop();
  absl::StatusOr<std::vector<std::string>> Reload(const std::string& cause);

  // Null without the option `state`.
  const std::shared_ptr<StateStore>& store() const { return store_; }

  NodeSettings settings;  // `admin.reload` may be set before the start

 private:
  absl::StatusOr<std::shared_ptr<StateStore>> OpenStore();

  Node& node_;
  std::optional<internal::IoThread> etcd_thread_;
  std::shared_ptr<StateStore> store_;
  std::optional<admin::Reloader> reloader_;
  std::unique_ptr<Admin> admin_;
};

}  // namespace grid::python

#endif  // GRID_GRID_PYTHON_NATIVE_SERVICES_H_
