// Lets the steady timers of an io_context follow a virtual clock. On the thread that drives it.
#ifndef GRID_GRID_TESTING_INTERNAL_ASIO_TIMERS_H_
#define GRID_GRID_TESTING_INTERNAL_ASIO_TIMERS_H_

#include <boost/asio/io_context.hpp>

#include "grid/base/clock.h"

namespace grid::testing {

// The time until the first timer expires; the maximum if none does.
Duration UntilNextAsioTimer(boost::asio::io_context& io);
// Brings all timers forward by `time`, and runs the handlers of those that have expired.
void AdvanceAsioTimers(boost::asio::io_context& io, Duration time);

}  // namespace grid::testing

#endif  // GRID_GRID_TESTING_INTERNAL_ASIO_TIMERS_H_
