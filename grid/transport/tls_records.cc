#include "grid/transport/tls_records.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <sys/socket.h>

#include <algorithm>
#include <boost/asio/error.hpp>
#include <boost/asio/ssl/error.hpp>
#include <cerrno>
#include <cstdint>
#include <cstring>
#include <mutex>
#include <new>
#include <utility>

#include "handlers/recycled.h"

namespace grid::internal {
namespace {

using boost::system::error_code;
namespace asio = boost::asio;

// The most that one system call reads or writes: several records. With more, the bytes leave the cache
// between their copy and the cipher.
constexpr size_t kReadAhead = size_t{64} << 10;
constexpr size_t kWriteBehind = size_t{64} << 10;

enum class SpareUse { kReceiving, kSending, kJoining };

// Swaps `bytes` with the memory that this thread has used last. Most connections have no encrypted
// bytes that wait, and so need no memory of their own. Does nothing once the thread has destroyed its
// variables: the destructor of a global object may still make calls.
template <SpareUse kUse>
void SwapWithSpare(std::vector<char>& bytes) {
  struct Spare {
    std::vector<char> bytes;
  };
  std::vector<Spare>* const idle = ThreadIdle<Spare>();
  if (idle == nullptr) return;
  idle->resize(1);
  std::swap(bytes, idle->front().bytes);
}

long Control(BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH ? 1 : 0; }

// Cuts buffers into the plaintext of records. Small buffers are copied together. A large one is passed
// on in full records, and the rest of its size is taken from its front, to join the small ones.
class RecordCutter {
 public:
  // Uses the heap, because a thread_local array would be a part of every thread's stack.
  explicit RecordCutter(FrameWriter::Buffers buffers) : buffers_(buffers) {
    SwapWithSpare<SpareUse::kJoining>(joined_);
    joined_.resize(kRecord);
  }
  RecordCutter(const RecordCutter&) = delete;
  RecordCutter& operator=(const RecordCutter&) = delete;
  ~RecordCutter() { SwapWithSpare<SpareUse::kJoining>(joined_); }

  // Empty at the end. Valid until the next call.
  BytesView Next() {
    size_t size = 0;
    while (!current_.empty() || Advance()) {
      const size_t rest = current_.size() % kRecord;
      if (size == 0 && rest == 0) return Take(kRecord);
      if (rest == 0 || size + rest > kRecord) break;
      std::memcpy(joined_.data() + size, Take(rest).data(), rest);
      size += rest;
    }
    return {reinterpret_cast<const uint8_t*>(joined_.data()), size};
  }

 private:
  static constexpr size_t kRecord = SSL3_RT_MAX_PLAIN_LENGTH;

  bool Advance() {
    for (; current_.empty() && !buffers_.empty(); buffers_ = buffers_.subspan(1)) {
      current_ = {static_cast<const uint8_t*>(buffers_.front().data()), buffers_.front().size()};
    }
    return !current_.empty();
  }
  BytesView Take(size_t size) {
    return std::exchange(current_, current_.subspan(size)).first(size);
  }

  FrameWriter::Buffers buffers_;
  BytesView current_;
  std::vector<char> joined_;
};

}  // namespace

void TlsRecords::ReserveReceived() {
  if (received_.empty()) SwapWithSpare<SpareUse::kReceiving>(received_);
  received_.resize(kReadAhead);
  read_ = 0;
}

void TlsRecords::AddReceived(BytesView bytes, bool all) {
  const std::lock_guard lock(mutex_);
  ReserveReceived();
  std::memcpy(received_.data(), bytes.data(), bytes.size());
  filled_ = bytes.size();
  socket_was_emptied_ = all;
}

ssize_t TlsRecords::Refill() {
  ReserveReceived();
  const ssize_t got = ::recv(fd_, received_.data(), received_.size(), 0);
  filled_ = static_cast<size_t>(std::max<ssize_t>(got, 0));
  socket_was_emptied_ = filled_ < received_.size();
  return got;
}

// OpenSSL's own read-ahead moves all bytes behind each record to the front of its buffer.
int TlsRecords::Receive(BIO* bio, char* out, int size) {
  auto& self = *static_cast<TlsRecords*>(BIO_get_data(bio));
  BIO_clear_retry_flags(bio);
  if (self.read_ == self.filled_) {
    const ssize_t got = self.Refill();
    if (got < 0 && (errno == EAGAIN || errno == EINTR)) BIO_set_retry_read(bio);
    if (got <= 0) return static_cast<int>(got);
  }
  const size_t taken = std::min(static_cast<size_t>(size), self.filled_ - self.read_);
  std::memcpy(out, self.received_.data() + self.read_, taken);
  self.read_ += taken;
  return static_cast<int>(taken);
}

int TlsRecords::Send(BIO* bio, const char* bytes, int size) {
  auto& self = *static_cast<TlsRecords*>(BIO_get_data(bio));
  if (self.unsent_.empty()) SwapWithSpare<SpareUse::kSending>(self.unsent_);
  self.unsent_.insert(self.unsent_.end(), bytes, bytes + size);
  return size;
}

const BIO_METHOD* TlsRecords::Method() {
  static const BIO_METHOD* const method = [] {
    BIO_METHOD* const made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "records");
    if (made == nullptr) throw std::bad_alloc();
    BIO_meth_set_read(made, Receive);
    BIO_meth_set_write(made, Send);
    BIO_meth_set_ctrl(made, Control);
    return made;
  }();
  return method;
}

