// Forwards to grid/routing/routing.h, for programs that include this path.
#ifndef GRID_GRID_DIRECTORY_ROUTING_H_
#define GRID_GRID_DIRECTORY_ROUTING_H_

#include "grid/routing/routing.h"  // IWYU pragma: export

#endif  // GRID_GRID_DIRECTORY_ROUTING_H_
