// gRPC: generic calls of plain bytes with the callback API. Listings are Protobuf messages, and the
// handler that sleeps runs in the synchronous server.
#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/support/method_handler.h>

#include <CLI/CLI.hpp>
#include <memory>
#include <string>
#include <thread>

#include <listing.pb.h>
#include "absl/strings/numbers.h"
#include "absl/strings/strip.h"
#include "bench/common/listing.h"
#include "bench/common/program.h"
#include "bench/common/stop.h"
#include "bench/peers/grpc_client.h"
#include "bench/peers/grpc_wire_echo.h"
#include "grid/base/read_file.h"

namespace grid::bench {
namespace {

proto::Listing MakeListingMessage(const Listing& stored) {
  proto::Listing listing;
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
  return listing;
}

// Responds with a message that it builds from the listing, or else with the request.
class UnaryReactor final : public grpc::ServerGenericBidiReactor {
 public:
  explicit UnaryReactor(const Listing* listing) : listing_(listing) { StartRead(&message_); }
  void OnReadDone(bool ok) override {
    if (bool owned = false; ok && listing_ != nullptr) {
      message_.Clear();
      const proto::Listing response = MakeListingMessage(*listing_);
      ok = grpc::SerializationTraits<proto::Listing>::Serialize(response, &message_, &owned).ok();
    }
    if (ok) {
      StartWriteAndFinish(&message_, grpc::WriteOptions(), grpc::Status::OK);
    } else {
      Finish(grpc::Status::OK);
    }
  }
  void OnDone() override { delete this; }

 private:
  const Listing* const listing_;
  grpc::ByteBuffer message_;
};

class PutReactor final : public grpc::ServerGenericBidiReactor {
 public:
  PutReactor() { StartRead(&message_); }
  void OnReadDone(bool ok) override {
    if (!ok) return Finish(grpc::Status::OK);
    const grpc::Slice size(std::to_string(message_.Length()));
    message_ = grpc::ByteBuffer(&size, 1);
    StartWriteAndFinish(&message_, grpc::WriteOptions(), grpc::Status::OK);
  }
  void OnDone() override { delete this; }

 private:
  grpc::ByteBuffer message_;
};

class UploadReactor final : public grpc::ServerGenericBidiReactor {
 public:
  UploadReactor() { StartRead(&message_); }
  void OnReadDone(bool ok) override { ok ? StartRead(&message_) : Finish(grpc::Status::OK); }
  void OnDone() override { delete this; }

 private:
  grpc::ByteBuffer message_;
};

class TwoWayReactor final : public grpc::ServerGenericBidiReactor {
 public:
  TwoWayReactor() { StartRead(&message_); }
  void OnReadDone(bool ok) override {
    if (ok) {
      StartWrite(&message_);
    } else {
      Finish(grpc::Status::OK);
    }
  }
  void OnWriteDone(bool ok) override {
    if (ok) {
      StartRead(&message_);
    } else {
      Finish(grpc::Status::OK);
    }
  }
  void OnDone() override { delete this; }

 private:
  grpc::ByteBuffer message_;
};

class OneWayReactor final : public grpc::ServerGenericBidiReactor {
 public:
  explicit OneWayReactor(size_t size) {
    const grpc::Slice slice(std::string(size, 'x'));
    message_ = grpc::ByteBuffer(&slice, 1);
    StartWrite(&message_);
  }
  void OnWriteDone(bool ok) override {
    if (ok) {
      StartWrite(&message_);
    } else {
      Finish(grpc::Status::OK);
    }
  }
  void OnDone() override { delete this; }

 private:
  grpc::ByteBuffer message_;
};

class Service final : public grpc::CallbackGenericService {
  grpc::ServerGenericBidiReactor* CreateReactor(
      grpc::GenericCallbackServerContext* context) override {
    const std::string& method = context->method();
    if (method == kGrpcEcho) return new UnaryReactor(nullptr);
    if (method == kGrpcList) return new UnaryReactor(&listing_);
    if (method == kGrpcPut) return new PutReactor();
    if (method == kGrpcUpload) return new UploadReactor();
    if (method == kGrpcTwoWay) return new TwoWayReactor();
    size_t size = 0;
    absl::string_view text = method;
    if (absl::ConsumePrefix(&text, kGrpcOneWay) && absl::SimpleAtoi(text, &size)) {
      return new OneWayReactor(size);
    }
    return CallbackGenericService::CreateReactor(context);  // answers "unimplemented"
  }

