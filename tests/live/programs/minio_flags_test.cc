// What gridnode and gridctl offer for MinIO's servers, without those; tools/check minio has real ones.
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

class MinioFlags : public ToolsTest {
 protected:
  Arguments NodeArguments() override {
    WriteFile(dir_.File("node"), "MINIO_ROOT_USER=admin\nMINIO_ROOT_PASSWORD=a long secret\n");
    return {"--local", names_.node, "--minio-credentials", dir_.File("node")};
  }
  Result CallWith(const std::string& credentials) {
    WriteFile(dir_.File("caller"), credentials);
    return Gridctl({"call", "78", "--payload", "x", "--minio-credentials", dir_.File("caller")});
  }
};

TEST_F(MinioFlags, CredentialsAreReadFromAnEnvironmentFile_AndNeverShown) {
  const Result saved = CallWith(
      "\xEF\xBB\xBFMINIO_ROOT_USER=old\r\n# site\r\nMINIO_OPTS=\"--a '\r\nexport "
      "MINIO_ROOT_USER=admin\r\n"
      "MINIO_ROOT_PASSWORD=\"a long secret\"");
  EXPECT_EQ(saved.out, "x\n") << saved.err;
  EXPECT_EQ(CallWith("MINIO_ROOT_USER=admin\nMINIO_ROOT_PASSWORD=another one\n").status, 1);
  const Result broken = CallWith("MINIO_ROOT_USER=admin\nMINIO_ROOT_PASSWORD=\"a long secret\n");
  EXPECT_EQ(broken.status, 2);
  EXPECT_THAT(broken.err, OneLineWith("has no line MINIO_ROOT_PASSWORD=VALUE"));
  EXPECT_THAT(broken.err, Not(HasSubstr("secret")));
}

TEST_F(ToolsTest, AMemberNeedsNoSchemes_WhicheverSideDials) {
  for (const std::string& local : {names_.dialler, names_.dialled}) {
    const Result result =
        RunProgram({kGridctl, "call", "78", "--payload", "x", "--member", "--local",
                    AddressOf(local), "--remote", AddressOf(names_.node), "--timeout", "30s"});
    EXPECT_EQ(result.out, "x\n") << result.err;
  }
}

TEST_F(MinioFlags, AStreamOpensWithJson_AndShowsItsMessagesAsJson) {
  const Arguments credentials = {"--minio-credentials", dir_.File("node")};
  // The stream of gridctl trace is a typed one.
  Process stream(Arguments{kGridctl, "stream", "247", "--typed", "--payload", R"({"handler": 78})",
                           "--remote", names_.node} +
                 credentials);
  EXPECT_TRUE(WaitUntil([&] {
    EXPECT_EQ(Gridctl(Arguments{"call", "78", "--payload", "x"} + credentials).status, 0);
    return stream.WaitForOutput(R"("handler":78)", std::chrono::milliseconds(200));
  }));
  EXPECT_THAT(
      Gridctl(Arguments{"stream", "247", "--typed", "--payload", "{nonsense"} + credentials).err,
      HasSubstr("not valid JSON"));
}

}  // namespace
}  // namespace grid::live
