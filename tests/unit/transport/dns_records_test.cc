#include "grid/transport/dns_records.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "grid/testing/random.h"

namespace grid::internal {
namespace {

// A question for _g._tcp.svc, and three answers: a.svc:7420, a CNAME, and b.svc:80. Names after the
// first are compressed.
std::string SrvResponse() {
  using namespace std::string_literals;
  const auto answer = [](char type, const std::string& data) {
    return "\xc0\x0c\0"s + type + "\0\1\0\0\0\5\0"s + static_cast<char>(data.size()) + data;
  };
  return "\0\1\x81\x80\0\1\0\3\0\0\0\0\2_g\4_tcp\3svc\0\0\x21\0\1"s +
         answer(33, "\0\0\0\0\x1c\xfc\1a\xc0\x14"s) + answer(5, "\xc0\x14"s) +
         answer(33, "\0\0\0\0\0\x50\1b\xc0\x14"s);
}

TEST(DnsRecordsTest, SrvRecordsHaveTheirTargetsAndPorts) {
  EXPECT_EQ(*ParseSrvResponse(AsBytes(SrvResponse())),
            (std::vector<DnsRecord>{{"a.svc", 7420}, {"b.svc", 80}}));
}

TEST(DnsRecordsTest, ADamagedResponse_IsAnErrorOrHasNoMoreRecords) {
  const std::string whole = SrvResponse();
  for (size_t size = 0; size < whole.size(); ++size) {
    EXPECT_FALSE(ParseSrvResponse(AsBytes(whole.substr(0, size))).ok()) << size;
  }
  testing::Random random(1);
  for (int round = 0; round < 10'000; ++round) {
    std::string damaged = whole;
    damaged[random.Below(damaged.size())] = static_cast<char>(random.Next());
    EXPECT_LE(ParseSrvResponse(AsBytes(damaged)).value_or(std::vector<DnsRecord>()).size(), 3u);
  }
}

}  // namespace
}  // namespace grid::internal
