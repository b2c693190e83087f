#include "grid/transport/tls_client.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/ip/address.hpp>
#include <boost/asio/ssl/host_name_verification.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <tuple>

#include "absl/strings/str_cat.h"

namespace grid::internal {

asio::awaitable<absl::Status> HandshakeTlsClient(Channel::TlsStream& tls, const std::string& host,
                                                 bool verify, std::string service_name) {
  error_code ec;
  asio::ip::make_address(host, ec);
  // Names only: RFC 6066 leaves addresses out of this field.
  if (ec && SSL_set_tlsext_host_name(tls.native_handle(), host.c_str()) != 1) {
    co_return absl::InternalError("TLS: the host name can't be sent");
  }
  if (verify) {
    using asio::ssl::host_name_verification;
    tls.set_verify_callback(
        [host, service_name](bool trusted, asio::ssl::verify_context& context) {
          return host_name_verification(host)(trusted, context) ||
                 (!service_name.empty() && host_name_verification(service_name)(trusted, context));
        },
        ec);
    if (ec) co_return absl::InternalError(absl::StrCat("TLS: ", ec.message()));
  }
  std::tie(ec) = co_await tls.async_handshake(asio::ssl::stream_base::client,
                                              asio::as_tuple(asio::use_awaitable));
  if (!ec) co_return absl::OkStatus();
  const int reason = ERR_GET_REASON(static_cast<unsigned long>(ec.value()));
  // That is how OpenSSL reads the first bytes of "HTTP/1.1 400".
  if (reason == SSL_R_WRONG_VERSION_NUMBER || reason == SSL_R_PACKET_LENGTH_TOO_LONG) {
    co_return absl::UnavailableError(
        "the TLS handshake: the server responds without TLS; use http://, or give it a "
        "certificate");
  }
  if (reason != SSL_R_CERTIFICATE_VERIFY_FAILED) {
    co_return absl::UnavailableError(absl::StrCat("the TLS handshake: ", ec.message()));
  }
  // What OpenSSL itself finds, it names; it does not when the callback above says no.
  const long verdict = SSL_get_verify_result(tls.native_handle());
  if (verdict == X509_V_OK || verdict == X509_V_ERR_UNSPECIFIED) {
    co_return absl::UnauthenticatedError(absl::StrCat("the server's certificate is not valid for ",
                                                      host, service_name.empty() ? "" : " or ",
                                                      service_name));
  }
  co_return absl::UnauthenticatedError(
      absl::StrCat("the server's certificate: ", X509_verify_cert_error_string(verdict)));
}

}  // namespace grid::internal
