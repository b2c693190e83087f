// AnsweringBackend: the part of a directory that a test has no opinion on: it says yes, a moment later.
#ifndef GRID_TESTS_DIRECTORY_ANSWERING_BACKEND_H_
#define GRID_TESTS_DIRECTORY_ANSWERING_BACKEND_H_

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "grid/directory/internal/directory_backend.h"

namespace grid {

class AnsweringBackend : public DirectoryBackend {
 public:
  explicit AnsweringBackend(boost::asio::io_context& io) : io_(io) {}

  void Update(UpdateCall, Duration, StatusDone done) override { Answer(std::move(done)); }
  void Deregister(DeregisterCall, Duration, StatusDone done) override { Answer(std::move(done)); }
  void End(LeaseCall, Duration, StatusDone done) override { Answer(std::move(done)); }
  void Flush(Duration, Done<uint64_t> done) override { Answer(std::move(done), uint64_t{0}); }
  void Resolve(Selector, Duration, Done<std::vector<Entry>> done) override {
    Answer(std::move(done), std::vector<Entry>());
  }
  std::unique_ptr<Subscription> Subscribe(const Selector&, SubscriptionSink&) override {
    return nullptr;
  }

 protected:
  template <typename Function, typename Answered = absl::Status>
  void Answer(Function done, Answered answer = {}) {
    boost::asio::post(io_, [done = std::move(done), answer = std::move(answer)]() mutable {
      done(std::move(answer));
    });
  }

 private:
  boost::asio::io_context& io_;
};

}  // namespace grid

#endif  // GRID_TESTS_DIRECTORY_ANSWERING_BACKEND_H_
