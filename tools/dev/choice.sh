# shellcheck shell=bash
# To be sourced by the parts of tools/setup that choose a compiler or packages. Their choice is build/env.sh.

say() { printf 'setup: %s\n' "$@" >&2; }

declare -A needed_version=([g++]=16 [cmake]=4.4 [node]=26)

# is_recent g++|cmake|node: whether the first one on the PATH has the needed version.
is_recent() {
  local flag=--version version
  [ "$1" != g++ ] || flag=-dumpversion
  version=$("$1" "$flag" 2>/dev/null | grep -oE '[0-9][0-9.]*' | sed -n 1p) &&
    printf '%s\n' "${needed_version[$1]}" "$version" | sort --check=quiet --version-sort
}

# choose SETTINGS DESCRIPTION: later builds run with these settings of the shell. Empty ones remove the choice.
choose() {
  [ "$1" != "$(cat build/env.sh 2>/dev/null)" ] || return 0
  # CMake's caches hold the paths of the compiler and the libraries.
  rm -f build/env.sh build/{demo,install,wheel,release,debug,clang,tidy,asan,fuzz,tsan}/CMakeCache.txt
  [ -n "$1" ] || return 0
  mkdir -p build
  echo "$1" >build/env.sh
  say "using $2; before your own cmake commands, run: . build/env.sh"
}
