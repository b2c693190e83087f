// Options and payloads as the headers and documents show them, with some of their members: by
// either compiler without a warning of -Wall -Wextra -Wpedantic -Wshadow -Wconversion. A member
// that may be left out has an initialiser.
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "grid/actor/actor_system.h"
#include "grid/actor/gather.h"
#include "grid/actor/isolated_processes.h"
#include "grid/actor/kind_starter.h"
#include "grid/actor/producer.h"
#include "grid/actor/publisher.h"
#include "grid/authenticator.h"
#include "grid/directory/call_policy.h"
#include "grid/directory/directory_options.h"
#include "grid/directory/etcd_directory.h"
#include "grid/jwt_authenticator.h"
#include "grid/membership/member.h"
#include "grid/metrics.h"
#include "grid/options.h"
#include "grid/shared_listener.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "serialization/buffer_pool.h"

namespace {

using std::chrono::seconds;

enum class State { kOnline, kHealing };

struct Drive {
  State state = State::kOnline;
  std::optional<double> load;
  MSGPACK_DEFINE_MAP(state, load);
};

struct Point {
  int x = 0, y = 0;
  MSGPACK_DEFINE(x, y);
};

struct Host {
  std::string name;
  std::vector<Drive> drives;
  std::map<std::string, Point> places;
  std::chrono::system_clock::time_point started;
  std::chrono::milliseconds lease{0};
  MSGPACK_DEFINE_MAP(name, drives, places, started, lease)
};

constexpr grid::SingleHandler<Host, Drive> kDrive{grid::HandlerId{9}};
constexpr grid::StreamHandler<Host, Drive, Point> kDrives{grid::HandlerId{10}};

}  // namespace

// Never called: that it compiles is the test.
void Spellings(boost::asio::io_context& io, const grid::Path& path, const grid::Name& name) {
  const auto ignore = [](const auto&...) {};
  ignore(kDrive, kDrives, Drive{.load = 1}, Host());

  ignore(grid::ManagerOptions{.local = "http://10.0.0.1:9000"}, grid::TlsFiles{.ca_file = "ca.crt"},
         grid::Limits{.max_inflight = 10}, grid::Timeouts{.request = seconds(1)},
         grid::ExtensionOptions{.zstd_level = 0}, grid::SocketOptions{.no_delay = true},
         grid::SharedListenerOptions{.tls = {.key_file = "key"}},
         grid::TokenFileOptions{.file = "token"}, grid::JwtOptions{.secrets = {"secret"}},
         grid::MetricLabel{.name = "peer"}, grid::MetricFamily{.name = "bytes_in"},
         grid::ConnectionStats{.host = "a"}, grid::ManagerStats{.accepted = 1});

  ignore(grid::DirectoryOptions{.io = &io}, grid::DirectoryLimits{.max_watches = 1},
         grid::BackOff{.first = seconds(1)}, grid::CallPolicy{.deadline = seconds(2)},
         grid::EtcdOptions{.endpoints = {"http://127.0.0.1:2379"}}, grid::Entry{.name = name},
         grid::HolderInfo{.member = "a"}, grid::Member{.name = "a"});

  ignore(grid::ActorOptions{.mailbox = {.capacity = 1}},
         grid::Kind{.path = path, .factory = nullptr}, grid::StartArguments{.name = name},
         grid::StartRequest{.name = name}, grid::StopRequest{.name = name},
         grid::ProducerOptions{.io = &io}, grid::PublisherOptions{.id = 1},
         grid::Target{.name = name});

  ignore(grid::SingleSpec{.id = grid::HandlerId{9}}, grid::StreamSpec{.id = grid::HandlerId{9}},
         grid::RegisterOptions{.subroute = "a"}, grid::RequestOptions{.wait_for_ready = true},
         grid::StreamOptions{.has_input = true}, grid::OpenOptions{.timeout = seconds(1)},
         grid::StreamWindow{.messages = 1}, grid::Compression{.enabled = true},
         grid::Caller{.host = "a"}, grid::DecodeLimits{.max_depth = 1},
         grid::BufferPoolOptions{.budget_bytes = 1});
}
