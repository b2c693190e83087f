#include <algorithm>
#include <chrono>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "grid/base/escape.h"
#include "grid/base/host_url.h"
#include "grid/directory/internal/json_fields.h"
#include "grid/discovery/internal/sources.h"

namespace grid::internal {
namespace {

constexpr int kSlicesPerPage = 100;
constexpr size_t kMostSlices = 1'000;
// The server ends a watch after this time, with a bookmark. A watch at a resourceVersion that the
// server has not reached, as after a restore of its etcd, stays silent instead.
constexpr std::chrono::seconds kWatchFor{30};
constexpr std::chrono::seconds kWatchOverdue{10};
// Between two requests, so that a server that ends each watch at once is not asked in a tight loop.
constexpr std::chrono::milliseconds kBetweenWatches{250};

// The error for HTTP 410. Follow does not report it, because the next list gets a current version.
absl::Status VersionTooOld() { return absl::AbortedError("the resourceVersion is too old"); }

absl::Status KubernetesError(int code, const std::string& body) {
  if (code == 410) return VersionTooOld();
  const json::value status = ParseJson(body).value_or(nullptr);
  const std::string message = JsonText(JsonObject(status), "message");
  return ApiError(code, message.empty() ? body : message);
}

class KubernetesDiscovery final : public Discovery {
 public:
  KubernetesDiscovery(DiscoverySeed seed, ApiServer server)
      : seed_(std::move(seed)), server_(std::move(server)) {}

  std::string name() const override {
    return absl::StrCat("Kubernetes service ", seed_.place, "/", seed_.name);
  }
  void Start(DiscoveryContext context) override {
    context_ = std::move(context);
    api_.emplace(server_, context_).Run(Follow());
  }
  void Stop() override { api_.reset(); }

 private:
  struct Pod {
    Endpoint endpoint;
    bool terminating = false;
  };
  using Slices = std::map<std::string, std::vector<Pod>>;

  std::string Target() const {
    return absl::StrCat("/apis/discovery.k8s.io/v1/namespaces/", seed_.place,
                        "/endpointslices?labelSelector=kubernetes.io%2Fservice-name%3D",
                        seed_.name);
  }

  asio::awaitable<void> Follow() {
    for (;;) {
      absl::Status status;
      if (version_.empty()) status = co_await List();
      if (status.ok()) status = co_await Watch();
      if (status.ok()) {
        co_await api_->Pause(kBetweenWatches);
        continue;
      }
      version_.clear();
      if (status != VersionTooOld()) context_.report(status);
      co_await api_->PauseAfterFailure();
    }
  }

  asio::awaitable<absl::Status> List() {
    Slices listed;
    std::string page;
    do {
      const std::string target =
          absl::StrCat(Target(), "&limit=", kSlicesPerPage,
                       page.empty() ? "" : "&continue=", PercentEncoded(page));
      const auto response = co_await api_->Send({.target = target});
      if (!response.ok()) co_return response.status();
      if (response->code != 200) co_return KubernetesError(response->code, response->body);
      const json::value body = ParseJson(response->body).value_or(nullptr);
      const json::object& metadata = JsonObject(JsonObject(body), "metadata");
      version_ = JsonText(metadata, "resourceVersion");
      if (version_.empty())
        co_return absl::UnavailableError("the response is no list of EndpointSlices");
      for (const json::value& slice : JsonArray(JsonObject(body), "items"))
        Put(JsonObject(slice), listed);
      page = JsonText(metadata, "continue");
    } while (!page.empty() && listed.size() < kMostSlices);
    slices_ = std::move(listed);
    Report();
    co_return absl::OkStatus();
  }

  asio::awaitable<absl::Status> Watch() {
    // Unless an event brings a newer version, the next step is a new list.
    const std::string target = absl::StrCat(
        Target(), "&watch=true&allowWatchBookmarks=true&timeoutSeconds=", kWatchFor.count(),
        "&resourceVersion=", PercentEncoded(std::exchange(version_, "")));
    std::string refusal;
    const auto response = co_await api_->Send(
        {.target = target, .limit = kWatchFor + kWatchOverdue, .on_line = [&](auto line) {
           return OnEvent(line, refusal);
         }});
    if (!response.ok() || response->code == 200) co_return response.status();
    co_return KubernetesError(response->code, refusal + response->body);
  }