TlsRecords::TlsRecords(SSL* session, int fd) : fd_(fd), session_(session) {
  std::array<char, 4096> some;
  for (int size = 0; (size = BIO_read(SSL_get_rbio(session), some.data(), some.size())) > 0;) {
    received_.insert(received_.end(), some.data(), some.data() + size);
  }
  filled_ = received_.size();
  BIO* const bio = BIO_new(Method());
  if (bio == nullptr) throw std::bad_alloc();
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(session, bio, bio);
  SSL_set_mode(session, SSL_MODE_ENABLE_PARTIAL_WRITE);
}

size_t TlsRecords::Read(MutableBytes into, error_code& ec) {
  const std::lock_guard lock(mutex_);
  ec = ended_ ? asio::error::operation_aborted : read_error_;
  size_t total = 0;
  ERR_clear_error();
  drained_ = false;
  while (!ec && !drained_ && total < into.size()) {
    size_t size = 0;
    errno = 0;
    const int result = SSL_read_ex(session_.get(), into.data() + total, into.size() - total, &size);
    if (result <= 0) ec = ErrorOf(result);
    total += size;
    // Otherwise the socket would be asked once more, mostly in vain.
    drained_ =
        read_ == filled_ && (ec ? ec == asio::error::would_block
                                : socket_was_emptied_ && SSL_has_pending(session_.get()) == 0);
  }
  if (read_ == filled_ && !received_.empty()) {
    std::vector<char> used = std::exchange(received_, {});
    SwapWithSpare<SpareUse::kReceiving>(used);
  }
  // The session answers a change of keys by itself. What is left goes with the next Write.
  if (error_code ignored; !ended_) Flush(/*more=*/false, ignored);
  if (total > 0 && ec != asio::error::would_block) read_error_ = ec;
  if (total > 0) ec = {};
  return total;
}

size_t TlsRecords::Write(FrameWriter::Buffers from, bool more, error_code& ec) {
  const std::lock_guard lock(mutex_);
  ec = ended_ ? asio::error::operation_aborted : error_code();
  if (!ec && taken_ == 0) taken_ = Encrypt(from, ec);
  if (!ec) Flush(more || taken_ < asio::buffer_size(from), ec);
  return ec ? 0 : std::exchange(taken_, 0);
}

size_t TlsRecords::Encrypt(FrameWriter::Buffers from, error_code& ec) {
  RecordCutter records(from);
  ERR_clear_error();
  size_t total = 0;
  for (BytesView record; !ec && total < kWriteBehind && !(record = records.Next()).empty();) {
    size_t size = 0;
    const int result = SSL_write_ex(session_.get(), record.data(), record.size(), &size);
    if (result <= 0) ec = ErrorOf(result);
    total += size;
    if (size < record.size()) break;  // the peer has asked for smaller records
  }
  return total;
}

void TlsRecords::Flush(bool more, error_code& ec) {
  while (sent_ < unsent_.size()) {
    // Without the signal that OpenSSL's own would raise in the host program.
    const ssize_t size = ::send(fd_, unsent_.data() + sent_, unsent_.size() - sent_,
                                MSG_NOSIGNAL | (more ? MSG_MORE : 0));
    if (size < 0 && errno == EINTR) continue;
    if (size < 0) {
      ec = errno == EAGAIN ? error_code(asio::error::would_block)
                           : error_code(errno, asio::error::get_system_category());
      return;
    }
    sent_ += static_cast<size_t>(size);
  }
  if (unsent_.empty()) return;
  sent_ = 0;
  unsent_.clear();
  SwapWithSpare<SpareUse::kSending>(unsent_);
  std::vector<char>().swap(unsent_);  // what another connection has left there
}

error_code TlsRecords::ErrorOf(int result) const {
  const int system = errno;
  switch (SSL_get_error(session_.get(), result)) {
    case SSL_ERROR_WANT_READ:
      return asio::error::would_block;
    case SSL_ERROR_ZERO_RETURN:
      return asio::error::eof;
    case SSL_ERROR_SYSCALL:
      if (system != 0) return {system, asio::error::get_system_category()};
      return asio::ssl::error::stream_truncated;
    default:
      return {static_cast<int>(ERR_get_error()), asio::error::get_ssl_category()};
  }
}

}  // namespace grid::internal
