// How gridctl shows payloads.
#ifndef GRID_TOOLS_GRIDCTL_OUTPUT_H_
#define GRID_TOOLS_GRIDCTL_OUTPUT_H_

#include <boost/json/object.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "serialization/bytes.h"

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace grid::tools {

// {"nil", "size", "payload_hex", and "text" where the bytes are UTF-8}.
boost::json::object PayloadToJson(BytesView payload);

// {"error", "code", "delivery", "remote"}.
boost::json::object ErrorToJson(const absl::Status& status);

// Replaces the file's content. kUnavailable names it.
absl::Status WriteFile(const std::string& path, std::string_view content);

// These write to standard output, and return false if that has failed. Text may have come from any
// process, so all but PrintRaw escape control characters and bytes that are not UTF-8.

// Ends the line. Line breaks inside it are escaped too.
bool PrintLine(std::string_view line);
bool PrintLines(const std::vector<std::string>& lines);
// Keeps line breaks: for text whose parts are escaped already, such as a TextTable.
bool PrintText(std::string_view text);
// On a terminal in place of what it showed, as much as has room; elsewhere as PrintText.
bool PrintInPlace(const std::string& text);
// The characters of a line of standard output; SIZE_MAX if that is no terminal, or does not tell.
size_t ScreenWidth();
// The same for the lines that PrintInPlace can show.
size_t ScreenHeight();
// Ends the line. To a terminal as PrintText; files and pipes get the bytes unchanged.
bool PrintPayload(BytesView payload);
bool PrintRaw(BytesView bytes);

// Adds --json, and --output, which says the same in the words of other tools, and has YAML.
CLI::Option* AddJsonFlag(CLI::App& command, bool* json, const std::string& help);

// One line of JSON, or a document of YAML. Whole numbers beyond 2^53 are text, as most readers of
// JSON change their digits.
bool PrintJson(boost::json::object object);
// The same for an object that has its layout already.
bool PrintJsonText(const std::string& text);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_OUTPUT_H_
