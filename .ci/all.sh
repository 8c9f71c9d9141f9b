#!/bin/bash
# Sourced by `.ci/run` and `.ci/run full`, in the kept copy of the checkout.

: "${cache:?}" "${ci:?}" "${scratch:?}" "${tier:?}"

# So that a run without caches ends within 90 minutes, it begins no optional check after the second of these times. If
# its build has taken longer than the first, it leaves both processors to the cargo tests.
build_minutes=35 deadline_minutes=55

install_all_tools
[[ $tier != full ]] || has valgrind || system_packages valgrind
track_changes "$ci/passed"
changed_crates=()
find_changed_crates

# The black-box suites get copies of the programs, because other builds replace the files in a target directory.
tested=$scratch/tested shipping=$scratch/shipping
if [[ $tier == full ]]; then
  profile=dist shipping_target=$CARGO_TARGET_DIR
else
  # `tests/cluster/build-release` builds here too, so the last release shares the compiled dependencies. Cargo cannot take
  # its crates for ours, because only ours are incremental. That is not so with `dist`.
  profile=dev shipping_target=$cache/releases/target
  bound_cache "$shipping_target" 20
fi

# copy_programs FROM TO
copy_programs() {
  mkdir "$2"
  cp "$1"/{messina,schema-dsl} "$2"
  ln -s "$CARGO_TARGET_DIR/debug/examples" "$2"
}

# The second command is that of tests/src/program.rs.
build_tests() {
  cargo test --workspace --no-run
  cargo build --profile test --package messina --package messina-sim --bin messina --bin schema-dsl
  copy_programs "$CARGO_TARGET_DIR/debug" "$tested"
}

# as_shipped COMMAND...: builds without the flags of .cargo/config.toml, as `cargo install --git` does.
as_shipped() {
  local commit=$MESSINA_COMMIT
  [[ $tier != full ]] || commit=$(git rev-parse HEAD)
  RUSTFLAGS='' MESSINA_COMMIT=$commit CARGO_PROFILE_DEV_DEBUG=0 CARGO_TARGET_DIR=$shipping_target "$@"
}

build_shipping_program() {
  as_shipped nice cargo build --package messina --profile "$profile"
  copy_programs "$shipping_target/${profile/#dev/debug}" "$shipping"
}

# What the test features could hide. The other suites would overload an unoptimised node.
shipping_program() {
  [[ -z $release ]] || "$shipping/schema-dsl" breaking --frozen --against "$release" system-tables/tables
  # These tests keep their nodes busy, so more of them at a time would only slow each request down.
  NODE_BINARY=$shipping/messina cargo test --package messina-tests --test black-box -- --test-threads "$(nproc)" golden:: cluster::version::
}

# Fails on links that lead nowhere. With the examples, dependencies have the features that clippy has checked them with.
# With the variables that `cargo clippy` sets, our crates are not checked again either.
documentation() {
  RUSTC_WORKSPACE_WRAPPER=$(rustc --print sysroot)/bin/clippy-driver CLIPPY_ARGS=-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__ \
    RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps --lib --examples
}

packages() {
  # The simulator depends on the workspace-hack crate, which has no version.
  cargo package --workspace --exclude messina-sim --no-verify --allow-dirty --quiet --target-dir "$scratch/crates"
  as_shipped node/server/packaging/build "$profile"
  tests/packages/run "$shipping_target/packages"
  # They lack profile-guided optimisation, so they are not for anyone to install.
  rm -r "$shipping_target/packages"
}

