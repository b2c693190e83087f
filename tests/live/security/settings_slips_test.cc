// One slip at a time in the files of a secure node. Afterwards the node refuses the same callers as
// before, or there is an error or a warning. The exception is a slip that leaves another valid setting.
#include <optional>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "grid/admin/settings/check.h"
#include "grid/node/options/manager_options.h"
#include "grid/runtime/access/credentials.h"
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

// Names, which a slip may turn into other names, are in braces. @ is the folder.
constexpr char kSlipsConfig[] = R"(local: {https://127.0.0.1:9001}
zone: "{east}"
tls-ca: @ca.pem
tls-cert: @member-127.0.0.1.pem
tls-key: @member-127.0.0.1.key
mutual-tls: on
token-file: '@members'
client-token-file: @clients
operator-token-file: @operators
access-rules: @rules
)";
constexpr char kSlipsRules[] = R"(# {effect caller actions target}
allow member   *
allow operator *
allow client   discover,call
allow "CN={Ann Lee},O={Shop}" send,activate {shop/cart}
deny  client   call {12/admin}
deny  CN={mallory} *
deny  uri:{spiffe://shop.test/eve} * {shop}
)";
constexpr char kSlipsTokens[] = "{client-one}\n# {client-retired}\n";

struct Slip {
  std::string text;
  bool leaves_a_valid_setting;
};

class Slips {
 public:
  explicit Slips(const std::string& marked) {
    bool in_name = false;
    for (const char c : marked) {
      if (c == '{' || c == '}') {
        in_name = c == '{';
      } else {
        text_ += c;
        in_name_.push_back(in_name);
      }
    }
    for (size_t at = 0; at < text_.size(); ++at) AddAtCharacter(at);
    for (size_t at = 0; at < text_.size(); at = text_.find('\n', at) + 1) AddAtLine(at);
  }
  const std::string& original() const { return text_; }
  const std::vector<Slip>& all() const { return all_; }

 private:
  void Add(size_t at, size_t size, const std::string& with, bool valid) {
    std::string text = std::string(text_).replace(at, size, with);
    if (text != text_) all_.push_back({std::move(text), valid});
  }
  bool InName(size_t at) const { return at < in_name_.size() && in_name_[at]; }
  bool InComment(size_t at) const {
    return text_[at == 0 ? 0 : text_.rfind('\n', at - 1) + 1] == '#';
  }

  void AddAtCharacter(size_t at) {
    const char c = text_[at];
    // These join a line to a name or a comment, or make a comment a line of its own.
    const auto joins = [&](size_t i) {
      return text_[i] == '#' || (text_[i] == '\n' && (InName(i - 1) || InComment(i)));
    };
    // A character next to a name may become a part of it.
    const bool touches = InName(at + 1) || (at > 0 && InName(at - 1));
    const bool quote = c == '"' || c == '\'';
    Add(at, 1, "", InName(at) || joins(at) || (c == ' ' && touches));
    Add(at, 0, std::string(1, c), InName(at) || (touches && !quote));
    Add(at, 1,
        std::string(1, absl::ascii_islower(c) ? absl::ascii_toupper(c) : absl::ascii_tolower(c)),
        InName(at));
    if (quote) Add(at, 1, c == '"' ? "'" : "\"", false);
    if (quote) Add(at, 1, "\u201C", false);
    if (at + 1 == text_.size()) return;
    Add(at, 2, {text_[at + 1], c}, InName(at) || InName(at + 1) || joins(at) || joins(at + 1));
  }

  void AddAtLine(size_t at) {
    const size_t size = text_.find('\n', at) + 1 - at;
    const std::string line = text_.substr(at, size);
    Add(at, size, "", true);
    Add(at, 0, line, false);
    for (const char* indent : {" ", "  ", "\t"}) Add(at, 0, indent, false);
    if (const size_t next = text_.find('\n', at + size); next != std::string::npos) {
      Add(at, next + 1 - at, text_.substr(at + size, next + 1 - at - size) + line, false);
    }
    // Its last field is emptied, or gets quotes.
    const size_t field = line.rfind(' ') + 1;
    const std::string value = line.substr(field, size - 1 - field);
    const bool name = InName(at + field);
    for (const std::string& with : {std::string(), std::string("\"\"")}) {
      Add(at + field, value.size(), with, name);
    }
    for (const std::string& with : {'"' + value, value + '"', '\'' + value, '\'' + value + '\''}) {
      Add(at + field, value.size(), with, name && field == 0);  // a token may have quotes
    }
  }

