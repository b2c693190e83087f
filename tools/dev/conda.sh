# shellcheck shell=bash
# To be sourced by the scripts that need packages of conda-forge.

# The compiler and the libraries for a build without Debian's packages, except Boost. With conda-gcc-specs, the
# compiler and its programs find the environment's libraries without an activation.
# shellcheck disable=SC2034
conda_build_packages=(gxx=16 binutils conda-gcc-specs "cmake>=4.4" ninja ccache pkg-config libabseil msgpack-cxx
  zstd xxhash openssl libprotobuf zlib cli11 yaml-cpp libedit gtest gmock benchmark python msgpack-python pytest)

# Prints the first client for conda-forge on the PATH, or fails.
conda_client() { type -P micromamba || type -P mamba || type -P conda; }

# conda_prefix NAME PACKAGE...: prints the folder of an environment with the newest of these packages. It is made
# once, in the user's cache; delete it there to get newer ones.
conda_prefix() {
  local client prefix=${XDG_CACHE_HOME:-$HOME/.cache}/grid-conda/$1
  shift
  if [ "$(cat "$prefix/packages" 2>/dev/null)" != "$*" ]; then
    if ! client=$(conda_client); then
      echo "$0: needs micromamba, mamba or conda to install $*" >&2
      return 1
    fi
    rm -rf "$prefix"
    echo "installing packages of conda-forge into $prefix" >&2
    "$client" create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$@" >&2 || return
    echo "$*" >"$prefix/packages"
  fi
  echo "$prefix"
}
