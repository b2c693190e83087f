// WatchNodeFiles: adds the files of NodeOptions that a Manager does not know to its settings.
#ifndef GRID_GRID_NODE_OPTIONS_NODE_FILES_H_
#define GRID_GRID_NODE_OPTIONS_NODE_FILES_H_

#include "grid/directory/etcd_directory.h"
#include "grid/manager.h"
#include "grid/node_options.h"

namespace grid::internal {

// After the files have been read once. Makes `etcd` follow its password's file. The passphrases and
// MinIO's credentials need a restart, which a change of their files then says.
void WatchNodeFiles(const NodeOptions& options, Manager& manager, EtcdOptions& etcd);

// Makes the paths absolute that the node or its isolated actors open after it was made.
void ResolveNodeFiles(NodeOptions& options);

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_OPTIONS_NODE_FILES_H_
