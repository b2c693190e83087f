#include "grid/admin/settings/yaml_scan.h"

#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/exceptions.h>
#include <yaml-cpp/parser.h>

#include <algorithm>
#include <map>
#include <sstream>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"

namespace grid::admin {
namespace {

using YAML::anchor_t;
using YAML::Mark;

// An exception is the only way to stop the parser.
class LimitExceeded final : public YAML::Exception {
 public:
  using Exception::Exception;
};

std::string TooManyValues() {
  return absl::StrCat("too many values: the limit is ", kMaxYamlValues);
}

class Counter final : public YAML::EventHandler {
 public:
  const Mark& document() const { return document_; }  // where the last one has begun

  void OnDocumentStart(const Mark& mark) override { document_ = mark; }
  void OnDocumentEnd() override {}
  void OnNull(const Mark& mark, anchor_t) override { Add(mark, 1); }
  void OnAlias(const Mark& mark, anchor_t anchor) override { Add(mark, 1 + sizes_[anchor]); }
  void OnScalar(const Mark& mark, const std::string&, anchor_t anchor,
                const std::string& value) override {
    constexpr size_t kBytesPerValue = 256;  // each alias of a long text is a copy of it
    sizes_[anchor] = value.size() / kBytesPerValue;
    Add(mark, 1);
  }
  void OnSequenceStart(const Mark& mark, const std::string&, anchor_t anchor,
                       YAML::EmitterStyle::value) override {
    Open(mark, anchor);
  }
  void OnSequenceEnd() override { Close(); }
  void OnMapStart(const Mark& mark, const std::string&, anchor_t anchor,
                  YAML::EmitterStyle::value) override {
    Open(mark, anchor);
  }
  void OnMapEnd() override { Close(); }

 private:
  void Add(const Mark& mark, size_t values) {
    values_ += values;
    if (values_ > kMaxYamlValues) throw LimitExceeded(mark, TooManyValues());
  }
  void Open(const Mark& mark, anchor_t anchor) {
    if (open_.size() == kMaxYamlDepth) {
      throw LimitExceeded(mark, absl::StrCat("nested too deeply: the limit is ", kMaxYamlDepth));
    }
    Add(mark, 1);
    open_.emplace_back(anchor, values_);
  }
  void Close() {
    sizes_[open_.back().first] = values_ - open_.back().second;
    open_.pop_back();
  }

  Mark document_ = Mark::null_mark();
  size_t values_ = 0;
  std::map<anchor_t, size_t> sizes_;
  std::vector<std::pair<anchor_t, size_t>> open_;  // with values_ at their start
};

}  // namespace

std::optional<YamlFault> ScanYaml(const std::string& text) {
  if (text.size() > kMaxYamlBytes) {
    return YamlFault{{}, absl::StrCat("the file has more than ", kMaxYamlBytes, " bytes")};
  }
  // The scanner keeps all tokens of a flow collection before the parser reports the first one.
  const auto is_flow = [](char c) { return c == '[' || c == '{' || c == ','; };
  if (static_cast<size_t>(std::count_if(text.begin(), text.end(), is_flow)) > kMaxYamlValues) {
    return YamlFault{{}, TooManyValues()};
  }
  std::istringstream input(text);
  YAML::Parser parser(input);
  Counter counter;
  size_t whole = 0;  // documents
  for (Mark before = Mark::null_mark();; before = counter.document(), ++whole) {
    try {
      if (!parser.HandleNextDocument(counter)) return std::nullopt;
    } catch (const LimitExceeded& exceeded) {
      return YamlFault{exceeded.mark, exceeded.msg};
    } catch (const YAML::Exception& error) {
      if (whole == 0) return YamlFault{error.mark, error.msg};
      const Mark& from = counter.document().pos != before.pos ? counter.document() : error.mark;
      return YamlFault{error.mark, error.msg, static_cast<size_t>(std::max(from.pos, 0))};
    }
    if (counter.document().pos == before.pos) {
      const auto at = static_cast<size_t>(before.pos);
      return YamlFault{before, absl::StrCat("stray \"", text.substr(at, 1), "\""), at};
    }
  }
}

}  // namespace grid::admin
