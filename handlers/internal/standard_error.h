// Writes log lines to standard error without waiting for its reader. Any thread.
//
// A line is written at once if the descriptor takes it. Otherwise it waits in a buffer of 1 MiB, which a
// thread empties as the reader allows. Once that is full, lines are dropped until it is empty, and then a
// line says how many. The process's exit waits up to a second for the buffer. A failed write drops its
// line, and raises no signal. The descriptor's flags and the signal actions stay as they are.
//
// A regular file has no reader, and Linux can't write it without waiting for its file system.
// Only the thread writes to another user's terminal. While that has room, a caller waits up to 10 ms.
#ifndef GRID_HANDLERS_INTERNAL_STANDARD_ERROR_H_
#define GRID_HANDLERS_INTERNAL_STANDARD_ERROR_H_

#include <cstdint>
#include <string>

namespace grid::internal {

// `line` must end with a newline.
void WriteToStandardError(std::string line);
// The lines that this process has dropped.
uint64_t DroppedLogLines();

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_STANDARD_ERROR_H_
