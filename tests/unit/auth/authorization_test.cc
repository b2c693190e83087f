#include "grid/authorization.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>
#include <string>

#include "grid/runtime/access/access_rules.h"
#include "grid/testing/capture_log.h"
#include "grid/testing/virtual_clock.h"
#include "handlers/internal/subject.h"
#include "tests/temp_dir.h"

namespace grid {
namespace {

using enum CallAction;
using ::testing::HasSubstr;
using ::testing::StartsWith;

Caller Client(IdentitySource source = IdentitySource::kNone, const std::string& subject = "") {
  return {.host = "someone", .is_client = true, .identity = {source, CallerRole::kClient, subject}};
}
Caller Certified(const std::string& subject) {
  return Client(IdentitySource::kCertificate, subject);
}
Caller MemberNamed(const std::string& name) {
  return {.host = name, .identity = {.role = CallerRole::kMember}};
}

bool Allows(const Interceptor& rules, const Caller& caller, const CallRoute& route) {
  InterceptedCall call(caller, route);
  const absl::Status verdict = rules(call);
  EXPECT_TRUE(verdict.ok() || absl::IsPermissionDenied(verdict)) << verdict;
  return verdict.ok();
}
bool Allows(const std::string& text, const Caller& caller, const CallRoute& route) {
  return Allows(MakeAuthorizer(ParseAccessRules("rules", text).value()).value(), caller, route);
}
CallRoute To(CallAction action, std::string_view target = "") {
  return {.action = action, .target = target};
}
std::string ErrorOf(const std::string& text) {
  return std::string(ParseAccessRules("rules", text).status().message());
}

TEST(AuthorizationTest, WhatNoRuleAllowsIsDenied_AndADenialWinsInAnyOrder) {
  EXPECT_TRUE(Allows("allow client send", Client(), To(kSend, "a/b/c")));
  EXPECT_FALSE(Allows("allow client send", Client(), To(kStop, "a/b/c")));
  EXPECT_FALSE(Allows("allow operator *", Client(), To(kSend, "a/b/c")));
  EXPECT_FALSE(Allows("allow * *\ndeny client stop", Client(), To(kStop, "a/b/c")));
  EXPECT_FALSE(Allows("deny client stop\nallow * *", Client(), To(kStop, "a/b/c")));
  EXPECT_FALSE(Allows(MakeAuthorizer({}).value(), Client(), To(kSend, "a/b/c")));
}

TEST(AuthorizationTest, APublicationDoesNotGetPastADenialOfSend) {
  const std::string rules = "allow * *\ndeny client send bank";
  EXPECT_FALSE(Allows(rules, Client(), To(kPublish, "bank/vault/1")));
  EXPECT_TRUE(Allows(rules, Client(), To(kPublish, "shop/news/1")));
}

CallRoute Method(std::string_view name, std::string_view subroute = "") {
  return {.handler = HandlerId(300).Named(name), .subroute = subroute};
}

TEST(AuthorizationTest, ANameAllowsOnlyItsHandlers) {
  EXPECT_TRUE(Allows("allow * call Disk.Stat", Client(), Method("Disk.Stat")));
  EXPECT_TRUE(Allows("allow * call Disk.*/d1", Client(), Method("Disk.Stat", "d1/a")));
  EXPECT_TRUE(Allows("allow * * Disk.*", Client(), Method("Disk.Stat")));
  EXPECT_FALSE(Allows("allow * call Disk.*/d1", Client(), Method("Disk.Stat", "d2")));
  EXPECT_FALSE(Allows("allow * * Disk.Stat", Client(), Method("Disk.Stat")));
  for (const char* other : {"", "Disks.Stat", "disk.Stat", "Disk.Inner.Stat", "Disk"})
    EXPECT_FALSE(Allows("allow * call Disk.*", Client(), Method(other))) << other;
  EXPECT_FALSE(
      Allows("allow * call Disk.*", Client(), {.action = kSend, .message_type = "Disk.Stat"}));
}

TEST(AuthorizationTest, ADeniedNameNeverFailsOpen) {
  for (const std::string rule :
       {"call Disk.Wipe", "call disk.wipe", "call Disk.*", "send Disk.Wipe", "* Disk.Wipe",
        "call Disk.Stat,Disk.Wipe", "call \"Disk.*\""}) {
    const std::string rules = "allow * *\ndeny client " + rule;
    EXPECT_FALSE(Allows(rules, Client(), Method("Disk.Wipe", "d1"))) << rule;
    EXPECT_FALSE(
        Allows(rules, Client(), {.action = kSend, .target = "a/b", .message_type = "Disk.Wipe"}))
        << rule;
    EXPECT_TRUE(Allows(rules, Client(), Method("Tape.Wipe"))) << rule;
  }
  EXPECT_FALSE(Allows("allow * *\ndeny * call Disk.Wipe", Client(),
                      {.handler = HandlerId(internal::DerivedId("Disk.Wipe"))}));
  for (const std::string target :
       {"Disk", "Disk::Wipe", "Disk.", "Disk.W*", "Disk.Wipe()", "*.Wipe"})
    EXPECT_NE(ErrorOf("deny * call " + target), "") << target;
}

TEST(AuthorizationTest, MembersKeepWhatTheClusterNeeds) {
  const Caller member = MemberNamed("http://a:1");
  EXPECT_TRUE(Allows("deny * *", member, To(kDiscover)));
  EXPECT_TRUE(Allows("deny * *", member, To(kRegister)));
  EXPECT_FALSE(Allows("deny * *", member, To(kFlush)));
  EXPECT_FALSE(Allows("deny * *", Client(), To(kDiscover)));
}

TEST(AuthorizationTest, AClaimedNameNeverPassesForAProvenOne) {
  const std::string rules =
      "allow CN=admin *\nallow jwt:bob *\nallow HTTP://A:1 *\nallow member stop";
  EXPECT_TRUE(Allows(rules, Certified("CN=admin"), To(kFlush)));
  EXPECT_TRUE(Allows(rules, Client(IdentitySource::kJwt, "bob"), To(kFlush)));
  EXPECT_TRUE(Allows(rules, MemberNamed("http://a:1"), To(kFlush)));
  EXPECT_FALSE(Allows(rules, MemberNamed("http://b:1"), To(kFlush)));
  for (const char* name : {"CN=admin", "bob", "jwt:bob", "http://a:1", "member"}) {
    Caller impostor = Client();
    impostor.host = name;
    EXPECT_FALSE(Allows(rules, impostor, To(kStop, "a/b/c"))) << name;
  }
  EXPECT_FALSE(Allows(rules, Client(IdentitySource::kJwt, "CN=admin"), To(kFlush)));
  EXPECT_FALSE(Allows(rules, Client(IdentitySource::kJwt, "member"), To(kStop, "a/b/c")));
}

TEST(AuthorizationTest, ATargetMatchesWholeSegments) {
  const auto sends = [](const char* target, const char* name) {
    return Allows(std::string("allow * send ") + target, Client(), To(kSend, name));
  };
  EXPECT_TRUE(sends("shop/cart", "shop/cart/1"));
  EXPECT_TRUE(sends("shop/*/1", "shop/cart/1"));
  EXPECT_TRUE(sends("shop/cart/1", "shop/cart/1"));
  EXPECT_FALSE(sends("shop/car", "shop/cart/1"));
  EXPECT_FALSE(sends("shop/cart/1/x", "shop/cart/1"));
  EXPECT_FALSE(Allows("allow * * shop", Client(), To(kLogLevel, "shop")));

  const CallRoute call{.handler = HandlerId{12}, .subroute = "disks/a"};
  for (const char* target : {"12", "12/disks", "*/disks/a", "*"}) {
    EXPECT_TRUE(Allows(std::string("allow * call ") + target, Client(), call)) << target;
  }
  for (const char* target : {"1", "120", "12/disks/b", "*/a"}) {
    EXPECT_FALSE(Allows(std::string("allow * call ") + target, Client(), call)) << target;
  }
}

TEST(AuthorizationTest, FilesAsPeopleSaveThem) {
  const std::string rules =
      "# who may\r\n\r\n\tAllow  \"CN = Ann Lee, O = Shop\"\tSend,stop # why\r";
  EXPECT_TRUE(Allows(rules, Certified("CN=Ann Lee,O=Shop"), To(kSend, "a/b/c")));
  EXPECT_EQ(internal::NormalSubject("CN = a\\, b = c , O=d"), "CN=a\\, b = c,O=d");
}

TEST(AuthorizationTest, ASubjectMatchesHoweverItIsSpelled) {
  for (const std::string subject : {"\"CN=Jos\u00e9\"", "\"cn=Jos\u00e9\"", "CN=Jos\\c3\\a9"}) {
    EXPECT_FALSE(
        Allows("allow * *\ndeny " + subject + " *", Certified("CN=Jos\\C3\\A9"), To(kSend)))
        << subject;
  }
  EXPECT_TRUE(Allows("allow EmailAddress=a@b *", Certified("emailAddress=a@b"), To(kSend)));
  EXPECT_FALSE(Allows("allow CN=ALICE *", Certified("CN=alice"), To(kSend)));
}

TEST(AuthorizationTest, ARuleThatCouldNeverMatchIsAnError) {
  EXPECT_THAT(ErrorOf("allow * send bank,shop"), HasSubstr("the target is no path"));
  EXPECT_THAT(ErrorOf("deny * stop bank\\vault"), HasSubstr("the target is no path"));
  EXPECT_THAT(ErrorOf("allow * *\ndeny alice *"), StartsWith("rules:2: unknown caller \"alice\""));
  EXPECT_THAT(ErrorOf("deny * stpo"), StartsWith("rules:1: unknown action \"stpo\""));
  EXPECT_THAT(ErrorOf("deny * stop, start"), HasSubstr("a list without spaces"));
  EXPECT_THAT(ErrorOf("deny * flush shop"), HasSubstr("flush takes no target"));
  EXPECT_THAT(ErrorOf("deny * send shop/cart*"), HasSubstr("a whole segment"));
  EXPECT_THAT(ErrorOf("deny * call disks"), HasSubstr("a handler's id"));
  EXPECT_THAT(ErrorOf("deny * send \u201cshop\u201d"), HasSubstr("typographic quote"));
  EXPECT_THAT(ErrorOf("deny \"CN=a *"), HasSubstr("not closed"));
  EXPECT_THAT(ErrorOf("deny * send a b"), HasSubstr("at most one target"));
  EXPECT_THAT(ErrorOf("permit * *"), HasSubstr("expected allow or deny"));
  EXPECT_THAT(ErrorOf("# nothing\n"), HasSubstr("there is no rule"));
  EXPECT_THAT(std::string(MakeAuthorizer({{.caller = "*"}, {}}).status().message()),
              StartsWith("access rule 2: unknown caller"));
}

std::string WarningOf(const std::string& rule, internal::AccessPolicy::Provable provable = {}) {
  const auto warnings = internal::ParseRuleText("rules", rule, provable).value().warnings;
  return warnings.empty() ? "" : warnings.front();
}

TEST(AuthorizationTest, ADenyRuleGetsItsEvidentMeaning_AndAnAllowRuleGrantsNoMore) {
  Caller ann = Certified("CN=ann,O=Shop,C=DE");
  ann.identity.alternative_names = {"dns:ann.shop.test", "uri:spiffe://shop.test/ann"};
  for (const std::string caller :
       {"\"C = DE, O = Shop, CN = ann\"", "subject=C=DE,O=Shop,CN=ann", "CN='ann',O=Shop,C=DE",
        "CN=\"ann\",O=Shop,C=DE", "commonName=ann,O=Shop,C=DE", "CN=*", "CN=a*,O=Shop", "O=Shop,*",
        "URI=spiffe://shop.test/ann", "DNS=ANN.shop.test", "uri:spiffe://shop.test/*"}) {
    const std::string denial = "allow * *\ndeny " + caller + " *";
    EXPECT_FALSE(Allows(denial, ann, To(kSend))) << caller;
    EXPECT_TRUE(Allows(denial, Certified("O=Bank"), To(kSend))) << caller;
    EXPECT_EQ(WarningOf(denial), "");
    EXPECT_FALSE(Allows("allow " + caller + " *", ann, To(kSend))) << caller;
    EXPECT_THAT(WarningOf("allow " + caller + " *"), StartsWith("rules:1: ")) << caller;
  }
  for (const std::string caller :
       {"/C=DE/O=Shop/CN=ann", "'CN=ann,O=Shop,C=DE'", "O=Shop,CN=ann,C=DE"}) {
    EXPECT_FALSE(Allows("allow * *\ndeny " + caller + " *", ann, To(kSend))) << caller;
  }
  EXPECT_THAT(WarningOf("allow \"C = DE, CN = ann\" *"), HasSubstr("write \"CN=ann,C=DE\""));
  EXPECT_THAT(WarningOf("allow URI=spiffe://a/b *"), HasSubstr("write uri:spiffe://a/b"));
}

TEST(AuthorizationTest, ADeniedSubjectCoversLongerOnes_AndAnAllowedOneDoesNot) {
  const Caller ann = Certified("CN=ann,O=Shop,C=DE");
  for (const std::string subject : {"CN=ann", "O=Shop", "CN=ann,O=Shop", "C=DE,CN=ann"}) {
    EXPECT_FALSE(Allows("allow * *\ndeny " + subject + " *", ann, To(kSend))) << subject;
    EXPECT_FALSE(Allows("allow " + subject + " *", ann, To(kSend))) << subject;
  }
  for (const std::string subject : {"CN=an", "CN=ann,O=Bank", "OU=ann", "CN=Shop", "/ann"}) {
    EXPECT_TRUE(Allows("allow * *\ndeny " + subject + " *", ann, To(kSend))) << subject;
  }
}

TEST(AuthorizationTest, ADenyRuleMayListTargets) {
  for (const std::string rule : {"* bank,shop", "send bank,shop", "* 'shop'", "* \"bank, shop\""}) {
    EXPECT_FALSE(Allows("allow * *\ndeny * " + rule, Client(), To(kSend, "shop/a/b"))) << rule;
    EXPECT_TRUE(Allows("allow * *\ndeny * " + rule, Client(), To(kSend, "news/a/b"))) << rule;
  }
  const auto calls = [](const char* target, int id, const char* subroute) {
    return Allows(std::string("allow * *\ndeny * call ") + target, Client(),
                  {.handler = HandlerId{id}, .subroute = subroute});
  };
  EXPECT_FALSE(calls("12,13", 13, ""));
  EXPECT_FALSE(calls("12/a,b", 12, "a,b"));
  EXPECT_TRUE(calls("12/a,b", 12, "a"));
  EXPECT_FALSE(Allows("allow * * bank,shop", Client(), To(kSend, "shop/a/b")));
}

TEST(AuthorizationTest, AnAlternativeNameMatchesOnlyOneOfItsType) {
  Caller ann = Certified("");
  ann.identity.alternative_names = {"dns:ann.test", "email:Ann@shop.test", "uri:spiffe://shop/Ann"};
  for (const std::string name :
       {"dns:ANN.test.", "email:Ann@SHOP.test", "URI:spiffe://shop/Ann", "spiffe://shop/Ann"}) {
    EXPECT_TRUE(Allows("allow " + name + " *", ann, To(kSend))) << name;
    EXPECT_EQ(WarningOf("allow " + name + " *"), "");
  }
  for (const std::string name : {"email:ann.test", "email:ann@shop.test", "uri:spiffe://shop/ann",
                                 "dns:*.test", "CN=ann.test"}) {
    EXPECT_FALSE(Allows("allow " + name + " *", ann, To(kSend))) << name;
  }
  EXPECT_FALSE(
      Allows("allow dns:ann.test *", Client(IdentitySource::kJwt, "dns:ann.test"), To(kSend)));
}

TEST(AuthorizationTest, ARuleThatIsValidButCanNeverMatchIsAWarning) {
  for (const char* rule : {"allow * * bank,shop", "deny * * shop#", "deny * call 65536",
                           "deny member discover", "allow jwt:* *"}) {
    EXPECT_THAT(WarningOf(rule), StartsWith("rules:1: this rule can never match: ")) << rule;
  }
  EXPECT_THAT(WarningOf("deny CN=ann *", {.certificates = false}), HasSubstr("without mutual TLS"));
  EXPECT_THAT(WarningOf("deny jwt:ann *", {.jwts = false}), HasSubstr("accepts no JWTs"));
  for (const char* rule : {"allow O=Shop,CN=ann *", "allow \"CN = ann, O = Shop\" *",
                           "allow CN=*.shop.test *", "allow CN=O'Neil *", "deny member *"}) {
    EXPECT_EQ(WarningOf(rule), "");
  }
}

TEST(AuthorizationTest, AMalformedDeniedSubjectIsAWarning) {
  for (const char* rule :
       {"deny CM=ann *", "deny CN= *", "deny CN=ann, *", "deny CN='ann *", "deny O=Shop,ann *"}) {
    EXPECT_THAT(WarningOf(rule), HasSubstr("may deny no caller, or too many")) << rule;
  }
  EXPECT_FALSE(Allows("allow * *\ndeny O=Shop,ann *", Certified("CN=bob,O=Shop"), To(kSend)));
}

TEST(AuthorizationTest, ASubrouteThatEndsInASeparatorIsAWarning) {
  for (const char* rule : {"deny client call 12/admin;", "deny client call 12/admin,",
                           "allow * call */a/b,", "deny * * 12/a;", "deny * call 12/a;,13/b"}) {
    EXPECT_THAT(WarningOf(rule), HasSubstr("ends in a semicolon or comma")) << rule;
  }
  for (const char* rule : {"deny * call 12/a;b", "deny * call 12/a,13/b", "deny * send */cart,"}) {
    EXPECT_EQ(WarningOf(rule), "") << rule;
  }
  EXPECT_TRUE(Allows("allow * call 12/a;", Client(), {.handler = HandlerId{12}, .subroute = "a;"}));
}

TEST(AuthorizationTest, KeywordsIgnoreLetterCase_AndNamesDoNot) {
  EXPECT_TRUE(Allows("ALLOW CLIENT SEND", Client(), To(kSend)));
  EXPECT_FALSE(Allows("Allow Operator Send", Client(), To(kSend)));
  EXPECT_FALSE(Allows("allow * *\nDeny Member Stop", MemberNamed("http://a:1"), To(kStop)));
  EXPECT_TRUE(Allows("allow JWT:Bob *", Client(IdentitySource::kJwt, "Bob"), To(kSend)));
  EXPECT_FALSE(Allows("allow JWT:Bob *", Client(IdentitySource::kJwt, "bob"), To(kSend)));
  EXPECT_THAT(WarningOf("deny MEMBER discover"), HasSubstr("can never match"));
}

TEST(AuthorizationTest, AFileIsReloaded_AndABadOneChangesNothing) {
  const test::TempDir folder;
  const std::string file = folder.File("rules");
  const auto clock = std::make_shared<testing::VirtualClock>();
  const auto log = std::make_shared<testing::CaptureLog>(clock);
  const auto save = [&](const char* text) {
    std::ofstream(file) << text;
    clock->Advance(std::chrono::seconds(1));
  };
  EXPECT_TRUE(absl::IsNotFound(MakeFileAuthorizer({file}).status()));
  save(
      "\xEF\xBB\xBF"
      "allow client trace\n");
  const Interceptor rules = MakeFileAuthorizer({file, clock, log}).value();
  EXPECT_TRUE(Allows(rules, Client(), To(kTrace)));
  save("allow client status\n");
  EXPECT_FALSE(Allows(rules, Client(), To(kTrace)));
  for (const char* bad : {"", "allow * *\ndeny client\n"}) {
    save(bad);
    EXPECT_TRUE(Allows(rules, Client(), To(kStatus)));
    EXPECT_FALSE(Allows(rules, Client(), To(kTrace)));
  }
  EXPECT_EQ(log->Count("its previous content stays in use", LogLevel::kWarning), 2u);
  EXPECT_EQ(log->Count(file + ":2: "), 1u);
}

}  // namespace
}  // namespace grid
