// The release of the library. CMakeLists.txt reads the project's version from this file.
#ifndef GRID_GRID_VERSION_H_
#define GRID_GRID_VERSION_H_

#define GRID_VERSION "0.13.0"

#endif  // GRID_GRID_VERSION_H_