# A fuzzer takes one processor.
fuzzing() {
  tests/fuzz/run --build
  basename -s .hex tests/fuzz/corpus/*.hex |
    FUZZ_SEED=1 xargs -P "$(nproc)" -I TARGET bash -o pipefail -c 'tests/fuzz/run TARGET 20000 30 2>&1 | tail -n 15'
}

# Runs the upgrade tests again, this time from the last release.
rolling_upgrade() {
  MESSINA_UPGRADE_FROM=$(tests/cluster/build-release "$release")
  export MESSINA_UPGRADE_FROM
  NODE_BINARY=$program cargo test --package messina-tests --test black-box cluster::upgrade::
}

# cannot_run CHECK REASON
cannot_run() {
  if [[ $tier == full ]]; then echo "The full tier must run $1, but $2." && exit 1; fi
  not_run "$1: $2"
}

# in_time CHECK: whether the check may still begin. Otherwise no pass is recorded, so it stays due.
in_time() {
  if [[ $tier == full ]] || ((SECONDS < deadline_minutes * 60)); then return 0; fi
  not_run "$1: deferred, because this run has taken too long; it is due in the next run"
  return 1
}

# is_next CHECK: whether to begin a slow check now.
is_next() {
  [[ -v due[$1] ]] && in_time "$1"
}

step fetch cargo fetch --locked

# slow_check NAME PATHSPEC...
declare -A due
slow_check() {
  if is_due "$@" .ci/all.sh; then due[$1]=1; fi
}
slow_check rustdoc '*/src/*.rs' '*.tables'
slow_check packages node/server/{packaging,pyproject.toml,build.rs} '*Cargo.toml' Cargo.lock tests/packages
mapfile -t fuzzed < <(git grep -lE '(fn|mod) fuzz' -- '*/src/*.rs')
slow_check fuzzing tests/fuzz Cargo.lock '*fuzz*.rs' "${fuzzed[@]}" 'cql/*/src/*' schema-dsl/{src,compiler/src,plan/src} node/metadata/auth/src node/base/{config,rpc,tls}/src \
  node/rest/api-types/src/{credentials,reports}.rs node/metadata/cluster/src/restore_marker.rs 'node/*/src/'{engine/compression,format,fuzz,message}'*'
slow_check console tests/console node/rest node/server/packaging/{monitoring,python} \
  node/services/{maintenance,monitor} 'node/*/src/admin*' node/server/src/boot/admin.rs docs/reference/metrics.md
slow_check clients tests/clients schema-dsl/{templates,src,compiler/src,plan/src} node/server/packaging/python
slow_check s3 tests/{s3,run_nodes.py} node/server/packaging/python Cargo.lock node/tools/backup node/backup node/metadata/cluster/src/{hex_id,restore_marker}.rs \
  tests/cluster/{backup/random_times,timed_journal}.rs node/tools/nodetool/src/{client,http_client,remote}.rs
if [[ -v due[s3] ]] && ! has micromamba && ! has weed; then
  cannot_run s3 'neither micromamba nor SeaweedFS is installed'
  unset 'due[s3]'
fi
slow_check kubernetes tests/kubernetes node/server/packaging/{helm,monitoring,Dockerfile} node/{base/config,metadata/{group0,topology},services/membership,tools/nodetool}/src \
  node/rest/api/src/probes.rs node/server/src/{boot,check_options.rs,process.rs,readiness.rs,run.rs,signals.rs}
if [[ -v due[kubernetes] ]] && ! { has micromamba dpkg && unshare --mount --net true; }; then
  cannot_run kubernetes 'it needs micromamba, dpkg, and root with namespaces'
  unset 'due[kubernetes]'
fi
[[ ! -v due[kubernetes] ]] || has ip || system_packages iproute2
if ! release=$(tests/cluster/build-release --commit latest) || ! git cat-file -e "$release^{commit}"; then
  cannot_run 'breaking and rolling-upgrade' 'this clone lacks the commit of the last release'
  release=
fi
[[ $tier == full ]] || not_run 'dist, the instruction counts, the soak and the long searches over seeds: only the full tier runs them'

lints
step console-lints tests/console/lint
# It takes seconds, and any source file may link to the manual, so it is always due.
step site docs/site/run check
step licenses cargo deny check licenses bans sources
step test-build build_tests
((SECONDS < build_minutes * 60)) || deadline_minutes=0

if in_time shipping-build; then start shipping-build build_shipping_program; fi
program=$tested/messina
if [[ $tier == full ]]; then
  await shipping-build
  program=$shipping/messina
  export NODE_BINARY=$program LONG_TESTS=1
fi

# These mostly wait, so they run beside the cargo tests.
if in_time 'drivers and tools'; then
  # One after the other, since they may need apt.
  step installation sh -c "tests/drivers/run --install && tests/tools/run --install ${due[console]:+&& tests/console/run --install}"
  start drivers tests/drivers/run --binary "$program"
  # The tests of feeds wait longest, so they run beside the others.
  feeds='standby or follow or changes'
  start tools with_pytest_skips tests/tools/run --binary "$program" -k "not ($feeds)"
  start feeds with_pytest_skips tests/tools/run --binary "$program" -k "$feeds"
fi
step cargo-tests with_summary cargo test --workspace --no-fail-fast
record_pass "${changed_crates[@]}"

if is_next console; then start console with_pytest_skips tests/console/run --binary "$program"; fi
if is_next kubernetes; then start kubernetes with_pytest_skips tests/kubernetes/run --binary "$program"; fi
if in_time shipping-program; then
  await shipping-build
  step shipping-program shipping_program
fi
if [[ -n $release ]] && in_time rolling-upgrade; then step rolling-upgrade rolling_upgrade; fi
if is_next clients; then step clients with_pytest_skips tests/clients/run --binary "$program"; fi
if is_next s3; then step s3 tests/s3/run "$program"; fi
if is_next packages; then step packages packages; fi
# The Rust driver runs through cargo with a timeout, and rustdoc would hold the lock of the target directory.
await drivers
if is_next rustdoc; then step rustdoc documentation; fi
if is_next fuzzing; then step fuzzing fuzzing; fi
stop shipping-build
for suite in tools feeds console kubernetes; do await "$suite"; done
# Only now, when no other step competes with the threads of the counted node.
[[ $tier != full ]] || step instructions as_shipped benches/instructions/run
[[ $tier != full ]] || step soak tests/soak/run --binary "$program" --duration 5m
[[ $tier != full ]] || step disk-faults-were-tested disk_faults_were_tested
