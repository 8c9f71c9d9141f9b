#!/bin/bash
# Sourced by `.ci/run quick`. It builds in the checkout with the default profile, so it shares everything with the
# developer's own cargo commands.

install_basic_tools
track_changes "${CARGO_TARGET_DIR:-target}/ci-passed"
lints

mapfile -t crates < <(git ls-files --cached --others --exclude-standard '*/Cargo.toml' | xargs dirname)
changed=()
for crate in "${crates[@]}"; do
  files=("$crate" ':!*.py')
  for other in "${crates[@]}"; do
    if [[ $other == "$crate"/* ]]; then files+=(":!$other"); fi
  done
  name=$(sed -n '/^name = /{s/.*"\(.*\)".*/\1/p;q}' "$crate/Cargo.toml")
  if has_changed "$name" "${files[@]}"; then changed+=(--package "$name"); fi
done
if ((${#changed[@]} > 0)); then
  step changed-crates cargo test --no-fail-fast "${changed[@]}"
else
  not_run 'the tests of single crates: no crate has changed'
fi

step program cargo build --package messina
step golden-scripts cargo test --package messina-tests --test black-box golden::
step simulator env MESSINA_SIM_SEEDS=4 cargo test --package messina-sim --test scenarios -- \
  crash_scenarios coordinator::scripts:: query:: server::
step simulated-clusters cargo run --package messina-sim -- --workload register,strong-cas,transactions,point-in-time --seeds 1
not_run 'all other tests: run .ci/run before you submit the change'
