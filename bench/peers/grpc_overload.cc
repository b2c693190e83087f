// bench_grpc_overload: the overload benchmark (bench/common/overload.h) over gRPC, with the default
// options. The server is the synchronous one, because handlers of the callback API must not block.
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/impl/rpc_service_method.h>
#include <grpcpp/impl/service_type.h>
#include <grpcpp/support/method_handler.h>

#include <memory>
#include <string>
#include <utility>

#include "bench/common/overload.h"

namespace grid::bench {
namespace {

constexpr char kUseDisk[] = "/bench/UseDisk";

// gRPC has no generic synchronous service, so this one adds its method as generated code does.
class DiskService final : public grpc::Service {
 public:
  explicit DiskService(Disk& disk) : disk_(disk) {
    using Handler =
        grpc::internal::RpcMethodHandler<DiskService, grpc::ByteBuffer, grpc::ByteBuffer>;
    AddMethod(new grpc::internal::RpcServiceMethod(kUseDisk, grpc::internal::RpcMethod::NORMAL_RPC,
                                                   new Handler(&DiskService::Use, this)));
  }

 private:
  grpc::Status Use(grpc::ServerContext* context, const grpc::ByteBuffer* request,
                   grpc::ByteBuffer* response) {
    const auto left = context->deadline() - std::chrono::system_clock::now();
    if (!disk_.Use(Clock::now() + left)) return {grpc::DEADLINE_EXCEEDED, "the disk is busy"};
    *response = *request;
    return grpc::Status::OK;
  }

  Disk& disk_;
};

class GrpcCaller final : public DiskCaller {
 public:
  explicit GrpcCaller(const std::string& address)
      : stub_(grpc::CreateChannel(address, grpc::InsecureChannelCredentials())) {}

  void Call(const std::string& payload, std::chrono::milliseconds timeout,
            std::function<void(absl::Status)> done) override {
    auto* const call = new Pending;
    const grpc::Slice slice(payload);
    call->request = grpc::ByteBuffer(&slice, 1);
    call->context.set_deadline(std::chrono::system_clock::now() + timeout);
    stub_.UnaryCall(&call->context, kUseDisk, grpc::StubOptions(), &call->request, &call->response,
                    [call, done = std::move(done)](const grpc::Status& status) {
                      // The context shares the channel, which must not be destroyed on this thread.
                      // After `done` the stub may be gone.
                      delete call;
                      done(absl::Status(static_cast<absl::StatusCode>(status.error_code()),
                                        status.error_message()));
                    });
  }

 private:
  struct Pending {
    grpc::ClientContext context;
    grpc::ByteBuffer request;
    grpc::ByteBuffer response;
  };

  grpc::GenericStub stub_;
};

class GrpcOverload final : public OverloadSystem {
 public:
  std::string name() const override { return "grpc_overload"; }

 private:
  absl::Status Listen(const std::string& address, Disk& disk) override {
    service_ = std::make_unique<DiskService>(disk);
    grpc::ServerBuilder builder;
    builder.AddListeningPort(address, grpc::InsecureServerCredentials());
    builder.RegisterService(service_.get());
    server_ = builder.BuildAndStart();
    return server_ ? absl::OkStatus() : absl::UnavailableError("can't listen on " + address);
  }

  absl::StatusOr<std::unique_ptr<DiskCaller>> Dial(const std::string& address) override {
    return std::unique_ptr<DiskCaller>(std::make_unique<GrpcCaller>(address));
  }

  std::unique_ptr<DiskService> service_;
  std::unique_ptr<grpc::Server> server_;
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::GrpcOverload grpc;
  return grid::bench::Main(grpc, argc, argv);
}
