// Directory: the names of a cluster and their holders. Every member has one, and all see the same.
//
//   // By local_directory.h, hosted_directory.h or etcd_directory.h.
//   std::unique_ptr<Directory> names = ...;
//   absl::StatusOr<Registration> held =
//       co_await names->Register(*Name::Parse("shop/leader/0"), Holding::kExclusive);
//   if (std::optional<HolderInfo> other = HolderOf(held.status())) ...   // somebody else has it
//   held->token().OnLost([] { ... });
//
//   absl::StatusOr<Resolution> found = co_await names->Resolve(Selector::Under(*path));
//   absl::StatusOr<Watcher> watcher = names->Watch(Selector::Under(*path));
//   for (;;) {
//     absl::StatusOr<WatchEvent> event = co_await watcher->Next();
//     if (!event.ok()) break;
//   }
//
// The member has one session with the directory, whose lease this object renews. If the lease
// expires, all registrations are lost (LeaseToken::OnLost), and a new session begins under a new
// incarnation. While the directory can't be reached, operations wait until their time-out, and
// Resolve answers from what it has seen before.
//
// Any thread. Completions run on their associated executor, otherwise on the directory's thread (do
// not block there).
#ifndef GRID_GRID_DIRECTORY_DIRECTORY_H_
#define GRID_GRID_DIRECTORY_DIRECTORY_H_

#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/directory/entry.h"
#include "grid/directory/event_watcher.h"
#include "grid/directory/lease_token.h"
#include "grid/directory/selector.h"
#include "grid/directory/watch_view.h"
#include "handlers/completion.h"

namespace grid {

namespace asio = boost::asio;

// The implementation of a Registration.
class RegistrationBackend {
 public:
  virtual ~RegistrationBackend() = default;
  virtual Entry entry() const = 0;
  virtual LeaseToken token() const = 0;
  virtual void StartUpdate(Attributes attributes, std::chrono::milliseconds timeout,
                           Completion<absl::Status> completion) = 0;
  // `completion` may be null.
  virtual void StartRelease(Completion<absl::Status> completion) = 0;
};

// A name that this process holds. Move-only. The destructor gives the name back; it never removes a
// later registration of the same name.
class Registration {
 public:
  Registration() = default;  // holds nothing
  explicit Registration(std::shared_ptr<RegistrationBackend> backend)
      : backend_(std::move(backend)) {}
  Registration(Registration&&) noexcept = default;
  Registration& operator=(Registration&& other) noexcept;
  ~Registration();

  explicit operator bool() const { return backend_ != nullptr; }
  // As the directory has it. Must not be called on a Registration that holds nothing.
  Entry entry() const { return backend_->entry(); }
  uint64_t epoch() const { return backend_->entry().epoch; }
  LeaseToken token() const { return backend_ != nullptr ? backend_->token() : LeaseToken(); }

  // Replaces the attributes. Completes with OK; with kFailedPrecondition while another Update is
  // under way; with the token's status when the registration is lost; or with kDeadlineExceeded,
  // naming the reason, when the directory can't be reached.
  template <typename Token = asio::use_awaitable_t<>>
  auto Update(Attributes attributes,
              std::chrono::milliseconds timeout = std::chrono::milliseconds(0),
              Token&& token = Token()) {
    return internal::Initiate<Token, absl::Status>(token, &Registration::StartUpdate, backend_,
                                                   std::move(attributes), timeout);
  }

  // Gives the name back, as the destructor does. Completes with OK once the directory knows, or the
  // session has ended; with kCancelled when the Directory is stopped before.
  template <typename Token = asio::use_awaitable_t<>>
  auto Release(Token&& token = Token()) {
    return internal::Initiate<Token, absl::Status>(token, &Registration::StartRelease,
                                                   std::move(backend_));
  }

 private:
  static void StartUpdate(std::shared_ptr<RegistrationBackend> backend, Attributes attributes,
                          std::chrono::milliseconds timeout, Completion<absl::Status> completion);
  static void StartRelease(std::shared_ptr<RegistrationBackend> backend,
                           Completion<absl::Status> completion);

  std::shared_ptr<RegistrationBackend> backend_;
};

// The implementation of a Watcher.
using WatcherBackend = EventSource<WatchEvent>;

// A watch: a snapshot, then every change, without a gap. Next (event_watcher.h) waits for a lost
// directory; then comes kResynchronised. It completes with kPermissionDenied, kUnauthenticated or
// kResourceExhausted where the directory refuses the watch, which ends it.
class Watcher : public EventWatcher<WatchEvent> {
 public:
  using EventWatcher::EventWatcher;
};

struct Resolution {
  std::vector<Entry> entries = {};  // by name, then epoch
  // The directory could not be reached, and this is what was last seen of it.
  bool stale = false;
  // False: the directory has restarted, and still waits for members to say what they hold.
  bool complete = true;
};

// Totals since the Directory was made, unless marked as gauges.
struct DirectoryStats {
  uint64_t ready = 0;          // gauge: 1 while the session's lease runs
  uint64_t registrations = 0;  // gauge: held, or being registered
  uint64_t watches = 0;        // gauge
  uint64_t operations = 0;     // gauge: under way
  uint64_t renewals = 0, renewals_failed = 0;
  uint64_t lapsed = 0;        // sessions whose lease ran out, or was ended
  uint64_t lost = 0;          // registrations lost with their session
  uint64_t claimed = 0;       // registrations renewed after the directory's restart
  uint64_t retries = 0;       // attempts after the first
  uint64_t stale = 0;         // answers of Resolve from what was seen before
  uint64_t coalesced = 0;     // watches whose reader was too slow
  uint64_t resubscribed = 0;  // watches begun again after the directory was lost
  uint64_t connections = 0;   // to etcd: opened
  uint64_t reused = 0;        // to etcd: requests on an open one
  // Refused by a limit of DirectoryLimits.
  uint64_t registration_limit = 0, watch_limit = 0, operation_limit = 0;
  uint64_t cache_limit = 0;    // resolutions forgotten: max_cached
  uint64_t answer_limit = 0;   // answers refused: EtcdOptions::max_answer_bytes
  uint64_t request_limit = 0;  // attempts not sent in time: max_requests
};

class Directory {
 public:
  virtual ~Directory() = default;

