// An HTTP client whose answers a test gives.
#ifndef GRID_TESTS_UNIT_DIRECTORY_FAKE_HTTP_H_
#define GRID_TESTS_UNIT_DIRECTORY_FAKE_HTTP_H_

#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "grid/transport/http_client.h"

namespace grid::internal {

struct Said {
  int code;
  std::string body;
};
inline const Said kTimedOut{0, ""};

// Answers with what it was given, in order.
class FakeHttp final : public HttpClient {
 public:
  std::unique_ptr<HttpExchange> Post(HttpPost post,
                                     absl::AnyInvocable<void(std::string_view)> on_part,
                                     absl::AnyInvocable<void(absl::StatusOr<int>)> done) override {
    asked.push_back(std::move(post));
    waiting.push_back([on_part = std::move(on_part), done = std::move(done)](Said said) mutable {
      on_part(said.body);
      if (said.code == kTimedOut.code) return done(absl::DeadlineExceededError("timed out"));
      done(said.code);
    });
    return std::make_unique<HttpExchange>();
  }
  HttpStats Stats() const override { return {}; }

  std::vector<HttpPost> asked;
  std::deque<absl::AnyInvocable<void(Said)>> waiting;
};

}  // namespace grid::internal

#endif  // GRID_TESTS_UNIT_DIRECTORY_FAKE_HTTP_H_
