#include "grid/loop/io_strand.h"

#include "absl/cleanup/cleanup.h"

namespace grid {

namespace {

thread_local const IoStrand* inside_run_now = nullptr;

}  // namespace

boost::asio::execution_context::id IoStrand::id;

IoStrand& IoStrand::Of(boost::asio::io_context& io) {
  return boost::asio::use_service<IoStrand>(io);
}

IoStrand::IoStrand(boost::asio::io_context& io)
    : service(io), io_(io), strand_(boost::asio::make_strand(io)) {}

bool IoStrand::IsHeldByCaller() const {
  return RunningHere() || inside_run_now == this || DrivenByThisThread() || io_.stopped();
}

void IoStrand::RunNow(absl::FunctionRef<void()> function) {
  const std::lock_guard lock(running_);
  const absl::Cleanup restore = [outer = std::exchange(inside_run_now, this)] {
    inside_run_now = outer;
  };
  function();
}

void IoStrand::PostTask(std::unique_ptr<Task> task) {
  auto run = [task = std::move(task)] { task->Run(); };
  // Asio recycles the memory of a post only on threads that run an io_context.
  const RecyclingAllocator<void> memory;
  if (strand_.has_value()) {
    boost::asio::post(*strand_, boost::asio::bind_allocator(memory, Locked(std::move(run))));
  } else {
    boost::asio::post(io_, boost::asio::bind_allocator(memory, std::move(run)));
  }
}

void IoStrand::DispatchTask(std::unique_ptr<Task> task) {
  auto run = [task = std::move(task)] { task->Run(); };
  if (strand_.has_value()) {
    boost::asio::dispatch(*strand_, Locked(std::move(run)));
  } else {
    boost::asio::dispatch(io_, std::move(run));
  }
}

boost::asio::any_io_executor IoStrand::executor() const {
  if (strand_.has_value()) return *strand_;
  return io_.get_executor();
}

}  // namespace grid
