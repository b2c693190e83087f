#include <algorithm>
#include <boost/json/serialize.hpp>
#include <chrono>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "grid/base/error_kind.h"
#include "grid/base/host_url.h"
#include "grid/directory/internal/json_fields.h"
#include "grid/discovery/internal/sources.h"

namespace grid::internal {
namespace {

constexpr std::chrono::seconds kHeartbeatInterval{3};
constexpr char kCheckTtl[] = "10s";
constexpr char kDeregisterAfter[] = "1m";  // the least that Consul allows
// Consul adds up to a sixteenth to the time of a blocking query.
constexpr std::chrono::seconds kQueryWait{30};
constexpr std::chrono::seconds kQueryOverdue{7};
// An index may change many times a second without a change of our service.
constexpr std::chrono::milliseconds kBetweenQueries{250};
constexpr char kMemberMeta[] = "grid-member";

// The machine's checks count too: those of a service stay as they were when its agent died.
bool HasFailed(const json::object& instance) {
  const json::array& checks = JsonArray(instance, "Checks");
  return std::any_of(checks.begin(), checks.end(), [](const json::value& check) {
    return JsonText(JsonObject(check), "Status") == "critical";
  });
}

// An endpoint without a member counts only once it has told its name. Its certificate is that member's.
void RequireResponse(Endpoint& endpoint) {
  if (const auto url = ParseHostUrl(std::exchange(endpoint.member, "")); url.ok())
    endpoint.service_name = url->host;
}

class ConsulDiscovery final : public Discovery {
 public:
  ConsulDiscovery(std::string service, ApiServer server)
      : service_(std::move(service)), server_(std::move(server)) {}

  std::string name() const override { return absl::StrCat("Consul service ", service_); }

  void Start(DiscoveryContext context) override {
    context_ = std::move(context);
    query_.emplace(server_, context_);
    if (context_.self.member.empty()) return query_->Run(Follow());
    // A restart under the same name replaces the registration.
    id_ = absl::StrCat(service_, "-", context_.self.host, "-", context_.self.port);
    std::replace_if(
        id_.begin(), id_.end(),
        [](unsigned char c) { return !absl::ascii_isalnum(c) && c != '.' && c != '-'; }, '_');
    agent_.emplace(server_, context_).Run(KeepRegistered());
  }

  void Leave(const std::function<void()>& done) override {
    query_.reset();
    if (!agent_.has_value()) return done();
    agent_->Run(Deregister(done));
  }

  void Stop() override {
    query_.reset();
    agent_.reset();
  }

 private:
  static absl::Status StatusOf(const absl::StatusOr<ApiResponse>& response) {
    if (!response.ok()) return response.status();
    return response->code == 200 ? absl::OkStatus() : ApiError(response->code, response->body);
  }

  asio::awaitable<absl::Status> Put(std::string path, std::string body = "") {
    co_return StatusOf(co_await agent_->Send(
        {.method = "PUT", .target = "/v1/agent/" + path, .body = std::move(body)}));
  }

  asio::awaitable<void> Deregister(std::function<void()> done) {
    (co_await Put("service/deregister/" + id_)).IgnoreError();
    done();
  }

  asio::awaitable<void> KeepRegistered() {
    const Endpoint& self = context_.self;
    const json::object service{
        {"ID", id_},
        {"Name", service_},
        {"Address", self.address.empty() ? self.host : self.address},
        {"Port", self.port},
        {"Meta", json::object{{kMemberMeta, self.member}}},
        // Without a status, a new check begins as critical.
        {"Check", json::object{{"TTL", kCheckTtl},
                               {"Status", "passing"},
                               {"DeregisterCriticalServiceAfter", kDeregisterAfter}}}};
    for (bool first = true;; first = false) {
      absl::Status status = co_await Put("service/register", json::serialize(service));
      // The first query follows the registration, so that its list is not empty.
      if (status.ok() || first) query_->Run(Follow());
      if (!status.ok()) {
        unregistered_ = WithErrorKind(
            absl::UnavailableError(absl::StrCat("this node can't register: ", status.message())),
            ErrorKind(status));
        context_.report(unregistered_);
        co_await agent_->PauseAfterFailure();
        continue;
      }
      unregistered_ = absl::OkStatus();
      // Register again after a failure, because an agent that has restarted may have lost the entry.
      while (status.ok()) {
        co_await agent_->Pause(kHeartbeatInterval);
        status = co_await Put("check/pass/service:" + id_);
      }
    }
  }

