# The headers of cpp-jwt, and of the JSON library that it includes. Nothing is linked, and users of an
# installed grid need neither.
#   CppJwt_INCLUDE_DIRS
find_path(GRID_CPP_JWT_INCLUDE_DIR jwt/jwt.hpp)
find_path(GRID_NLOHMANN_JSON_INCLUDE_DIR nlohmann/json.hpp)
mark_as_advanced(GRID_CPP_JWT_INCLUDE_DIR GRID_NLOHMANN_JSON_INCLUDE_DIR)
set(CppJwt_INCLUDE_DIRS "${GRID_CPP_JWT_INCLUDE_DIR}" "${GRID_NLOHMANN_JSON_INCLUDE_DIR}")

include(FindPackageHandleStandardArgs)
find_package_handle_standard_args(
  CppJwt REQUIRED_VARS GRID_CPP_JWT_INCLUDE_DIR GRID_NLOHMANN_JSON_INCLUDE_DIR
)
