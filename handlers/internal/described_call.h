// DescribedCall: for a SingleReply::Watcher of the library that knows more about its request than the
// handler's id says. Manager::ListCalls lists the request with these texts.
#ifndef GRID_HANDLERS_INTERNAL_DESCRIBED_CALL_H_
#define GRID_HANDLERS_INTERNAL_DESCRIBED_CALL_H_

#include <string_view>

namespace grid::internal {

// Any thread.
class DescribedCall {
 public:
  virtual std::string_view message_type() const = 0;
  virtual std::string_view actor() const = 0;

 protected:
  ~DescribedCall() = default;
};

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_DESCRIBED_CALL_H_