  // Returns the code of an error event, otherwise 0. `refusal` gets the text of an error.
  int OnEvent(std::string_view line, std::string& refusal) {
    const json::value event = ParseJson(line).value_or(nullptr);
    const std::string type = JsonText(JsonObject(event), "type");
    const json::object& object = JsonObject(JsonObject(event), "object");
    if (type.empty()) {
      // The body of an error, whose code comes at the end.
      if (refusal.empty()) refusal = line;
      return 0;
    }
    if (type == "ERROR") {
      refusal = JsonText(object, "message");
      const auto code = static_cast<int>(JsonNumber(object, "code") % 1000);
      return code >= 300 ? code : 500;
    }
    const json::object& metadata = JsonObject(object, "metadata");
    version_ = JsonText(metadata, "resourceVersion");
    if (type == "BOOKMARK") return 0;
    if (type == "DELETED") {
      slices_.erase(JsonText(metadata, "name"));
    } else {
      Put(object, slices_);
    }
    Report();
    return 0;
  }

  // The seed's port; otherwise the one named grid, the only one, or our own. 0: there is none.
  uint64_t PortOf(const json::object& slice) const {
    if (uint64_t number = 0; absl::SimpleAtoi(seed_.port, &number)) return number;
    const json::array& ports = JsonArray(slice, "ports");
    const std::string wanted = seed_.port.empty() ? "grid" : seed_.port;
    for (const json::value& port : ports) {
      const uint64_t number = JsonNumber(JsonObject(port), "port");
      const bool only = seed_.port.empty() && ports.size() == 1;
      if (number != 0 && (only || JsonText(JsonObject(port), "name") == wanted)) return number;
    }
    return seed_.port.empty() ? context_.self.port : 0;
  }

  void Put(const json::object& slice, Slices& slices) const {
    const std::string name = JsonText(JsonObject(slice, "metadata"), "name");
    if (slices.size() >= kMostSlices && !slices.contains(name)) return;
    const std::string service = absl::StrCat(seed_.name, ".", seed_.place, ".svc");
    const uint64_t port = PortOf(slice);
    std::vector<Pod>& pods = slices[name] = {};
    for (const json::value& value : JsonArray(slice, "endpoints")) {
      const json::object& endpoint = JsonObject(value);
      const json::array& addresses = JsonArray(endpoint, "addresses");
      if (addresses.empty() || !addresses[0].is_string()) continue;
      const std::string address(addresses[0].get_string());
      const std::string hostname = JsonText(endpoint, "hostname");
      if (!IsIpAddress(address)) continue;
      pods.push_back({{.host = hostname.empty() ? address : absl::StrCat(hostname, ".", service),
                       .port = static_cast<uint16_t>(port <= 65'535 ? port : 0),
                       .address = address,
                       .service_name = service,
                       .zone = JsonText(endpoint, "zone")},
                      JsonTrue(JsonObject(endpoint, "conditions"), "terminating")});
    }
  }

  void Report() {
    // A pod may be in two slices for a moment, and its address may be that of a terminating one.
    // Pods on their machine's network differ only in their ports.
    std::map<std::pair<std::string, uint16_t>, const Pod*> by_address;
    bool without_port = false;
    for (const auto& [name, pods] : slices_) {
      for (const Pod& pod : pods) {
        without_port = without_port || pod.endpoint.port == 0;
        if (pod.endpoint.port == 0) continue;
        const Pod*& chosen = by_address[{pod.endpoint.address, pod.endpoint.port}];
        if (chosen == nullptr || chosen->terminating) chosen = &pod;
      }
    }
    if (slices_.empty()) {
      return context_.report(absl::NotFoundError("it has no EndpointSlices; check that it exists"));
    }
    if (by_address.empty() && without_port) {
      return context_.report(absl::NotFoundError(
          absl::StrCat("it has no port named ", seed_.port.empty() ? "grid" : seed_.port,
                       "; write kubernetes://NAMESPACE/SERVICE:PORT")));
    }
    std::vector<Endpoint> endpoints;
    endpoints.reserve(by_address.size());
    for (const auto& [address, pod] : by_address) endpoints.push_back(pod->endpoint);
    context_.report(std::move(endpoints));
  }

  const DiscoverySeed seed_;
  const ApiServer server_;
  DiscoveryContext context_;
  std::optional<ApiCaller> api_;
  Slices slices_;
  std::string version_;  // the resourceVersion at which to watch; empty: list first
};

}  // namespace

std::shared_ptr<Discovery> MakeKubernetesDiscovery(DiscoverySeed seed, ApiServer server) {
  return std::make_shared<KubernetesDiscovery>(std::move(seed), std::move(server));
}

}  // namespace grid::internal
