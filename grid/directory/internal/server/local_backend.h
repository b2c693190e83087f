// LocalBackend: the backend in the process that keeps the table.
//
// See DirectoryBackend for the thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_SERVER_LOCAL_BACKEND_H_
#define GRID_GRID_DIRECTORY_INTERNAL_SERVER_LOCAL_BACKEND_H_

#include <boost/asio/io_context.hpp>
#include <memory>
#include <string>

#include "grid/directory/internal/directory_backend.h"
#include "grid/directory/internal/server/registry_host.h"

namespace grid::internal {

std::unique_ptr<DirectoryBackend> MakeLocalBackend(std::shared_ptr<RegistryHost> host,
                                                   boost::asio::io_context& io, std::string member);

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_SERVER_LOCAL_BACKEND_H_