  // Completes with the registration once the directory has it. `timeout` 0: DirectoryOptions::
  // timeout. kAlreadyExists when the name has a holder, perhaps this member itself, and one of the
  // two registrations is exclusive: HolderOf(status) is the holder. kInvalidArgument names a bad
  // attribute. kDeadlineExceeded names the reason of the last attempt; kPermissionDenied,
  // kUnauthenticated; kResourceExhausted names the limit. After a time-out or a terminal
  // cancellation (kCancelled) the name is not held.
  template <typename Token = asio::use_awaitable_t<>>
  auto Register(Name name, Holding holding, Attributes attributes = {},
                std::chrono::milliseconds timeout = std::chrono::milliseconds(0),
                Token&& token = Token()) {
    return internal::Initiate<Token, absl::StatusOr<Registration>>(token, &Directory::StartRegister,
                                                                   this, std::move(name), holding,
                                                                   std::move(attributes), timeout);
  }

  // Completes with the entries that match. While the directory can't be reached: with those last
  // seen, if the same selector was resolved before or is watched; otherwise it waits until the
  // time-out, and completes with kDeadlineExceeded, naming the reason.
  template <typename Token = asio::use_awaitable_t<>>
  auto Resolve(Selector selector, std::chrono::milliseconds timeout = std::chrono::milliseconds(0),
               Token&& token = Token()) {
    return internal::Initiate<Token, absl::StatusOr<Resolution>>(
        token, &Directory::StartResolve, this, std::move(selector), timeout);
  }

  // Begins to watch. Fails at once with kInvalidArgument for a selector that is too large, with
  // kResourceExhausted for one watch too many, with kCancelled when stopped.
  virtual absl::StatusOr<Watcher> Watch(Selector selector) = 0;

  // Takes every name from its holder, ours too, and completes with the number of registrations that
  // the last attempt removed. Tokens end at their member's next renewal. No name is given out until
  // all members have learned of the flush, or a lease has passed. Names registered before this
  // completes may be lost as well. kPermissionDenied for a client of the mesh; in etcd, everybody
  // who may write there may flush. In etcd our lease must not be shorter than the holders'.
  // kDeadlineExceeded names the reason why the directory can't be reached.
  template <typename Token = asio::use_awaitable_t<>>
  auto Flush(std::chrono::milliseconds timeout = std::chrono::milliseconds(0),
             Token&& token = Token()) {
    return internal::Initiate<Token, absl::StatusOr<uint64_t>>(token, &Directory::StartFlush, this,
                                                               timeout);
  }

  // Completes with OK once the directory was reached and has accepted our session; at once with an
  // error that no retry can help (a wrong password, say); and with kDeadlineExceeded after
  // `timeout`, naming the reason why the directory can't be reached.
  template <typename Token = asio::use_awaitable_t<>>
  auto WaitReady(std::chrono::milliseconds timeout, Token&& token = Token()) {
    return internal::Initiate<Token, absl::Status>(token, &Directory::StartWaitReady, this,
                                                   timeout);
  }

  // Ends everything: tokens are lost, pending operations complete with kCancelled, and the names
  // are given back. Completes when the directory knows, or after DirectoryOptions::stop without an
  // answer: then the names stay taken until the lease expires. No operation is pending by then. The
  // destructor does the same without telling the directory, and without waiting.
  template <typename Token = asio::use_awaitable_t<>>
  auto Stop(Token&& token = Token()) {
    return internal::Initiate<Token, absl::Status>(token, &Directory::StartStop, this);
  }

  // Ends our session as an expired lease does: all tokens are lost, and a new session begins under
  // a new incarnation, which ends the old one at the directory. No effect if `incarnation` is no
  // longer ours, or for a client.
  virtual void Renounce(uint64_t incarnation, std::string why) = 0;

  virtual DirectoryStats Stats() const = 0;

  virtual void StartRegister(Name name, Holding holding, Attributes attributes,
                             std::chrono::milliseconds timeout,
                             Completion<absl::StatusOr<Registration>> completion) = 0;
  virtual void StartResolve(Selector selector, std::chrono::milliseconds timeout,
                            Completion<absl::StatusOr<Resolution>> completion) = 0;
  virtual void StartWaitReady(std::chrono::milliseconds timeout,
                              Completion<absl::Status> completion) = 0;
  virtual void StartFlush(std::chrono::milliseconds timeout,
                          Completion<absl::StatusOr<uint64_t>> completion) = 0;
  virtual void StartStop(Completion<absl::Status> completion) = 0;
};

}  // namespace grid

#endif  // GRID_GRID_DIRECTORY_DIRECTORY_H_
