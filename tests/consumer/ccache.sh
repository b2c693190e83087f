# shellcheck shell=sh
# To be sourced by scripts that compile a user's programs, after they have set `source` to the project's folder.

ccache=$(command -v ccache || true)
# With paths relative to the project's folder, one cache serves every clone.
export CCACHE_BASEDIR="${source:?}" CMAKE_CXX_COMPILER_LAUNCHER="$ccache"

# compile COMPILER ARGUMENT...: compiles one source to an object, through ccache if it is installed. ccache does
# not cache a command that also links.
compile() { ${ccache:+"$ccache"} "$@" -std=c++23 -c; }
