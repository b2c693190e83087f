// Diverts the handlers that this thread registers with one Manager. The loader of plugins collects them
// until it knows which of them are to be served.
#ifndef GRID_GRID_BASE_INTERNAL_DIVERTED_HANDLERS_H_
#define GRID_GRID_BASE_INTERNAL_DIVERTED_HANDLERS_H_

#include "handlers/registrar.h"

namespace grid::internal {

struct DivertedHandlers {
  const Registrar* from = nullptr;  // the manager's HandlerTable
  Registrar* to = nullptr;
};
inline thread_local DivertedHandlers diverted_handlers;

inline Registrar& UnlessDiverted(Registrar& table) {
  return diverted_handlers.from == &table ? *diverted_handlers.to : table;
}

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_INTERNAL_DIVERTED_HANDLERS_H_
