// Plays responses to a Discovery. Those in tests/vectors/kubernetes were recorded from kube-apiserver
// 1.34 and its EndpointSlice controller, without their managedFields; those in tests/vectors/consul
// from Consul 1.7.
#ifndef GRID_TESTS_UNIT_DISCOVERY_RECORDED_SERVER_H_
#define GRID_TESTS_UNIT_DISCOVERY_RECORDED_SERVER_H_

#include <gtest/gtest.h>

#include <fstream>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/base/text_file.h"
#include "grid/discovery/internal/api_caller.h"
#include "grid/testing/virtual_clock.h"
#include "tests/paths.h"
#include "tests/temp_dir.h"

namespace grid::internal {

class RecordedServerTest : public ::testing::Test {
 protected:
  struct Exchange {
    HttpPost request;
    absl::AnyInvocable<void(std::string_view)> on_part;
    absl::AnyInvocable<void(absl::StatusOr<int>)> done;
    bool open = true;
  };
  struct Server final : HttpClient {
    struct Handle final : HttpExchange {
      ~Handle() override { exchange->open = false; }
      std::shared_ptr<Exchange> exchange;
    };
    std::unique_ptr<HttpExchange> Post(
        HttpPost post, absl::AnyInvocable<void(std::string_view)> on_part,
        absl::AnyInvocable<void(absl::StatusOr<int>)> done) override {
      auto handle = std::make_unique<Handle>();
      handle->exchange = exchanges.emplace_back(std::make_shared<Exchange>(
          Exchange{std::move(post), std::move(on_part), std::move(done)}));
      return handle;
    }
    HttpStats Stats() const override { return {}; }

    std::vector<std::shared_ptr<Exchange>> exchanges;
  };

  void TearDown() override { source_->Stop(); }

  static std::string Recorded(const std::string& file) {
    return *ReadFile(SourcePath("tests/vectors/" + file), 1 << 20);
  }
  void SetToken(const std::string& token) { std::ofstream(folder_.File("token")) << token << "\n"; }
  ApiServer Api() {
    SetToken("first");
    return {server_, "https://server:1", folder_.File("token")};
  }
  void Start(std::shared_ptr<Discovery> source, Endpoint self = {}) {
    source_ = std::move(source);
    source_->Start(
        {&io_, clock_, std::move(self), [this](absl::StatusOr<std::vector<Endpoint>> found) {
           error_ = std::string(found.status().message());
           if (found.ok()) endpoints_ = *std::move(found);
         }});
    testing::Drain(io_);
  }
  void RunFor(Duration time) { testing::RunFor(io_, *clock_, time); }

  // The request in flight whose target contains `part`; null if there is none.
  std::shared_ptr<Exchange> Open(std::string_view part) {
    for (const auto& exchange : server_->exchanges) {
      if (exchange->open && exchange->request.target.find(part) != std::string::npos)
        return exchange;
    }
    return nullptr;
  }
  // Byte by byte, as a proxy may split it.
  static void Stream(const std::shared_ptr<Exchange>& exchange, std::string_view body) {
    for (size_t i = 0; i < body.size() && exchange->open; ++i) exchange->on_part(body.substr(i, 1));
  }
  void Respond(std::string_view part, int code, std::string_view body,
               const std::map<std::string, std::string>& fields = {}) {
    const std::shared_ptr<Exchange> exchange = Open(part);
    ASSERT_NE(exchange, nullptr) << part << "; the last is "
                                 << server_->exchanges.back()->request.target;
    for (const auto& [name, value] : fields) exchange->request.on_field(name, value);
    Stream(exchange, body);
    if (exchange->open) exchange->done(code);
    testing::Drain(io_);
  }
  std::string Addresses() const {
    return absl::StrJoin(endpoints_, " ", [](std::string* out, const Endpoint& endpoint) {
      absl::StrAppend(out, endpoint.address, ":", endpoint.port);
    });
  }

  test::TempDir folder_;
  const std::shared_ptr<testing::VirtualClock> clock_ = std::make_shared<testing::VirtualClock>();
  boost::asio::io_context io_;
  const std::shared_ptr<Server> server_ = std::make_shared<Server>();
  std::shared_ptr<Discovery> source_;
  std::vector<Endpoint> endpoints_;
  std::string error_;
};

}  // namespace grid::internal

#endif  // GRID_TESTS_UNIT_DISCOVERY_RECORDED_SERVER_H_
