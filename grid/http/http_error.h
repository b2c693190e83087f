// How the error of a call is reported over HTTP. Pure functions.
#ifndef GRID_GRID_HTTP_HTTP_ERROR_H_
#define GRID_GRID_HTTP_HTTP_ERROR_H_

#include <boost/beast/http/status.hpp>
#include <string>

#include "absl/status/status.h"

namespace grid::internal {

// The error of a request that was refused before it became a call. `status` takes the place of the
// HTTP status that belongs to its code.
absl::Status Refused(absl::Status why, boost::beast::http::status status);

unsigned HttpStatusOf(const absl::Status& error);

// {"error": {"code": ..., "message": ..., "delivery": ..., "details": ...}} on one line.
std::string ErrorJson(const absl::Status& error);

}  // namespace grid::internal

#endif  // GRID_GRID_HTTP_HTTP_ERROR_H_
