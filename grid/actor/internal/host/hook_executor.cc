// The executor of an actor's OnStart and stop hook: its strand, on which CallingHook names the actor.
#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/execution.hpp>
#include <boost/asio/prefer.hpp>
#include <boost/asio/query.hpp>
#include <boost/asio/require.hpp>
#include <cstdint>
#include <memory>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "grid/actor/internal/foreign_hook.h"
#include "grid/actor/internal/host/actor_cell.h"

namespace grid::internal {
namespace {

thread_local uint64_t calling_hook = 0;

// Runs functions on the actor's strand, and marks them as part of its hook while that runs. Later ones get
// no mark, because work that the hook has started may outlive it.
class MarkingExecutor {
 public:
  MarkingExecutor(asio::any_io_executor strand, std::weak_ptr<ActorCell> cell)
      : strand_(std::move(strand)), cell_(std::move(cell)) {}

  template <typename Property>
    requires asio::can_query_v<const asio::any_io_executor&, Property>
  decltype(auto) query(const Property& property) const {
    return asio::query(strand_, property);
  }
  MarkingExecutor require(asio::execution::blocking_t::never_t never) const {
    return {asio::require(strand_, never), cell_};
  }
  template <typename Property>
    requires asio::can_prefer_v<const asio::any_io_executor&, Property>
  MarkingExecutor prefer(const Property& property) const {
    return {asio::prefer(strand_, property), cell_};
  }
  template <typename Function>
  void execute(Function function) const {
    strand_.execute([weak = cell_, function = std::move(function)]() mutable {
      const std::shared_ptr<ActorCell> cell = weak.lock();
      RunAsHook(cell != nullptr && cell->runs_hook() ? cell->epoch() : 0,
                [&] { std::move(function)(); });
    });
  }
  bool operator==(const MarkingExecutor& other) const noexcept { return strand_ == other.strand_; }

 private:
  asio::any_io_executor strand_;
  std::weak_ptr<ActorCell> cell_;
};

}  // namespace

void RunAsHook(uint64_t epoch, absl::FunctionRef<void()> function) {
  const absl::Cleanup reset = [outer = std::exchange(calling_hook, epoch)] {
    calling_hook = outer;
  };
  function();
}

uint64_t CallingHook() { return calling_hook; }

asio::any_io_executor ActorCell::HookExecutor() { return MarkingExecutor(strand_, Self()); }

}  // namespace grid::internal
