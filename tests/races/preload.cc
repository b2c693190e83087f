// A library for LD_PRELOAD that makes rare thread interleavings common, and detects the use of freed
// memory. The program must be linked with -no-pie. tools/dev/races sets the variables below.
//
// Pauses. A thread may sleep before it locks a mutex, after it unlocks one, and in operator delete.
// The last also reaches code whose locks are inline. A busy machine can cause the same pauses.
//
//   RACES_FUNCTIONS    a file with the address and size of each function that gets pauses, in hex
//   RACES_SEED         chooses the pauses
//   RACES_ONE_IN       the first visit of a call site pauses with a probability of 1 / this
//   RACES_LONGEST_MS   the longest pause
//
// Freed memory. A deleted object is filled with a pattern and quarantined. Locking its mutex, writing
// to it or following one of its pointers ends the program. Reads of plain values are not detected.
// Nor are uses of large objects, or of memory that an allocator recycles without operator delete.
//
// Stacks. A crash prints the stack of its thread, and SIGQUIT those of all threads, as addresses.
#include <dirent.h>
#include <dlfcn.h>
#include <execinfo.h>
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <bitset>
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <iterator>

// All variables are constant-initialized and have no destructor, because the replaced functions are
// also called before SetUp and after TearDown.
namespace {

// --- Stacks ---

void PrintStack() {
  constexpr int kMaxFrames = 64;
  constexpr size_t kFrameText = 20;
  void* frames[kMaxFrames];
  char line[kMaxFrames * kFrameText] = "";
  char* end = line;
  const int count = backtrace(frames, kMaxFrames);
  for (int i = 0; i < count; ++i) end += snprintf(end, kFrameText, " %p", frames[i]);
  dprintf(STDERR_FILENO, "STACK%s\n", line);
}

[[noreturn]] void Die(const char* reason) {
  dprintf(STDERR_FILENO, "FAULT %s\n", reason);
  PrintStack();
  _exit(1);
}

void PrintAllStacksAndExit(int) {
  if (DIR* const tasks = opendir("/proc/self/task")) {
    while (const dirent* const task = readdir(tasks)) {
      if (const int thread = atoi(task->d_name)) syscall(SYS_tgkill, getpid(), thread, SIGUSR2);
    }
  }
  sleep(1);  // lets the other threads print
  _exit(1);
}

// --- Pauses ---

constexpr size_t kAddressStep = 4;
std::bitset<(size_t{128} << 20) / kAddressStep> aimed_code;
uint64_t seed, one_in;
int64_t longest_us;
std::atomic<size_t> pauses;

uint64_t Mix(uint64_t value) {
  value = (value ^ (value >> 31)) * 0x9e3779b97f4a7c15;
  value = (value ^ (value >> 29)) * 0xbf58476d1ce4e5b9;
  return value ^ (value >> 32);
}

// Returns the number of this visit to `site` within `period`, from 1. Races only blur the count.
uint64_t CountVisit(uint64_t site, uint64_t period) {
  struct Visits {
    std::atomic<uint64_t> period{0}, count{0};
  };
  static Visits table[1 << 14];
  Visits& visits = table[site % std::size(table)];
  if (visits.period.exchange(period) != period) visits.count = 0;
  return ++visits.count;
}

void MaybePause(const void* return_address) {
  const auto caller = reinterpret_cast<uintptr_t>(return_address);
  if (caller / kAddressStep >= aimed_code.size() || !aimed_code[caller / kAddressStep]) return;
  // The depth of the stack tells apart the callers of shared code.
  const uint64_t depth = pthread_self() - reinterpret_cast<uintptr_t>(__builtin_frame_address(0));
  const uint64_t site = Mix(caller ^ (depth << 40));
  timespec now;
  clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
  const int64_t now_us = now.tv_sec * 1'000'000 + now.tv_nsec / 1000;

  // Each visit within two seconds is less likely to pause than the one before. So the code of a
  // stop, which runs once, gets about as many pauses as the code of a message.
  const uint64_t period = now.tv_sec / 2;
  const uint64_t visit = CountVisit(site, period);
  const uint64_t dice = Mix(site + Mix(seed + Mix((period << 32) + visit)));
  if (dice % (one_in * visit) != 0) return;

  // In the long run a thread sleeps for at most a fifth of its time. More would test overload.
  [[gnu::tls_model("initial-exec")]] static thread_local int64_t budget_full_at_us = 0;
  if (budget_full_at_us > now_us + 10 * longest_us) return;
  const int64_t pause_us = longest_us >> ((dice >> 40) % 6);
  budget_full_at_us = std::max(budget_full_at_us, now_us) + 5 * pause_us;

  ++pauses;
  const int saved_errno = errno;
  usleep(pause_us);
  errno = saved_errno;
}

// --- Freed memory ---

constexpr uint64_t kPoison = 0xdddddddddddddddd;  // not a valid address
constexpr size_t kLargestQuarantined = size_t{16} << 10;
std::atomic<void*> quarantine[1 << 16];
std::atomic<size_t> next_in_quarantine;

void CheckAndFree(void* memory) {
  if (memory == nullptr) return;
  const size_t size = malloc_usable_size(memory);
  const auto* const words = static_cast<const uint64_t*>(memory);
  for (size_t i = 0; i < size / sizeof(kPoison); ++i) {
    if (words[i] == kPoison) continue;
    dprintf(STDERR_FILENO, "FAULT a deleted object of %zu bytes was written at offset %zu: %jx\n",
            size, i * sizeof(kPoison), uintmax_t{words[i]});
    _exit(1);
  }
  // Otherwise the uninitialized parts of a new object would look deleted.
  explicit_bzero(memory, size);
  free(memory);
}

void Quarantine(void* memory) {
  if (memory == nullptr) return;
  const size_t size = malloc_usable_size(memory);
  if (size > kLargestQuarantined) return free(memory);
  memset(memory, static_cast<uint8_t>(kPoison), size);
  CheckAndFree(quarantine[next_in_quarantine++ % std::size(quarantine)].exchange(memory));
}

using MutexFunction = int (*)(pthread_mutex_t*);

// Calls the C library's function `name`, whose address `cache` keeps.
int CallOnLiveMutex(std::atomic<MutexFunction>& cache, const char* name, pthread_mutex_t* mutex) {
  if (mutex->__data.__kind == static_cast<int>(kPoison)) Die("use of a deleted object's mutex");
  if (cache.load() == nullptr) cache = reinterpret_cast<MutexFunction>(dlsym(RTLD_NEXT, name));
  return cache.load()(mutex);
}

// --- Loading ---

const char* Variable(const char* name, const char* fallback) {
  const char* const value = getenv(name);
  return value != nullptr ? value : fallback;
}

[[gnu::constructor]] void SetUp() {
  void* frame = nullptr;
  backtrace(&frame, 1);  // loads the unwinder, which a signal handler must not do
  for (const int fatal : {SIGSEGV, SIGBUS, SIGABRT, SIGILL, SIGFPE}) {
    signal(fatal, [](int number) { Die(number == SIGABRT ? "abort" : "crash"); });
  }
  signal(SIGUSR2, [](int) { PrintStack(); });
  signal(SIGQUIT, PrintAllStacksAndExit);

  seed = atoll(Variable("RACES_SEED", "1"));
  one_in = std::max(1, atoi(Variable("RACES_ONE_IN", "50")));
  longest_us = 1000 * atoll(Variable("RACES_LONGEST_MS", "32"));
  FILE* const functions = fopen(Variable("RACES_FUNCTIONS", "/dev/null"), "r");
  if (functions == nullptr) Die("can't open RACES_FUNCTIONS");
  for (size_t begin = 0, size = 0; fscanf(functions, "%zx %zx", &begin, &size) == 2;) {
    for (size_t at = begin; at < begin + size; ++at) aimed_code.set(at / kAddressStep);
  }
  fclose(functions);
}

[[gnu::destructor]] void TearDown() {
  for (std::atomic<void*>& memory : quarantine) CheckAndFree(memory.exchange(nullptr));
  dprintf(STDERR_FILENO, "COUNT pauses %zu\n", pauses.load());
}

}  // namespace

extern "C" int pthread_mutex_lock(pthread_mutex_t* mutex) noexcept {
  static constinit std::atomic<MutexFunction> real{nullptr};
  MaybePause(__builtin_return_address(0));
  return CallOnLiveMutex(real, "pthread_mutex_lock", mutex);
}

extern "C" int pthread_mutex_unlock(pthread_mutex_t* mutex) noexcept {
  static constinit std::atomic<MutexFunction> real{nullptr};
  const int result = CallOnLiveMutex(real, "pthread_mutex_unlock", mutex);
  MaybePause(__builtin_return_address(0));
  return result;
}

void operator delete(void* memory) noexcept {
  Quarantine(memory);
  MaybePause(__builtin_return_address(0));
}

void operator delete(void* memory, size_t) noexcept {
  Quarantine(memory);
  MaybePause(__builtin_return_address(0));
}
