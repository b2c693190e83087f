// EtcdStateStore: a StateStore in etcd, for clusters that keep their names there, too.
//
//   auto store = MakeEtcdStateStore({.endpoints = {"http://10.0.0.5:2379"}}, io);
//
// An operation is retried at the next endpoint while etcd is unavailable. It ends within 30 s, which
// include its wait behind others (EtcdOptions::max_requests). Up to 1 GiB of states wait; further
// ones give kResourceExhausted.
// Raise max_requests if many actors save to a slow etcd at once. A write that takes more than 5 s is
// retried, and can fail a stop hook. Cancelling an operation ends its retries, but does not withdraw it
// from a store that works.
//
// An operation fails with kPermissionDenied if the prefix belongs to another cluster (EtcdOptions::cluster).
//
// etcd refuses values of more than 1.5 MiB, unless its --max-request-bytes says otherwise.
//
// Every Save adds a revision with the whole state, and etcd keeps all revisions until it is told to
// compact. Run it with --auto-compaction-retention, and with a --quota-backend-bytes above twice the
// states plus all bytes saved in two retention periods. A full etcd gives kResourceExhausted.
#ifndef GRID_GRID_DIRECTORY_ETCD_STATE_STORE_H_
#define GRID_GRID_DIRECTORY_ETCD_STATE_STORE_H_

#include <boost/asio/io_context.hpp>
#include <memory>

#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/directory/etcd_directory.h"
#include "grid/directory/state_store.h"

namespace grid {

// `io` runs the requests. It must outlive the store, and run until the functions that the store's
// destructor posts have run. Null clock and log: the real one, DefaultLog. kInvalidArgument names
// the option.
absl::StatusOr<std::shared_ptr<StateStore>> MakeEtcdStateStore(
    EtcdOptions etcd, boost::asio::io_context& io, std::shared_ptr<Clock> clock = nullptr,
    std::shared_ptr<LogSink> log = nullptr);

}  // namespace grid

#endif  // GRID_GRID_DIRECTORY_ETCD_STATE_STORE_H_
