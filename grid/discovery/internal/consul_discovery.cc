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
    query_.emplace(server_, context_, [this] { Query(); });
    if (context_.self.member.empty()) return Query();
    // A restart under the same name replaces the registration.
    id_ = absl::StrCat(service_, "-", context_.self.host, "-", context_.self.port);
    std::replace_if(
        id_.begin(), id_.end(),
        [](unsigned char c) { return !absl::ascii_isalnum(c) && c != '.' && c != '-'; }, '_');
    agent_.emplace(server_, context_, [this] { registered_ ? Pass() : Register(); });
    Register();
  }

  void Leave(const std::function<void()>& done) override {
    query_.reset();
    if (!agent_.has_value()) return done();
    agent_->Send({.method = "PUT", .target = "/v1/agent/service/deregister/" + id_},
                 [done](const absl::StatusOr<ApiResponse>&) { done(); });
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

  void Register() {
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
    agent_->Send(
        {.method = "PUT", .target = "/v1/agent/service/register", .body = json::serialize(service)},
        [this](const absl::StatusOr<ApiResponse>& response) {
          const absl::Status status = StatusOf(response);
          registered_ = status.ok();
          if (registered_) {
            unregistered_ = absl::OkStatus();
            agent_->Pause(kHeartbeatInterval);
          } else {
            unregistered_ = WithErrorKind(absl::UnavailableError(absl::StrCat(
                                              "this node can't register: ", status.message())),
                                          ErrorKind(status));
            context_.report(unregistered_);
            agent_->PauseAfterFailure();
          }
          // The first query follows the registration, so that its list is not empty.
          if (registered_ || !queried_) {
            index_ = 0;
            Query();
          }
        });
  }

  void Pass() {
    agent_->Send({.method = "PUT", .target = "/v1/agent/check/pass/service:" + id_},
                 [this](const absl::StatusOr<ApiResponse>& response) {
                   // An agent that has restarted may have lost the registration.
                   StatusOf(response).ok() ? agent_->Pause(kHeartbeatInterval) : Register();
                 });
  }

  // Instances whose checks fail are listed too. A member decides by itself which members are up.
  // With `stale`, a server responds even without a leader.
  void Query() {
    queried_ = true;
    query_->Send({.target = absl::StrCat("/v1/health/service/", service_, "?index=", index_,
                                         "&wait=", kQueryWait.count(), "s&stale"),
                  .limit = kQueryWait + kQueryOverdue},
                 [this](const absl::StatusOr<ApiResponse>& response) { OnInstances(response); });
  }

  void OnInstances(const absl::StatusOr<ApiResponse>& response) {
    absl::Status status = StatusOf(response);
    const json::value instances = ParseJson(status.ok() ? response->body : "").value_or(nullptr);
    if (!instances.is_array()) {
      status.Update(absl::UnavailableError("the response is no list of instances"));
      index_ = 0;
      context_.report(status);
      return query_->PauseAfterFailure();
    }
    uint64_t index = 0;
    const auto field = response->fields.find("x-consul-index");
    if (field == response->fields.end() || !absl::SimpleAtoi(field->second, &index)) index = 0;
    // After a restart the index begins again, and a query for the old one would wait in vain.
    index = std::max<uint64_t>(index, 1);
    index_ = index < index_ ? 0 : index;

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
    if (endpoints.empty() && unregistered_.ok()) {
      // That is also the response to a token that may not read the service. A new token changes no
      // index, so the next query does not block.
      index_ = 0;
      query_->PauseAfterFailure();
      return context_.report(absl::NotFoundError(
          "no instance is listed; with ACLs, consul_token_file needs a token with service:read and "
          "node:read"));
    }
    query_->Pause(kBetweenQueries);
    context_.report(std::move(endpoints));
    if (!unregistered_.ok()) context_.report(unregistered_);
  }

  const std::string service_;
  const ApiServer server_;
  DiscoveryContext context_;
  std::optional<ApiCaller> query_, agent_;
  std::string id_;  // of our registration
  bool registered_ = false, queried_ = false;
  absl::Status unregistered_;  // why the last registration has failed
  uint64_t index_ = 0;
};

}  // namespace

std::shared_ptr<Discovery> MakeConsulDiscovery(std::string service, ApiServer server) {
  return std::make_shared<ConsulDiscovery>(std::move(service), std::move(server));
}

}  // namespace grid::internal
