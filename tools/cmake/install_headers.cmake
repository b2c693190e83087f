# Copies the headers of installed_headers.txt for the library's users.
#
# The copies include each other by relative paths, such as "../serialization/buffer.h". The compiler looks
# for those beside the including file first, so a user's own serialization/buffer.h cannot replace ours.
cmake_policy(VERSION 4.4)

# grid_listed_headers(<out> <source tree>)
function(grid_listed_headers out tree)
  file(STRINGS "${tree}/tools/cmake/installed_headers.txt" headers REGEX "^[^#]")
  set(${out} "${headers}" PARENT_SCOPE)
endfunction()

# grid_copy_headers(<source tree> <destination>): fails if a listed header is missing, or includes an
# unlisted one. An unchanged copy keeps its time, so that its users are not compiled again.
function(grid_copy_headers tree destination)
  grid_listed_headers(headers "${tree}")
  foreach(header IN LISTS headers)
    if(NOT EXISTS "${tree}/${header}")
      message(FATAL_ERROR " ${header} does not exist, but tools/cmake/installed_headers.txt lists it")
    endif()
    cmake_path(GET header PARENT_PATH folder)
    file(READ "${tree}/${header}" text)
    # Only at the start of a line: an example in a comment keeps the path that users write.
    string(REGEX MATCHALL "\n# *include [\"<](grid|handlers|serialization|tools)/[^\">]+." lines "${text}")
    foreach(line IN LISTS lines)
      string(REGEX REPLACE ".*[\"<](.+)[\">]" "\\1" included "${line}")
      if(NOT included IN_LIST headers)
        message(FATAL_ERROR " ${header} includes ${included}, which tools/cmake/installed_headers.txt lacks")
      endif()
      cmake_path(RELATIVE_PATH included BASE_DIRECTORY "${folder}")
      string(REPLACE "${line}" "\n#include \"${included}\"" text "${text}")
    endforeach()

    set(copy "${destination}/${header}")
    set(previous "")
    if(EXISTS "${copy}")
      file(READ "${copy}" previous)
    endif()
    if(NOT text STREQUAL previous)
      # It may be a link to the source.
      file(REMOVE "${copy}")
      file(WRITE "${copy}" "${text}")
      file(CHMOD "${copy}" PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
    endif()
  endforeach()
endfunction()

# grid_install_headers(<source tree> <folder below the prefix>): for cmake --install.
function(grid_install_headers tree destination)
  cmake_path(ABSOLUTE_PATH destination BASE_DIRECTORY "${CMAKE_INSTALL_PREFIX}/")
  # The prefix may be relative, too.
  cmake_path(ABSOLUTE_PATH destination)
  message(STATUS "Installing: the headers in $ENV{DESTDIR}${destination}")
  grid_listed_headers(headers "${tree}")
  list(TRANSFORM headers PREPEND "${destination}/")
  foreach(header IN LISTS headers)
    # Unlike file(WRITE), this gives a new folder the permissions that a package asks for.
    cmake_path(GET header PARENT_PATH folder)
    file(INSTALL DESTINATION "${folder}" TYPE DIRECTORY MESSAGE_NEVER FILES "")
  endforeach()
  grid_copy_headers("${tree}" "$ENV{DESTDIR}${destination}")
  set(CMAKE_INSTALL_MANIFEST_FILES ${CMAKE_INSTALL_MANIFEST_FILES} ${headers} PARENT_SCOPE)
endfunction()
