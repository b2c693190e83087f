#include "grid/transport/name_lookup.h"

#include <netdb.h>
#include <pthread.h>
#include <sys/socket.h>

#include <algorithm>
#include <boost/asio/ip/tcp.hpp>
#include <chrono>
#include <cstring>
#include <list>
#include <map>
#include <mutex>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/spawn.h"
#include "handlers/internal/resources.h"

namespace grid::internal {
namespace {

namespace asio = boost::asio;
using Addresses = NameLookup::Addresses;
using Done = absl::AnyInvocable<void(Addresses)>;
using std::chrono::steady_clock;

// Names that are being looked up in one process.
constexpr size_t kMostNames = 64;
// For how long an answer is kept that came too late.
constexpr std::chrono::seconds kKept{10};

// All lookups of the process. Lives for ever: its threads may still run when the process ends.
class Lookups {
 public:
  static Lookups& All() {
    static auto& all = *new Lookups;
    return all;
  }

  // Returns the number for GiveUp.
  uint64_t Ask(asio::io_context& io, const std::string& host, Done done) {
    const std::lock_guard lock(mutex_);
    const auto now = steady_clock::now();
    std::erase_if(names_, [now](const auto& name) {
      return name.second.late.has_value() && name.second.kept_until < now;
    });
    Name& name = names_[host];
    const uint64_t number = ++last_;
    name.callers.push_back({number, &io, std::move(done)});
    if (name.late.has_value()) {
      Answer(host, *std::exchange(name.late, std::nullopt));
    } else if (!name.running) {
      Start(host, name);
    }
    return number;
  }

  void GiveUp(uint64_t number) {
    const std::lock_guard lock(mutex_);
    for (auto& [host, name] : names_) {
      const auto caller =
          std::find_if(name.callers.begin(), name.callers.end(),
                       [number](const Caller& one) { return one.number == number; });
      if (caller == name.callers.end()) continue;
      Tell(*caller, absl::CancelledError("the lookup was cancelled"));
      name.callers.erase(caller);
      if (name.callers.empty() && !name.running) names_.erase(host);
      return;
    }
  }

 private:
  struct Caller {
    uint64_t number;
    asio::io_context* io;  // there until the caller was told
    Done done;
  };
  struct Name {
    std::list<Caller> callers;
    bool running = false;
    std::optional<Addresses> late;  // nothing was waiting for it
    steady_clock::time_point kept_until;
  };

  // A forked child has none of the threads, and is not to call back for its parent.
  Lookups() {
    pthread_atfork([] { All().mutex_.lock(); }, [] { All().mutex_.unlock(); },
                   [] {
                     // Not destroyed: callbacks of the parent's.
                     new (&All().names_) std::map<std::string, Name>();
                     All().mutex_.unlock();
                   });
  }

  // Unless there are too many: then it waits for one of them.
  void Start(const std::string& host, Name& name) {
    const auto running = std::count_if(names_.begin(), names_.end(),
                                       [](const auto& one) { return one.second.running; });
    if (static_cast<size_t>(running) >= kMostNames) return;
    try {
      internal::NamedThread("grid-dns", [this, host] {
        Addresses addresses = NameLookup::AskSystem(host);
        const std::lock_guard lock(mutex_);
        Answer(host, std::move(addresses));
        StartNext();
      }).detach();
      name.running = true;
    } catch (const std::system_error& error) {
      Answer(host, absl::UnavailableError(
                       absl::StrCat("can't start a thread for the lookup: ", error.what())));
    }
  }

  void StartNext() {
    const auto next = std::find_if(names_.begin(), names_.end(), [](const auto& one) {
      return !one.second.running && !one.second.callers.empty();
    });
    if (next != names_.end()) Start(std::string(next->first), next->second);
  }

  void Answer(const std::string& host, Addresses addresses) {
    const auto name = names_.find(host);
    if (name->second.callers.empty()) {
      name->second.running = false;
      name->second.late = std::move(addresses);
      name->second.kept_until = steady_clock::now() + kKept;
      return;
    }
    for (Caller& caller : name->second.callers) Tell(caller, addresses);
    names_.erase(name);
  }

  // With the lock held, so that a caller that has given up is told nothing else.
  static void Tell(Caller& caller, Addresses addresses) {
    PostTo(*caller.io, [done = std::move(caller.done), addresses = std::move(addresses)]() mutable {
      done(std::move(addresses));
    });
  }

  std::mutex mutex_;
  std::map<std::string, Name> names_;
  uint64_t last_ = 0;
};

}  // namespace

Addresses NameLookup::AskSystem(const std::string& host) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (const int error = getaddrinfo(host.c_str(), nullptr, &hints, &found); error != 0) {
    return absl::UnavailableError(error == EAI_SYSTEM ? std::strerror(errno) : gai_strerror(error));
  }
  std::vector<asio::ip::address> addresses;
  for (const addrinfo* one = found; one != nullptr; one = one->ai_next) {
    asio::ip::tcp::endpoint endpoint;
    if (one->ai_addrlen > endpoint.capacity()) continue;
    std::memcpy(endpoint.data(), one->ai_addr, one->ai_addrlen);
    endpoint.resize(one->ai_addrlen);
    const asio::ip::address address = endpoint.address();
    if (!std::ranges::contains(addresses, address)) {
      addresses.push_back(address);
    }
  }
  freeaddrinfo(found);
  if (addresses.empty()) return absl::UnavailableError("the name has no address");
  return addresses;
}

asio::awaitable<Addresses> NameLookup::Find(std::string host) {
  co_return co_await AwaitCallback<Addresses>(
      io_, [this, &host](Done done) { asked_ = Lookups::All().Ask(io_, host, std::move(done)); });
}

void NameLookup::Cancel() {
  if (asked_ != 0) Lookups::All().GiveUp(std::exchange(asked_, 0));
}

}  // namespace grid::internal
