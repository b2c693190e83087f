// LocalBackend: the backend in the process that keeps the table.
//
// See DirectoryBackend for the thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_SERVER_LOCAL_BACKEND_H_
#define GRID_GRID_DIRECTORY_INTERNAL_SERVER_LOCAL_BACKEND_H_

#include <boost/asio/io_context.hpp>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "grid/directory/internal/directory_backend.h"
#include "grid/directory/internal/server/registry_host.h"
#include "grid/loop/io_gate.h"

namespace grid::internal {

class LocalBackend final : public DirectoryBackend {
 public:
  LocalBackend(std::shared_ptr<RegistryHost> host, boost::asio::io_context& io, std::string member)
      : host_(std::move(host)), gate_(std::make_shared<IoGate>(io)), member_(std::move(member)) {}
  ~LocalBackend() override { gate_->Close(); }

  void Renew(LeaseCall call, Duration limit, Done<LeaseGrant> done) override;
  void Register(RegisterCall call, Duration limit, Done<Entry> done) override;
  void Reregister(std::vector<RegisterCall> calls, Duration limit,
                  Done<std::vector<absl::Status>> done) override;
  void Update(UpdateCall call, Duration limit, StatusDone done) override;
  void Deregister(DeregisterCall call, Duration limit, StatusDone done) override;
  void End(LeaseCall call, Duration limit, StatusDone done) override;
  void Flush(Duration limit, Done<uint64_t> done) override;
  void Resolve(Selector selector, Duration limit, Done<std::vector<Entry>> done) override;
  bool complete() const override { return complete_; }
  std::unique_ptr<Subscription> Subscribe(const Selector& selector,
                                          SubscriptionSink& sink) override;
  std::optional<size_t> WatchesBeforeFeeds() const override { return kHostedWatchesBeforeFeeds; }
  bool IsHosted() const override { return true; }
  bool has_followers() const override { return has_followers_; }
  void Confirm(const std::vector<Name>& names, Duration limit,
               Done<std::vector<std::string>> done) override;
  void Close() override { gate_->Close(); }

 private:
  // Posts what `function`, of the Registry, answers to `call`, if the table can be reached.
  template <typename DoneFor, typename Function, typename... Call>
  void Ask(DoneFor done, Function function, const Call&... call);

  const std::shared_ptr<RegistryHost> host_;
  const std::shared_ptr<IoGate> gate_;  // closed: answers are dropped
  const std::string member_;
  bool complete_ = true;        // at the last Resolve
  bool has_followers_ = false;  // at the last Register
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_SERVER_LOCAL_BACKEND_H_
