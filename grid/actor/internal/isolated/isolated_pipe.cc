#include "grid/actor/internal/isolated/isolated_pipe.h"

#include <algorithm>
#include <boost/asio/buffer.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/loop/io_strand.h"
#include "handlers/delivery.h"

namespace grid::internal {

Buffer PayloadOf(const LetterOutcome& outcome) {
  Buffer payload = Buffer::Empty();
  EncodeOutcome(outcome, payload);
  return payload;
}

Buffer PayloadOf(const absl::Status& status) {
  return PayloadOf(status.ok() ? LetterOutcome(Buffer()) : LetterOutcome(status));
}

LetterOutcome OutcomeOf(Buffer payload) {
  LetterOutcome outcome = DecodeOutcome(std::move(payload));
  if (outcome.ok()) return outcome;
  // The process is a part of this member, and no peer.
  return WithDelivery(outcome.status(), DeliveryOf(outcome.status()));
}

int64_t ToWire(TimePoint time) {
  return std::chrono::duration_cast<std::chrono::nanoseconds>(time.time_since_epoch()).count();
}
TimePoint FromWire(int64_t time) {
  return TimePoint(std::chrono::duration_cast<Duration>(std::chrono::nanoseconds(time)));
}
TimePoint LeaseEndFromWire(int64_t time, Duration suspended) {
  const TimePoint end = FromWire(time);
  return end == TimePoint::min() || end == TimePoint::max() ? end : end + suspended;
}

void SetCaller(const Caller& caller, IsolatedFrame& frame) {
  frame.host = caller.host;
  frame.instance.assign(caller.instance.begin(), caller.instance.end());
  frame.client = caller.is_client;
  frame.address = caller.address;
  frame.tls_subject = caller.tls_subject;
  frame.source = static_cast<uint8_t>(caller.identity.source);
  frame.role = static_cast<uint8_t>(caller.identity.role);
  frame.subject = caller.identity.subject;
  frame.alternative_names = caller.identity.alternative_names;
  frame.jwt_subject = caller.identity.jwt_subject;
}
Caller CallerOf(const IsolatedFrame& frame) {
  Caller caller{.host = frame.host,
                .is_client = frame.client,
                .address = frame.address,
                .tls_subject = frame.tls_subject,
                .identity = {std::min(static_cast<IdentitySource>(frame.source),
                                      IdentitySource::kCertificate),
                             std::min(static_cast<CallerRole>(frame.role), CallerRole::kMember),
                             frame.subject, frame.alternative_names, frame.jwt_subject}};
  std::copy_n(frame.instance.begin(), std::min(frame.instance.size(), caller.instance.size()),
              caller.instance.begin());
  return caller;
}

void SetMeta(const KeptCallMeta* meta, IsolatedFrame& frame) {
  if (meta == nullptr) return;
  const CallMeta said = meta->view();
  frame.traceparent = said.trace.ToString();
  frame.tracestate = said.trace_state;
  frame.metadata = AsText(said.metadata.bytes());
}
std::shared_ptr<const KeptCallMeta> MetaOf(const IsolatedFrame& frame) {
  const TraceContext trace = TraceContext::Parse(frame.traceparent).value_or(TraceContext());
  const MetadataView metadata =
      MetadataView::Parse(AsBytes(frame.metadata)).value_or(MetadataView());
  const CallMeta said{.trace = trace, .metadata = metadata, .trace_state = frame.tracestate};
  return said.empty() ? nullptr : std::make_shared<const KeptCallMeta>(said);
}

IsolatedPipe::IsolatedPipe(asio::io_context& io, int fd, size_t max_frame_bytes)
    : io_(io),
      socket_(io, asio::local::stream_protocol(), fd),
      uninherited_(std::in_place, fd),
      max_frame_bytes_(max_frame_bytes) {}

void IsolatedPipe::Start(FrameFunction on_frame, EndFunction on_end) {
  on_frame_ = std::move(on_frame);
  on_end_ = std::move(on_end);
  ReadPrefix();
}

void IsolatedPipe::ReadPrefix() {
  asio::async_read(
      socket_, asio::buffer(prefix_),
      BindTo(io_, [self = shared_from_this()](boost::system::error_code error, size_t) {
        if (self->closed_) return;
        uint32_t sizes[2];
        std::memcpy(sizes, self->prefix_.data(), sizeof(sizes));
        if (error || sizes[0] < 4 || sizes[0] > self->max_frame_bytes_ || sizes[1] > sizes[0] - 4) {
          return self->End();
        }
        self->ReadRest(sizes[0] - 4, sizes[1]);
      }));
}

void IsolatedPipe::ReadRest(size_t size, size_t header_size) {
  rest_ = Buffer::Unpooled(size);
  asio::async_read(socket_, asio::buffer(rest_.data(), rest_.size()),
                   BindTo(io_, [self = shared_from_this(), header_size](
                                   boost::system::error_code error, size_t) {
                     if (self->closed_) return;
                     IsolatedFrame frame;
                     if (error || !Decode(self->rest_.view().first(header_size), frame).ok()) {
                       return self->End();
                     }
                     Buffer payload = Buffer::CopyOf(self->rest_.view().subspan(header_size));
                     self->rest_ = Buffer();
                     self->on_frame_(std::move(frame), std::move(payload));
                     if (!self->closed_) self->ReadPrefix();
                   }));
}

absl::Status IsolatedPipe::Send(const IsolatedFrame& frame, BytesView payload) {
  if (closed_) return absl::OkStatus();  // whoever waits hears of the end
  Buffer header = Buffer::Empty();
  if (absl::Status status = Encode(frame, header); !status.ok()) return status;
  const size_t size = 4 + header.size() + payload.size();
  if (size > max_frame_bytes_) {
    return absl::ResourceExhaustedError(
        absl::StrCat("a message of ", size, " bytes, more than max_frame_bytes, ", max_frame_bytes_,
                     ", to an actor in a process of its own"));
  }
  const uint32_t sizes[2] = {static_cast<uint32_t>(size), static_cast<uint32_t>(header.size())};
  Buffer bytes = Buffer::Unpooled(4 + size);
  std::memcpy(bytes.data(), sizes, kPrefix);
  std::memcpy(bytes.data() + kPrefix, header.data(), header.size());
  if (!payload.empty()) {
    std::memcpy(bytes.data() + kPrefix + header.size(), payload.data(), payload.size());
  }
  output_.push_back(std::move(bytes));
  if (output_.size() == 1) Write();
  return absl::OkStatus();
}

void IsolatedPipe::Write() {
  asio::async_write(
      socket_, asio::buffer(output_.front().data(), output_.front().size()),
      BindTo(io_, [self = shared_from_this()](boost::system::error_code error, size_t) {
        if (self->closed_) return;
        // The reader finds out what is the matter.
        if (error) return self->output_.clear();
        self->output_.pop_front();
        if (!self->output_.empty()) return self->Write();
        if (self->when_sent_) std::exchange(self->when_sent_, nullptr)();
      }));
}

void IsolatedPipe::WhenSent(EndFunction function) {
  if (output_.empty() || closed_) return function();
  when_sent_ = std::move(function);
}

void IsolatedPipe::End() {
  auto on_end = std::exchange(on_end_, nullptr);
  Close();
  if (on_end) on_end();
}

void IsolatedPipe::Close() {
  if (std::exchange(closed_, true)) return;
  boost::system::error_code ignored;
  uninherited_.reset();
  socket_.close(ignored);
  on_end_ = nullptr;
}

}  // namespace grid::internal
