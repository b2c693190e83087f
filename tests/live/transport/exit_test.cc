// Connections work while the process exits. Each test runs in a new process, which has not used
// OpenSSL yet.
#include <gtest/gtest.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>

#include <cstdlib>

#include "grid/jwt_authenticator.h"
#include "grid/transport/certificates.h"
#include "handlers/single_handler.h"
#include "tests/live/default_pair.h"

namespace grid::live {
namespace {

class ExitDeathTest : public ::testing::Test {
 protected:
  ExitDeathTest() { GTEST_FLAG_SET(death_test_style, "threadsafe"); }

  // Needs a handshake, masks and the IDs of two subroutes.
  static bool PlainCallWorks() {
    constexpr SingleHandler<int, int> kIncrement{HandlerId{1}};
    DefaultPair pair;
    const auto increment = [](int number) { return number + 1; };
    if (!kIncrement.Register(*pair.server, increment, {.subroute = "a"}).ok()) return false;
    pair.Connect();
    return kIncrement.CallBlocking(pair.peer.Subroute("a"), 1).value_or(0) == 2 &&
           !kIncrement.CallBlocking(pair.peer.Subroute("b"), 1).ok();
  }

  static bool TlsWorks() {
    return internal::Certificates::Open({}, RealClock(), nullptr).value()->ForDialling().ok();
  }

  static bool JwtWorks() {
    JwtOptions options;
    options.secrets = {"a secret of thirty-two bytes ..."};
    const auto authenticator = MakeJwtAuthenticator(options).value();
    const auto token = authenticator->MakeToken("http://a:1", "http://b:1");
    return token.ok() && authenticator->CheckToken(*token, "http://a:1").ok();
  }

  // Exits with 0 if `kWorks` returns true now, and again after the exit handlers that it installs.
  template <bool (*kWorks)()>
  static void RunBeforeAndDuringExit() {
    std::atexit([] { std::_Exit(kWorks() ? 0 : 1); });
    if (!kWorks()) std::_Exit(2);
    std::exit(3);
  }
};

TEST_F(ExitDeathTest, PlainConnectionsDoNotInitializeOpenSsl) {
  const auto run = [] {
    if (!PlainCallWorks()) std::_Exit(2);
    // OpenSSL refuses this after its first allocation.
    std::_Exit(CRYPTO_set_mem_functions(nullptr, nullptr, nullptr) == 1 ? 0 : 1);
  };
  EXPECT_EXIT(run(), ::testing::ExitedWithCode(0), "");
}

TEST_F(ExitDeathTest, PlainConnectionsWorkAfterTheHostHasCleanedUpOpenSsl) {
  const auto run = [] {
    unsigned char byte = 0;
    RAND_bytes(&byte, 1);
    OPENSSL_cleanup();
    std::_Exit(PlainCallWorks() ? 0 : 1);
  };
  EXPECT_EXIT(run(), ::testing::ExitedWithCode(0), "");
}

TEST_F(ExitDeathTest, TlsWorksDuringExit) {
  EXPECT_EXIT(RunBeforeAndDuringExit<TlsWorks>(), ::testing::ExitedWithCode(0), "");
}

TEST_F(ExitDeathTest, JwtWorksDuringExit) {
  EXPECT_EXIT(RunBeforeAndDuringExit<JwtWorks>(), ::testing::ExitedWithCode(0), "");
}

}  // namespace
}  // namespace grid::live
