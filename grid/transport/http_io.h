// HTTP messages on a Channel. Beast parses them. Its composed operations are not used, because each
// would compile Asio's TLS stream once more, for each type of message and buffer.
//
// All arguments must live until the operation has completed.
#ifndef GRID_GRID_TRANSPORT_HTTP_IO_H_
#define GRID_GRID_TRANSPORT_HTTP_IO_H_

#include <boost/asio/awaitable.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/basic_parser.hpp>
#include <boost/beast/http/message.hpp>
#include <string>
#include <string_view>

#include "grid/transport/channel.h"

namespace grid::internal {

namespace beast = boost::beast;

// The first line, the fields, and the empty line behind them.
std::string HeaderText(const beast::http::request_header<>& header);
std::string HeaderText(const beast::http::response_header<>& header);

// How far ReadHttp reads. With kSome, until the parser has taken any bytes.
enum class HttpPart { kHeader, kSome, kAll };
// Bytes that the parser has not taken stay in `buffer`. The errors are those of Beast's read.
template <bool kIsRequest>
asio::awaitable<error_code> ReadHttp(Channel& channel, beast::flat_buffer& buffer,
                                     beast::http::basic_parser<kIsRequest>& parser, HttpPart part);

// Whether another response follows this one (RFC 9110, section 15.2).
inline bool IsInterim(const beast::http::response_header<>& header) {
  return header.result_int() / 100 == 1 && header.result_int() != 101;
}

// Sec-WebSocket-Key and Sec-WebSocket-Accept (RFC 6455, section 4).
std::string NewWebSocketKey();
std::string WebSocketAccept(std::string_view key);

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_HTTP_IO_H_
