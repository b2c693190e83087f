// Forwards to grid/loop/loop_timer.h, for programs that include this path.
#ifndef GRID_GRID_TRANSPORT_LOOP_TIMER_H_
#define GRID_GRID_TRANSPORT_LOOP_TIMER_H_

#include "grid/loop/loop_timer.h"  // IWYU pragma: export

#endif  // GRID_GRID_TRANSPORT_LOOP_TIMER_H_
