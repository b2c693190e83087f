// The checks of the random operations. Messages makes messages that their receiver can verify, and
// History compares each operation's result with the runs of its handler. Pipeline finds gaps in a line.
//
// Any thread may use them. A violation fails the current test.
#ifndef GRID_TESTS_LIVE_THREADS_RANDOM_OPERATIONS_CHECKS_H_
#define GRID_TESTS_LIVE_THREADS_RANDOM_OPERATIONS_CHECKS_H_

#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <cstring>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "grid/testing/random.h"
#include "handlers/delivery.h"
#include "serialization/attachment.h"
#include "serialization/buffer.h"

namespace grid::live::random_operations {

using Random = ::grid::testing::Random;

enum class Source { kMemory, kUncheckedMemory, kFile, kUncheckedFile };
enum class Action { kRespond, kDelay, kNestedCall, kReturnError, kThrow };

// A range of the test data: the payload, followed by the attachment.
struct Content {
  size_t offset = 0, payload_bytes = 0, attached_bytes = 0;
  Source source = Source::kMemory;
};

// The first bytes of every message. A response repeats the script of its request.
struct Script {
  size_t operation = 0;
  size_t position = 0;  // in a stream
  Action action = Action::kRespond;
  Content request = {}, response = {};
};

class Messages {
 public:
  Messages() {
    Random random(1);
    // Sixteen letters, so that compression saves enough to be used.
    for (char& c : data_) c = static_cast<char>('a' + random.Below(16));
    EXPECT_EQ(write(file_, data_.data(), data_.size()), static_cast<ssize_t>(data_.size()));
  }
  ~Messages() { close(file_); }

  static Content Draw(Random& random) {
    return {.offset = random.Below(1 << 16),
            .payload_bytes = DrawSize(random),
            .attached_bytes = random.OneIn(2) ? DrawSize(random) : 0,
            .source = static_cast<Source>(random.Below(4))};
  }

  Buffer Make(const Script& script, const Content& content) {
    Buffer message =
        Buffer::CopyOf(BytesView(reinterpret_cast<const uint8_t*>(&script), sizeof(script)));
    message.Append(AsBytes(PayloadOf(content)));
    if (content.attached_bytes > 0) message.Attach(MakeAttachment(content));
    return message;
  }

  Script CheckRequest(BytesView message, const Attachment& attachment) const {
    return Check(message, attachment, &Script::request);
  }
  void CheckResponse(const Buffer& message, const Script& sent) const {
    const Script received = Check(message.view(), message.attachment(), &Script::response);
    EXPECT_EQ(received.operation, sent.operation) << "the response belongs to another call";
    EXPECT_EQ(received.position, sent.position) << "a stream lost or reordered a message";
  }

  int unreleased_attachments() const { return unreleased_; }

 private:
  // Most sizes are small. The others are near a power of two, where buffers and fragments end.
  static size_t DrawSize(Random& random) {
    if (!random.OneIn(5)) return random.Below(256);
    const size_t boundary = size_t{1024} << random.Below(random.OneIn(4) ? 12 : 8);
    return random.OneIn(4) ? boundary : boundary - 512 + random.Below(640);
  }

  std::string_view PayloadOf(const Content& content) const {
    return std::string_view(data_).substr(content.offset, content.payload_bytes);
  }
  std::string_view AttachedOf(const Content& content) const {
    return std::string_view(data_).substr(content.offset + content.payload_bytes,
                                          content.attached_bytes);
  }

  Attachment MakeAttachment(const Content& content) {
    const size_t offset = content.offset + content.payload_bytes, size = content.attached_bytes;
    if (content.source == Source::kFile) return Attachment::OfFile(file_, offset, size).value();
    if (content.source == Source::kUncheckedFile) {
      return Attachment::OfFileUnchecked(file_, offset, size).value();
    }
    const auto copy = std::make_shared<std::string>(AttachedOf(content));
    ++unreleased_;
    // Overwriting exposes a release that comes too early, even without a sanitizer.
    const Attachment attachment(AsBytes(*copy), [this, copy] {
      std::fill(copy->begin(), copy->end(), '!');
      --unreleased_;
    });
    return content.source == Source::kUncheckedMemory ? attachment.Unchecked() : attachment;
  }

