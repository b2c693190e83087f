// Subjects and alternative names of certificates, as people write them in lists of callers. Pure functions.
#ifndef GRID_HANDLERS_INTERNAL_SUBJECT_H_
#define GRID_HANDLERS_INTERNAL_SUBJECT_H_

#include <optional>
#include <string>
#include <string_view>

namespace grid::internal {

// Whether `text` begins with an attribute and "=", as "CN=alice,O=Example" does.
bool IsSubjectForm(std::string_view text);

// The form in which subjects are compared: no spaces around "=" and ",", attribute types in upper
// case, and bytes beyond ASCII as "\C3", which is how OpenSSL prints them.
std::string NormalSubject(std::string_view subject);

// "dns:HOST", "email:ADDRESS" or "uri:URI" in the form of CallerIdentity::alternative_names. The
// prefix may have capitals, and a SPIFFE id needs none. Nothing for other text.
std::optional<std::string> NormalAlternativeName(std::string_view text);

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_SUBJECT_H_
