// SocketLoan: the LentInput of a WebSocket.
//
// The socket leaves the io_context during the loan, so that its input does not wake the I/O thread.
#ifndef GRID_GRID_TRANSPORT_SOCKET_LOAN_H_
#define GRID_GRID_TRANSPORT_SOCKET_LOAN_H_

#include <cstddef>
#include <memory>

#include "grid/base/light_mutex.h"
#include "grid/transport/channel.h"
#include "grid/transport/frame_reader.h"
#include "grid/transport/transport.h"

namespace grid::internal {

class SocketLoan final : public LentInput {
 public:
  // What the I/O thread must handle before it continues with the FrameReader.
  struct Rest {
    FrameReader::Frame frame = {};
    error_code error = {};
    bool has_input = false;  // also in the FrameReader or the socket
  };

  // Null if the process has no descriptor left. No operation of `channel` may be pending. Both references
  // must be valid until End. A message of `large_bytes` or more is left to the I/O thread.
  static std::shared_ptr<SocketLoan> Begin(Channel& channel, FrameReader& reader,
                                           size_t large_bytes);
  SocketLoan(Channel& channel, FrameReader& reader, size_t large_bytes, int end_event);
  SocketLoan(const SocketLoan&) = delete;
  SocketLoan& operator=(const SocketLoan&) = delete;
  ~SocketLoan();

  bool TryRead(absl::FunctionRef<bool(BytesView)> take) override;
  void Await() const override;
  // Once, on the I/O thread.
  Rest End();

 private:
  bool ReadMessage(absl::FunctionRef<bool(BytesView)> take);

  Channel& channel_;
  FrameReader& reader_;
  const size_t large_bytes_;
  const int socket_;
  const int end_event_;  // an eventfd, which wakes Await

  LightMutex mutex_;  // for the channel's input, the reader, and the following
  bool stopped_ = false;
  Rest rest_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_SOCKET_LOAN_H_