  Script Check(BytesView message, const Attachment& attachment, Content Script::*direction) const {
    Script script;
    if (message.size() < sizeof(script)) {
      ADD_FAILURE() << "a message has only " << message.size() << " bytes";
      return script;
    }
    std::memcpy(static_cast<void*>(&script), message.data(), sizeof(script));
    const Content& content = script.*direction;
    // EXPECT_EQ would print megabytes.
    EXPECT_TRUE(AsText(message.subspan(sizeof(script))) == PayloadOf(content))
        << "wrong payload of " << content.payload_bytes << " bytes";
    EXPECT_TRUE(attachment.text() == AttachedOf(content))
        << "wrong attachment of " << content.attached_bytes << " bytes, from source "
        << static_cast<int>(content.source);
    return script;
  }

  std::string data_ = std::string(5 << 20, '\0');
  const int file_ = memfd_create("random-operations", MFD_CLOEXEC);
  std::atomic<int> unreleased_ = 0;
};

// Has no mutex, which would order the library's threads and hide races from ThreadSanitizer.
class History {
 public:
  explicit History(size_t max_operations) : records_(max_operations) {}

  // Returns the number of the new operation.
  size_t Begin() { return begun_.fetch_add(1, std::memory_order_relaxed); }
  void RecordRun(size_t operation) { ++records_.at(operation).runs; }
  void RecordResult(size_t operation, const absl::Status& status) {
    Record& record = records_.at(operation);
    ASSERT_EQ(++record.completions, 1) << "an operation completed again, with " << status;
    record.status = status;
    completed_.fetch_add(1, std::memory_order_release);
  }

  size_t begun() const { return begun_.load(std::memory_order_relaxed); }
  bool AllCompleted() const {
    const size_t completed = completed_;
    return completed == begun();
  }

  // The managers must have stopped, because a handler can run after its call has failed.
  void Check() const {
    for (size_t i = 0; i < begun(); ++i) {
      const absl::Status& status = records_[i].status;
      const int runs = records_[i].runs;
      EXPECT_LE(runs, 1) << "operation " << i << ": " << status;
      EXPECT_FALSE(absl::IsDataLoss(status)) << "operation " << i << ": " << status;
      if (status.ok() || IsSafeToRetry(status)) {
        EXPECT_EQ(runs, status.ok() ? 1 : 0) << "operation " << i << ": " << status;
      }
    }
  }

 private:
  struct Record {
    std::atomic<int> runs = 0, completions = 0;
    absl::Status status;
  };

  std::vector<Record> records_;
  std::atomic<size_t> begun_ = 0, completed_ = 0;
};

// The ordered calls of one line, numbered from 0.
class Pipeline {
 public:
  static constexpr size_t kCalls = 400;

  void RecordRun(size_t call, uint64_t connection, int registration) {
    calls_.at(call).ran_at = {connection, registration};
    EXPECT_EQ(++calls_.at(call).runs, 1);
  }
  void RecordResult(size_t call, const absl::Status& status) { calls_.at(call).status = status; }

  // Between two calls that ran on one connection and registration, only a call that a limit has refused
  // may be missing. The managers must have stopped.
  void Check() const {
    std::map<Place, size_t> last_run;
    for (size_t i = 0; i < kCalls; ++i) {
      const Call& call = calls_[i];
      if (call.status.ok() || IsSafeToRetry(call.status)) {
        ASSERT_EQ(call.runs.load(), call.status.ok() ? 1 : 0) << call.status;
      }
      if (call.runs == 0) continue;
      size_t& last = last_run.try_emplace(call.ran_at, i).first->second;
      for (size_t skipped = last + 1; skipped < i; ++skipped) {
        ASSERT_TRUE(absl::IsResourceExhausted(calls_[skipped].status))
            << "call " << i << " ran right after call " << last << ": " << calls_[skipped].status;
      }
      last = i;
    }
  }

 private:
  using Place = std::pair<uint64_t, int>;  // the connection and the registration
  struct Call {
    std::atomic<int> runs = 0;
    Place ran_at;
    absl::Status status;
  };

  std::vector<Call> calls_ = std::vector<Call>(kCalls);
};

}  // namespace grid::live::random_operations

#endif  // GRID_TESTS_LIVE_THREADS_RANDOM_OPERATIONS_CHECKS_H_
