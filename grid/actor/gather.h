// Gathering: the results of one message to several targets, delivered as they arrive.
// GatherResults: all such results together, by target.
//
//   Gathering<int64_t> sums = workers.Gather(kSum, numbers);
//   for (;;) {
//     absl::StatusOr<std::optional<TargetResult<int64_t>>> next = co_await sums.Next();
//     if (!next.ok() || !next->has_value()) break;
//     ... (*next)->target, (*next)->value
//   }
//
//   GatherResults<Done> done;
//   for (int round = 0; round < 3 && (round == 0 || !done.failed().empty()); ++round) {
//     Recipients rest = system.To(Selector::Under(*path).Except(done.succeeded()), Routing::All());
//     done.Merge(co_await rest.GatherAll(kStore, item));
//   }
#ifndef GRID_GRID_ACTOR_GATHER_H_
#define GRID_GRID_ACTOR_GATHER_H_

#include <boost/asio/async_result.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <cstddef>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/internal/send/encoded_message.h"
#include "grid/actor/target.h"
#include "grid/directory/name.h"
#include "handlers/completion.h"
#include "handlers/typed.h"
#include "serialization/codec.h"

namespace grid {

namespace asio = boost::asio;

template <typename Resp>
struct TargetResult {
  Target target;
  absl::StatusOr<Resp> value;  // an error carries its delivery class
};

namespace internal {

// Decodes a response. What can't be decoded is kInvalidArgument, executed.
template <typename Resp>
absl::StatusOr<Resp> DecodeAnswer(const RawResult& raw, const DecodeLimits& limits) {
  if (!raw.answer.ok()) return raw.answer.status();
  Resp value{};
  const absl::Status decoded = Decode(raw.answer->view(), value, limits);
  if (!decoded.ok()) return UndecodableError(decoded, *raw.target);
  return value;
}

// As Initiate, for a `start` that completes with a Raw: the caller gets what `decode` makes of it.
template <typename Token, typename Raw, typename Decode, typename Start, typename... Arguments>
auto InitiateDecoded(std::remove_reference_t<Token>& token, Decode decode, Start start,
                     Arguments&&... arguments) {
  return internal::InitiateChecked<Token, std::invoke_result_t<const Decode&, Raw>>(
      [](auto handler, Decode convert, Start begin, auto&&... kept) {
        begin(std::forward<decltype(kept)>(kept)...,
              Completion<Raw>(Converting(std::move(handler), std::move(convert))));
      },
      token, std::move(decode), start, std::forward<Arguments>(arguments)...);
}

}  // namespace internal

// All results of a GatherAll. A value.
template <typename Resp>
class GatherResults {
 public:
  using Map = std::map<Target, absl::StatusOr<Resp>>;

  GatherResults() = default;
  GatherResults(internal::RawResults raw, const DecodeLimits& limits)
      : status_(std::move(raw.status)),
        cancelled_(raw.cancelled),
        missing_(raw.missing.begin(), raw.missing.end()) {
    for (const internal::RawResult& result : raw.results) {
      results_.insert_or_assign(*result.target, internal::DecodeAnswer<Resp>(result, limits));
    }
  }

  // OK, or the reason why no target was asked, or kCancelled.
  const absl::Status& status() const { return status_; }

  // Each target that was asked, with its response or its error.
  const Map& results() const { return results_; }
  auto begin() const { return results_.begin(); }
  auto end() const { return results_.end(); }
  bool empty() const { return results_.empty(); }
  size_t size() const { return results_.size(); }
  // How many calls were cancelled because enough others had succeeded (Routing::First). Their
  // targets have no result here, because the outcome is unknown. Each call may have been executed.
  size_t cancelled() const { return cancelled_; }

