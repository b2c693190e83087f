// Attachments over real sockets, where they are written from and read into the program's memory.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <boost/asio/use_future.hpp>
#include <future>
#include <random>
#include <thread>

#include "grid/manager.h"
#include "handlers/single_handler.h"
#include "tests/live/test_certificates.h"
#include "tests/temp_dir.h"

namespace grid::live {
namespace {

using Extent = WithAttachment<std::string>;
constexpr SingleHandler<Extent, Extent> kReturnExtent{HandlerId{9}};
constexpr SingleHandler<size_t, Extent> kReadExtent{HandlerId{10}};      // of so many bytes
constexpr SingleHandler<Extent, NoPayload> kWriteDirect{HandlerId{11}};  // the value is a path

enum class Wire { kPlain, kMasked, kTls };

class AttachmentsThreads : public ::testing::TestWithParam<Wire> {
 protected:
  AttachmentsThreads() {
    std::mt19937 random(1);
    for (char& c : source_) c = static_cast<char>(random());
    const bool tls = GetParam() == Wire::kTls;
    ManagerOptions serves{.local = tls ? "https://127.0.0.1:1" : "http://127.0.0.1:1"};
    ManagerOptions calls{.client = true};
    serves.log = calls.log = NullLog();
    serves.extensions.unmasked = GetParam() != Wire::kMasked;
    if (tls) {
      const CertificateFiles files = authority_.Issue("server", "IP:127.0.0.1");
      serves.tls = {.certificate_file = files.certificate, .key_file = files.key};
      calls.tls.ca_file = authority_.ca_file();
    }
    server_.emplace(std::move(serves));
    client_.emplace(std::move(calls));
    absl::Status status = kReturnExtent.Register(*server_, [](const Extent& in) { return in; });
    status.Update(kReadExtent.Register(*server_, [this](const size_t& size) {
      return Extent{"", Lend(size)};
    }));
    status.Update(kWriteDirect.Register(*server_, WriteDirect));
    host_ = absl::StrCat(tls ? "https" : "http",
                         "://127.0.0.1:", server_->StartListening("127.0.0.1:0").value());
    status.Update(client_->AddPeer(host_));
    status.Update(client_->Start());
    status.Update(peer().WaitConnected(std::chrono::seconds(20), asio::use_future).get());
    EXPECT_EQ(status, absl::OkStatus());
  }
  ~AttachmentsThreads() override {
    client_.reset();
    server_.reset();
    EXPECT_EQ(lent_, 0);
  }

  static absl::Status WriteDirect(const Extent& extent) {
    const int fd = open(extent.value.c_str(), O_WRONLY | O_CREAT | O_DIRECT | O_CLOEXEC, 0600);
    if (fd < 0) return absl::UnimplementedError("no O_DIRECT");
    const bool written = write(fd, extent.attachment.data(), extent.attachment.size()) ==
                         static_cast<ssize_t>(extent.attachment.size());
    const absl::Status status = written ? absl::OkStatus() : absl::ErrnoToStatus(errno, "write");
    close(fd);
    return status;
  }

  // A file with the bytes of source_.
  int OpenFile() const {
    const int fd = memfd_create("attachments", MFD_CLOEXEC);
    EXPECT_EQ(write(fd, source_.data(), source_.size()), static_cast<ssize_t>(source_.size()));
    return fd;
  }

  Connection peer() { return client_->Connection(host_); }
  std::string_view First(size_t size) const { return std::string_view(source_).substr(0, size); }
  // A copy that is freed when it is released, so that the sanitizers see any later use.
  Attachment Lend(size_t size) {
    ++lent_;
    auto copy = std::make_unique<std::string>(First(size));
    const BytesView bytes = AsBytes(*copy);
    return Attachment(bytes, [this, copy = std::move(copy)] { --lent_; });
  }

