// Subjects of certificates, as people write them in lists of callers. Pure functions.
#ifndef GRID_HANDLERS_INTERNAL_SUBJECT_H_
#define GRID_HANDLERS_INTERNAL_SUBJECT_H_

#include <string>
#include <string_view>

namespace grid::internal {

// Whether `text` begins with an attribute and "=", as "CN=alice,O=Example" does.
bool IsSubjectForm(std::string_view text);

// `subject` without the spaces that tools print around "=" and ",": the form of RFC 2253.
std::string NormalSubject(std::string_view subject);

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_SUBJECT_H_
