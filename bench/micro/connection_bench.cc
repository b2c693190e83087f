// Two managers on one thread, over loopback, with and without TLS: what an echo allocates at both ends
// together. The same with the default threads. And the cipher alone, which bounds what TLS can reach.
#include <benchmark/benchmark.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <semaphore>
#include <string>

#include "absl/strings/str_cat.h"
#include "bench/common/certificate.h"
#include "bench/micro/allocations.h"
#include "bench/micro/measure.h"
#include "grid/manager.h"
#include "handlers/single_handler.h"

namespace grid::bench {
namespace {

constexpr HandlerId kEcho{78};
constexpr int kInFlight = 256;

// OpenSSL does not use operator new.
std::atomic<uint64_t> openssl_allocations = 0;
const int kCountsOpenssl = CRYPTO_set_mem_functions(
    [](size_t size, const char*, int) { return ++openssl_allocations, std::malloc(size); },
    [](void* old, size_t size, const char*, int) {
      return ++openssl_allocations, std::realloc(old, size);
    },
    [](void* old, const char*, int) { std::free(old); });

absl::StatusOr<Buffer> Echo(BytesView request, RequestContext& context) {
  Buffer reply = context.NewBuffer(request.size());
  reply.Append(request);
  return reply;
}

// Keeps kInFlight echoes under way. All of it is one run of the io_context, as Asio recycles memory
// only within a run.
class Echoes {
 public:
  // `certificate`: empty without TLS.
  Echoes(benchmark::State& state, const std::string& certificate)
      : state_(state),
        host_(certificate.empty() ? "http://127.0.0.1:" : "https://127.0.0.1:"),
        server_(OptionsOf(false, certificate)),
        client_(OptionsOf(true, certificate)) {}

  absl::Status Run() {
    status_ =
        server_.RegisterSingle({.id = kEcho, .run_on = RunOn::kIoThread}, SingleFunction(Echo));
    const absl::StatusOr<uint16_t> port = server_.StartListening("127.0.0.1:0");
    status_.Update(port.status());
    const std::string server = absl::StrCat(host_, port.value_or(1));
    status_.Update(client_.AddPeer(server));
    status_.Update(client_.Start());
    const Connection peer = client_.Connection(server);
    for (int i = 0; i < kInFlight; ++i) Ask(peer);
    io_.run();
    return status_;
  }

 private:
  static constexpr int kWarmUp = 200 * kInFlight;

  ManagerOptions OptionsOf(bool client, const std::string& certificate) {
    ManagerOptions options{.local = client ? "client" : host_ + "1", .client = client};
    options.io_contexts = {&io_};
    options.log = NullLog();
    options.tls = {
        .certificate_file = certificate, .key_file = certificate, .ca_file = certificate};
    return options;
  }

  void Ask(const Connection& peer) {
    peer.Request(kEcho, AsBytes(payload_), {.wait_for_ready = true},
                 [this, &peer](const absl::StatusOr<Buffer>& reply) {
                   if (over_) return;
                   status_.Update(reply.status());
                   if (++answered_ == kWarmUp) before_ = {Allocations(), openssl_allocations};
                   status_.ok() && (answered_ < kWarmUp || state_.KeepRunning()) ? Ask(peer)
                                                                                 : End();
                 });
  }

  void End() {
    over_ = true;
    const auto each = [](uint64_t count) {
      return benchmark::Counter(static_cast<double>(count), benchmark::Counter::kAvgIterations);
    };
    state_.counters["allocations"] = each(Allocations() - before_[0]);
    if (kCountsOpenssl != 0)
      state_.counters["openssl_allocations"] = each(openssl_allocations - before_[1]);
    client_.StopAsync([this] { server_.StopAsync([this] { work_.reset(); }); });
  }

