// LooseSubject: the attributes of a certificate's subject, however a person or a tool has written
// them: in any order, with quotes, with slashes, or with "subject=" in front. A value; any thread.
//
//   LooseSubject("/O=Shop/CN=ann").Key() == LooseSubject("CN = 'ann', O = Shop").Key()
#ifndef GRID_GRID_RUNTIME_ACCESS_LOOSE_SUBJECT_H_
#define GRID_GRID_RUNTIME_ACCESS_LOOSE_SUBJECT_H_

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace grid::internal {

// `text` without one pair of quotes around it.
std::string_view Unquoted(std::string_view text);

class LooseSubject {
 public:
  explicit LooseSubject(std::string_view text);

  // Why no certificate can have this subject; empty if one can.
  const std::string& fault() const { return fault_; }
  // False if the text differs from the form of RFC 2253 by more than spaces and case.
  bool is_plain() const { return plain_; }
  // Whether the text has the reversed order in which `openssl x509 -subject` prints.
  bool is_reversed() const { return reversed_; }
  bool has_wildcard() const;

  // Equal for subjects with the same attributes.
  std::string Key() const;
  // Whether each of its attributes, which may have wildcards, matches one of `other`.
  bool Covers(const LooseSubject& other) const;
  // A value that every subject has that this one covers, by preference the CN. Empty if there is none.
  std::string RequiredValue() const;
  const std::vector<std::pair<std::string, std::string>>& attributes() const { return attributes_; }
  // In the form of RFC 2253.
  std::string Text() const;

 private:
  void AddAttribute(std::string_view text);

  std::vector<std::pair<std::string, std::string>> attributes_;  // type and unescaped value
  std::string fault_;
  bool plain_ = true, reversed_ = false;
  bool open_ = false;  // it has * in the place of an attribute
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_ACCESS_LOOSE_SUBJECT_H_
