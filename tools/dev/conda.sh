# shellcheck shell=bash
# To be sourced by the checks that need packages of conda-forge.

# conda_prefix NAME PACKAGE...: prints the folder of an environment with the newest of these packages. It is made
# once, in the user's cache; delete it there to get newer ones.
conda_prefix() {
  local prefix=${XDG_CACHE_HOME:-$HOME/.cache}/grid-conda/$1
  shift
  if [ "$(cat "$prefix/packages" 2>/dev/null)" != "$*" ]; then
    if ! command -v micromamba >/dev/null; then
      echo "$0: needs micromamba, to install $*" >&2
      return 1
    fi
    rm -rf "$prefix"
    micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$@" >&2 || return
    echo "$*" >"$prefix/packages"
  fi
  echo "$prefix"
}