  benchmark::State& state_;
  const std::string host_;
  const std::string payload_ = std::string(512, 'x');
  asio::io_context io_{1};
  asio::executor_work_guard<asio::io_context::executor_type> work_{io_.get_executor()};
  Manager server_, client_;
  absl::Status status_;
  int64_t answered_ = 0;
  std::array<uint64_t, 2> before_ = {};
  bool over_ = false;
};

void Loopback(benchmark::State& state) {
  const std::string file =
      std::filesystem::temp_directory_path() / absl::StrCat("grid-bench-", getpid(), ".pem");
  absl::Status status = WriteBenchCertificate(file);
  if (status.ok()) status = Echoes(state, state.range(0) != 0 ? file : "").Run();
  std::filesystem::remove(file);
  if (!status.ok()) state.SkipWithError(status.ToString().c_str());
}
BENCHMARK(Loopback)->ArgName("tls")->Arg(0)->Arg(1)->Iterations(200'000);

// Typed calls of the program's own thread to a handler on a worker, with the default options. With one
// in flight they are blocking calls.
void FromAnotherThread(benchmark::State& state) {
  static constexpr SingleHandler<uint64_t, uint64_t> kNext{HandlerId{9}};
  const int64_t in_flight = state.range(0);
  std::counting_semaphore<> permits(in_flight);
  std::atomic<bool> failed = false;
  Manager server({.local = "http://127.0.0.1:1", .log = NullLog()});
  Manager client({.client = true, .log = NullLog()});
  absl::Status status = kNext.Register(server, [](const uint64_t& number) { return number + 1; });
  const absl::StatusOr<uint16_t> port = server.StartListening("127.0.0.1:0");
  const std::string host = absl::StrCat("http://127.0.0.1:", port.value_or(1));
  status.Update(port.status());
  status.Update(client.AddPeer(host));
  status.Update(client.Start());
  if (!status.ok()) return state.SkipWithError(status.ToString().c_str());

  const Connection peer = client.Connection(host);
  const auto note = [&](const absl::StatusOr<uint64_t>& next) {
    if (next.value_or(0) != 8) failed = true;
  };
  const auto call = [&] {
    if (in_flight == 1) return note(kNext.CallBlocking(peer, 7, {.wait_for_ready = true}));
    permits.acquire();
    kNext.Call(peer, uint64_t{7}, {.wait_for_ready = true},
               [&](const absl::StatusOr<uint64_t>& next) {
                 note(next);
                 permits.release();
               });
  };
  // Until every thread's cache of free memory is full.
  for (int64_t i = 0; i < (in_flight == 1 ? 10'000 : 500'000); ++i) call();
  const uint64_t before = AllocationsOfProcess();
  for ([[maybe_unused]] auto iteration : state) call();
  state.counters["allocations"] = benchmark::Counter(
      static_cast<double>(AllocationsOfProcess() - before), benchmark::Counter::kAvgIterations);
  for (int64_t i = 0; i < in_flight; ++i) permits.acquire();
  if (failed) state.SkipWithError("a call has failed");
}
BENCHMARK(FromAnotherThread)->ArgName("in_flight")->Arg(1)->Iterations(5'000);
BENCHMARK(FromAnotherThread)->ArgName("in_flight")->Arg(64)->Iterations(200'000);

// Whole records by AES-256-GCM, which OpenSSL prefers.
void Cipher(benchmark::State& state) {
  const std::unique_ptr<EVP_CIPHER_CTX, void (*)(EVP_CIPHER_CTX*)> cipher(EVP_CIPHER_CTX_new(),
                                                                          EVP_CIPHER_CTX_free);
  const std::array<uint8_t, 32> key = {};
  constexpr int kRecord = 16 << 10;
  std::array<uint8_t, kRecord> record = {};
  EVP_EncryptInit_ex(cipher.get(), EVP_aes_256_gcm(), nullptr, key.data(), nullptr);
  Measure(state, [&] {
    int size = 0;
    EVP_EncryptInit_ex(cipher.get(), nullptr, nullptr, nullptr, key.data());
    EVP_EncryptUpdate(cipher.get(), record.data(), &size, record.data(), kRecord);
    EVP_EncryptFinal_ex(cipher.get(), record.data(), &size);
  });
  state.SetBytesProcessed(state.iterations() * kRecord);
}
BENCHMARK(Cipher);

}  // namespace
}  // namespace grid::bench
