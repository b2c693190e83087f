#include "grid/loop/io_strand.h"

namespace grid {

boost::asio::execution_context::id IoStrand::id;

IoStrand& IoStrand::Of(boost::asio::io_context& io) {
  return boost::asio::use_service<IoStrand>(io);
}

IoStrand::IoStrand(boost::asio::io_context& io)
    : service(io), io_(io), strand_(boost::asio::make_strand(io)) {}

boost::asio::any_io_executor IoStrand::executor() const {
  if (strand_.has_value()) return *strand_;
  return io_.get_executor();
}

}  // namespace grid
