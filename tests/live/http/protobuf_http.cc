// Methods of a .proto file, called with JSON over HTTP and by gridctl. A program of its own, because it
// needs generated code.
#include <gmock/gmock.h>
#include <record.grid.h>

#include "grid/http_calls.h"
#include "grid/node.h"
#include "tests/live/http/http_caller.h"
#include "tests/live/outside_program.h"
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

using ::json::test::Record;
using ::json::test::RecordListsRpc;
using ::json::test::RecordsRpc;
using ::testing::HasSubstr;

template <typename Base, typename Context>
struct Echoing : Base {
  absl::Status Echo(const Record& request, Record& response, Context&) override {
    response = request;
    return absl::OkStatus();
  }
};

struct Lists : RecordListsRpc::Service {
  absl::Status Children(const Record& request, TypedStream<Record, NoPayload>& responses,
                        RequestContext&) override {
    absl::Status written;
    for (const Record& child : request.children()) written.Update(responses.WriteBlocking(child));
    return written;
  }
};

class ProtobufCallsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    node_.Host(
        "files/record", [] { return std::make_unique<Echoing<RecordsRpc::Actor, ActorContext>>(); },
        RecordsRpc::Messages());
    absl::Status status = RecordsRpc::Register(
        node_.manager(), std::make_shared<Echoing<RecordsRpc::Service, RequestContext>>());
    status.Update(RecordListsRpc::Register(node_.manager(), std::make_shared<Lists>()));
    status.Update(EnableHttpCalls(node_));
    status.Update(node_.Start());
    ASSERT_EQ(status, absl::OkStatus());
  }
  Result Gridctl(const Arguments& arguments, const std::string& input = "") const {
    return RunProgram(Arguments{kGridctl} + arguments + Arguments{"--remote", node_.name()}, input);
  }

  const std::string record_ =
      R"({"fileName":"a","size":"18446744073709551615","children":[{"data":"AP8="},{}]})";
  const uint16_t port_ = FreePort();
  Node node_{{.local = absl::StrCat("127.0.0.1:", port_), .manager = {.log = NullLog()}}};
};

TEST_F(ProtobufCallsTest, OverHttp) {
  HttpCaller caller(port_);
  EXPECT_EQ(caller.Post("/call/json.test.Records.Echo", record_).body, record_ + "\n");
  EXPECT_EQ(caller.Post("/call/json.test.Records.Echo", "").body, "{}\n");
  EXPECT_EQ(caller.Post("/call/json.test.RecordLists.Children", record_).body,
            "{\"data\":\"AP8=\"}\n{}\n");
  EXPECT_EQ(caller.Post("/actor/files/record/1/json.test.Records.Echo", record_).body,
            record_ + "\n");
  EXPECT_THAT(caller.Post("/call/json.test.Records.Echo", R"({"sise": 1})").Error("message"),
              HasSubstr("sise"));

  TempDir folder;
  WriteFile(folder.File("openapi.json"),
            caller.Exchange("GET /openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n").body);
  const std::string validator = SourcePath(".deps/npm/node_modules/.bin/validate-api");
  live::NeedProgram(validator);
  const Result validated = RunProgram({validator, folder.File("openapi.json")});
  EXPECT_EQ(validated.status, 0) << validated.out << validated.err;
}

TEST_F(ProtobufCallsTest, ByGridctl) {
  EXPECT_EQ(Gridctl({"call", "json.test.Records.Echo", "--payload", record_}).out, record_ + "\n");
  EXPECT_EQ(
      Gridctl({"stream", "json.test.RecordLists.Children", "--typed", "--payload", record_}).out,
      "{\"data\":\"AP8=\"}\n{}\n");
  EXPECT_EQ(Gridctl({"ask", "files/record/1", record_, "--type", "json.test.Records.Echo"}).out,
            record_ + "\n");
  EXPECT_THAT(Gridctl({"shell"}, "call json.test.Records.Echo --payload '" + record_ + "'\n").out,
              HasSubstr(record_));
  EXPECT_THAT(Gridctl({"call", "json.test.Records.Echo", "--schema"}).out,
              HasSubstr("\"fileName\""));
  const Result wrong =
      Gridctl({"call", "json.test.Records.Echo", "--payload", R"({"size": "large"})"});
  EXPECT_EQ(wrong.status, 1);
  EXPECT_THAT(wrong.err, HasSubstr("size"));
  // The binary form of the field 4 begins with a quotation mark.
  const std::string encoded = "\"\x01x";
  EXPECT_NE(Gridctl({"call", "json.test.Records.Echo", "--payload", encoded}).status, 0);
  EXPECT_EQ(Gridctl({"call", "json.test.Records.Echo", "--payload", encoded, "--raw"}).out,
            encoded);
}

}  // namespace
}  // namespace grid::live
