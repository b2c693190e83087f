#include "grid/loop/spawn.h"

#include <boost/asio/co_spawn.hpp>
#include <exception>
#include <utility>

#include "grid/loop/io_strand.h"
#include "handlers/internal/user_code.h"

namespace grid::internal {

void Spawn(boost::asio::io_context& io,
           absl::AnyInvocable<boost::asio::awaitable<void>()> coroutine,
           absl::AnyInvocable<void(std::string_view what)> failed) {
  boost::asio::co_spawn(IoStrand::Of(io).executor(), std::move(coroutine),
                        [failed = std::move(failed)](std::exception_ptr error) mutable {
                          if (error != nullptr) failed(ExceptionText(error));
                        });
}

}  // namespace grid::internal
