#include "bench/peers/grpc_server.h"

#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/support/async_unary_call.h>

#include <optional>
#include <string>

#include <listing.pb.h>
#include "absl/strings/numbers.h"
#include "absl/strings/strip.h"
#include "bench/common/listing.h"
#include "bench/peers/grpc_client.h"
#include "bench/peers/grpc_threads.h"

namespace grid::bench {
namespace {

grpc::ByteBuffer BufferOf(const std::string& text) {
  const grpc::Slice slice(text);
  return {&slice, 1};
}

// Overwrites `listing`, which keeps the memory that it has.
grpc::ByteBuffer EncodeListing(const Listing& stored, proto::Listing& listing) {
  listing.Clear();
  for (const ListedObject& from : stored) {
    proto::ListedObject& to = *listing.add_objects();
    to.set_bucket(from.bucket);
    to.set_name(from.name);
    to.set_version(from.version);
    to.set_etag(from.etag);
    to.set_storage_class(from.storage_class);
    to.set_size(from.size);
    to.set_parts(from.parts);
    to.set_latest(from.latest);
    to.set_modified_ns(from.modified.time_since_epoch().count());
    to.mutable_metadata()->insert(from.metadata.begin(), from.metadata.end());
  }
  grpc::ByteBuffer encoded;
  bool owned = false;
  // The client counts a listing that fails to encode as an error.
  (void)grpc::SerializationTraits<proto::Listing>::Serialize(listing, &encoded, &owned);
  return encoded;
}

// Adds its methods as generated code does, because the generic service treats every call as a stream.
class UnaryService final : public grpc::Service {
 public:
  enum Method { kEcho, kPut, kList, kListReused, kMethods };

  UnaryService() {
    for (const char* name : {kGrpcEcho, kGrpcPut, kGrpcList, kGrpcListReused}) {
      AddMethod(new grpc::internal::RpcServiceMethod(name, grpc::internal::RpcMethod::NORMAL_RPC,
                                                     nullptr));
    }
  }

  using grpc::Service::RequestAsyncUnary;

  grpc::ByteBuffer Respond(int method, const grpc::ByteBuffer& request) {
    if (method == kEcho) return request;
    if (method == kPut) return BufferOf(std::to_string(request.Length()));
    proto::Listing fresh;
    return EncodeListing(stored_, method == kListReused ? kept_ : fresh);
  }

 private:
  const Listing stored_ = MakeListing();
  proto::Listing kept_;
};

// Waits for one call, and deletes itself when it has responded.
class UnaryCall {
 public:
  UnaryCall(UnaryService& service, int method, grpc::ServerCompletionQueue& queue)
      : service_(service), method_(method), queue_(queue) {
    service.RequestAsyncUnary(method, &context_, &request_, &writer_, &queue, &queue, &arrived_);
  }

 private:
  void OnArrived(bool ok) {
    if (!ok) return delete this;
    new UnaryCall(service_, method_, queue_);
    writer_.Finish(service_.Respond(method_, request_), grpc::Status::OK, &finished_);
  }

  UnaryService& service_;
  const int method_;
  grpc::ServerCompletionQueue& queue_;
  grpc::ServerContext context_;
  grpc::ByteBuffer request_;
  grpc::ServerAsyncResponseWriter<grpc::ByteBuffer> writer_{&context_};
  Completion arrived_ = [this](bool ok) { OnArrived(ok); };
  Completion finished_ = [this](bool) { delete this; };
};

// The same for a stream, which has one operation in flight at a time.
class StreamCall {
 public:
  StreamCall(grpc::AsyncGenericService& service, grpc::ServerCompletionQueue& queue)
      : service_(service), queue_(queue) {
    service.RequestCall(&context_, &stream_, &queue, &queue, &arrived_);
  }

 private:
  void OnArrived(bool ok) {
    if (!ok) return delete this;
    new StreamCall(service_, queue_);
    absl::string_view method = context_.method();
    echoes_ = method == kGrpcTwoWay;
    if (echoes_ || method == kGrpcUpload) return stream_.Read(&message_, &read_);
    size_t size = 0;
    if (!absl::ConsumePrefix(&method, kGrpcOneWay) || !absl::SimpleAtoi(method, &size)) {
      return stream_.Finish({grpc::UNIMPLEMENTED, ""}, &finished_);
    }
    message_ = BufferOf(std::string(size, 'x'));
    // Send the first message without the hint, because its write completes only with the headers.
    stream_.Write(message_, &written_);
  }

  void OnRead(bool ok) {
    if (!ok) return stream_.Finish(grpc::Status::OK, &finished_);
    echoes_ ? stream_.Write(message_, &written_) : stream_.Read(&message_, &read_);
  }

  void OnWritten(bool ok) {
    if (!ok) return stream_.Finish(grpc::Status::OK, &finished_);
    if (echoes_) return stream_.Read(&message_, &read_);
    // Let gRPC merge the messages of a download, as grid does.
    stream_.Write(message_, grpc::WriteOptions().set_buffer_hint(), &written_);
  }

  grpc::AsyncGenericService& service_;
  grpc::ServerCompletionQueue& queue_;
  grpc::GenericServerContext context_;
  grpc::GenericServerAsyncReaderWriter stream_{&context_};
  grpc::ByteBuffer message_;
  bool echoes_ = false;
  Completion arrived_ = [this](bool ok) { OnArrived(ok); };
  Completion read_ = [this](bool ok) { OnRead(ok); };
  Completion written_ = [this](bool ok) { OnWritten(ok); };
  Completion finished_ = [this](bool) { delete this; };
};

class QueueHandlers final : public GrpcHandlers {
 public:
  explicit QueueHandlers(grpc::ServerBuilder& builder) : queue_(builder.AddCompletionQueue()) {
    builder.RegisterService(&unary_);
    builder.RegisterAsyncGenericService(&streams_);
  }

  void Start() override {
    for (int method = 0; method < UnaryService::kMethods; ++method)
      new UnaryCall(unary_, method, *queue_);
    new StreamCall(streams_, *queue_);
    thread_.emplace(*queue_);
  }

 private:
  UnaryService unary_;
  grpc::AsyncGenericService streams_;
  const std::unique_ptr<grpc::ServerCompletionQueue> queue_;
  std::optional<QueueThread> thread_;
};

}  // namespace

std::unique_ptr<GrpcHandlers> AddGrpcHandlers(grpc::ServerBuilder& builder) {
  return std::make_unique<QueueHandlers>(builder);
}

}  // namespace grid::bench
