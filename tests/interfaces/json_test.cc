// JSON for messages of Protocol Buffers, by their descriptors alone.
#include <gmock/gmock.h>
#include <record.grid.h>

#include <boost/json/serialize.hpp>

#include "grid/json/json_converter.h"

namespace grid::internal {
namespace {

using ::json::test::Record;
using ::testing::HasSubstr;

JsonConverter RecordConverter() { return JsonConverter::Make(SchemaOf<Record>()).value(); }

TEST(ProtobufJson, WideIntegersBytesAndTimesSurviveARoundTrip) {
  const std::string text =
      R"({"fileName":"a","offset":"-9223372036854775808","size":"18446744073709551615","data":"AP8=",)"
      R"("ratio":18.4,"state":"HEALING","changed":"2024-05-17T09:30:00.000000001Z","limit":0,)"
      R"("labels":{"-1":"x"},"children":[{"fileName":"b"}],"page":{"next":{"text":"t"}}})";
  const Buffer payload = RecordConverter().FromJson(text).value();
  Record record;
  ASSERT_TRUE(Decode(payload.view(), record).ok());
  EXPECT_EQ(record.offset(), INT64_MIN);
  EXPECT_EQ(record.size(), UINT64_MAX);
  EXPECT_EQ(record.data(), std::string("\0\xff", 2));
  EXPECT_EQ(record.ratio(), 18.4);
  EXPECT_EQ(record.changed().nanos(), 1);
  EXPECT_EQ(RecordConverter().ToJson(payload).value(), text);
}

TEST(ProtobufJson, TakesBareIntegersAndTheNamesOfTheProtoFile) {
  const Buffer payload =
      RecordConverter().FromJson(R"({"file_name": "a", "offset": -1472264933949945808})").value();
  EXPECT_EQ(RecordConverter().ToJson(payload).value(),
            R"({"fileName":"a","offset":"-1472264933949945808"})");
}

TEST(ProtobufJson, ErrorsNameTheField) {
  const auto error = [](const char* text) {
    return RecordConverter().FromJson(text).status().ToString();
  };
  EXPECT_THAT(error(R"({"ofset": 1})"), HasSubstr("ofset"));
  EXPECT_THAT(error(R"({"children": [{"size": -1}]})"), HasSubstr("size"));
  EXPECT_THAT(error(R"({"state": "LOST"})"), HasSubstr("LOST"));
  EXPECT_THAT(error(R"({"changed": "yesterday"})"), HasSubstr("changed"));
  EXPECT_THAT(error(R"({"children": [], "children": []})"),
              HasSubstr("repeats the key \"children\""));
}

TEST(ProtobufJson, EveryCharacterSurvivesARoundTrip) {
  Record record;
  for (char32_t c = 1; c <= 0x10ffff; c += c < 0x3000 || (c >= 0xe0000 && c < 0xe0100) ? 1 : 97) {
    if (c >= 0xd800 && c < 0xe000) continue;
    std::string& text = *record.mutable_file_name();
    const int more = c < 0x80 ? 0 : c < 0x800 ? 1 : c < 0x10000 ? 2 : 3;
    text += static_cast<char>(more == 0 ? c : 0xff00 >> (more + 1) | c >> (6 * more));
    for (int i = more - 1; i >= 0; --i) text += static_cast<char>(0x80 | (c >> (6 * i) & 0x3f));
  }
  const std::string text =
      RecordConverter().ToJson(Buffer::CopyOf(record.SerializeAsString())).value();
  Record again;
  ASSERT_TRUE(Decode(RecordConverter().FromJson(text).value().view(), again).ok());
  EXPECT_TRUE(again.file_name() == record.file_name());
}

TEST(ProtobufJson, DescribesARecursiveMessageOnce) {
  JsonSchemas schemas("#/");
  EXPECT_EQ(boost::json::serialize(RecordConverter().Describe(schemas)),
            R"({"$ref":"#/json.test.Record"})");
  const boost::json::object fields =
      schemas.TakeDefinitions().at("json.test.Record").at("properties").as_object();
  EXPECT_EQ(fields.at("children").at("items").at("$ref"), "#/json.test.Record");
  EXPECT_EQ(fields.at("changed").at("format"), "date-time");
  EXPECT_EQ(fields.at("limit").at("type"), "integer");
  EXPECT_EQ(fields.at("labels").at("additionalProperties").at("type"), "string");
}

TEST(ProtobufJson, AnAnyHoldsAMessageOfAFileThatIsNotImported) {
  const std::string text =
      R"({"extra":{"@type":"type.googleapis.com/google.protobuf.FileDescriptorProto","name":"a"}})";
  EXPECT_EQ(RecordConverter().ToJson(RecordConverter().FromJson(text).value()).value(), text);
  EXPECT_FALSE(
      RecordConverter().FromJson(R"({"extra":{"@type":"type.googleapis.com/no.Such"}})").ok());
}

}  // namespace
}  // namespace grid::internal
