#!/bin/bash
# Sourced by `.ci/run quick`, in the kept copy of the checkout. All that it builds also serves the default tier.

install_basic_tools
track_changes "${ci:?}/passed"
changed_crates=()
find_changed_crates
lints

if ((${#changed_crates[@]} > 0)); then
  step changed-crates with_summary cargo test --no-fail-fast "${changed_crates[@]/#/--package=}"
  record_pass "${changed_crates[@]}"
else
  not_run 'the tests of single crates: no crate has changed'
fi

step golden-scripts cargo test --package messina-tests --test black-box golden::
step simulator env MESSINA_SIM_SEEDS=4 cargo test --package messina-sim --test scenarios -- \
  crash_scenarios coordinator::scripts:: query:: server::
step simulated-clusters cargo sim --workload register,strong-cas,transactions,point-in-time --seeds 1
not_run 'all other tests: run .ci/run before you submit the change'
