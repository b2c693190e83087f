// What protoc-gen-grid writes for the files of tests/interfaces. That the result compiles and works is
// tested there.
#include "tools/protoc/generator.h"

#include <gmock/gmock.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>
#include <gtest/gtest.h>

#include <fstream>
#include <string>

#include "absl/strings/str_cat.h"
#include "tests/paths.h"
#include "tools/protoc/cpp_names.h"
#include "tools/protoc/handler_ids.h"

namespace grid::protoc {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

class Generator : public ::testing::Test {
 protected:
  Generator() {
    std::ifstream in(std::string(kInterfaceFiles), std::ios::binary);
    google::protobuf::FileDescriptorSet files;
    EXPECT_TRUE(files.ParseFromIstream(&in));
    for (const google::protobuf::FileDescriptorProto& file : files.file()) {
      EXPECT_NE(pool_.BuildFile(file), nullptr) << file.name();
    }
  }

  const google::protobuf::FileDescriptor& File(const std::string& name) {
    return *pool_.FindFileByName(name);
  }
  std::string Header(const std::string& name) {
    const absl::StatusOr<std::string> header = GenerateHeader(File(name), {});
    EXPECT_TRUE(header.ok()) << header.status();
    return header.value_or("");
  }
  std::string IdError(const std::string& name) {
    return std::string(CheckHandlerIds({&File(name)}).message());
  }

  google::protobuf::DescriptorPool pool_;
};

TEST_F(Generator, NamesTheHeaderAfterTheFile) {
  EXPECT_EQ(FileStem(File("common/types.proto")), "common/types");
  EXPECT_THAT(Header("common/types.proto"), HasSubstr("#include \"common/types.pb.h\"\n"));
}

TEST_F(Generator, WritesTheSameHeadersForFilesRewrittenAsProto2) {
  std::ifstream in(std::string(kInterfaceFiles), std::ios::binary);
  google::protobuf::FileDescriptorSet files;
  ASSERT_TRUE(files.ParseFromIstream(&in));
  google::protobuf::DescriptorPool rewritten;
  for (google::protobuf::FileDescriptorProto& file : *files.mutable_file()) {
    file.set_syntax("editions");
    RewriteAsProto2(&file);
    const google::protobuf::FileDescriptor* const built = rewritten.BuildFile(file);
    ASSERT_NE(built, nullptr) << file.name();
    EXPECT_EQ(GenerateHeader(*built, {}), GenerateHeader(File(file.name()), {})) << file.name();
  }
}

TEST_F(Generator, RewritesOptionalExtensionsInsideOfMessages) {
  google::protobuf::FileDescriptorProto file;
  file.add_message_type()->add_nested_type()->add_extension()->set_proto3_optional(true);
  RewriteAsProto2(&file);
  EXPECT_FALSE(file.message_type(0).nested_type(0).extension(0).proto3_optional());
}

TEST_F(Generator, DefinesEachMethodOnceForBothEnds) {
  const std::string header = Header("awkward.proto");
  EXPECT_THAT(header, HasSubstr("namespace awkward::grid::v1 {\n"));
  EXPECT_THAT(header,
              HasSubstr("::grid::Method<::common::types::Page_Token, ::common::types::Page> "
                        "kNested{\n"));
  EXPECT_THAT(
      header,
      HasSubstr(
          "::grid::HandlerId{300}, \"awkward.grid.v1.Types.Numbered\", {.max_length = 1000}};\n"));
  EXPECT_THAT(header, HasSubstr("::grid::StreamHandler<::awkward::grid::v1::Text, "
                                "::grid::NoPayload, ::awkward::grid::v1::Text> kSplit{\n"));
}

TEST_F(Generator, FindsNamesThatAreFree) {
  const std::string header = Header("awkward.proto");
  for (const char* name :
       {"struct NamesRpc_ {", "struct TypesRpc {", " delete_(", " delete__(", " Register(",
        " OnStart_(", " BasicService_(", " add_item(", " kAddItem_{", " AddItemBlocking_("}) {
    EXPECT_THAT(header, HasSubstr(name));
  }
}

TEST_F(Generator, KeepsCommentsFromReachingCode) {
  const std::string header = Header("awkward.proto");
  EXPECT_THAT(header, HasSubstr("//   call Names\n//     --text \"*/ $function$\"\nstruct"));
  EXPECT_THAT(header, HasSubstr("  // A keyword.\n  static"));
  EXPECT_THAT(header, HasSubstr("  // behind the method\n  static"));
}

TEST_F(Generator, MakesActorsOfServicesWithoutStreams) {
  EXPECT_THAT(Header("no-package.proto"), HasSubstr("class BasicActor "));
  const std::string header = Header("awkward.proto");
  const std::string streams = header.substr(header.find("struct StreamsRpc {"));
  EXPECT_THAT(streams.substr(0, streams.find("struct NoMethodsRpc {")), Not(HasSubstr("Actor")));

  const absl::Status error = GenerateHeader(File("awkward.proto"), {.actors = true}).status();
  EXPECT_EQ(error.message(),
            "awkward.proto:85:3: awkward.grid.v1.Streams.Split is a streaming method, which actors "
            "can't serve: move it to another service, or leave out the option actors and serve it "
            "by handlers");
}

TEST_F(Generator, RefusesIdsThatClash) {
  EXPECT_EQ(IdError("awkward.proto"), "");
  EXPECT_EQ(IdError("wrong/clash.proto"),
            "wrong/clash.proto:10:3: wrong.Clash.JoinEvent and wrong.Clash.GetPrice both have the "
            "handler id 44190: give one of them another, by the option (grid.handler_id)");
  EXPECT_THAT(IdError("wrong/taken.proto"),
              HasSubstr("wrong.Taken.Ask and awkward.grid.v1.Types.Numbered both have"));
  EXPECT_EQ(IdError("wrong/reserved.proto"),
            "wrong/reserved.proto:9:3: wrong.Reserved.Ask: (grid.handler_id) = 224 is not one of 1 "
            "to 223 and 256 to 65535");
}

TEST_F(Generator, ListsIds) {
  EXPECT_EQ(ListHandlerIds({&File("no-package.proto"), &File("wrong/taken.proto")}),
            absl::StrCat(DerivedId("Old.Ask"), " Old.Ask\n300 wrong.Taken.Ask\n"));
}

// Nodes of different releases must agree.
TEST(HandlerIds, StayTheSame) {
  EXPECT_EQ(DerivedId("shop.Cart.Add"), 27753);
  EXPECT_EQ(DerivedId("wrong.Clash.GetPrice"), 44190);
}

TEST(CppNames, AreThoseOfProtoc) {
  EXPECT_EQ(Identifier("delete"), "delete_");
  EXPECT_EQ(Identifier("remove"), "remove");
  EXPECT_EQ(UpperCamel("add_2nd_item"), "Add2ndItem");
  EXPECT_EQ(UpperCamel("addItem"), "AddItem");
}

}  // namespace
}  // namespace grid::protoc
