#include "serialization/attachment.h"

#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <stdexcept>
#include <string>
#include <vector>

#include "serialization/buffer_pool.h"
#include "serialization/messagepack.h"
#include "serialization/payload_ref.h"

namespace grid {
namespace {

bool IsPageAligned(const uint8_t* bytes) {
  return reinterpret_cast<uintptr_t>(bytes) % BufferPool::kAlignment == 0;
}

TEST(AttachmentTest, IsReleasedOnce_WithItsLastCopyOrSlice) {
  int released = 0;
  Attachment whole(AsBytes("abcdef"), [&] { ++released; });
  Attachment part = whole.Slice(2, 3);
  EXPECT_EQ(whole.Slice(4).text(), "ef");
  EXPECT_TRUE(whole.Slice(7).empty());
  EXPECT_EQ(Attachment(std::move(whole)).size(), 6u);
  EXPECT_TRUE(whole.empty());  // NOLINT(bugprone-use-after-move): it must not point to freed bytes
  EXPECT_EQ(part.text(), "cde");
  EXPECT_EQ(released, 0);
  part = {};
  EXPECT_EQ(released, 1);
}

TEST(AttachmentTest, AReleaseThatThrows_HarmsNothing) {
  EXPECT_NO_THROW(Attachment(AsBytes("a"), [] { throw std::runtime_error("no"); }));
}

TEST(AttachmentTest, StaysWithABufferThatGrows_AndIsGoneFromARecycledBlock) {
  const auto pool = BufferPool::Create();
  int released = 0;
  Buffer message = pool->Take(10);
  message.Attach(Attachment(AsBytes("abc"), [&] { ++released; }));
  message.Resize(1000);
  EXPECT_EQ(message.attachment().text(), "abc");
  EXPECT_FALSE(pool->Take(10).has_attachment());
  EXPECT_EQ(PayloadRef(message).Take(*pool).attachment().data(), message.attachment().data());
  EXPECT_EQ(released, 0);
  message = Buffer();
  EXPECT_EQ(released, 1);
  EXPECT_FALSE(pool->Take(1000).has_attachment());
}

TEST(AttachmentTest, IsNoPartOfTheEncodedBytes) {
  Buffer plain, with;
  ASSERT_TRUE(Encode(300, plain).ok());
  ASSERT_TRUE(Encode(WithAttachment<int>{300, Buffer::CopyOf("abc")}, with).ok());
  EXPECT_EQ(with.text(), plain.text());
  EXPECT_EQ(with.attachment().text(), "abc");
}

TEST(AttachmentTest, ThePoolHasAlignedMemoryOfAnySize) {
  const auto pool = BufferPool::Create();
  for (const size_t size : {1u, 4096u, 30'000u, 32'769u, 1u << 20, (8u << 20) + 1}) {
    const Buffer bytes = pool->TryTakeAligned(size);
    EXPECT_EQ(bytes.size(), size);
    EXPECT_TRUE(IsPageAligned(bytes.data())) << size;
  }
  EXPECT_EQ(pool->Stats().bytes_in_use, 0u);
}

TEST(AttachmentTest, ARangeOfAFile_EndsWithTheFile) {
  const int fd = memfd_create("attachment", MFD_CLOEXEC);
  ASSERT_EQ(write(fd, "0123456789", 10), 10);
  EXPECT_EQ(Attachment::OfFile(fd, 2, 3).value().text(), "234");
  EXPECT_TRUE(IsPageAligned(Attachment::OfFile(fd, 2, 3).value().data()));
  EXPECT_EQ(Attachment::OfFile(fd, 8, 100'000).value().text(), "89");
  EXPECT_TRUE(Attachment::OfFile(fd, 10, 1).value().empty());
  EXPECT_TRUE(Attachment::OfFile(fd, 0, 0).value().empty());
  EXPECT_TRUE(absl::IsInvalidArgument(Attachment::OfFile(fd, 1, SIZE_MAX).status()));
  close(fd);
  EXPECT_TRUE(absl::IsFailedPrecondition(Attachment::OfFile(-1, 0, 1).status()));
}

class UncheckedFileTest : public ::testing::Test {
 protected:
  UncheckedFileTest() {
    for (size_t i = 0; i < bytes_.size(); ++i) bytes_[i] = static_cast<char>(i % 251);
    EXPECT_EQ(write(fd_, bytes_.data(), bytes_.size()), static_cast<ssize_t>(bytes_.size()));
  }
  ~UncheckedFileTest() override { close(fd_); }

  Attachment Range(uint64_t offset, size_t size) const {
    return Attachment::OfFileUnchecked(fd_, offset, size).value();
  }

  const int fd_ = memfd_create("attachment", MFD_CLOEXEC);
  std::string bytes_ = std::string(3'000'000, '\0');
};

TEST_F(UncheckedFileTest, RangeHasTheBytesOfTheFile) {
  for (const size_t offset : {0u, 1u, 4095u, 2'900'000u, 2'999'999u, 3'000'000u}) {
    for (const size_t size : {0u, 10u, 1u << 16, 1u << 20, 2'500'000u, 9u << 20}) {
      const Attachment range = Range(offset, size);
      EXPECT_TRUE(range.is_unchecked());
      EXPECT_TRUE(range.Slice(5, 7).text() ==
                  bytes_.substr(offset, size).substr(std::min<size_t>(5, range.size()), 7));
      EXPECT_TRUE(range.text() == bytes_.substr(offset, size)) << offset << " " << size;
    }
  }
  EXPECT_TRUE(
      absl::IsInvalidArgument(Attachment::OfFileUnchecked(fd_, UINT64_MAX, 1 << 20).status()));
  EXPECT_TRUE(absl::IsFailedPrecondition(Attachment::OfFileUnchecked(-1, 0, 1 << 20).status()));
}

TEST_F(UncheckedFileTest, RangeKeepsItsBytesWhenTheFileIsOverwrittenAndTruncated) {
  const Attachment range = Range(0, 2 << 20);
  ASSERT_EQ(pwrite(fd_, "other", 5, 1000), 5);
  ASSERT_EQ(ftruncate(fd_, 70'000), 0);
  EXPECT_TRUE(range.text() == bytes_.substr(0, 2 << 20));
}

}  // namespace
}  // namespace grid
