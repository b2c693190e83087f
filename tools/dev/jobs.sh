# shellcheck shell=sh
# To be sourced by the scripts that build.

# grid_setup [OPTION]: runs tools/setup, and makes this shell use the packages that it chose.
grid_setup() {
  tools/setup "$@" || return
  # shellcheck source=/dev/null
  [ ! -f build/env.sh ] || . build/env.sh
}

# The memory of a compiler for the tree build/release, in kB. tests/schedule lists the targets with large units.
grid_large_unit=3500000
grid_small_unit=1500000

grid_available_memory() { awk '/^MemAvailable:/ { print $2 }' /proc/meminfo; }

# grid_jobs PRESET|library: how many compilers to run in parallel, given the CPUs and the available memory.
# One process takes up to 3.4 GB in the tree build/release, and 3.2 GB for the library alone. The presets debug and
# clang compile each source by itself, and need less.
grid_jobs() {
  if [ -n "${GRID_JOBS:-}" ]; then
    echo "$GRID_JOBS"
    return
  fi
  case $1 in
    debug | clang) each=2500000 ;;
    library) each=3300000 ;;
    core | quick | ci | release) each=$grid_large_unit ;;
    *) each=4100000 ;;
  esac
  jobs=$(nproc)
  memory=$(grid_available_memory)
  [ "$jobs" -le $((memory / each)) ] || jobs=$((memory / each))
  [ "$jobs" -ge 1 ] || jobs=1
  echo "$jobs"
}

# grid_jobs_with_small_units LARGE: how many compilers to run for build/release, if at most LARGE have large units.
grid_jobs_with_small_units() {
  if [ -n "${GRID_JOBS:-}" ]; then
    echo "$GRID_JOBS"
    return
  fi
  jobs=$(($1 + ($(grid_available_memory) - $1 * grid_large_unit) / grid_small_unit))
  [ "$jobs" -ge "$1" ] || jobs=$1
  [ "$jobs" -le "$(nproc)" ] || jobs=$(nproc)
  echo "$jobs"
}

# grid_build PRESET [TARGET...]: builds, and fails with a hint if the disk is full: lld then dies of a bus
# error, and asks for a bug report. With GRID_KEEP_GOING=1 it builds all that it can despite an error.
grid_build() {
  preset=$1
  shift
  set -- cmake --build --preset "$preset" -j "$(grid_jobs "$preset")" ${1:+--target "$@"}
  grid_show_progress "$@" ${GRID_KEEP_GOING:+-- -k 0} && return
  [ -z "${GRID_KEEP_GOING:-}" ] || grid_remove_outdated_programs "$preset" "$@"
  for folder in build "${TMPDIR:-/tmp}" "$(ccache --get-config cache_dir 2>/dev/null)"; do
    free=$(df -Pm "$folder" 2>/dev/null | awk 'NR == 2 { print $4 }')
    [ "${free:-1000}" -lt 1000 ] || continue
    echo "The disk of $folder has only $free MiB free, and may have been full. A build takes up to 6 GiB." >&2
    break
  done
  return 1
}

# grid_remove_outdated_programs PRESET COMMAND...: removes the programs that this build has failed to update, so
# that no test passes with earlier code.
grid_remove_outdated_programs() {
  case $1 in
    core | quick | ci) tree=$PWD/build/release ;;
    *) tree=$PWD/build/$1 ;;
  esac
  shift
  # Under its usual name, ninja would only report that it must check the build file.
  NINJA_STATUS='' "$@" -- -n -f "$tree/build.ninja" | sed -nE 's/^Linking CXX (executable|shared module) //p' |
    while IFS= read -r program; do rm -f "$tree/$program"; done
}

# grid_show_progress COMMAND...: runs a build, and shows that it goes on: on a terminal each step, in a log a
# line every half a minute, and what went wrong.
grid_show_progress() {
  if [ -t 1 ]; then
    "$@"
    return
  fi
  # Only the last command of a pipe tells its status. A loop, since mawk reads pipes in blocks.
  { NINJA_STATUS='[%f/%t] ' "$@" || echo "grid_build: failed"; } | {
    begin=$(date +%s)
    shown=$begin
    failed=
    while IFS= read -r line; do
      case $line in
        "grid_build: failed") failed=1 ;;
        "["*/*"] "*)
          now=$(date +%s)
          if [ $((now - shown)) -ge 30 ]; then
            shown=$now
            echo "  ${line%%] *}] built after $((now - begin)) s"
          fi
          ;;
        "ninja: no work"* | "ninja: Entering"*) ;;
        *) printf '%s\n' "$line" ;;
      esac
    done
    [ -z "$failed" ]
  }
}
