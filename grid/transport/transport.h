// Transport: one established WebSocket connection, as whole binary messages. An interface, so that
// tests can run on a network in memory.
//
// A Transport belongs to one I/O thread: it is called there, and every callback comes there, never
// from inside a call to it. Destroying it closes the socket at once; no callback follows.
#ifndef GRID_GRID_TRANSPORT_TRANSPORT_H_
#define GRID_GRID_TRANSPORT_TRANSPORT_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "serialization/bytes.h"
#include "serialization/message_parts.h"

namespace grid {

// Close codes of RFC 6455, section 7.4.1, that this library sends.
enum class CloseCode : uint16_t {
  kNormal = 1000,
  kGoingAway = 1001,
  kProtocolError = 1002,
  kUnsupportedData = 1003,  // a text frame
  kNoFrame = 1006,          // never on the wire: the socket ends without a close frame
  kPolicyViolation = 1008,
  kMessageTooBig = 1009,
  kInternalError = 1011,
  kReplaced = 4000,  // from the range for private use: a newer connection replaces this one
};

// Why a connection ended; the label of the counters.
enum class CloseCause : uint8_t {
  kLocalClose,     // Close was called
  kPeerClosed,     // end of file, reset, or a close frame
  kTextFrame,      // a text message arrived
  kBadFrame,       // reserved bit or opcode, masking, fragmentation: RFC 6455 violated
  kMessageTooBig,  // a message above the limit
  kIoError,        // any other error of the socket or of TLS
  kPeerReplaced,   // a close frame with CloseCode::kReplaced
};

// Where a message goes that has begun to arrive: its first `head_bytes` stay with the transport, and
// all the rest is read into `tail`. Without a tail it is an ordinary message.
struct MessagePlace {
  size_t head_bytes = 0;
  MutableBytes tail = {};
};

class TransportHandler {
 public:
  virtual ~TransportHandler() = default;
  // One whole binary message, fragments put together. The bytes are valid during the call.
  virtual void OnMessage(BytesView message) = 0;
  // A transport may ask this for a message of `size` bytes, of which `begun` have arrived. It asks
  // again, with the head, each time before it touches the tail. If the handler has no tail then, the
  // message is dropped. So the handler may free the memory at any time between two callbacks.
  virtual MessagePlace Place(BytesView /*begun*/, size_t /*size*/) { return {}; }
  // Instead of OnMessage, for a message that was placed.
  virtual void OnPlacedMessage(BytesView /*head*/, BytesView /*tail*/) {}
  // All messages of one read have been given to OnMessage: a good moment to write the responses.
  // Not called for a read of only pings and pongs, which may come from a proxy.
  virtual void OnReadEnd() {}
  // After OnReadEnd. True: the next read, which would probably find nothing, waits for the next event.
  virtual bool PostponesRead() const { return false; }
  // The message given to Write has been handed to the kernel; its bytes may be reused.
  virtual void OnWritten() = 0;
  // The connection is over. Called at most once, and last; not called after the destructor began.
  virtual void OnClosed(CloseCause cause, std::string_view detail) = 0;
};

// An alternative name that makes the holder of a client certificate an operator.
inline constexpr std::string_view kOperatorUri = "urn:grid:operator";

// The certificate of the other end. One that a shared_ptr owns can be checked again later.
class PeerCertificate : public std::enable_shared_from_this<PeerCertificate> {
 public:
  virtual ~PeerCertificate() = default;
  // `host`: a DNS name or an IP address.
  virtual bool IsValidFor(std::string_view host) const = 0;
  // Whether `uri` is among its alternative names.
  virtual bool HasUri(std::string_view uri) const = 0;
  // "dns:HOST", "uri:URI" and "email:ADDRESS".
  virtual std::vector<std::string> AlternativeNames() const { return {}; }
  // False once the CAs in force no longer certify it. Its expiry makes no difference.
  virtual bool IsTrusted() const { return true; }
};

// What a socket and its TLS session show of the other end.
struct RemoteEnd {
  std::string address = {};      // "127.0.0.1:4711"
  std::string tls_subject = {};  // empty without a certificate
  std::shared_ptr<const PeerCertificate> certificate = nullptr;
  bool encrypted = false;
};

// The input of a Transport while other threads read it. Any thread, also after the Transport has gone.
class LentInput {
 public:
  // Reads what has arrived, and offers a whole message to `take`, whose bytes are valid during that call.
  // False: the input has been recalled, or must be, because something waits for the I/O thread. That is a
  // message for which `take` has returned false, a second message, a large one, or an error.
  virtual bool TryRead(absl::FunctionRef<bool(BytesView)> take) = 0;
  // Sleeps until TryRead has something to do.
  virtual void Await() const = 0;

