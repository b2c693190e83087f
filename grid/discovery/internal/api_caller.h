// ApiCaller: one sequence of requests to the HTTP API of Kubernetes or Consul, one at a time, with
// the pauses between them. It reads the token for each request, because tokens rotate.
//
// Belongs to one thread. Nothing is called once it is destroyed.
#ifndef GRID_GRID_DISCOVERY_INTERNAL_API_CALLER_H_
#define GRID_GRID_DISCOVERY_INTERNAL_API_CALLER_H_

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "grid/discovery.h"
#include "grid/loop/retries.h"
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
    // Gets each line of the body as it comes. It may begin another request or a pause.
    std::function<void(std::string_view)> on_line = nullptr;
  };
  using Done = std::function<void(const absl::StatusOr<ApiResponse>&)>;

  // `resume` is called at the end of each pause.
  ApiCaller(ApiServer server, const DiscoveryContext& context, std::function<void()> resume);

  // These three cancel the request in flight and the pause.
  void Send(Request request, Done done);
  // After a success.
  void Pause(Duration time);
  // The pause grows with each failure in a row, and is at least what the server has asked for.
  void PauseAfterFailure();

 private:
  struct Call;

  void OnPart(const std::shared_ptr<Call>& call, std::string_view part);
  void Finish(const std::shared_ptr<Call>& call, const absl::StatusOr<int>& code);
  void Cancel();

  const ApiServer server_;
  const std::shared_ptr<Clock> clock_;
  std::mt19937_64 random_{std::random_device()()};
  RetryTimer timer_;
  Duration retry_after_{0};
  std::shared_ptr<Call> call_;
  std::unique_ptr<HttpExchange> exchange_;
};

// An error for a response that has not the expected code, with the first line of `text`.
absl::Status ApiError(int code, std::string_view text);

}  // namespace grid::internal

#endif  // GRID_GRID_DISCOVERY_INTERNAL_API_CALLER_H_