  // The names for which every target has succeeded. Pass them to Selector::Except for a retry.
  std::vector<Name> succeeded() const { return NamesWhere(true); }
  // The names for which at least one target has failed.
  std::vector<Name> failed() const { return NamesWhere(false); }
  // The names of Selector::Of that were not asked, because they had no holder that the selector takes.
  // That includes a holder that drains or lacks a required attribute.
  // Excepted names are left out. Empty for Selector::Under, and if the targets could not be listed.
  std::vector<Name> missing() const { return {missing_.begin(), missing_.end()}; }

  // Adds the results of a later GatherAll, and takes its status. A success is never replaced. If a
  // name was asked again, its earlier failures are dropped, also those of targets that no longer
  // hold it. A name stays missing until it has a result.
  void Merge(GatherResults later) {
    std::set<Name> names;
    for (const auto& [target, value] : later.results_) names.insert(target.name);
    for (auto at = results_.begin(); at != results_.end();) {
      const bool superseded = !at->second.ok() && names.contains(at->first.name);
      at = superseded ? results_.erase(at) : std::next(at);
    }
    // merge() keeps existing results: by now these are successes, or were not asked again.
    results_.merge(later.results_);
    missing_.merge(later.missing_);
    for (const auto& [target, value] : results_) missing_.erase(target.name);
    status_ = std::move(later.status_);
    cancelled_ += later.cancelled_;
  }

  // Folds the successful results into `init`: `function(T, const Target&, const Resp&)` adds one
  // result to the value.
  template <typename T, typename Function>
  T Fold(T init, Function function) const {
    for (const auto& [target, value] : results_) {
      if (value.ok()) init = function(std::move(init), target, *value);
    }
    return init;
  }

 private:
  std::vector<Name> NamesWhere(bool succeeded) const {
    std::map<Name, bool> names;
    for (const auto& [target, value] : results_) {
      bool& all = names.try_emplace(target.name, true).first->second;
      all = all && value.ok();
    }
    std::vector<Name> chosen;
    for (const auto& [name, all] : names) {
      if (all == succeeded) chosen.push_back(name);
    }
    return chosen;
  }

  absl::Status status_;
  Map results_;
  size_t cancelled_ = 0;
  std::set<Name> missing_;
};

// A Gather in flight. Move-only; dropping it cancels the targets that have no result yet. Any
// thread, one at a time.
template <typename Resp>
class Gathering {
 public:
  using Result = absl::StatusOr<std::optional<TargetResult<Resp>>>;

  Gathering(std::shared_ptr<internal::GatherOperation> operation, const DecodeLimits& limits)
      : operation_(std::move(operation)), limits_(limits) {}
  Gathering(Gathering&&) noexcept = default;
  Gathering& operator=(Gathering&& other) noexcept {
    Drop();
    operation_ = std::move(other.operation_);
    limits_ = other.limits_;
    return *this;
  }
  ~Gathering() { Drop(); }

  // Completes with the next result. There is one for each target, in the order of arrival, except
  // for targets that were cancelled (Routing::First). At most ActorLimits::max_targets results wait
  // to be read. After the last result, Next completes with nullopt; if no target was asked or the
  // system was stopped, it completes with an error each time instead. Only one Next may be pending
  // (a second one fails with kFailedPrecondition). Cancellation of any kind completes it with
  // kCancelled and loses no result.
  template <typename Token = asio::use_awaitable_t<>>
  auto Next(Token&& token = Token()) {
    return internal::InitiateDecoded<Token, absl::StatusOr<std::optional<internal::RawResult>>>(
        token,
        [limits = limits_](absl::StatusOr<std::optional<internal::RawResult>> raw) -> Result {
          if (!raw.ok()) return raw.status();
          if (!raw->has_value()) return std::nullopt;
          return TargetResult<Resp>{.target = *(*raw)->target,
                                    .value = internal::DecodeAnswer<Resp>(**raw, limits)};
        },
        &internal::StartNext, operation_);
  }

 private:
  void Drop() {
    if (const auto dropped = std::move(operation_)) internal::DropGather(dropped);
  }

  std::shared_ptr<internal::GatherOperation> operation_;
  DecodeLimits limits_;
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_GATHER_H_
