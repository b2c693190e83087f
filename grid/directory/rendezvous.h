// Forwards to grid/routing/rendezvous.h, for programs that include this path.
#ifndef GRID_GRID_DIRECTORY_RENDEZVOUS_H_
#define GRID_GRID_DIRECTORY_RENDEZVOUS_H_

#include "grid/routing/rendezvous.h"  // IWYU pragma: export

#endif  // GRID_GRID_DIRECTORY_RENDEZVOUS_H_