  std::string source_ = std::string(6 << 20, '\0');
  std::atomic<int> lent_ = 0;
  TestCertificates authority_{"attachments"};
  std::string host_;
  std::optional<Manager> server_, client_;
};

TEST_P(AttachmentsThreads, ManyAtOnce_ArriveWhole) {
  std::vector<std::jthread> callers;
  for (uint32_t seed = 0; seed < 4; ++seed) {
    callers.emplace_back([this, seed] {
      std::mt19937 random(seed);
      const auto some_size = [&] { return random() % source_.size() >> random() % 12; };
      for (int i = 0; i < 20; ++i) {
        const size_t attached = some_size();
        const Extent sent{std::string(First(some_size() / 4)), Lend(attached)};
        const absl::StatusOr<Extent> echo = kReturnExtent.CallBlocking(peer(), sent);
        ASSERT_EQ(echo.status(), absl::OkStatus());
        EXPECT_TRUE(echo->value == sent.value && echo->attachment.text() == First(attached));
      }
    });
  }
}

TEST_P(AttachmentsThreads, MemoryOfACallThatEndsMidway_IsNotTouchedAfterwards) {
  std::vector<std::vector<uint8_t>> ended;
  for (int milliseconds = 1; milliseconds <= 12; ++milliseconds) {
    std::vector<uint8_t>& memory = ended.emplace_back(source_.size());
    const RequestOptions options{.timeout = std::chrono::milliseconds(milliseconds),
                                 .attachment_into = memory};
    const absl::StatusOr<Extent> read = kReadExtent.CallBlocking(peer(), memory.size(), options);
    // The server refuses a call that it expects to miss its deadline.
    const bool late =
        absl::IsDeadlineExceeded(read.status()) || absl::IsResourceExhausted(read.status());
    ASSERT_TRUE(read.ok() ? AsText(memory) == source_ : late) << read.status();
    std::fill(memory.begin(), memory.end(), 0);
    static_cast<void>(kReturnExtent.CallBlocking(peer(), {"", Lend(source_.size())},
                                                 {.timeout = options.timeout}));
  }
  // The connection has found the beginning of each next message.
  EXPECT_TRUE(kReadExtent.CallBlocking(peer(), source_.size()).value().attachment.text() ==
              source_);
  EXPECT_EQ(peer().Stats().connects, 1u);
  const std::vector<uint8_t> zeros(source_.size());
  for (const std::vector<uint8_t>& memory : ended) EXPECT_TRUE(memory == zeros);
}

TEST_P(AttachmentsThreads, AFrozenPeerKeepsTheConnectionButNotTheMemoryOfEndedCalls) {
  constexpr SingleHandler<int, int> kFreeze{HandlerId{12}};
  std::promise<void> frozen, thaw;
  const auto freeze = [&frozen, thawed = thaw.get_future().share()](const int&) {
    frozen.set_value();
    thawed.wait();
    return 0;
  };
  ASSERT_TRUE(kFreeze.Register(*server_, freeze, {.run_on = RunOn::kIoThread}).ok());
  auto freezing = kFreeze.Call(peer(), 0, {}, asio::use_future);
  frozen.get_future().wait();

  std::promise<void> released;
  std::string block = source_;
  const absl::Status written =
      kReturnExtent
          .CallBlocking(peer(), {"", Attachment(AsBytes(block), [&] { released.set_value(); })},
                        {.timeout = std::chrono::milliseconds(500)})
          .status();
  EXPECT_FALSE(written.ok());
  released.get_future().wait();
  block.assign(block.size(), '#');
  thaw.set_value();

  EXPECT_EQ(freezing.get().status(), absl::OkStatus());
  EXPECT_EQ(kReturnExtent.CallBlocking(peer(), {"", Lend(1 << 20)}).status(), absl::OkStatus());
  EXPECT_EQ(peer().Stats().connects, 1u);
}

TEST_P(AttachmentsThreads, AStopInTheMiddle_ReleasesEverything) {
  std::vector<std::future<absl::StatusOr<Extent>>> calls;
  for (int i = 0; i < 6; ++i) {
    calls.push_back(kReturnExtent.Call(peer(), {"", Lend(source_.size())}, {}, asio::use_future));
  }
  EXPECT_TRUE(kReadExtent.CallBlocking(peer(), 100'000).ok());
  client_->Stop();
  server_->Stop();
  EXPECT_EQ(lent_, 0);
}

TEST_P(AttachmentsThreads, WhatArrives_CanBeWrittenAndReadWithODirect) {
  const test::TempDir folder;
  const std::string path = folder.File("extent");
  for (const size_t size : {4096u, 1u << 20}) {
    const absl::Status written = kWriteDirect.CallBlocking(peer(), {path, Lend(size)}).status();
    if (absl::IsUnimplemented(written)) GTEST_SKIP() << "this file system has no O_DIRECT";
    ASSERT_EQ(written, absl::OkStatus());
    const int fd = open(path.c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC);
    EXPECT_TRUE(Attachment::OfFile(fd, 0, size - 1).value().text() == First(size - 1));
    close(fd);
  }
}

TEST_P(AttachmentsThreads, UncheckedRangesOfAFileArriveWholeBesideCancelledOnes) {
  const int fd = OpenFile();
  std::vector<std::jthread> callers;
  for (uint32_t seed = 0; seed < 3; ++seed) {
    callers.emplace_back([this, fd, seed] {
      std::mt19937 random(seed);
      for (int i = 0; i < 20; ++i) {
        const size_t offset = random() % source_.size(),
                     size = random() % (3 << 20) >> random() % 6;
        const Extent sent{"name", Attachment::OfFileUnchecked(fd, offset, size).value()};
        kReturnExtent.Call(peer(), sent, {.timeout = std::chrono::milliseconds(1)}, [](auto) {});
        const absl::StatusOr<Extent> echo = kReturnExtent.CallBlocking(peer(), sent);
        ASSERT_EQ(echo.status(), absl::OkStatus());
        EXPECT_TRUE(echo->attachment.text() == std::string_view(source_).substr(offset, size));
      }
    });
  }
  callers.clear();
  close(fd);
}

TEST_P(AttachmentsThreads, RangeArrivesWholeIfItsFileShrinksWhileItIsSent) {
  const int fd = OpenFile();
  const Extent sent{"", Attachment::OfFileUnchecked(fd, 0, source_.size()).value()};
  auto echo = kReturnExtent.Call(peer(), sent, {}, asio::use_future);
  ASSERT_EQ(ftruncate(fd, 12'345), 0);
  close(fd);
  EXPECT_TRUE(echo.get().value().attachment.text() == source_);
  EXPECT_EQ(client_->Stats().total.connects, 1u);
}

TEST_P(AttachmentsThreads, PeerThatGoesAwayDuringAFileRaisesNoSignal) {
  const auto before = signal(SIGPIPE, SIG_DFL);
  const int fd = OpenFile();
  std::vector<std::future<absl::StatusOr<Extent>>> echoes;
  for (int i = 0; i < 8; ++i) {
    const Extent sent{"", Attachment::OfFileUnchecked(fd, 0, 2 << 20).value()};
    echoes.push_back(kReturnExtent.Call(peer(), sent, {}, asio::use_future));
  }
  server_.reset();
  for (auto& echo : echoes) echo.wait();
  close(fd);
  signal(SIGPIPE, before);
}

INSTANTIATE_TEST_SUITE_P(, AttachmentsThreads,
                         ::testing::Values(Wire::kPlain, Wire::kMasked, Wire::kTls));

}  // namespace
}  // namespace grid::live
