#!/bin/bash
# Sourced by .ci/run: runs steps, also in the background, and ends with their times and with what was left out.

shopt -s inherit_errexit
scratch=$(mktemp -d)
: >"$scratch/times"
: >"$scratch/not-run"
# Tests that this machine cannot run add a line here; see `backend_trials::skip`.
export SKIPPED_TESTS_FILE=$scratch/skipped
: >"$SKIPPED_TESTS_FILE"

# step NAME COMMAND...: a pass is recorded at once, so that it counts even if the run fails later.
step() {
  printf '\n=== %s\n' "$1"
  local TIMEFORMAT='%0R %0U %0S' timing wall user system status
  timing=$(mktemp -p "$scratch")
  # Not `command || status=$?`, which would switch off `set -e` in the functions that the step calls.
  set +e
  { time { (set -e && "${@:2}") 2>&1; }; } 2>"$timing"
  status=$?
  set -e
  read -r wall user system < <(tail -n 1 "$timing")
  printf '%6d %6d  %s%s\n' "$wall" $((user + system)) "$1" "$( ((status == 0)) || echo ': FAILED')" >>"$scratch/times"
  ((status != 0)) || record_pass "$1"
  return "$status"
}

# The process groups of the background steps, by name, so that all of a step ends when another one fails.
declare -A background

# start NAME COMMAND...: a step in the background.
start() {
  set -m
  step "$@" >"$scratch/$1.log" 2>&1 </dev/null &
  background[$1]=$!
  set +m
}

# await NAME: prints the output of a background step, and fails if it has failed. A step that was not started passes.
await() {
  [[ -v background[$1] ]] || return 0
  local status=0
  wait "${background[$1]}" || status=$?
  unset "background[$1]"
  show_log "$1"
  return "$status"
}

has_failed() {
  grep -q "  $1: FAILED" "$scratch/times"
}

# stop NAME: ends a background step whose result is no longer needed. It fails if that step has failed already.
stop() {
  [[ -v background[$1] ]] || return 0
  if has_failed "$1"; then await "$1" || return; fi
  kill -- "-${background[$1]}" 2>/dev/null || true
  wait "${background[$1]}" 2>/dev/null || true
  unset "background[$1]"
}

show_log() {
  sed -E '/^ +(Compiling|Download|Blocking)/d' "$scratch/$1.log"
}

# not_run TEXT: notes a check that this run leaves out, and why.
not_run() {
  echo "$1" >>"$scratch/not-run"
}

# with_pytest_skips COMMAND...: adds the tests that pytest skips to those of cargo.
with_pytest_skips() {
  local output
  output=$(mktemp -p "$scratch")
  PYTEST_ADDOPTS=-rfEs "$@" | tee "$output"
  sed -n 's/^SKIPPED //p' "$output" >>"$SKIPPED_TESTS_FILE"
}

# with_summary COMMAND...: keeps the times of cargo's tests and the messages of failed ones for the end of the run, since a
# long log may be cut.
with_summary() {
  # The times follow from the number of threads, so both sides must know it.
  local -x RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(nproc)}
  local output status=0
  output=$(mktemp -p "$scratch")
  "$@" 2>&1 | .ci/time_tests.py "$scratch/test-times" | tee "$output" || status=$?
  ((status == 0)) || { grep -A 4 ') panicked at ' "$output" | cut -c -400 | tail -n 40 >"$scratch/panics" || true; }
  return "$status"
}

# A promise of durability must not rest on a test that did not run.
disk_faults_were_tested() {
  local skipped
  skipped=$(<"$SKIPPED_TESTS_FILE")
  if grep -E 'power loss|full disk' <<<"$skipped"; then
    echo 'These tests must run. They need root, loop devices, ptrace and user namespaces.'
    return 1
  fi
}

# list TITLE FILE
list() {
  printf '\n=== %s\n' "$1"
  if [[ -s $2 ]]; then cat "$2"; else echo none; fi
}

finish() {
  local status=$? name
  # A background step that is killed just after its fork still has this trap.
  ((BASHPID == $$)) || return
  for name in "${!background[@]}"; do
    kill -- "-${background[$name]}" 2>/dev/null || true
    if has_failed "$name"; then
      show_log "$name"
    elif ((status == 0)) || ! grep -q "  $name\$" "$scratch/times"; then
      not_run "$name: stopped, or not awaited"
    fi
    ((status != 0)) || status=1
  done
  [[ ! -s $scratch/test-times ]] || cat "$scratch/test-times"
  list 'Seconds of each step: elapsed, CPU. Some steps overlap.' "$scratch/times"
  list 'Checks that were not run' "$scratch/not-run"
  list 'Skipped tests' "$SKIPPED_TESTS_FILE"
  [[ ! -s $scratch/panics ]] || list 'Panics of failed tests' "$scratch/panics"
  rm -rf "$scratch"
  if ((status == 0)); then
    printf '\nPassed in %d min %d s.\n' $((SECONDS / 60)) $((SECONDS % 60))
  else
    printf '\nFAILED after %d min %d s.\n' $((SECONDS / 60)) $((SECONDS % 60))
  fi
  exit "$status"
}
trap finish EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM
