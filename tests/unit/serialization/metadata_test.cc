#include "serialization/metadata.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "serialization/extension_block.h"

namespace grid {
namespace {

using ::testing::HasSubstr;
using MetadataEntries = std::vector<std::pair<std::string, std::string>>;

MetadataEntries EntriesOf(const MetadataView& view) {
  MetadataEntries entries;
  for (const MetadataView::Entry entry : view) entries.emplace_back(entry.key, entry.value);
  return entries;
}

void ExpectInvalid(const absl::Status& status, const std::string& why) {
  EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument);
  EXPECT_THAT(std::string(status.message()), HasSubstr("metadata: "));
  EXPECT_THAT(std::string(status.message()), HasSubstr(why));
}

TEST(Metadata, Nothing_IsNil) {
  const Metadata none;
  EXPECT_TRUE(none.view().empty());
  EXPECT_EQ(none.view().size(), 0u);
  EXPECT_TRUE(IsNil(none.view().bytes()));
  EXPECT_EQ(none.view().Find("a"), std::nullopt);
  EXPECT_TRUE(EntriesOf(none).empty());
  EXPECT_TRUE(EntriesOf(MetadataView()).empty());
}

TEST(Metadata, EntriesComeBackInTheirOrder) {
  const std::string longer(40, 'v');
  const std::string zeros("\0\xff", 2);
  Metadata metadata;
  ASSERT_TRUE(metadata.Add("tenant", "blue").ok());
  ASSERT_TRUE(metadata.Add("empty", "").ok());
  ASSERT_TRUE(metadata.Add("a", longer).ok());
  ASSERT_TRUE(metadata.Add(zeros, zeros).ok());
  const MetadataEntries expected = {
      {"tenant", "blue"}, {"empty", ""}, {"a", longer}, {zeros, zeros}};
  EXPECT_EQ(EntriesOf(metadata), expected);

  const std::string copy(AsText(metadata.view().bytes()));
  const absl::StatusOr<MetadataView> read = MetadataView::Parse(AsBytes(copy));
  ASSERT_TRUE(read.ok()) << read.status();
  EXPECT_EQ(read->size(), 4u);
  EXPECT_EQ(EntriesOf(*read), expected);
  EXPECT_EQ(read->Find("a"), longer);
  EXPECT_EQ(read->Find("empty"), "");
  EXPECT_EQ(read->Find("b"), std::nullopt);
}

TEST(Metadata, Limits_AreNamedAndNothingIsAdded) {
  Metadata metadata;
  ExpectInvalid(metadata.Add("", "x"), "a key is empty");
  ExpectInvalid(metadata.Add("k", std::string(8192, 'v')),
                "8193 bytes of keys and values, more than 8192");
  EXPECT_TRUE(metadata.view().empty());
  ASSERT_TRUE(metadata.Add("k", std::string(8191, 'v')).ok());
  ExpectInvalid(metadata.Add("k", ""), "a key occurs twice");
  ExpectInvalid(metadata.Add("l", ""), "8193 bytes");
  EXPECT_EQ(metadata.view().size(), 1u);

  Metadata many;
  for (size_t i = 0; i < 64; ++i) {
    ASSERT_TRUE(many.Add("k" + std::to_string(i), std::to_string(i)).ok());
    const absl::StatusOr<MetadataView> read = MetadataView::Parse(many.view().bytes());
    ASSERT_TRUE(read.ok()) << read.status();
    ASSERT_EQ(read->size(), i + 1);
    ASSERT_EQ(read->Find("k0"), "0");
    ASSERT_EQ(read->Find("k" + std::to_string(i)), std::to_string(i));
  }
  ExpectInvalid(many.Add("i", ""), "more than 64 entries");
}

TEST(Metadata, AValueOfItsOwn_CanBeAddedAgain) {
  Metadata metadata;
  ASSERT_TRUE(metadata.Add("a", std::string(100, 'v')).ok());
  ASSERT_TRUE(metadata.Add("b", *metadata.view().Find("a")).ok());
  EXPECT_EQ(metadata.view().Find("b"), std::string(100, 'v'));
}

TEST(Metadata, TheSmallPart_HasTheEntriesThatAnOlderPeerAccepts) {
  Metadata metadata;
  ASSERT_TRUE(metadata.Add("large", std::string(108, 'v')).ok());
  for (char key = 'a'; key < 'k'; ++key) ASSERT_TRUE(metadata.Add({&key, 1}, "").ok());
  const Metadata small = Metadata::SmallPartOf(metadata);
  EXPECT_EQ(small.view().size(), 8u);
  EXPECT_EQ(small.view().Find("large"), std::nullopt);
  EXPECT_EQ(small.view().Find("h"), "");
}

// Three long texts need two bytes of header each, all others one.
TEST(Metadata, TheLargestSmallPart_FitsABlockWithEverythingElse) {
  Metadata metadata;
  const std::string text(32, 't');
  ASSERT_TRUE(metadata.Add(text, std::string(32, 'u')).ok());
  ASSERT_TRUE(metadata.Add(std::string(32, 'v'), "12345").ok());
  for (char key = 'a'; key < 'g'; ++key) ASSERT_TRUE(metadata.Add({&key, 1}, "").ok());
  ASSERT_EQ(metadata.view().size(), Metadata::kSmallEntries);
  const std::string trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
  ExtensionBlock block;
  EXPECT_TRUE(block.Write({.window_messages = UINT32_MAX,
                           .window_bytes = UINT64_MAX,
                           .offset = UINT64_MAX,
                           .more = true,
                           .original_bytes = UINT64_MAX,
                           .dictionary = UINT32_MAX,
                           .traceparent = trace,
                           .metadata = metadata.view().bytes(),
                           .handler = UINT16_MAX,
                           .priority = 3}));
}

TEST(Metadata, WhatIsNone_IsRefused) {
  std::string many("\xde\0\x41", 3);
  for (char key = '0'; key < '0' + 65; ++key) many += std::string("\xa1") + key + "\xa0";
  const std::string large = std::string("\x81\xa1k\xda\x20\0", 6) + std::string(8192, 'v');
  // Within the limits, but in headers that take more than these leave room for.
  std::string wide("\xde\0\x40", 3);
  for (char key = '0'; key < '0' + 64; ++key) {
    wide += std::string("\xdb\0\0\0\1", 5) + key + std::string("\xdb\0\0\0\x7f", 5);
    wide += std::string(127, 'v');
  }
  const struct {
    std::string bytes;
    const char* why;
  } kCases[] = {
      {"", "not a map"},
      {"\x90", "not a map"},
      {"\xa1k", "not a map"},
      {std::string("\xdf\0\0\0\1\xa1k\xa1v", 9), "not a map with a header of one or three"},
      {"\x81", "not a string, or is truncated"},
      {"\x81\xa1k", "not a string, or is truncated"},
      {"\x81\xa1k\xa2v", "not a string, or is truncated"},
      {"\x81\xa1k\x05", "not a string, or is truncated"},
      {"\x81\x05\xa1v", "not a string, or is truncated"},
      {"\x81\xa0\xa1v", "a key is empty"},
      {"\x82\xa1k\xa1v\xa1k\xa1w", "a key occurs twice"},
      {"\x80\x80", "unexpected bytes after"},
      {"\x81\xa1k\xa1v\xc0", "unexpected bytes after"},
      {many, "more than 64 entries"},
      {large, "8193 bytes"},
      {wide, "larger than the limits"},
  };
  for (const auto& one : kCases) {
    ExpectInvalid(MetadataView::Parse(AsBytes(one.bytes)).status(), one.why);
  }
  const absl::StatusOr<MetadataView> empty = MetadataView::Parse(AsBytes("\x80"));
  ASSERT_TRUE(empty.ok());
  EXPECT_TRUE(empty->empty());
  // Another form of a text's header.
  const absl::StatusOr<MetadataView> other = MetadataView::Parse(AsBytes("\x81\xd9\x01k\xd9\x01v"));
  ASSERT_TRUE(other.ok());
  EXPECT_EQ(EntriesOf(*other), (MetadataEntries{{"k", "v"}}));
}

}  // namespace
}  // namespace grid
