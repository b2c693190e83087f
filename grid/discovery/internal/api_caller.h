// ApiCaller: runs one coroutine that sends requests to the HTTP API of Kubernetes or Consul, and pauses
// between them. It reads the token for each request, because tokens rotate.
//
// Belongs to one thread. When it is destroyed, its coroutine never resumes.
#ifndef GRID_GRID_DISCOVERY_INTERNAL_API_CALLER_H_
#define GRID_GRID_DISCOVERY_INTERNAL_API_CALLER_H_

#include <functional>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "grid/discovery.h"
#include "grid/loop/retries.h"
#include "grid/loop/spawn.h"
#include "grid/transport/http_client.h"

namespace grid::internal {

struct ApiServer {
  std::shared_ptr<HttpClient> http = {};
  std::string origin = {};  // "https://host:port"
  std::string token_file = {};
  std::string token = {};  // in place of a file
};

struct ApiResponse {
  int code = 0;
  std::map<std::string, std::string> fields = {};  // of the header, by their names in lower case
  std::string body = {};                           // without the lines that `on_line` has got
};

class ApiCaller {
 public:
  struct Request {
    std::string method = "GET";
    std::string target = {};
    std::string body = {};
    Duration limit = std::chrono::seconds(10);  // for the whole response
    // Gets each line of the body as it comes. A result other than 0 ends the request with that code.
    std::function<int(std::string_view)> on_line = nullptr;
  };

  ApiCaller(ApiServer server, DiscoveryContext context);

  // Starts `sequence` in place of the previous one, which never resumes.
  void Run(asio::awaitable<void> sequence);

  asio::awaitable<absl::StatusOr<ApiResponse>> Send(Request request);
  // After a success.
  asio::awaitable<void> Pause(Duration time);
  // The pause grows with each failure in a row, and is at least what the server has asked for.
  asio::awaitable<void> PauseAfterFailure();

 private:
  asio::awaitable<absl::StatusOr<int>> AwaitResume();
  void Resume(absl::StatusOr<int> code);

  const ApiServer server_;
  const DiscoveryContext context_;
  std::mt19937_64 random_{std::random_device()()};
  RetryTimer timer_;
  Duration retry_after_{0};
  std::shared_ptr<bool> running_;  // replaced by each Run
  absl::AnyInvocable<void(absl::StatusOr<int>)> resume_;
  std::unique_ptr<HttpExchange> exchange_;
};

// An error for a response that has not the expected code, with the first line of `text`.
absl::Status ApiError(int code, std::string_view text);

}  // namespace grid::internal

#endif  // GRID_GRID_DISCOVERY_INTERNAL_API_CALLER_H_