 protected:
  ~LentInput() = default;
};

class Transport {
 public:
  virtual ~Transport() = default;

  // Starts reading; `handler` must outlive the Transport. Called once, before anything else.
  virtual void Start(TransportHandler* handler) = 0;
  // Replaces the handler; from inside a callback too.
  virtual void SetHandler(TransportHandler* handler) = 0;
  // Largest message to accept from here on; a larger one ends the connection (kMessageTooBig).
  // Until this is called, the network's limit holds.
  virtual void SetMaxMessageBytes(size_t bytes) = 0;

  // Sends one binary message. True: it has been handed to the kernel already, and OnWritten does
  // not follow. Otherwise the bytes must stay valid and untouched until OnWritten, OnClosed or
  // destruction, and the next message has to wait for it. The transport may change the bytes
  // (masking).
  virtual bool Write(MutableBytes message) = 0;
  // As Write, for a message that consists of `head` and `tail`, which is neither changed nor copied.
  // May be called only if CanWriteInParts.
  virtual bool WriteInParts(BytesView /*head*/, BytesView /*tail*/) { return false; }
  virtual bool CanWriteInParts() const { return false; }
  // As Write, for several messages with one system call. Their bytes are neither changed nor copied.
  // May be called only if CanGather.
  virtual bool WriteGathered(std::span<const MessageParts> /*messages*/) { return false; }
  virtual bool CanGather() const { return false; }
  // Copies what a pending write still needs of its tails. True: their memory may now be freed.
  virtual bool CopyUnwrittenTails() { return false; }
  // As WriteGathered, but on any thread, while the caller keeps the I/O thread from writing and from
  // destroying the transport. `unlock` ends that, and is called before the system call, unless the
  // transport is closing. May be called only if CanWriteDirectly; unless CanGather, with one head alone.
  virtual bool WriteDirectly(std::span<const MessageParts> /*messages*/,
                             absl::FunctionRef<void()> /*unlock*/) {
    return false;
  }
  virtual bool CanWriteDirectly() const { return false; }
  // Inside OnReadEnd. Stops reading on the I/O thread. Null if a message or a write is incomplete, or the
  // transport can't lend. A write that would block recalls the input, and so does Close.
  virtual std::shared_ptr<LentInput> LendInput() { return nullptr; }
  // The I/O thread reads again, and gets all that the other threads have left. Returns whether there is any.
  virtual bool RecallInput() { return false; }
  // From now on frames have the masking key 0, which changes no byte.
  virtual void StopMasking() {}

  // Sends a close frame after what is being written, waits for the peer's within a bound (1 s),
  // closes the socket and calls OnClosed(kLocalClose) unless the end had another cause. Messages
  // that still arrive are dropped.
  virtual void Close(CloseCode code, std::string_view reason) = 0;

  // Changes whenever the peer's kernel has acknowledged bytes. A write during which it stays the
  // same is stalled.
  virtual uint64_t write_progress() const = 0;
  // Whether the socket has bytes, or its end, that no callback has reported yet.
  virtual bool HasUnreadInput() const { return false; }
  // How long an acknowledgement takes at present; 0: unknown.
  virtual std::chrono::microseconds round_trip() const { return {}; }

  virtual const std::string& remote_address() const = 0;  // "127.0.0.1:4711"
  virtual const std::string& tls_subject() const = 0;  // of the peer's certificate; empty without
  virtual bool encrypted() const { return false; }     // whether our own socket has TLS
  // Null without one, or if the transport checks the names in certificates by itself.
  virtual const PeerCertificate* certificate() const { return nullptr; }
};

}  // namespace grid

#endif  // GRID_GRID_TRANSPORT_TRANSPORT_H_
