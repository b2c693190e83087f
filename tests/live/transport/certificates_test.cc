// Certificates that are renewed, encrypted, or saved by an editor of Windows'.
#include "grid/transport/certificates.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/x509v3.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "absl/strings/str_replace.h"
#include "grid/testing/capture_log.h"
#include "grid/testing/virtual_clock.h"
#include "tests/live/test_certificates.h"

namespace grid::live {
namespace {

using internal::Certificates;
using std::chrono::seconds;
using ::testing::HasSubstr;

class CertificatesTest : public ::testing::Test {
 protected:
  using Opened = absl::StatusOr<std::shared_ptr<Certificates>>;

  Opened Open(const CertificateFiles& files, const std::string& passphrase = "") {
    return Certificates::Open({.certificate_file = files.certificate,
                               .key_file = files.key,
                               .ca_file = authority_.ca_file(),
                               .key_passphrase = passphrase,
                               .own_host = "localhost"},
                              clock_, log_);
  }
  static std::string Read(const std::string& path) {
    std::ostringstream text;
    text << std::ifstream(path).rdbuf();
    return text.str();
  }
  // What a server shows.
  static long Serial(Certificates& certificates) {
    const internal::TlsContext context = certificates.ForListening();
    return ASN1_INTEGER_get(
        X509_get0_serialNumber(SSL_CTX_get0_certificate(context->native_handle())));
  }

