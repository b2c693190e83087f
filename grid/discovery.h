// Discovery: a source of the members of a cluster and of their current addresses.
//
// The library has sources for DNS, Kubernetes and Consul, which NodeOptions::members names by URL
// (grid/docs/deploying.md). Implement this interface for another one, and put it into
// NodeOptions::discovery.
//
//   class Inventory : public grid::Discovery {
//     std::string name() const override { return "inventory"; }
//     void Start(grid::DiscoveryContext context) override {
//       context.report(std::vector<grid::Endpoint>{{.host = "10.0.0.4", .port = 7420}});
//     }
//   };
//
// The node asks each endpoint for its member's name, and connects to that member. A source only adds:
// a member stays while it runs, whatever the source reports later. Discovery never makes voters.
//
// The node calls Start, Leave and Stop on the thread of DiscoveryContext::io. They must not block.
#ifndef GRID_GRID_DISCOVERY_H_
#define GRID_GRID_DISCOVERY_H_

#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/base/clock.h"

namespace grid {

// A place at which a member listens, or soon will.
struct Endpoint {
  std::string host = {};  // a DNS name or an IP address; TLS verifies it
  uint16_t port = 0;
  std::string address = {};  // the IP address of `host`; empty: `host` is looked up
  // The rest is optional.
  std::string service_name = {};  // a certificate for this name is accepted too
  std::string member = {};        // the member's name, which then need not be asked for
  std::string zone = {};          // takes the place of an empty NodeOptions::zone of that member

  friend bool operator==(const Endpoint&, const Endpoint&) = default;
};

struct DiscoveryContext {
  boost::asio::io_context* io = nullptr;  // may be used until Stop returns
  std::shared_ptr<Clock> clock = {};
  // This node, for a source at which nodes register. It is empty for a client. If its host is a DNS name,
  // and NodeOptions::listen is one IP address with the same port, `address` has that address, unless it is
  // 127.0.0.1 or ::1. Other members then reach this node before DNS has its name.
  Endpoint self = {};
  // Takes the endpoints that the source has now, or only some of them. An error is logged and shown
  // by `gridctl status` until the next list comes. Any thread, also after Stop.
  std::function<void(absl::StatusOr<std::vector<Endpoint>>)> report = {};
};

class Discovery {
 public:
  virtual ~Discovery() = default;

  virtual std::string name() const = 0;  // for logs and errors; different for each source of a node
  virtual void Start(DiscoveryContext context) = 0;
  // The node stops in good order, and waits up to a second for `done`.
  virtual void Leave(const std::function<void()>& done) { done(); }
  // The last call after a Start.
  virtual void Stop() {}
};

}  // namespace grid

#endif  // GRID_GRID_DISCOVERY_H_
