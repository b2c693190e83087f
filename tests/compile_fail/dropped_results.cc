// warns 5 times: would never run|returns is dropped
#include "grid/manager.h"
#include "grid/run_on_worker.h"
#include "handlers/single_handler.h"

using Coroutine = boost::asio::awaitable<void>;
constexpr grid::SingleHandler<int, int> kEcho{grid::HandlerId{9}};

void Slips(grid::Manager& manager, grid::Stream& stream) {
  kEcho.Call(manager.Connection("a:1"), 1, {}, [](auto) -> Coroutine { co_return; });
  stream.Read([](grid::ReadResult) -> Coroutine { co_return; });
  grid::RunOnWorker(
      manager, []() -> Coroutine { co_return; }, [](auto) {});
  (void)kEcho.RegisterStarter(manager, [](int, auto&, auto) -> Coroutine { co_return; });
  (void)kEcho.RegisterStarter(manager, [](int, auto&, auto) { return absl::OkStatus(); });
}
