// gridctl certificates: makes an authority, certificates and access rules for a secure cluster.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grid/base/escape.h"
#include "grid/base/host_url.h"
#include "tools/gridctl/authority.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

namespace fs = std::filesystem;

constexpr char kFirstRules[] =
    R"(# Access rules, for --access-rules. A call is allowed if an allow rule matches it and no deny
# rule does. Running nodes apply a change within a second.
#
# effect  caller     actions, and perhaps a target
allow     member     *
allow     operator   *
allow     client     discover,call,send,publish,activate

# deny    CN=alice   *
# allow   CN=deploy  start,stop  shop/worker
# allow   client     subscribe   shop/news
)";

struct CertificatesFlags {
  std::string folder;
  std::vector<std::string> members, clients, operators;
  int days = 365;
};

// Of a host, HOST:PORT or a URL.
absl::StatusOr<std::string> HostIn(const std::string& text) {
  const bool bare_ipv6 = std::count(text.begin(), text.end(), ':') > 1 &&
                         text.find_first_of("[/") == std::string::npos;
  const std::string url = text.contains("://") ? text
                          : bare_ipv6          ? "https://[" + text + "]"
                                               : "https://" + text;
  const absl::StatusOr<HostUrl> parsed = ParseHostUrl(url);
  if (parsed.ok()) return parsed->host.substr(0, parsed->host.find('%'));
  return absl::InvalidArgumentError(absl::StrCat("--member: ", parsed.status().message()));
}

// It becomes part of a file's name and of a subject.
std::string CheckCallerName(const std::string& name) {
  const auto is_part = [](unsigned char c) {
    return absl::ascii_isalnum(c) || c == '-' || c == '_' || c == '.' || c == '@';
  };
  const bool fits = !name.empty() && name.size() <= 64;
  if (fits && std::all_of(name.begin(), name.end(), is_part)) return "";
  return "a name has 1 to 64 letters, digits, dots, -, _ and @";
}

absl::StatusOr<std::vector<CertificateOrder>> OrdersOf(const CertificatesFlags& flags) {
  std::vector<CertificateOrder> orders;
  for (const std::string& member : flags.members) {
    std::vector<std::string> hosts = absl::StrSplit(member, ',');
    for (std::string& host : hosts) {
      const absl::StatusOr<std::string> plain = HostIn(host);
      if (!plain.ok()) return plain.status();
      host = *plain;
    }
    const std::string file = "member-" + hosts[0];
    if (hosts.size() == 1) {
      for (const std::string& known : HostsOf(fs::path(flags.folder) / (file + ".pem"))) {
        if (known != hosts[0]) hosts.push_back(known);
      }
    }
    orders.push_back({file, hosts[0], hosts, false, flags.days});
  }
  for (const std::string& name : flags.clients) {
    orders.push_back({"client-" + name, name, {}, false, flags.days});
  }
  for (const std::string& name : flags.operators) {
    orders.push_back({"operator-" + name, name, {}, true, flags.days});
  }
  return orders;
}

int RenewAll(const Authority& authority, const CertificatesFlags& flags) {
  std::vector<fs::path> files;
  std::error_code error;
  for (fs::directory_iterator entry(flags.folder, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::string name = entry->path().filename();
    if (name.ends_with(".pem") && (name.starts_with("member-") || name.starts_with("client-") ||
                                   name.starts_with("operator-"))) {
      files.push_back(entry->path());
    }
  }
  if (error) return Fail(absl::UnavailableError(flags.folder + ": " + error.message()));
  if (files.empty())
    PrintLine("there is no certificate to renew; name a --member, --client or --operator");
  std::sort(files.begin(), files.end());
  int status = 0;
  for (const fs::path& file : files) {
    const absl::StatusOr<bool> renewed = authority.Renew(file, flags.days);
    if (renewed.value_or(false)) {
      PrintLine("renewed " + internal::Escaped(file.string()));
    } else {
      status = Fail(renewed.ok() ? absl::FailedPreconditionError(
                                       file.string() + " is not renewed: another CA has issued it")
                                 : renewed.status());
    }
  }
  return status;
}

int RunCertificates(const CertificatesFlags& flags) {
  const absl::StatusOr<std::vector<CertificateOrder>> orders = OrdersOf(flags);
  if (!orders.ok()) return Fail(orders.status());
  const fs::path folder = flags.folder;
  const absl::StatusOr<Authority> authority = Authority::Open(folder);
  if (!authority.ok()) return Fail(authority.status());
  const auto report = [&](const std::string& file) {
    PrintLine("wrote " + (folder / file).string());
  };
  if (authority->is_new()) report("ca.pem and ca.key; keep that key away from the nodes");
  std::error_code ignored;
  if (authority->is_new() && !fs::exists(folder / "access.rules", ignored)) {
    const absl::Status written = WriteFile(folder / "access.rules", kFirstRules);
    if (!written.ok()) return Fail(written);
    report("access.rules");
  }
  if (orders->empty() && !authority->is_new()) return RenewAll(*authority, flags);
  for (const CertificateOrder& order : *orders) {
    const bool has_key = fs::exists(folder / (order.file + ".key"), ignored);
    if (const absl::Status issued = authority->Issue(order); !issued.ok()) return Fail(issued);
    report(order.file +
           (has_key ? ".pem for its existing key" : ".pem and " + order.file + ".key"));
  }
  return 0;
}

}  // namespace

void AddCertificates(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand(
      "certificates",
      "make a CA, certificates for members, clients and operators, and access rules");
  command->footer(
      "The folder gets these files:\n"
      "  ca.pem, ca.key           the CA, which is valid for ten years\n"
      "  access.rules             the initial access rules\n"
      "  member-HOST.pem, .key    named after the first HOST of one --member\n"
      "  client-NAME.pem, .key    with the subject CN=NAME\n"
      "  operator-NAME.pem, .key  the same\n"
      "Keys are ECDSA P-256, unencrypted, and readable only by their owner.\n"
      "\n"
      "The first run makes the CA and the rules. Later runs use that CA to add or renew the\n"
      "certificates that they name. Without names they renew all that are in the folder. A single\n"
      "HOST keeps the member's other hosts. A renewal keeps the key. To replace a key, delete it\n"
      "and name its holder.");
  auto flags = std::make_shared<CertificatesFlags>();
  command->add_option("FOLDER", flags->folder, "where the files are kept")->required();
  command
      ->add_option("--member", flags->members,
                   "HOST[,HOST...] that one member's certificate is valid for; repeatable")
      ->allow_extra_args(false);
  command
      ->add_option("--client", flags->clients,
                   "NAME of a client, for the subject CN=NAME; repeatable")
      ->allow_extra_args(false)
      ->check(CheckCallerName);
  command->add_option("--operator", flags->operators, "the same for an operator; repeatable")
      ->allow_extra_args(false)
      ->check(CheckCallerName);
  command->add_option("--days", flags->days, "how long the certificates are valid")
      ->capture_default_str()
      ->check(CLI::Range(1, 3650));
  command->callback([=] { *chosen = [flags] { return RunCertificates(*flags); }; });
}

}  // namespace grid::tools
