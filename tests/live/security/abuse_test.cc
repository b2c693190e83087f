// Each test misuses a gridnode of its own, with default options, while a healthy client calls it. All
// those calls must succeed, and the memory of the node must stay within the limits that apply
// (tests/README.md, "Security").
//
// Each test prints its row with the healthy client's p99, which it does not assert. The manual's
// figures come from a longer run on an idle machine:
//
//   GRID_ABUSE_CALLS=2000 build/release/tests/live_tests --gtest_filter='Abuses/*' | grep '^|'
#include <sys/resource.h>
#include <zstd.h>

#include <atomic>
#include <cstdlib>
#include <deque>
#include <filesystem>

#include "absl/strings/str_format.h"
#include "grid/runtime/manager/handshake.h"
#include "serialization/message.h"
#include "tests/live/raw_socket.h"
#include "tests/live/tools_fixture.h"
#include "tests/sanitized.h"
#include "tools/common/process_cpu.h"

namespace grid::live {
namespace {

using SteadyClock = std::chrono::steady_clock;

constexpr size_t kMiB = size_t{1} << 20;
// Handlers of the conformance service.
constexpr uint16_t kEchoCall = 78, kEchoStream = 4, kNumberStream = 9, kQuickCall = 15,
                   kWorkerCall = 11;

std::string Repeated(const std::string& part, size_t bytes) {
  std::string text;
  while (text.size() < bytes) text += part;
  return text;
}

std::string Framed(Message message, const ExtensionFields* fields = nullptr) {
  ExtensionBlock block;
  if (fields != nullptr) {
    EXPECT_TRUE(block.Write(*fields));
    message.extension = block.view();
    message.flags |= kFlagExtended;
  }
  std::string bytes(EncodedSize(message), '\0');
  EncodeMessage(message, reinterpret_cast<uint8_t*>(bytes.data()));
  return Frame(0x82, bytes, true);
}
std::string Framed(const Message& message, const ExtensionFields& fields) {
  return Framed(message, &fields);
}

// Makes connections, keeps the newest ones open, and never reads from them.
class Abuser {
 public:
  Abuser(uint16_t port, uint16_t admin_port) : port_(port), admin_port_(admin_port) {}

  RawSocket& Dial() { return Keep(port_); }
  RawSocket& DialAdmin() { return Keep(admin_port_); }
  // As a client that offers all extensions.
  RawSocket& Connect() {
    RawSocket& socket = Dial();
    const Buffer connect = EncodeConnect(
        {.host = absl::StrCat("abuser-", ++clients_),
         .time = ToWireTime(std::chrono::system_clock::now()),
         .extensions = {.credits = 1, .fragments = 64 << 10, .zstd = 1, .status = 1, .client = 1}});
    socket.Send(UpgradeRequest() + Frame(0x82, AsText(connect.view()), true));
    socket.ReadUntil("Accepted");
    return socket;
  }
  // Sends `first`, and then `part` again and again on one connection.
  void Flood(const std::string& part, size_t bytes, const std::string& first = "") {
    const std::string batch = Repeated(part, 64 << 10);
    RawSocket& socket = Connect();
    bool open = socket.Send(first);
    for (size_t sent = 0; open && sent < bytes; sent += batch.size()) open = socket.Send(batch);
  }
  void CloseAll() { sockets_.clear(); }

 private:
  RawSocket& Keep(uint16_t port) { return sockets_.emplace_back(port); }

