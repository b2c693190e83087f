#include "tools/gridctl/shell/line_editor.h"

#ifdef GRID_HAS_LIBEDIT

#include <histedit.h>

#include <algorithm>
#include <cerrno>
#include <clocale>
#include <cstdio>
#include <cstdlib>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"

namespace grid::tools {
namespace {

class Libedit final : public LineEditor {
 public:
  explicit Libedit(Options options) : options_(std::move(options)) {
    history(history_, &event_, H_SETSIZE, 1000);
    history(history_, &event_, H_SETUNIQUE, 1);
    history(history_, &event_, H_LOAD, options_.history_file.c_str());
    el_set(editor_, EL_CLIENTDATA, this);
    el_set(editor_, EL_PROMPT, &Prompt);
    el_set(editor_, EL_EDITOR, "emacs");
    el_set(editor_, EL_SIGNAL, 1);  // restores the terminal before a signal takes effect
    el_set(editor_, EL_HIST, history, history_);
    // el_set would make wide copies of the two strings, and never free them.
    el_wset(editor_, EL_ADDFN, L"complete", L"Complete a command or a flag", &Complete);
    el_set(editor_, EL_BIND, "^I", "complete", nullptr);
    el_set(editor_, EL_BIND, "^R", "em-inc-search-prev", nullptr);
    el_source(editor_, nullptr);
  }
  ~Libedit() override {
    el_end(editor_);
    history_end(history_);
  }

  std::optional<std::string> Read() override {
    int count = 0;
    const char* const typed = el_gets(editor_, &count);
    if (typed == nullptr) {
      const bool interrupted = count < 0 && errno == EINTR;
      std::puts("");
      el_reset(editor_);
      return interrupted ? std::optional<std::string>("") : std::nullopt;
    }
    std::string line(absl::StripTrailingAsciiWhitespace(typed));
    // As in bash, a space in front keeps a line out of the history.
    if (!line.empty() && line.front() != ' ') {
      history(history_, &event_, H_ENTER, line.c_str());
      history(history_, &event_, H_SAVE, options_.history_file.c_str());
    }
    return line;
  }

 private:
  static Libedit& Of(EditLine* editor) {
    void* self = nullptr;
    el_get(editor, EL_CLIENTDATA, &self);
    return *static_cast<Libedit*>(self);
  }

  static char* Prompt(EditLine* editor) { return Of(editor).options_.prompt.data(); }

  // Inserts what all candidates have in common. If that is nothing, it lists them.
  static unsigned char Complete(EditLine* editor, int /*key*/) {
    const LineInfo* const info = el_line(editor);
    const std::string_view before(info->buffer, info->cursor);
    const std::vector<std::string> words = Of(editor).options_.complete(before);
    if (words.empty()) return CC_REFRESH_BEEP;
    std::string common = words.front() + " ";
    for (const std::string& word : words) {
      const std::string whole = word + " ";
      common.erase(std::mismatch(common.begin(), common.end(), whole.begin(), whole.end()).first,
                   common.end());
    }
    const size_t typed = before.size() - (before.rfind(' ') + 1);
    if (common.size() > typed)
      return el_insertstr(editor, common.c_str() + typed) == 0 ? CC_REFRESH : CC_ERROR;
    std::printf("\n%s\n", absl::StrJoin(words, "  ").c_str());
    return CC_REDISPLAY;
  }

  Options options_;
  EditLine* const editor_ = el_init("gridctl", stdin, stdout, stderr);
  History* const history_ = history_init();
  HistEvent event_ = {};
};

}  // namespace

std::unique_ptr<LineEditor> LineEditor::Open(const Options& options) {
  // In the C locale libedit drops every character that is not ASCII.
  std::setlocale(LC_CTYPE, "");
  if (MB_CUR_MAX == 1) std::setlocale(LC_CTYPE, "C.UTF-8");
  return std::make_unique<Libedit>(options);
}

}  // namespace grid::tools

#else

std::unique_ptr<grid::tools::LineEditor> grid::tools::LineEditor::Open(const Options&) {
  return nullptr;
}

#endif
