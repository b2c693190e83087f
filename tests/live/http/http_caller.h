// HttpCaller: one HTTP connection to a node, which sends requests as they are written.
#ifndef GRID_TESTS_LIVE_HTTP_HTTP_CALLER_H_
#define GRID_TESTS_LIVE_HTTP_HTTP_CALLER_H_

#include <boost/json/parse.hpp>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "tests/live/raw_socket.h"

namespace grid::live {

struct HttpReply {
  std::string Field(const std::string& name) const {
    const size_t at = header.find("\r\n" + name + ": ");
    if (at == std::string::npos) return "";
    const size_t begin = at + name.size() + 4;
    return header.substr(begin, header.find('\r', begin) - begin);
  }
  // Of the error in the last line.
  std::string Error(const char* field) const {
    const std::string line = body.substr(body.rfind('\n', body.size() - 2) + 1);
    return boost::json::parse(line).at("error").at(field).as_string().c_str();
  }

  int status = 0;  // 0: the connection was closed instead
  std::string header, body;
  bool complete = false;
};

inline std::string HttpPost(const std::string& path, const std::string& body,
                            const std::string& fields = "") {
  return absl::StrCat("POST ", path, " HTTP/1.1\r\nHost: 127.0.0.1\r\n", fields,
                      "Content-Length: ", body.size(), "\r\n\r\n", body);
}

class HttpCaller : public RawSocket {
 public:
  using RawSocket::RawSocket;

  HttpReply Post(const std::string& path, const std::string& body, const std::string& fields = "") {
    return Exchange(HttpPost(path, body, fields));
  }
  HttpReply Exchange(const std::string& request) {
    Send(request);
    return Receive();
  }
  HttpReply Receive() {
    HttpReply reply;
    reply.header = ReadUntil("\r\n\r\n");
    if (!reply.header.starts_with("HTTP/1.1 ")) return reply;
    reply.status = std::stoi(reply.header.substr(9));
    if (const std::string length = reply.Field("Content-Length"); !length.empty()) {
      reply.body = Read(std::stoul(length));
      reply.complete = reply.body.size() == std::stoul(length);
    } else if (reply.Field("Transfer-Encoding").empty()) {
      reply.body = ReadAll();
    } else {
      for (std::string size; !reply.complete && !(size = ReadUntil("\r\n")).empty(); Read(2)) {
        reply.body += Read(std::stoul(size, nullptr, 16));
        reply.complete = size == "0\r\n";
      }
    }
    return reply;
  }
};

}  // namespace grid::live

#endif  // GRID_TESTS_LIVE_HTTP_HTTP_CALLER_H_
