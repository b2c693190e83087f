// HoldName: holds a name of NodeOptions::names until the directory stops. It registers the name
// again after a lost lease, and retries while another member holds it.
//
//   absl::StatusOr<WantedName> wanted = ParseWantedName("shared:shop/web/1=version:1.1");
//   std::shared_ptr<NameHolder> holder = HoldName(directory, io, clock, *wanted, log);
#ifndef GRID_GRID_NODE_HELD_NAMES_H_
#define GRID_GRID_NODE_HELD_NAMES_H_

#include <boost/asio/io_context.hpp>
#include <memory>
#include <string_view>

#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/directory/directory.h"

namespace grid::internal {

class NameHolder;

struct WantedName {
  Name name;
  Holding holding = Holding::kExclusive;
  Attributes attributes = {};
  std::shared_ptr<void> until_held = nullptr;  // released after the first registration
  std::shared_ptr<Registration> held = std::make_shared<Registration>();  // gets each registration
};
// Reads "[shared:]NAME[=KEY:VALUE,...]". kInvalidArgument says what is wrong.
absl::StatusOr<WantedName> ParseWantedName(std::string_view text);

// Any thread. Destroy the result on the thread of `io`, and before `directory` and `clock`.
std::shared_ptr<NameHolder> HoldName(Directory& directory, boost::asio::io_context& io,
                                     Clock& clock, WantedName wanted, std::shared_ptr<LogSink> log);

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_HELD_NAMES_H_
