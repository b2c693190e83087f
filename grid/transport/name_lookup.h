// NameLookup: the addresses of a host name, as the system knows them (getaddrinfo).
//
//   NameLookup lookup(io);
//   absl::StatusOr<std::vector<asio::ip::address>> found = co_await lookup.Find("node1");
//
// A lookup can't be interrupted, and takes as long as the name server does. So each name is looked
// up on a thread of its own, up to 64 at a time, and neither other names nor the end of the process
// wait for it. Callers that ask for a name that is being looked up share the answer. An answer that
// comes after its last caller has given up is kept for the next one, so that a slow name server is
// slow only once.
#ifndef GRID_GRID_TRANSPORT_NAME_LOOKUP_H_
#define GRID_GRID_TRANSPORT_NAME_LOOKUP_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/address.hpp>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"

namespace grid::internal {

// Belongs to the strand of `io`.
class NameLookup {
 public:
  using Addresses = absl::StatusOr<std::vector<boost::asio::ip::address>>;

  explicit NameLookup(boost::asio::io_context& io) : io_(io) {}
  ~NameLookup() { Cancel(); }
  NameLookup(const NameLookup&) = delete;
  NameLookup& operator=(const NameLookup&) = delete;

  // One call at a time. kUnavailable has the system's error text.
  boost::asio::awaitable<Addresses> Find(std::string host);
  // Ends the call under way with kCancelled, soon after this call.
  void Cancel();

  // The lookup itself, which blocks. Any thread.
  static Addresses AskSystem(const std::string& host);

 private:
  boost::asio::io_context& io_;
  uint64_t asked_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_NAME_LOOKUP_H_