  const Listing listing_ = MakeListing();
};

// A handler that blocks needs the synchronous API, which has no generic service.
class SleepingService final : public grpc::Service {
 public:
  SleepingService() {
    using Handler =
        grpc::internal::RpcMethodHandler<SleepingService, grpc::ByteBuffer, grpc::ByteBuffer>;
    const auto echo = [](auto*, auto*, const grpc::ByteBuffer* request,
                         grpc::ByteBuffer* response) {
      std::this_thread::sleep_for(kSleepTime);
      *response = *request;
      return grpc::Status::OK;
    };
    AddMethod(new grpc::internal::RpcServiceMethod(kGrpcEcho, grpc::internal::RpcMethod::NORMAL_RPC,
                                                   new Handler(echo, this)));
  }
};

std::string PemOf(const Place& place) {
  return internal::ReadFile(place.certificate, size_t{64} << 10).value();
}

std::shared_ptr<grpc::ServerCredentials> ServerCredentials(const Place& place) {
  if (place.certificate.empty()) return grpc::InsecureServerCredentials();
  grpc::SslServerCredentialsOptions options;
  options.pem_key_cert_pairs.push_back({PemOf(place), PemOf(place)});
  return grpc::SslServerCredentials(options);
}

std::shared_ptr<grpc::ChannelCredentials> ChannelCredentials(const Place& place) {
  if (place.certificate.empty()) return grpc::InsecureChannelCredentials();
  grpc::SslCredentialsOptions options;
  options.pem_root_certs = PemOf(place);
  return grpc::SslCredentials(options);
}

class Grpc final : public System {
 public:
  std::string name() const override { return "grpc"; }
  bool encrypts() const override { return true; }
  std::set<Mode> modes() const override {
    return {Mode::kEcho, Mode::kOneWay, Mode::kTwoWay, Mode::kPut, Mode::kUpload, Mode::kList};
  }
  void AddRunFlags(CLI::App& run) override { AddManyConnectionsFlag(run, &many_connections_); }
  void AddServeFlags(CLI::App& serve) override {
    serve.add_flag("--sleep", sleeps_, "serve only an echo that sleeps for 5 ms");
  }

  absl::Status Serve(const Place& place) override {
    BlockStop();
    Service service;
    SleepingService sleeping;
    grpc::ServerBuilder builder;
    builder.AddListeningPort(place.address, ServerCredentials(place));
    // By default the synchronous server keeps two idle threads, so it starts one for most calls.
    if (sleeps_) builder.SetSyncServerOption(grpc::ServerBuilder::MAX_POLLERS, 512);
    sleeps_ ? builder.RegisterService(&sleeping) : builder.RegisterCallbackGenericService(&service);
    const std::unique_ptr<grpc::Server> server = builder.BuildAndStart();
    if (server == nullptr) return absl::UnavailableError("can't listen on " + place.address);
    PrintReady(place.address);
    WaitForStop();
    server->Shutdown(std::chrono::system_clock::now());
    return absl::OkStatus();
  }

  absl::StatusOr<std::unique_ptr<Client>> Connect(const Place& place,
                                                  const Workload& workload) override {
    if (many_connections_) {
      return ConnectMany(place, workload,
                         [&](size_t) { return std::make_unique<GrpcWireEcho>(workload.size); });
    }
    const auto channel = grpc::CreateChannel(place.address, ChannelCredentials(place));
    return workload.mode == Mode::kEcho || workload.mode == Mode::kPut ||
                   workload.mode == Mode::kList
               ? MakeGrpcUnaryClient(channel, workload)
               : MakeGrpcStreamClient(channel, workload);
  }

 private:
  bool sleeps_ = false;
  bool many_connections_ = false;
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::Grpc grpc;
  return grid::bench::Main(grpc, argc, argv);
}
