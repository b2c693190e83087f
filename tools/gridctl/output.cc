#include "tools/gridctl/output.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <boost/json/parse.hpp>
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <fstream>
#include <string>
#include <system_error>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "grid/admin/report/json_text.h"
#include "grid/admin/report/text_table.h"
#include "grid/base/escape.h"
#include "handlers/delivery.h"
#include "serialization/internal/read_json.h"
#include "tools/gridctl/json_yaml.h"

namespace grid::tools {
namespace {

namespace json = boost::json;

// JavaScript and jq have doubles: whole numbers that these can't hold are text.
void KeepDigits(json::value& value) {
  constexpr int64_t kMost = int64_t{1} << 53;
  if (value.is_object()) {
    for (auto& item : value.get_object()) KeepDigits(item.value());
  } else if (value.is_array()) {
    for (json::value& item : value.get_array()) KeepDigits(item);
  } else if (value.is_uint64() && value.get_uint64() > uint64_t{kMost}) {
    value = std::to_string(value.get_uint64());
  } else if (value.is_int64() && (value.get_int64() > kMost || value.get_int64() < -kMost)) {
    value = std::to_string(value.get_int64());
  }
}

bool as_yaml = false;  // as the options of the one command that runs have said

}  // namespace

json::object PayloadToJson(BytesView payload) {
  const std::string_view text = AsText(payload);
  json::object out;
  out["nil"] = IsNil(payload);
  out["size"] = payload.size();
  out["payload_hex"] = absl::BytesToHexString(absl::string_view(text.data(), text.size()));
  if (internal::IsUtf8(text)) out["text"] = json::string_view(text.data(), text.size());
  return out;
}

json::object ErrorToJson(const absl::Status& status) {
  json::object out;
  out["error"] = std::string(status.message());
  out["code"] = absl::StatusCodeToString(status.code());
  out["delivery"] = std::string(DeliveryName(DeliveryOf(status)));
  out["remote"] = IsRemote(status);
  return out;
}

absl::Status WriteFile(const std::string& path, std::string_view content) {
  std::ofstream file(path, std::ios::binary | std::ios::trunc);
  file.write(content.data(), static_cast<std::streamsize>(content.size()));
  file.close();
  if (file) return absl::OkStatus();
  return absl::UnavailableError(
      absl::StrCat("can't write ", path, ": ", std::generic_category().message(errno)));
}

bool PrintRaw(BytesView bytes) {
  if (bytes.empty()) return true;  // of nil, which fwrite may not be given
  return std::fwrite(bytes.data(), 1, bytes.size(), stdout) == bytes.size() &&
         std::fflush(stdout) == 0;
}

bool PrintLine(std::string_view line) { return PrintRaw(AsBytes(internal::Escaped(line) + "\n")); }

bool PrintLines(const std::vector<std::string>& lines) {
  std::string text;
  for (const std::string& line : lines) absl::StrAppend(&text, internal::Escaped(line), "\n");
  return PrintRaw(AsBytes(text));
}

bool PrintText(std::string_view text) { return PrintRaw(AsBytes(internal::Escaped(text, "\n\t"))); }

bool PrintPayload(BytesView payload) {
  static const bool terminal = isatty(STDOUT_FILENO) == 1;
  return (terminal ? PrintText(AsText(payload)) : PrintRaw(payload)) && PrintLine("");
}

size_t ScreenWidth() {
  winsize window{};
  const bool known = ioctl(STDOUT_FILENO, TIOCGWINSZ, &window) == 0 && window.ws_col > 0;
  return known ? window.ws_col : SIZE_MAX;
}

size_t ScreenHeight() {
  winsize window{};
  const bool known = ioctl(STDOUT_FILENO, TIOCGWINSZ, &window) == 0 && window.ws_row > 0;
  return known ? window.ws_row - 1u : SIZE_MAX;  // the cursor takes the last line
}

bool PrintInPlace(const std::string& text) {
  if (isatty(STDOUT_FILENO) == 0) return PrintText(text);
  const std::string shown =
      admin::CutToScreen(internal::Escaped(text, "\n"), ScreenHeight(), ScreenWidth());
  // Cleared, and without breaking lines that are too long.
  return PrintRaw(AsBytes(absl::StrCat("\x1b[H\x1b[2J\x1b[?7l", shown, "\x1b[?7h")));
}

CLI::Option* AddJsonFlag(CLI::App& command, bool* json, const std::string& help) {
  as_yaml = false;  // gridctl shell makes a new parser for each command
  command
      .add_option_function<std::string>(
          "--output",
          [json](const std::string& form) {
            *json = form != "table";
            as_yaml = form == "yaml";
          },
          "table; json, as --json; or yaml")
      ->check(CLI::IsMember({"table", "json", "yaml"}));
  return command.add_flag("--json", *json, help);
}

bool PrintJson(json::object object) {
  json::value exact(std::move(object));
  KeepDigits(exact);
  return as_yaml ? PrintText("---\n" + YamlOf(admin::WithUtf8Strings(exact)))
                 : PrintLine(admin::SerializeJson(exact));
}

bool PrintJsonText(const std::string& text) {
  return as_yaml ? PrintJson(internal::ReadJson(text).value.as_object())
                 : PrintText(internal::EscapedJson(text));
}

}  // namespace grid::tools
