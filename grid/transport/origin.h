// Defences against web pages that make a browser connect to a server that trusts its network.
// Browsers name the page's site in the field Origin, and the name that they have dialled in Host.
// The node's port and the admin port check Origin: a request passes without that field, or with the server's
// own site or an allowed one in it. Only the admin pages check Host. A refusal has the HTTP status 403.
// Pure functions.
#ifndef GRID_GRID_TRANSPORT_ORIGIN_H_
#define GRID_GRID_TRANSPORT_ORIGIN_H_

#include <string>
#include <string_view>
#include <vector>

namespace grid::internal {

// Whether the value of a Host field is an IP address, localhost, or one of `names`, with any port.
// Any other name may belong to a foreign site whose DNS record points here (DNS rebinding). A name
// may have a port, which is ignored; "*" allows all.
bool IsAllowedHost(std::string_view host, const std::vector<std::string>& names);

// Whether `origin` is the site that `host` names.
bool IsSameOrigin(std::string_view origin, std::string_view host);

// Whether `origin` is one of `origins`, such as "https://console.example.com"; "*" allows all.
bool IsListedOrigin(std::string_view origin, const std::vector<std::string>& origins);

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_ORIGIN_H_
