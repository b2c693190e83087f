// HoldName: holds a name of NodeOptions::names until the directory stops. It registers the name
// again after a lost lease, and retries while another member holds it.
//
//   absl::StatusOr<WantedName> wanted = ParseWantedName("shared:shop/web/1=version:1.1");
//   auto directory = std::make_shared<Directory*>(...);     // let go before the directory ends
//   asio::co_spawn(io, HoldName(directory, io, *wanted, log), asio::detached);
#ifndef GRID_GRID_NODE_HELD_NAMES_H_
#define GRID_GRID_NODE_HELD_NAMES_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <memory>
#include <string_view>

#include "absl/status/statusor.h"
#include "grid/base/log.h"
#include "grid/directory/directory.h"

namespace grid::internal {

struct WantedName {
  Name name;
  Holding holding = Holding::kExclusive;
  Attributes attributes = {};
};
// Reads "[shared:]NAME[=KEY:VALUE,...]". kInvalidArgument says what is wrong.
absl::StatusOr<WantedName> ParseWantedName(std::string_view text);

// On the thread of `io`. Ends when the directory was stopped, or `directory` let go.
boost::asio::awaitable<void> HoldName(std::weak_ptr<Directory*> directory,
                                      boost::asio::io_context& io, WantedName wanted,
                                      std::shared_ptr<LogSink> log);

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_HELD_NAMES_H_