  TestCertificates authority_{"authority"};
  const std::shared_ptr<testing::VirtualClock> clock_ = std::make_shared<testing::VirtualClock>();
  const std::shared_ptr<testing::CaptureLog> log_ = std::make_shared<testing::CaptureLog>(clock_);
};

TEST_F(CertificatesTest, ThoseThatAreRenewedAreShownFromThenOn) {
  const CertificateFiles files = authority_.Issue("node", "DNS:localhost");
  const CertificateFiles fresh = authority_.Issue("fresh", "DNS:localhost");
  const Opened opened = Open(files);
  ASSERT_TRUE(opened.ok()) << opened.status();
  Certificates& certificates = **opened;
  const long first = Serial(certificates);

  // One after the other, as all programs do: in between the two do not fit.
  std::filesystem::rename(fresh.certificate, files.certificate);
  clock_->Advance(seconds(1));
  EXPECT_EQ(Serial(certificates), first);
  clock_->Advance(seconds(1));
  EXPECT_EQ(Serial(certificates), first);
  EXPECT_EQ(log_->Count("stay in use", LogLevel::kWarning), 1u);
  std::filesystem::rename(fresh.key, files.key);
  clock_->Advance(seconds(1));
  EXPECT_EQ(Serial(certificates), first + 1);
}

TEST_F(CertificatesTest, ARenewalThatFailsANewCheckIsRefused) {
  const CertificateFiles files = authority_.Issue("node", "DNS:localhost");
  const Opened opened = Open(files);
  ASSERT_TRUE(opened.ok()) << opened.status();
  const long first = Serial(**opened);
  TestCertificates stranger("stranger");
  for (const auto& [renewed, why] :
       {std::pair(authority_.Issue("a", "DNS:elsewhere"), "is not valid for localhost"),
        {stranger.Issue("b", "DNS:localhost"), "is not certified by"},
        {authority_.Issue("c", "DNS:localhost", {-7200, -3600}), "has expired"},
        {authority_.Issue("d", "DNS:localhost", {3600, 7200}), "is not valid yet"}}) {
    std::ofstream(files.certificate) << Read(renewed.certificate);
    std::ofstream(files.key) << Read(renewed.key);
    clock_->Advance(seconds(1));
    EXPECT_EQ(Serial(**opened), first);
    EXPECT_THAT((*opened)->Report().files->Check().fault.ToString(), HasSubstr(why));
  }
}

TEST_F(CertificatesTest, AFaultThatIsThereAtTheStartIsAWarning_AndBlocksNoRenewal) {
  const CertificateFiles files = authority_.Issue("node", "DNS:elsewhere");
  const Opened opened = Open(files);
  ASSERT_TRUE(opened.ok()) << opened.status();
  EXPECT_EQ(log_->Count("is not valid for localhost, so callers can't dial that name",
                        LogLevel::kWarning),
            1u);
  const long first = Serial(**opened);
  authority_.Issue("node", "DNS:elsewhere,DNS:more");
  clock_->Advance(seconds(1));
  EXPECT_EQ(Serial(**opened), first + 1);
}

TEST_F(CertificatesTest, TheExpiryFollowsThePathToTheTrustedCa) {
  TestCertificates upper("upper", authority_, {-60, 7200}), lower("lower", upper);
  const TestCertificates old_root("old root"), cross("authority", old_root, {-7200, -3600});
  const CertificateFiles files = lower.Issue("node", "DNS:localhost");
  std::ofstream(files.certificate, std::ios::app)
      << Read(upper.ca_file()) << Read(cross.ca_file()) << Read(lower.ca_file());
  const Opened opened = Open(files);
  ASSERT_TRUE(opened.ok()) << opened.status();
  EXPECT_EQ((*opened)->Report().of_another_ca, "");
  const auto left = (*opened)->Expiry().value_or(WallTime()) - RealClock()->WallNow();
  EXPECT_GT(left, seconds(3600));
  EXPECT_LE(left, seconds(7200));
}

TEST_F(CertificatesTest, ARenewalMayGainAnIntermediate_ButNotLoseIt) {
  const CertificateFiles files = authority_.Issue("node", "DNS:localhost");
  const Opened opened = Open(files);
  ASSERT_TRUE(opened.ok()) << opened.status();
  const long first = Serial(**opened);
  TestCertificates issuing("issuing", authority_);
  const CertificateFiles renewed = issuing.Issue("node", "DNS:localhost");
  std::ofstream(files.certificate) << Read(renewed.certificate) << Read(issuing.ca_file());
  std::ofstream(files.key) << Read(renewed.key);
  clock_->Advance(seconds(1));
  EXPECT_GT(Serial(**opened), first);

  std::ofstream(files.certificate) << Read(renewed.certificate);
  clock_->Advance(seconds(1));
  EXPECT_EQ((*opened)->Report().of_another_ca, "");
  EXPECT_THAT((*opened)->Report().files->Check().fault.ToString(), HasSubstr("is not certified"));
}

// The CAs of `context`, trusted or in its own chain, whose extensions OpenSSL has cached. This deletes
// the extension that makes each a CA, so only an earlier cache can still know it.
int CountCachedAuthorities(const internal::TlsContext& context) {
  STACK_OF(X509)* const all =
      X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(context->native_handle()));
  STACK_OF(X509)* chain = nullptr;
  SSL_CTX_get_extra_chain_certs(context->native_handle(), &chain);
  X509_add_certs(all, chain, X509_ADD_FLAG_UP_REF);
  int cached = 0;
  for (int i = 0; i < sk_X509_num(all); ++i) {
    X509* const ca = sk_X509_value(all, i);
    X509_EXTENSION_free(X509_delete_ext(ca, X509_get_ext_by_NID(ca, NID_basic_constraints, -1)));
    if ((X509_get_extension_flags(ca) & EXFLAG_CA) != 0) ++cached;
  }
  sk_X509_pop_free(all, X509_free);
  return cached;
}

TEST_F(CertificatesTest, CachesOfAuthoritiesAreFilledBeforeAnyHandshake_AlsoAtAReload) {
  TestCertificates issuing("issuing", authority_);
  const CertificateFiles files = issuing.Issue("node", "DNS:localhost");
  std::ofstream(files.certificate, std::ios::app) << Read(issuing.ca_file());
  const Opened opened = Open(files);
  ASSERT_TRUE(opened.ok()) << opened.status();
  EXPECT_EQ(CountCachedAuthorities((*opened)->ForDialling().value()), 2);
  EXPECT_EQ(CountCachedAuthorities((*opened)->ForListening()), 2);

  const TestCertificates added("added");
  std::ofstream(authority_.ca_file(), std::ios::app) << Read(added.ca_file());
  clock_->Advance(seconds(1));
  EXPECT_EQ(CountCachedAuthorities((*opened)->ForDialling().value()), 3);
  EXPECT_EQ(CountCachedAuthorities((*opened)->ForListening()), 3);
}

// In a new process, because each reads the system's CAs only once.
TEST(CertificatesDeathTest, CachesOfTheSystemsAuthoritiesAreFilled) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  const auto count_cached = [] {
    const TestCertificates system("system");
    setenv("SSL_CERT_FILE", system.ca_file().c_str(), 1);
    return CountCachedAuthorities(
        Certificates::Open({}, RealClock(), nullptr).value()->ForDialling().value());
  };
  EXPECT_EXIT(std::_Exit(count_cached()), ::testing::ExitedWithCode(1), "");
}

