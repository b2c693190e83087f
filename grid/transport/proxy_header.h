// The header of the PROXY protocol, which a balancer may send first. A listener does not accept it.
#ifndef GRID_GRID_TRANSPORT_PROXY_HEADER_H_
#define GRID_GRID_TRANSPORT_PROXY_HEADER_H_

#include <string_view>

namespace grid::internal {

// Ends the detail of that refusal.
inline constexpr char kProxyHeaderRefusal[] =
    "the connection begins with a header of the PROXY protocol; turn that off at the balancer";

// Version 1 or 2.
inline bool BeginsWithProxyHeader(std::string_view bytes) {
  return bytes.starts_with("PROXY ") ||
         bytes.starts_with(std::string_view("\r\n\r\n\0\r\nQUIT\n", 12));
}

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_PROXY_HEADER_H_