  std::string text_;
  std::vector<bool> in_name_;
  std::vector<Slip> all_;
};

class SettingsSlipsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_EQ(RunProgram({kGridctl, "certificates", dir_.File(""), "--member", "127.0.0.1"}).status,
              0);
    Save("node.yaml", Slips(kSlipsConfig).original());
    Save("rules", Slips(kSlipsRules).original());
    Save("clients", Slips(kSlipsTokens).original());
    Save("members", "member-token\n");
    Save("operators", "operator-token\n");
  }
  void Save(const std::string& file, const std::string& text) {
    WriteFile(dir_.File(file), absl::StrReplaceAll(text, {{"@", dir_.File("")}}));
  }

  // What each of some callers may do; nothing if the flags or the files have an error.
  static std::optional<std::set<std::string>> Rights(grid::NodeOptions node) {
    node.manager.log = NullLog();
    const absl::StatusOr<ManagerOptions> options = internal::MakeManagerOptions(node);
    if (!options.ok()) return std::nullopt;
    std::set<std::string> rights = {"trusts " + options->tls.ca_file};
    if (!options->tls.require_client_certificate) rights.insert("no certificate");
    const internal::Credentials credentials(*options);
    for (const std::string token :
         {"", "member-token", "operator-token", "client-one", "client-retired"}) {
      for (const bool client : {true, false}) {
        const auto identity = credentials.CheckToken(token, "name", client);
        if (identity.ok())
          rights.insert(token + " is " + std::string(CallerRoleName(identity->role)));
      }
    }
    using enum CallerRole;
    constexpr auto kCertified = IdentitySource::kCertificate;
    for (const CallerIdentity& identity :
         std::vector<CallerIdentity>{{kCertified, kMember, "CN=node"},
                                     {kCertified, kOperator, "CN=ops"},
                                     {kCertified, kClient, "CN=alice"},
                                     {kCertified, kClient, "CN=Ann Lee,O=Shop"},
                                     {kCertified, kOperator, "CN=mallory"},
                                     {kCertified, kOperator, "", {"uri:spiffe://shop.test/eve"}}}) {
      const Caller caller{.identity = identity};
      for (int action = 0; action <= static_cast<int>(CallAction::kDisconnect); ++action) {
        for (const auto& [subroute, target] :
             {std::pair("admin", "shop/cart/1"), {"", "bank/a/1"}}) {
          InterceptedCall call(caller, {.handler = HandlerId{12},
                                        .subroute = subroute,
                                        .action = static_cast<CallAction>(action),
                                        .target = target});
          const auto& rules = options->server_interceptors;
          if (rules.empty() || rules[0](call).ok())
            rights.insert(absl::StrCat(caller.Describe(), action, target));
        }
      }
    }
    return rights;
  }

  // Whether the files now give other rights than `before`, without an error or a warning.
  bool ChangesSilently(std::optional<std::set<std::string>>& before) {
    admin::SettingsSource source{{.name = "gridnode"},
                                 {"gridnode", "--config", dir_.File("node.yaml")}};
    if (!ParseFlags(source, admin::OwnFlags::kWrite, &source.first).go()) return false;
    const auto rights = Rights(source.first.node);
    if (rights == before || !rights.has_value()) return false;
    const admin::CheckResult check = CheckSettings(source);
    if (!before.has_value()) before = rights;
    return check.error.ok() && check.warnings.empty();
  }

  TempDir dir_;
};

TEST_F(SettingsSlipsTest, NoSlipChangesWhoIsRefused_WithoutAnErrorOrAWarning) {
  std::optional<std::set<std::string>> rights;
  ASSERT_TRUE(ChangesSilently(rights)) << "the original files must be valid";
  ::testing::internal::CaptureStderr();
  size_t tried = 0;
  for (const auto& [file, marked] : {std::pair<const char*, const char*>("node.yaml", kSlipsConfig),
                                     {"rules", kSlipsRules},
                                     {"clients", kSlipsTokens}}) {
    const Slips slips(marked);
    for (const Slip& slip : slips.all()) {
      if (slip.leaves_a_valid_setting) continue;
      Save(file, slip.text);
      EXPECT_FALSE(ChangesSilently(rights)) << slip.text;
      ++tried;
    }
    Save(file, slips.original());
  }
  ::testing::internal::GetCapturedStderr();
  EXPECT_GT(tried, 1000u);
}

}  // namespace
}  // namespace grid::live