TEST_F(CertificatesTest, TheExpiryWarningDependsOnTheLifetime) {
  const auto overdue = [&](Validity validity) {
    const Opened opened = Open(authority_.Issue("node", "DNS:localhost", validity));
    return (*opened)->Report().renew_by.value() < RealClock()->WallNow();
  };
  constexpr long kHour = 3600, kDay = 24 * kHour;
  EXPECT_FALSE(overdue({-300, kHour}));
  EXPECT_FALSE(overdue({-16 * kHour, 8 * kHour}));
  EXPECT_TRUE(overdue({-21 * kHour, 3 * kHour}));
  EXPECT_FALSE(overdue({-350 * kDay, 15 * kDay}));
  EXPECT_TRUE(overdue({-352 * kDay, 13 * kDay}));
}

TEST_F(CertificatesTest, AnEncryptedKeyNeedsItsPassPhrase_AndNobodyIsAsked) {
  const CertificateFiles files = authority_.Issue("node", "DNS:localhost");
  authority_.Encrypt(files, "secret");
  EXPECT_THAT(Open(files).status().ToString(), HasSubstr("no key_passphrase is set"));
  EXPECT_THAT(Open(files, "guess").status().ToString(),
              HasSubstr("key_passphrase is not the one that the key is encrypted with"));
  EXPECT_TRUE(Open(files, "secret").ok()) << Open(files, "secret").status();
}

TEST_F(CertificatesTest, FilesAsEditorsSaveThem) {
  const CertificateFiles files = authority_.Issue("node", "DNS:localhost");
  for (const std::string& path : {files.certificate, files.key}) {
    const std::string saved = absl::StrReplaceAll(Read(path), {{"\n", "\r\n"}});
    std::ofstream(path, std::ios::binary) << "\xEF\xBB\xBF" << saved;
  }
  EXPECT_TRUE(Open(files).ok()) << Open(files).status();
}

TEST_F(CertificatesTest, ErrorsNameOptionAndFile) {
  const CertificateFiles files = authority_.Issue("node", "DNS:localhost");
  const CertificateFiles other = authority_.Issue("other", "DNS:localhost");
  const auto why = [&](const std::string& certificate, const std::string& key,
                       const std::string& authority) {
    TlsOptions options;
    options.certificate_file = certificate;
    options.key_file = key;
    options.ca_file = authority;
    return std::string(Certificates::Open(options, clock_, log_).status().message());
  };
  EXPECT_THAT(why(files.certificate, "", ""), HasSubstr("go together"));
  EXPECT_THAT(why(files.certificate, other.key, ""),
              HasSubstr("key_file \"" + other.key + "\": key values mismatch"));
  EXPECT_THAT(why("", "", files.key), HasSubstr("there is no certificate in it"));
  EXPECT_THAT(why("", "", "/none"), HasSubstr("ca_file \"/none\": can't read"));
}

TEST_F(CertificatesTest, TheirEndIsKnown_AndWithoutFilesNothingIs) {
  const Opened opened = Open(authority_.Issue("node", "DNS:localhost"));
  ASSERT_TRUE(opened.ok()) << opened.status();
  const auto left = (*opened)->Expiry().value_or(WallTime()) - RealClock()->WallNow();
  EXPECT_GT(left, std::chrono::hours(23));
  EXPECT_LE(left, std::chrono::hours(24));
  const Opened none = Certificates::Open({}, clock_, log_);
  ASSERT_TRUE(none.ok()) << none.status();
  EXPECT_FALSE((*none)->Expiry().has_value());
  EXPECT_EQ((*none)->ForListening(), nullptr);
  EXPECT_TRUE((*none)->ForDialling().ok());
}

// Frees a context whose extra data would crash any function that is still registered for it.
void FreeForeignContextAndExit() {
  SSL_CTX* const context = SSL_CTX_new(TLS_method());
  const int end = SSL_CTX_get_ex_new_index(0, nullptr, nullptr, nullptr, nullptr);
  for (int index = 0; index < end; ++index) {
    SSL_CTX_set_ex_data(context, index, reinterpret_cast<void*>(8));
  }
  SSL_CTX_free(context);
  std::_Exit(0);
}

// An exit runs the same destructors as the unloading of a module.
TEST(CertificatesDeathTest, UnloadingLeavesNoCallbackInOpenSsl) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  const auto use_tls_and_exit = [] {
    OPENSSL_init_ssl(0, nullptr);
    std::atexit(FreeForeignContextAndExit);
    if (!Certificates::Open({}, RealClock(), nullptr).value()->ForDialling().ok()) std::_Exit(2);
    std::exit(1);
  };
  EXPECT_EXIT(use_tls_and_exit(), ::testing::ExitedWithCode(0), "");
}

}  // namespace
}  // namespace grid::live