  // Instances whose checks fail are listed too. A member decides by itself which members are up.
  // With `stale`, a server responds even without a leader.
  asio::awaitable<void> Follow() {
    for (uint64_t index = 0;;) {
      auto response = co_await query_->Send(
          {.target = absl::StrCat("/v1/health/service/", service_, "?index=", index,
                                  "&wait=", kQueryWait.count(), "s&stale"),
           .limit = kQueryWait + kQueryOverdue});
      const absl::StatusOr<std::vector<Endpoint>> endpoints = EndpointsOf(response);
      context_.report(endpoints);
      if (!endpoints.ok()) {
        index = 0;  // a new token changes no index, so the next query must not block
        co_await query_->PauseAfterFailure();
        continue;
      }
      if (!unregistered_.ok()) context_.report(unregistered_);
      uint64_t next = 0;
      if (!absl::SimpleAtoi(response->fields["x-consul-index"], &next) || next == 0) next = 1;
      // Reset an index that has gone backwards, as after a restart of Consul, because a query for the old
      // one would block.
      index = next < index ? 0 : next;
      co_await query_->Pause(kBetweenQueries);
    }
  }

  absl::StatusOr<std::vector<Endpoint>> EndpointsOf(
      const absl::StatusOr<ApiResponse>& response) const {
    if (absl::Status status = StatusOf(response); !status.ok()) return status;
    const json::value instances = ParseJson(response->body).value_or(nullptr);
    if (!instances.is_array())
      return absl::UnavailableError("the response is no list of instances");
    std::vector<Endpoint> endpoints;
    for (const json::value& instance : instances.get_array()) {
      const json::object& service = JsonObject(JsonObject(instance), "Service");
      std::string host = JsonText(service, "Address");
      if (host.empty()) host = JsonText(JsonObject(JsonObject(instance), "Node"), "Address");
      const uint64_t port = JsonNumber(service, "Port");
      if (host.empty() || port == 0 || port > 65'535) continue;
      endpoints.push_back({.host = host,
                           .port = static_cast<uint16_t>(port),
                           .address = IsIpAddress(host) ? host : "",
                           .service_name = absl::StrCat(service_, ".service.consul"),
                           .member = JsonText(JsonObject(service, "Meta"), kMemberMeta)});
      if (HasFailed(JsonObject(instance))) RequireResponse(endpoints.back());
    }
    // A dead machine's instance must not hide a passing one at the same address.
    std::set<std::pair<std::string, uint16_t>> named;
    for (const Endpoint& endpoint : endpoints) {
      if (!endpoint.member.empty()) named.emplace(endpoint.host, endpoint.port);
    }
    std::erase_if(endpoints, [&](const Endpoint& endpoint) {
      return endpoint.member.empty() && named.contains({endpoint.host, endpoint.port});
    });
    if (!endpoints.empty() || !unregistered_.ok()) return endpoints;
    // That is also the response to a token that may not read the service.
    return absl::NotFoundError(
        "no instance is listed; with ACLs, consul_token_file needs a token with service:read and "
        "node:read");
  }

  const std::string service_;
  const ApiServer server_;
  DiscoveryContext context_;
  std::optional<ApiCaller> query_, agent_;
  std::string id_;  // of our registration
  absl::Status unregistered_;  // why the last registration has failed
};

}  // namespace

std::shared_ptr<Discovery> MakeConsulDiscovery(std::string service, ApiServer server) {
  return std::make_shared<ConsulDiscovery>(std::move(service), std::move(server));
}

}  // namespace grid::internal
