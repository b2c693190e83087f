// The ProcessId of this process. Its lock is an abstract Unix socket, which the kernel releases when
// the process ends. Such sockets belong to a network namespace, so the number of the lock is made
// of the machine's boot id and the namespace's cookie, which is never reused.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_PROCESS_LOCK_H_
#define GRID_GRID_DIRECTORY_INTERNAL_PROCESS_LOCK_H_

#include <memory>
#include <string>

#include "grid/directory/process_id.h"

namespace grid::internal {

// The lock for `member` is held while a result for that name exists. There is none if another
// process holds it, or before Linux 5.14. Any thread.
std::shared_ptr<const ProcessId> IdentifyProcess(const std::string& member);

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_PROCESS_LOCK_H_
