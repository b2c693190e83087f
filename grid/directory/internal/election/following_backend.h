// FollowingBackend: the backend of a directory whose leader changes. It sends all requests to one
// host. When that host fails or does not lead, it asks every voter, independently and repeatedly,
// until one of them has the table.
//
// When it moves to another host, the requests in flight fail, and their responses are dropped. The
// member tells the new leader what it holds, so the new leader would not know of a name that the
// former one granted after that.
//
// See DirectoryBackend for the thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_ELECTION_FOLLOWING_BACKEND_H_
#define GRID_GRID_DIRECTORY_INTERNAL_ELECTION_FOLLOWING_BACKEND_H_

#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "grid/directory/internal/directory_backend.h"
#include "grid/loop/loop_timer.h"

namespace grid::internal {

class FollowingBackend : public DirectoryBackend {
 public:
  // Returns the hosts to ask. The first one is tried first.
  using Voters = std::function<std::vector<std::string>()>;
  // Makes the backend that asks one host. That may also be a host that a voter has named.
  using Connect = absl::AnyInvocable<std::unique_ptr<DirectoryBackend>(const std::string& host)>;

  // `granted` is called whenever a leader has opened or renewed our session.
  FollowingBackend(
      boost::asio::io_context& io, std::shared_ptr<Clock> clock, Voters voters, Connect connect,
      std::function<void()> granted = [] {});

  void Renew(LeaseCall call, Duration limit, Done<LeaseGrant> done) override;
  void Register(RegisterCall call, Duration limit, Done<Entry> done) override;
  void Reregister(std::vector<RegisterCall> calls, Duration limit,
                  Done<std::vector<absl::Status>> done) override;
  void SendCopy(std::vector<Entry> entries, Duration limit, StatusDone done) override;
  void Update(UpdateCall call, Duration limit, StatusDone done) override;
  void Deregister(DeregisterCall call, Duration limit, StatusDone done) override;
  void End(LeaseCall call, Duration limit, StatusDone done) override;
  void Flush(Duration limit, Done<uint64_t> done) override;
  void Resolve(Selector selector, Duration limit, Done<std::vector<Entry>> done) override;
  bool complete() const override { return current_->complete(); }
  std::unique_ptr<Subscription> Subscribe(const Selector& selector,
                                          SubscriptionSink& sink) override;
  void OnFound(absl::AnyInvocable<void()> found) override { found_ = std::move(found); }
  bool has_followers() const override { return current_->has_followers(); }
  void Confirm(const std::vector<Name>& names, Duration limit,
               Done<std::vector<std::string>> done) override;
  void Close() override;

 private:
  class Following;

  DirectoryBackend& BackendOf(const std::string& host);
  // Wraps the callback of a request to the current host. With `hangs`, a timeout counts as the loss
  // of the leader.
  template <typename Result>
  absl::AnyInvocable<void(Result)> Follow(absl::AnyInvocable<void(Result)> done,
                                          bool hangs = false);
  // Begins the search if `why` says that the current host does not lead. Returns the status for the
  // caller.
  absl::Status OnFailure(absl::Status why, bool hangs);
  void AddHint(const std::string& host);
  void Search();
  void Probe(const std::string& host, bool follows_hint);
  void MoveTo(const std::string& host);

  boost::asio::io_context& io_;
  const std::shared_ptr<Clock> clock_;
  const Voters voters_;
  Connect connect_;
  const std::function<void()> granted_;
  absl::AnyInvocable<void()> found_;

  std::string current_host_;
  DirectoryBackend* current_ = nullptr;
  uint64_t last_request_ = 0;
  std::map<uint64_t, absl::AnyInvocable<void()>> in_flight_;  // each fails one request
  std::set<Following*> subscriptions_;

  // The search.
  std::optional<TimePoint> lost_;  // since when; nullopt while there is a leader
  std::deque<std::string> hints_;  // leaders that hosts have named, the newest last
  std::set<std::string> probing_;
  std::pair<std::string, std::string>
      unreachable_;          // a leader that a host has named, and the error of its probe
  std::string probed_last_;  // empty at the start of a search
  TimePoint next_search_ = TimePoint::min();  // at the earliest
  std::optional<LoopTimer> timer_;

  // Close reads these on another thread, so the directory's thread changes them under the lock.
  std::mutex mutex_;
  bool closed_ = false;
  std::map<std::string, std::unique_ptr<DirectoryBackend>> backends_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_ELECTION_FOLLOWING_BACKEND_H_
