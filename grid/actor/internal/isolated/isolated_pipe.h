// IsolatedPipe: connects the process of an isolated actor with its parent, over a socketpair. It
// carries frames, each a header and the bytes of a message.
//
//   uint32 size of all that follows | uint32 size of the header | header, MessagePack | payload
//
// Little-endian; both ends are the same program. Times are those of the machine's steady clock,
// which is the same for both.
#ifndef GRID_GRID_ACTOR_INTERNAL_ISOLATED_ISOLATED_PIPE_H_
#define GRID_GRID_ACTOR_INTERNAL_ISOLATED_ISOLATED_PIPE_H_

#include <array>
#include <boost/asio/io_context.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "grid/actor/internal/supervise/start_protocol.h"
#include "grid/actor/letter.h"
#include "grid/base/clock.h"
#include "grid/base/uninherited.h"
#include "handlers/call_meta.h"
#include "serialization/buffer.h"
#include "serialization/messagepack.h"

namespace grid::internal {

namespace asio = boost::asio;

// How a process learns that it is to run an isolated actor: the flag is its first argument; behind
// it are the id of the parent process and the actor's name. The descriptor is its end of the pipe.
inline constexpr char kIsolatedFlag[] = "--grid-isolated-actor";
inline constexpr int kIsolatedFd = 3;
// A plugin's actor also gets the plugin's path as a further argument, and the open file.
inline constexpr int kIsolatedPluginFd = 4;

struct IsolatedFrame {
  enum What : uint8_t {
    kStart = 0,    // to the process, first: start, epoch, time (of the lease), the caller's process
    kStarted = 1,  // from it: the outcome is the payload; time (the stop hook's limit, or 0)
    kLetter = 2,   // to it: id, the sender, time (the deadline); Letter::content() is the payload
    kCancel = 3,   // to it: id
    kAnswer = 4,   // from it: id; the outcome is the payload
    kLease = 5,    // to it: time, until when the lease holds
    kStop = 6,     // to it: the actor stops after what it handles. From it: it wants to: mode
    kStopped = 7,  // from it: the actor has; the payload says why, as an outcome
    kHandled = 8,  // from it: id. The letter's handler has ended, and its answer comes later
    kNodeSettings = 9,  // from it: a request; to it: node_settings
    kOwnClient = 10,    // from it, before its actor exists: it must never get node_settings
  };
  uint8_t what = kStart;
  uint64_t id = 0;
  StartMessage start = {};
  std::map<std::string, std::string> node_settings = {};
  uint64_t epoch = 0;
  int64_t time = 0;              // ns
  uint64_t max_frame_bytes = 0;  // of kStart: what the host takes
  // Of a letter.
  uint32_t type_bytes = 0;
  uint16_t excess_us = 0;  // Sender::excess_us
  bool nil = false;        // it has no body
  std::string host = {}, instance = {}, address = {}, tls_subject = {}, actor = {};
  bool client = false;
  uint8_t source = 0, role = 0;  // with the next three, a CallerIdentity
  std::string subject = {}, jwt_subject = {};
  std::vector<std::string> alternative_names = {};
  std::vector<uint64_t> published = {};                          // WirePublication
  std::string traceparent = {}, tracestate = {}, metadata = {};  // Sender::meta
  uint8_t mode = 0;                                              // a StopMode
  bool hook_failed = false;                                      // of kStopped
  bool of_node = false;     // of kStart: the host has node_settings
  std::string topic = {};   // Sender::topic
  uint8_t acknowledge = 0;  // Letter::acknowledge
  MSGPACK_DEFINE_MAP(what, id, start, epoch, time, max_frame_bytes, type_bytes, nil, host, instance,
                     address, tls_subject, actor, client, published, mode, traceparent, tracestate,
                     metadata, source, role, subject, alternative_names, node_settings, hook_failed,
                     of_node, excess_us, topic, acknowledge, jwt_subject);
};

// An outcome as a payload, with all that its status carries, and back.
Buffer PayloadOf(const LetterOutcome& outcome);
Buffer PayloadOf(const absl::Status& status);
LetterOutcome OutcomeOf(Buffer payload);
int64_t ToWire(TimePoint time);
TimePoint FromWire(int64_t time);
// Adds the time of suspensions to the end of a lease. A lost or an endless lease stays so.
TimePoint LeaseEndFromWire(int64_t time, Duration suspended);
// The sending process, in a frame and back.
void SetCaller(const Caller& caller, IsolatedFrame& frame);
Caller CallerOf(const IsolatedFrame& frame);
// Sender::meta, in a frame and back; may be null.
void SetMeta(const KeptCallMeta* meta, IsolatedFrame& frame);
std::shared_ptr<const KeptCallMeta> MetaOf(const IsolatedFrame& frame);

// One end. On the thread of `io`.
class IsolatedPipe final : public std::enable_shared_from_this<IsolatedPipe> {
 public:
  using FrameFunction = absl::AnyInvocable<void(IsolatedFrame frame, Buffer payload)>;
  using EndFunction = absl::AnyInvocable<void()>;

  // `fd` is a connected socket, and becomes ours.
  IsolatedPipe(asio::io_context& io, int fd, size_t max_frame_bytes);

  // `on_end` is called once, when the other end is gone or sends something unreadable; not after
  // Close.
  void Start(FrameFunction on_frame, EndFunction on_end);
  void SetMaxFrameBytes(size_t max_frame_bytes) { max_frame_bytes_ = max_frame_bytes; }
  // kResourceExhausted: larger than a frame may be; nothing is sent.
  absl::Status Send(const IsolatedFrame& frame, BytesView payload = {});
  // Runs `function` once all that was sent is with the kernel.
  void WhenSent(EndFunction function);
  void Close();

 private:
  static constexpr size_t kPrefix = 8;

  void ReadPrefix();
  void ReadRest(size_t size, size_t header_size);
  void Write();
  void End();

  asio::io_context& io_;
  asio::local::stream_protocol::socket socket_;
  std::optional<Uninherited> uninherited_;  // until Close
  size_t max_frame_bytes_;
  FrameFunction on_frame_;
  EndFunction on_end_;  // null once it was called, or closed
  std::array<uint8_t, kPrefix> prefix_{};
  Buffer rest_;
  std::deque<Buffer> output_;  // the first is being written
  EndFunction when_sent_;
  bool closed_ = false;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_ISOLATED_ISOLATED_PIPE_H_
