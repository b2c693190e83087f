// TlsRecords: a TLS session after its handshake, directly on its socket: reads all that has arrived,
// and writes at once, with one system call for each, as a plain connection does.
//
//   size_t size = records.Read(room, ec);          // would_block: wait until the socket is readable
//   size_t size = records.Write(buffers, false, ec);
//
// Belongs to one connection, whose socket must be non-blocking. One thread may write while another
// reads.
//
// One system call carries about 64 KiB of records. A connection keeps a buffer for them only while
// encrypted bytes wait, and otherwise uses its thread's.
#ifndef GRID_GRID_TRANSPORT_TLS_RECORDS_H_
#define GRID_GRID_TRANSPORT_TLS_RECORDS_H_

#include <openssl/ssl.h>

#include <boost/system/error_code.hpp>
#include <cstddef>
#include <memory>
#include <vector>

#include "grid/base/light_mutex.h"
#include "grid/transport/adopted.h"
#include "grid/transport/frame_writer.h"
#include "serialization/bytes.h"

namespace grid::internal {

class TlsRecords {
 public:
  // Takes over a reference to `session`, and what its present BIO has received. The socket, `fd`,
  // stays the caller's.
  TlsRecords(SSL* session, int fd);

  // Decrypts into `into` until it is full, or there is no more. An error behind bytes that did come
  // is reported the next time.
  size_t Read(MutableBytes into, boost::system::error_code& ec);
  // Whether Read has used up all that had arrived, and has no error to report.
  bool IsDrained() const { return drained_; }
  // Only while IsDrained. Adds up to kMostAdded encrypted bytes that the caller has read from the
  // socket. `all`: the socket had no more.
  static constexpr size_t kMostAdded = size_t{16} << 10;
  void AddReceived(BytesView bytes, bool all);
  // Encrypts and sends the beginning of `from`. Returns how much of it
  // the kernel has. After would_block the next call must have the same bytes. `more`: as for MSG_MORE.
  size_t Write(FrameWriter::Buffers from, bool more, boost::system::error_code& ec);
  // From now on both fail, and touch no buffers. Before the socket is closed.
  void End() { ended_ = true; }

 private:
  static int Receive(BIO* bio, char* out, int size);
  void ReserveReceived();
  // Refills `received_`, which is empty. The result is that of recv.
  ssize_t Refill();
  static int Send(BIO* bio, const char* bytes, int size);
  static const BIO_METHOD* Method();

  // Into `unsent_`; returns the size of what was encrypted.
  size_t Encrypt(FrameWriter::Buffers from, boost::system::error_code& ec);
  void Flush(bool more, boost::system::error_code& ec);
  boost::system::error_code ErrorOf(int result) const;

  const int fd_;
  LightMutex mutex_;  // for Read and Write, which share the session and the unsent bytes
  const std::unique_ptr<SSL, FreeSession> session_;
  std::vector<char> received_;  // has encrypted bytes at [read_, filled_)
  size_t read_ = 0, filled_ = 0;
  bool drained_ = false;
  bool socket_was_emptied_ = false;       // by the last recv
  boost::system::error_code read_error_;  // for the next Read
  std::vector<char> unsent_;              // encrypted
  size_t sent_ = 0;                       // of unsent_
  size_t taken_ = 0;                      // of what Write was called with; it is in unsent_
  bool ended_ = false;
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_TLS_RECORDS_H_
