// Reader and Writer: a handler's end of a stream with one direction. Upload: the caller's end of a stream whose
// handler reads, and then sends one result.
#ifndef GRID_HANDLERS_UPLOAD_H_
#define GRID_HANDLERS_UPLOAD_H_

#include <optional>
#include <type_traits>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "handlers/typed_stream.h"

namespace grid {

template <typename T>
using Writer = TypedStream<T, NoPayload>;
template <typename T>
using Reader = TypedStream<NoPayload, T>;

// It is used as a QuorumStream is. Dropping it before Finish cancels the stream.
template <typename In, typename Resp>
class Upload {
 public:
  using Result =
      std::conditional_t<std::is_same_v<Resp, NoPayload>, absl::Status, absl::StatusOr<Resp>>;

  explicit Upload(TypedStream<In, Resp> stream) : stream_(std::move(stream)) {}

  // As those of TypedStream. If the handler has ended, they fail, and Finish has its result.
  template <typename Token = asio::use_awaitable_t<>>
  auto Write(const In& message, Token&& token = Token()) {
    return stream_.Write(message, std::forward<Token>(token));
  }
  absl::Status WriteBlocking(const In& message) { return stream_.WriteBlocking(message); }

  // Ends the input, and waits for the handler's result. Call it once.
  asio::awaitable<Result> Finish() {
    stream_.CloseSend();
    co_return Ended(co_await stream_.Results(Keep()));
  }
  Result FinishBlocking() {
    stream_.CloseSend();
    return Ended(stream_.ResultsBlocking(Keep()));
  }

 private:
  auto Keep() {
    return [this](Resp& response) {
      if (response_.has_value()) return absl::InternalError("the handler gave several responses");
      response_.emplace(std::move(response));
      return absl::OkStatus();
    };
  }
  Result Ended(absl::Status status) {
    if constexpr (!std::is_same_v<Resp, NoPayload>) {
      if (status.ok() && response_.has_value()) return *std::exchange(response_, std::nullopt);
      status.Update(absl::InternalError("the handler gave no response"));
    }
    return status;
  }

  TypedStream<In, Resp> stream_;
  std::optional<Resp> response_;
};

}  // namespace grid

#endif  // GRID_HANDLERS_UPLOAD_H_
