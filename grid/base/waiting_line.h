// Forwards to grid/loop/waiting_line.h, for programs that include this path.
#ifndef GRID_GRID_BASE_WAITING_LINE_H_
#define GRID_GRID_BASE_WAITING_LINE_H_

#include "grid/loop/waiting_line.h"  // IWYU pragma: export

#endif  // GRID_GRID_BASE_WAITING_LINE_H_
