#include "grid/transport/http_io.h"

#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <boost/beast/http/error.hpp>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "grid/transport/frame_writer.h"

namespace grid::internal {
namespace {

absl::string_view HttpText(beast::string_view text) { return {text.data(), text.size()}; }

std::string WithFields(std::string text, const beast::http::fields& fields) {
  for (const auto& field : fields) {
    absl::StrAppend(&text, HttpText(field.name_string()), ": ", HttpText(field.value()), "\r\n");
  }
  return text + "\r\n";
}

template <size_t kSize>
std::string InBase64(const std::array<unsigned char, kSize>& bytes) {
  return absl::Base64Escape({reinterpret_cast<const char*>(bytes.data()), kSize});
}

}  // namespace

std::string HeaderText(const beast::http::request_header<>& header) {
  return WithFields(absl::StrCat(HttpText(header.method_string()), " ", HttpText(header.target()),
                                 " HTTP/1.1\r\n"),
                    header);
}

std::string HeaderText(const beast::http::response_header<>& header) {
  return WithFields(
      absl::StrCat("HTTP/1.1 ", header.result_int(), " ", HttpText(header.reason()), "\r\n"),
      header);
}

template <bool kIsRequest>
asio::awaitable<error_code> ReadHttp(Channel& channel, beast::flat_buffer& buffer,
                                     beast::http::basic_parser<kIsRequest>& parser, HttpPart part) {
  namespace http = beast::http;
  constexpr size_t kReadBytes = 16 << 10;
  parser.eager(part == HttpPart::kAll);
  while (!(part == HttpPart::kHeader ? parser.is_header_done() : parser.is_done())) {
    error_code error = http::error::need_more;
    if (buffer.size() > 0) {
      error = {};
      buffer.consume(parser.put(asio::const_buffer(buffer.data()), error));
    }
    if (!error && part != HttpPart::kSome) continue;
    if (error != http::error::need_more) co_return error;
    const size_t room = std::min(kReadBytes, buffer.max_size() - buffer.size());
    if (room == 0) co_return http::error::buffer_overflow;
    const asio::mutable_buffer into = buffer.prepare(room);
    const auto [failure, size] = co_await channel.ReadSome(into);
    buffer.commit(size);
    if (failure == asio::error::eof && !parser.got_some()) co_return http::error::end_of_stream;
    if (failure == asio::error::eof) {
      error = {};
      parser.put_eof(error);
      co_return error;
    }
    if (failure) co_return failure;
  }
  co_return error_code();
}
template asio::awaitable<error_code> ReadHttp(Channel&, beast::flat_buffer&,
                                              beast::http::basic_parser<true>&, HttpPart);
template asio::awaitable<error_code> ReadHttp(Channel&, beast::flat_buffer&,
                                              beast::http::basic_parser<false>&, HttpPart);

std::string NewWebSocketKey() {
  std::array<unsigned char, 16> key = {};
  FillWithEntropy(key);
  return InBase64(key);
}

std::string WebSocketAccept(std::string_view key) {
  const std::string text = std::string(key) + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
  std::array<unsigned char, SHA_DIGEST_LENGTH> digest = {};
  // Unlike SHA1() and EVP, these functions use no state that OpenSSL frees at exit.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  SHA_CTX context;
  SHA1_Init(&context);
  SHA1_Update(&context, text.data(), text.size());
  SHA1_Final(digest.data(), &context);
#pragma GCC diagnostic pop
  return InBase64(digest);
}

}  // namespace grid::internal
