// gRPC in its fastest form: calls of plain bytes on one completion queue at each end, without optional
// filters. Listings are Protobuf messages, and the handler that sleeps runs in the synchronous server.
#include <grpcpp/grpcpp.h>
#include <grpcpp/support/method_handler.h>

#include <CLI/CLI.hpp>
#include <memory>
#include <string>
#include <thread>

#include "absl/synchronization/mutex.h"
#include "bench/common/program.h"
#include "bench/common/stop.h"
#include "bench/peers/grpc_client.h"
#include "bench/peers/grpc_server.h"
#include "bench/peers/grpc_wire_echo.h"
#include "grid/base/text_file.h"

namespace grid::bench {
namespace {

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
  void AddRunFlags(CLI::App& run) override {
    AddManyConnectionsFlag(run, &many_connections_);
    run.add_flag("--reused", reused_, "both ends keep one message for all listings");
  }
  void AddServeFlags(CLI::App& serve) override {
    serve.add_flag("--sleep", sleeps_, "serve only an echo that sleeps for 5 ms");
  }

  absl::Status Serve(const Place& place) override {
    BlockStop();
    SleepingService sleeping;
    grpc::ServerBuilder builder;
    builder.AddListeningPort(place.address, ServerCredentials(place));
    builder.AddChannelArgument(GRPC_ARG_MINIMAL_STACK, 1);
    builder.SetMaxReceiveMessageSize(-1);
    // By default the synchronous server keeps two idle threads, so it starts one for most calls.
    if (sleeps_) builder.SetSyncServerOption(grpc::ServerBuilder::MAX_POLLERS, 512);
    if (sleeps_) builder.RegisterService(&sleeping);
    const std::unique_ptr<GrpcHandlers> handlers = sleeps_ ? nullptr : AddGrpcHandlers(builder);
    const std::unique_ptr<grpc::Server> server = builder.BuildAndStart();
    if (server == nullptr) return absl::UnavailableError("can't listen on " + place.address);
    if (handlers) handlers->Start();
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
    grpc::ChannelArguments arguments;
    arguments.SetInt(GRPC_ARG_MINIMAL_STACK, 1);
    const auto channel =
        grpc::CreateCustomChannel(place.address, ChannelCredentials(place), arguments);
    return workload.mode == Mode::kEcho || workload.mode == Mode::kPut ||
                   workload.mode == Mode::kList
               ? MakeGrpcUnaryClient(channel, workload, reused_)
               : MakeGrpcStreamClient(channel, workload);
  }

 private:
  bool sleeps_ = false;
  bool reused_ = false;
  bool many_connections_ = false;
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  // Debian builds Abseil with the deadlock detector on, which slows each of gRPC's locks.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  grid::bench::Grpc grpc;
  return grid::bench::Main(grpc, argc, argv);
}
