#include "grid/runtime/link/manager_context.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "grid/base/host_url.h"
#include "grid/runtime/access/access_rules.h"
#include "grid/runtime/access/audit_log.h"
#include "grid/runtime/io/pool_trimmer.h"
#include "grid/runtime/scheduler/dispatcher.h"
#include "handlers/internal/resources.h"
#include "serialization/extension_block.h"

namespace grid::internal {
namespace {

// Larger ones gain little, and hold up the other connections of the thread that reads them.
constexpr size_t kLargestGrownFragment = 512 << 10;
constexpr size_t kFragmentHeadroom = 18 << 10;
static_assert(kFragmentHeadroom >= 1024 + kMaxLargeFieldBytes);

ManagerOptions WithDefaults(ManagerOptions options, const std::string& written_name) {
  if (options.client) {
    options.local = written_name;
  } else {
    // Start refuses what is no name.
    if (auto name = HostName(options.local); name.ok()) options.local = *std::move(name);
  }
  if (options.clock == nullptr) options.clock = RealClock();
  SetUpLogs(&options);
  return options;
}

// The name that peers are sent. They don't accept a member's name without a scheme.
std::string WrittenName(const ManagerOptions& options) {
  const std::string& name = options.local;
  if (options.client) return name.empty() ? UniqueClientName() : name;
  if (UnixPathOf(name).has_value()) return NormalName(name);
  return name.contains("://") ? name : absl::StrCat("http://", name);
}

std::shared_ptr<IoLoops> MakeLoops(const ManagerOptions& options) {
  const std::vector<asio::io_context*>& hosts = options.io_contexts;
  // Start refuses null.
  const bool usable = !std::ranges::contains(hosts, nullptr);
  if (!hosts.empty() && usable) return std::make_shared<IoLoops>(hosts);
  const int threads = options.io_threads == ManagerOptions::kOnePerCore
                          ? static_cast<int>(Resources().Cores())
                          : options.io_threads;
  return std::make_shared<IoLoops>(std::clamp(threads, 1, 256), options.poll_budget);
}

std::shared_ptr<WorkerPool> MakeWorkers(const ManagerOptions& options) {
  return std::make_shared<WorkerPool>(WorkerPoolOptions{
      .scheduler = {.threads = static_cast<size_t>(std::clamp(options.worker_threads, 1, 4096)),
                    .max_threads = options.limits.max_worker_threads,
                    .max_queue = options.limits.max_worker_queue,
                    .automatic = options.limits.automatic},
      .executor = options.worker_executor,
      .clock = options.clock,
      .log = options.log});
}

std::mt19937_64 MakeRandom(uint64_t seed) {
  if (seed != 0) return std::mt19937_64(seed);
  std::random_device device;
  std::seed_seq words{device(), device(), device(), device()};
  return std::mt19937_64(words);
}

}  // namespace

std::string UniqueClientName() {
  std::random_device device;
  return absl::StrFormat("client-%08x%08x", device(), device());
}

ManagerContext::ManagerContext(ManagerOptions given)
    : written_local(WrittenName(given)),
      options(WithDefaults(std::move(given), written_local)),
      credentials(options),
      watches_credentials(!credentials.files().empty() || HasCertificateFiles(options)),
      has_rules(
          std::any_of(options.server_interceptors.begin(), options.server_interceptors.end(),
                      [](const Interceptor& one) { return one.target<Authorizer>() != nullptr; })),
      server_interceptors(options.server_interceptors,
                          MakeAuditLog(options.audit_log, options.clock)),
      client_interceptors(options.client_interceptors, {}),
      pool(BufferPool::Create({.budget_bytes = options.limits.max_buffered_bytes})),
      codec(ZstdCodec::Create(options.dictionaries)),
      loops(MakeLoops(options)),
      alarms(std::make_shared<Alarms>(loops->at(0).io(), options.clock)),
      trimmer(std::make_shared<PoolTrimmer>(pool, alarms)),
      calls(options.count_calls ? std::make_unique<HandlerCalls>(loops) : nullptr),
      workers(MakeWorkers(options)),
      random_(MakeRandom(options.seed)) {
  for (size_t i = 0; i < instance.size(); i += sizeof(uint64_t)) {
    const uint64_t word = random_();
    std::memcpy(instance.data() + i, &word, sizeof(word));
  }
  instance[6] = static_cast<uint8_t>((instance[6] & 0x0f) | 0x40);  // a random UUID, RFC 4122
  instance[8] = static_cast<uint8_t>((instance[8] & 0x3f) | 0x80);
  if (codec.ok()) handlers.set_dictionaries((*codec)->dictionaries());
  // A program that allows one worker may rely on that thread's state.
  const bool one_worker = options.worker_threads == 1 && options.limits.max_worker_threads == 1;
  if (!options.io_contexts.empty() || options.worker_executor) return;
  for (size_t i = 0; i < loops->size(); ++i) {
    LoopRunner* const runner =
        options.inline_short_handlers && !one_worker ? &loops->runner(i) : nullptr;
    dispatchers.push_back(std::make_unique<Dispatcher>(loops->at(i), runner, *workers));
  }
}

ManagerContext::~ManagerContext() = default;

Extensions ManagerContext::extensions(Side side, bool encrypted) const {
  const ExtensionOptions& offered = options.extensions;
  // A batch of small fragments must fit into a message, and so must a large one with the
  // largest header.
  const size_t message = options.limits.max_message_bytes;
  const size_t fragment =
      message < 2 * OutputQueue::kBatchBytes
          ? 0
          : std::min<size_t>(offered.fragment_bytes, message - kFragmentHeadroom);
  const size_t tail = std::clamp(std::min(8 * fragment, kLargestGrownFragment), fragment,
                                 std::max(fragment, message - kFragmentHeadroom));
  // The dialer says that it is one, the acceptor that it takes them.
  const bool client = side == Side::kDialer ? options.client : offered.client;
  const bool zstd = offered.zstd_level != 0 && codec.ok();
  return {.credits = offered.credits,
          .fragments = static_cast<uint32_t>(fragment),
          .zstd = zstd ? offered.zstd_level : 0,
          .meta = offered.meta ? kMetaLarge : 0,
          .status = offered.status ? kStatusWithDetails : 0,
          .handlers16 = offered.handlers16,
          .goaway = offered.goaway,
          .client = client,
          .dictionaries = zstd ? (*codec)->dictionaries() : DictionaryIds(),
          .bulk = offered.bulk ? static_cast<uint32_t>(tail) : 0,
          .batches = fragment != 0 && offered.batches,
          .unmasked = fragment != 0 && offered.unmasked,
          .tls = fragment != 0 && offered.tls && encrypted,
          .renew = offered.goaway && watches_credentials,
          .unchecked = tail != 0 && offered.bulk && offered.unchecked,
          .reassemblies = fragment != 0 ? options.limits.max_reassemblies : 0};
}

absl::Status ManagerContext::CheckRules(const Caller& caller, const CallRoute& route) const {
  absl::Status allowed;
  for (const Interceptor& interceptor : options.server_interceptors) {
    if (const auto* rules = interceptor.target<Authorizer>())
      allowed.Update(rules->Check(caller, route));
  }
  if (!allowed.ok()) server_interceptors.AuditRefusal(InterceptedCall(caller, route), allowed);
  return allowed;
}

bool ManagerContext::WarningIsDue(std::string_view subject) {
  const TimePoint now = clock->Now();
  std::lock_guard lock(mutex_);
  return warnings_.Due(subject, now);
}

bool ManagerContext::AddUnlinked(HandlerTable::Shared use) {
  std::lock_guard lock(mutex_);
  unlinked_.push_back(std::move(use));
  return unlinked_.size() == 1;
}

std::vector<HandlerTable::Shared> ManagerContext::TakeUnlinked() {
  std::lock_guard lock(mutex_);
  return std::exchange(unlinked_, {});
}

uint64_t ManagerContext::Random() {
  std::lock_guard lock(mutex_);
  return random_();
}

double ManagerContext::RandomFraction() {
  std::lock_guard lock(mutex_);
  return std::uniform_real_distribution<double>()(random_);
}

std::chrono::nanoseconds ManagerContext::RandomBetween(std::chrono::nanoseconds least,
                                                       std::chrono::nanoseconds most) {
  std::lock_guard lock(mutex_);
  return std::chrono::nanoseconds(
      std::uniform_int_distribution<int64_t>(least.count(), most.count())(random_));
}

}  // namespace grid::internal
