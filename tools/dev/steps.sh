# shellcheck shell=bash
# To be sourced by scripts whose functions step_NAME are checks. Needs bash.
#
# run_steps FOLDER STEP...: installs what is missing, and runs each step, with its output in FOLDER/STEP.log too. Ends
# at the first failure, or with GRID_KEEP_GOING=1 runs the others all the same and fails at the end. FOLDER/summary has
# a line for each step, with its seconds and those of all processors, and one for all.
. tools/dev/jobs.sh

run_steps() {
  local logs=$1 step begin worked verdict failed=0 start=$SECONDS
  shift
  for step in "$@"; do
    if ! declare -F "step_$step" >/dev/null; then
      echo "$0: no step $step; there are: $(declare -F | sed -n 's/^declare -f step_//p' | xargs)" >&2
      return 2
    fi
  done
  mkdir -p "$logs"
  : >"$logs/summary"
  grid_setup --tests || return
  for step in "$@"; do
    echo "=== $step"
    begin=$SECONDS worked=$(processor_seconds)
    if (set -o pipefail && "step_$step" 2>&1 | tee "$logs/$step.log"); then
      verdict=passed
    else
      verdict=FAILED
      failed=1
    fi
    printf '%-12s %s %5d s %6d s\n' "$step" "$verdict" $((SECONDS - begin)) \
      $(($(processor_seconds) - worked)) >>"$logs/summary"
    [ $failed -eq 0 ] || [ -n "${GRID_KEEP_GOING:-}" ] || break
  done
  verdict=passed
  [ $failed -eq 0 ] || verdict=FAILED
  printf '%-12s %s %5d s %6d s\n' total "$verdict" $((SECONDS - start)) "$(processor_seconds)" >>"$logs/summary"
  echo "=== summary"
  cat "$logs/summary"
  return $failed
}

# What this shell's children have used that have ended.
processor_seconds() {
  local fields
  read -ra fields </proc/$$/stat
  echo $(((fields[15] + fields[16]) / $(getconf CLK_TCK)))
}
