// HostedBackend: the DirectoryBackend that sends its requests to the DirectoryServer of one host.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_CLIENT_HOSTED_BACKEND_H_
#define GRID_GRID_DIRECTORY_INTERNAL_CLIENT_HOSTED_BACKEND_H_

#include <boost/asio/io_context.hpp>
#include <functional>
#include <memory>

#include "grid/connection.h"
#include "grid/directory/internal/directory_backend.h"

namespace grid::internal {

// `server` is called for each request, because a host may be removed as a peer and added again.
std::unique_ptr<DirectoryBackend> MakeBackendOf(std::function<Connection()> server,
                                                boost::asio::io_context& io);

// Whether a lookup has reached the registry, which refused it because of max_watches.
bool IsRegistryFull(const absl::Status& why);

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_CLIENT_HOSTED_BACKEND_H_