  const uint16_t port_, admin_port_;
  std::deque<RawSocket> sockets_;
  int clients_ = 0;
};

std::string OpenStream(uint64_t id, uint16_t handler, const char* initial, uint32_t messages,
                       uint64_t bytes) {
  return Framed(
      {.mux_id = id, .handler = handler, .op = Op::kConnectMux, .payload = AsBytes(initial)},
      {.window_messages = messages, .window_bytes = bytes});
}

void FloodResets(Abuser& abuser) {
  RawSocket& socket = abuser.Connect();
  for (uint64_t id = 1; id < 200'000;) {
    std::string batch;
    for (; batch.size() < (64 << 10); ++id) {
      batch += OpenStream(id, kEchoStream, "", 1, 4096) +
               Framed({.mux_id = id, .op = Op::kDisconnectServerMux});
    }
    if (!socket.Send(batch)) return;
  }
}

void WriteWithoutReading(Abuser& abuser) {
  RawSocket& socket = abuser.Connect();
  const std::string payload(4000, 'x');
  for (uint64_t id = 1; id <= 5'000; ++id) {
    std::string stream = OpenStream(id, kEchoStream, "", 1, 4096);
    for (uint32_t seq = 1; seq <= 8; ++seq) {
      stream +=
          Framed({.mux_id = id, .seq = seq, .op = Op::kMuxClientMsg, .payload = AsBytes(payload)});
    }
    if (!socket.Send(stream)) return;
  }
}

void SendEndlessFragments(Abuser& abuser) {
  RawSocket& socket = abuser.Connect();
  const std::string part(64 << 10, 'x');
  for (uint64_t offset = 0; offset < 1100 * kMiB; offset += part.size()) {
    const Message fragment{.mux_id = 1,
                           .handler = kWorkerCall,
                           .op = Op::kRequest,
                           .flags = kFlagEof,
                           .payload = AsBytes(part)};
    if (!socket.Send(Framed(fragment, {.offset = offset, .more = true}))) return;
  }
}

// Requests of a few kilobytes that decompress to 256 MiB each.
void SendCompressedZeros(Abuser& abuser, uint16_t handler) {
  // With a sanitizer, 256 MiB take so long that the healthy peer's pings time out.
  constexpr size_t kSize = (kSanitized ? 32 : 256) * kMiB;
  static const std::string* const frame = [] {
    auto* bytes = new std::string(kMiB, '\0');
    const std::unique_ptr<void, decltype(&std::free)> zeros(std::calloc(kSize, 1), &std::free);
    bytes->resize(ZSTD_compress(bytes->data(), bytes->size(), zeros.get(), kSize, 1));
    return bytes;
  }();
  RawSocket& socket = abuser.Connect();
  for (uint64_t id = 1; id <= 8; ++id) {
    // The last ones announce less than they contain, and more than any limit.
    const uint64_t announced = id == 7 ? 1000 : id == 8 ? uint64_t{1} << 40 : kSize;
    socket.Send(Framed({.mux_id = id,
                        .handler = handler,
                        .op = Op::kRequest,
                        .flags = kFlagEof | kFlagCompressed,
                        .payload = AsBytes(*frame)},
                       {.original_bytes = announced}));
  }
  socket.Send(Framed({.mux_id = 9, .handler = kWorkerCall, .op = Op::kRequest, .flags = kFlagEof}));
  socket.ReadUntil("boom");
}

struct Abuse {
  const char* name;
  size_t limit_mib;  // on the growth of the node's memory
  void (*round)(Abuser&);
  bool holds = false;      // the round leaves connections open; otherwise it is repeated
  rlim_t descriptors = 0;  // that the node may still open; 0: as inherited
};

// Beyond what a row's limit of the library allows: threads, allocator, kept buffers.
constexpr size_t kSlack = 48;
constexpr size_t kOutput = 2 * 64;  // at which a connection is dropped: twice max_output_bytes
constexpr size_t kBuffered = 1024;  // max_buffered_bytes

constexpr Abuse kAbuses[] = {
    {"websocket_pings", kSlack,
     [](Abuser& abuser) { abuser.Flood(Frame(0x89, std::string(125, 'p'), true), 16 * kMiB); }},
    {"pings", kOutput + kSlack,
     [](Abuser& abuser) {
       abuser.Flood(Framed({.op = Op::kPing, .payload = AsBytes("\x80")}), 16 * kMiB);
     }},
    {"credits", kSlack,
     [](Abuser& abuser) {
       const Message credit{.mux_id = 1, .op = Op::kUnblockSrvMux};
       abuser.Flood(Framed(credit, {.grant_messages = UINT32_MAX, .grant_bytes = UINT64_MAX}),
                    16 * kMiB, OpenStream(1, kEchoStream, "", 1, 4096));
     }},
    {"resets", kOutput + kSlack, FloodResets},
    {"tiny_frames", kSlack,
     [](Abuser& abuser) {
       const std::string empty = Repeated(Frame(0x00, "", true), 100);
       abuser.Flood(Frame(0x00, "x", true) + empty, 128 * kMiB, Frame(0x02, "x", true));
     }},
    {"false_lengths", kSlack,
     [](Abuser& abuser) {
       for (int i = 0; i < 200; ++i) {
         abuser.Connect().Send(Frame(0x82, "x", true, i % 10 == 0 ? uint64_t{1} << 62 : 31 * kMiB));
       }
     },
     true},
    {"false_windows", kOutput + kSlack,
     [](Abuser& abuser) {
       RawSocket& socket = abuser.Connect();
       for (uint64_t id = 1; id <= 100; ++id) {
         socket.Send(OpenStream(id, kNumberStream, "1000000", UINT32_MAX, uint64_t{1} << 62));
       }
     },
     true},
    {"streams_never_read", 256 + kOutput + kSlack, WriteWithoutReading},  // max_window_bytes
    {"endless_fragments", kBuffered + kSlack, SendEndlessFragments},
    {"compressed_zeros_to_a_worker", kBuffered + kSlack,
     [](Abuser& abuser) { SendCompressedZeros(abuser, kWorkerCall); }},
    {"compressed_zeros_to_the_io_thread", kBuffered + kSlack,
     [](Abuser& abuser) { SendCompressedZeros(abuser, kQuickCall); }},
    {"slow_handshakes", kSlack,
     [](Abuser& abuser) {
       for (int i = 0; i < 1200; ++i) abuser.Dial().Send("GET /minio/grid/v1 HTTP/1.1\r\nHo");
     },
     true},
    {"more_connections_than_descriptors", kSlack,
     [](Abuser& abuser) {
       for (int i = 0; i < 300; ++i) abuser.Dial();
     },
     true, 100},
    {"admin_readers", kSlack,
     [](Abuser& abuser) {
       for (int i = 0; i < 300; ++i) {
         abuser.DialAdmin().Send(i % 3 == 0   ? "GET /calls HTTP/1.1\r\n\r\n"
                                 : i % 3 == 1 ? "GET /met"
                                              : "");
       }
     },
     true},
};

size_t MibIn(pid_t process, const std::string& field) {
  const std::string status = ReadWholeFile(absl::StrCat("/proc/", process, "/status"));
  return std::stoul(status.substr(status.find(field) + field.size())) >> 10;
}

class AbuseTest : public ::testing::TestWithParam<Abuse> {
 protected:
  void SetUp() override {
    rlimit files = {};
    getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = std::max(files.rlim_cur, std::min<rlim_t>(files.rlim_max, 4096));
    ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &files), 0);
    node_ = StartNode({"--local", names_.node, "--admin", AddressOf(names_.other)});
    ASSERT_NE(node_, nullptr);
    ASSERT_TRUE(healthy_.AddPeer(names_.node).ok() && healthy_.Start().ok());
    ASSERT_TRUE(Echo(healthy_).ok());
  }
  absl::Status Echo(const Manager& client) const {
    return client.Connection(names_.node)
        .RequestBlocking(HandlerId{kEchoCall}, AsBytes("ping"),
                         {.timeout = kLimit, .wait_for_ready = true})
        .status();
  }
  // Makes one call a millisecond, `calls` of them unless they are slow, and then until `done`.
  // Returns the p99 in µs.
  double Measure(size_t calls, const std::atomic<bool>& done) const {
    std::vector<double> times;
    const SteadyClock::time_point end =
        SteadyClock::now() + 3 * calls * std::chrono::milliseconds(1);
    while (times.empty() || (times.size() < calls && SteadyClock::now() < end) || !done) {
      const SteadyClock::time_point begin = SteadyClock::now();
      const absl::Status echoed = Echo(healthy_);
      times.push_back(
          std::chrono::duration<double, std::micro>(SteadyClock::now() - begin).count());
      EXPECT_TRUE(echoed.ok()) << echoed;
      if (!echoed.ok()) break;
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
    std::sort(times.begin(), times.end());
    return times[times.size() * 99 / 100];
  }

  const Names names_;
  std::unique_ptr<Process> node_;
  Manager healthy_{{.local = "healthy", .client = true, .log = NullLog()}};
};

TEST_P(AbuseTest, HarmsNoHealthyPeer) {
  const Abuse& abuse = GetParam();
  if (kAddressSanitized && abuse.descriptors != 0) {
    GTEST_SKIP() << "without descriptors for a pipe, UBSan reports valid objects as invalid";
  }
  const char* const wanted = std::getenv("GRID_ABUSE_CALLS");
  const size_t calls = wanted != nullptr ? std::stoul(wanted) : 100;
  const double usual = Measure(calls, true);
  const size_t before = MibIn(node_->pid(), "VmRSS:");
  if (abuse.descriptors != 0) {
    const std::filesystem::directory_iterator open(absl::StrCat("/proc/", node_->pid(), "/fd"));
    const rlim_t most = abuse.descriptors + static_cast<rlim_t>(std::distance(open, {}));
    const rlimit few{most, most};
    ASSERT_EQ(prlimit(node_->pid(), RLIMIT_NOFILE, &few, nullptr), 0);
  }

  Abuser abuser(static_cast<uint16_t>(std::stoi(PortOf(names_.node))),
                static_cast<uint16_t>(std::stoi(PortOf(names_.other))));
  std::atomic<bool> round_done{false}, measured{false};
  const SteadyClock::time_point begin = SteadyClock::now();
  const auto cpu_before = tools::CpuSecondsOf(node_->pid());
  std::thread abusing([&] {
    abuse.round(abuser);
    round_done = true;
    while (wanted != nullptr && !abuse.holds && !measured) {
      abuser.CloseAll();
      abuse.round(abuser);
    }
  });
  const double abused = Measure(calls, round_done);
  measured = true;
  const std::chrono::duration<double> cpu(*tools::CpuSecondsOf(node_->pid()) - *cpu_before);
  const double load = cpu / (SteadyClock::now() - begin);
  abusing.join();

  if (abuse.descriptors == 0) {
    EXPECT_THAT(Http(names_.other, "GET", "/healthz"), ::testing::StartsWith("HTTP/1.1 200"));
  }
  const size_t growth = std::max(MibIn(node_->pid(), "VmHWM:"), before) - before;
  if (!kSanitized) {
    EXPECT_LE(growth, abuse.limit_mib);
  }
  absl::PrintF("| %s | %d MiB | %d MiB | %.0f µs | %.0f µs | %.0f %% |\n", abuse.name, growth,
               abuse.limit_mib, usual, abused, 100 * load);

  abuser.CloseAll();
  Manager later({.local = "later", .client = true, .log = NullLog()});
  ASSERT_TRUE(later.AddPeer(names_.node).ok() && later.Start().ok());
  EXPECT_TRUE(Echo(later).ok());
  EXPECT_EQ(healthy_.Connection(names_.node).Stats().connects, 1u);
}

INSTANTIATE_TEST_SUITE_P(Abuses, AbuseTest, ::testing::ValuesIn(kAbuses),
                         [](const auto& row) { return std::string(row.param.name); });

}  // namespace
}  // namespace grid::live
