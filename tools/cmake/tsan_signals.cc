// Linked into the programs of a ThreadSanitizer build, so that tests can stop them with a signal.
//
// The sanitizer of clang 14 loses a signal that arrives while a thread enters its first blocking
// call. For a server that is just after it has reported that it is ready. So the main thread makes
// such a call before main.
#include <poll.h>

namespace {

[[gnu::constructor]] void MakeFirstBlockingCall() { poll(nullptr, 0, 0); }

}  // namespace
