// RemoveHandler: Manager::Unregister.
//
// An ordinary request counts no references to its handler. So a removal unlinks the entry, and then
// visits each I/O thread, where it gives the running calls a share in HandlerEntry::use. Streams, and
// calls that have lost their connection, have one anyway. The last share starts a second visit, which
// clears what is kept by the entry's address, and also outlasts a starter that has already responded.
#ifndef GRID_GRID_RUNTIME_MANAGER_HANDLER_REMOVAL_H_
#define GRID_GRID_RUNTIME_MANAGER_HANDLER_REMOVAL_H_

#include <memory>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "handlers/handler_id.h"

namespace grid::internal {

class ManagerCore;

absl::Status RemoveHandler(std::shared_ptr<ManagerCore> core, HandlerId handler,
                           std::string_view subroute, absl::AnyInvocable<void()> removed);

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_HANDLER_REMOVAL_H_
