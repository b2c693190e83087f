// Compiles with -Werror. g++ 12 warns of Typed, Adapted and one lambda, which it would destroy twice.
#include <boost/asio/as_tuple.hpp>
#include <string>

#include "grid/manager.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"

struct Typed {
  std::string name;
  MSGPACK_DEFINE_MAP(name);
};
struct Adapted {
  std::string name;
  MSGPACK_DEFINE_MAP(name);
};
struct Safe {
  std::string name;
  MSGPACK_DEFINE_MAP(name);
};

template <typename Request>
const grid::SingleHandler<Request, int> kAsk{grid::HandlerId{9}};

boost::asio::awaitable<void> Ask(grid::Connection peer, Safe variable) {
  (void)co_await kAsk<Typed>.Call(peer, Typed{.name = "a"});
  (void)co_await kAsk<Adapted>.Call(peer, Adapted{.name = "a"}, {},
                                    boost::asio::as_tuple(boost::asio::use_awaitable));
  (void)co_await kAsk<Safe>.Call(peer, {.name = "a"});
  (void)co_await kAsk<Safe>.Call(peer, variable);
  kAsk<Safe>.Call(peer, Safe{.name = "a"}, {}, [](const absl::StatusOr<int>&) {});
}

using Names = grid::StreamHandler<Safe, grid::NoPayload, Safe>;

boost::asio::awaitable<void> Read(Names::CallerStream names, std::string text) {
  (void)co_await names.Results([text](Safe&) { return absl::UnknownError(text); });
  (void)co_await names.Results([&text](Safe&) { return absl::UnknownError(text); });
  const auto variable = [text](Safe&) { return absl::UnknownError(text); };
  (void)co_await names.Results(variable);
}
