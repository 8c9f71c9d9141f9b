#!/bin/bash
# Sourced by `.ci/run` and `.ci/run full`, in the kept copy of the checkout.

: "${ci:?}" "${scratch:?}" "${tier:?}"

install_all_tools
track_changes "$ci/passed"

# Debug information and incremental builds cost minutes that a run does not get back.
export CARGO_PROFILE_DEV_DEBUG=0 CARGO_INCREMENTAL=0
# No other checkout may build here.
export CARGO_TARGET_DIR=$ci/target
target=$CARGO_TARGET_DIR
programs=$scratch/programs
# An unoptimised node would build sooner, but it cannot flush as fast as the drivers write, and rejects their writes.
if [[ $tier == full ]]; then profile=dist; else profile=release; fi

# Builds without the flags of .cargo/config.toml, as `cargo install --git` does. The black-box tests get copies, because
# other builds replace the files in the target directory.
build_programs() {
  RUSTFLAGS='' cargo build --package messina --profile "$profile"
  mkdir "$programs"
  cp "$target/$profile"/{messina,schema-dsl} "$programs"
  ln -s "$target/debug/examples" "$programs"
}

optimized() {
  RUSTC_WORKSPACE_WRAPPER=$PWD/.ci/optimize-libraries "$@"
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
  RUSTFLAGS='' node/server/packaging/build "$profile"
  tests/packages/run
  # They lack profile-guided optimisation, so they are not for anyone to install.
  rm -r "$target/packages"
}

# A fuzzer takes one processor.
fuzzing() {
  basename -s .hex tests/fuzz/corpus/*.hex |
    FUZZ_SEED=1 xargs -P "$(nproc)" -I TARGET bash -o pipefail -c 'tests/fuzz/run TARGET 20000 30 2>&1 | tail -n 15'
}

# Runs the upgrade tests again, this time from the last release.
rolling_upgrade() {
  MESSINA_UPGRADE_FROM=$(tests/cluster/build-release "$release")
  export MESSINA_UPGRADE_FROM
  cargo test --package messina-tests --test black-box cluster::upgrade::
}

# cannot_run CHECK REASON
cannot_run() {
  if [[ $tier == full ]]; then echo "The full tier must run $1, but $2." && exit 1; fi
  unset "fingerprints[$1]"
  not_run "$1: $2"
}

step fetch cargo fetch --locked
# Cargo does not notice that a wrapper has changed.
if ! cmp -s .ci/optimize-libraries "$ci/optimize-libraries"; then
  step clean cargo clean --quiet --workspace
  cp .ci/optimize-libraries "$ci/"
fi

# slow_check NAME PATHSPEC...
declare -A due
slow_check() {
  if is_due "$@" .ci/all.sh; then due[$1]=1; fi
}
slow_check rustdoc '*/src/*.rs' '*.tables'
slow_check packages node/server/{packaging,pyproject.toml,build.rs} '*Cargo.toml' Cargo.lock tests/packages
mapfile -t fuzzed < <(git grep -lE '(fn|mod) fuzz' -- '*/src/*.rs')
slow_check fuzzing tests/fuzz Cargo.lock '*fuzz*.rs' "${fuzzed[@]}" 'cql/*/src/*' schema-dsl/{src,compiler/src} node/metadata/auth/src node/base/{config,rpc,tls}/src \
  node/rest/api-types/src/{credentials,reports}.rs node/metadata/cluster/src/restore_marker.rs 'node/*/src/'{compression,format,fuzz,message}'*'
slow_check console tests/console node/rest node/server/packaging/{monitoring,python} \
  node/services/{maintenance,monitor} 'node/*/src/admin*' node/server/src/boot/admin.rs docs/reference/metrics.md
slow_check s3 tests/s3 Cargo.lock node/tools/backup node/backup node/metadata/cluster/src/{hex_id,restore_marker}.rs \
  tests/cluster/backup/random_times.rs node/tools/nodetool/src/{client,http_client,remote}.rs
if [[ -v due[s3] ]] && ! has micromamba && ! has weed; then
  cannot_run s3 'neither micromamba nor SeaweedFS is installed'
  unset 'due[s3]'
fi
slow_check kubernetes tests/kubernetes node/server/packaging/{helm,monitoring,Dockerfile} node/{base/config,metadata/{group0,topology},services/membership,tools/nodetool}/src \
  node/rest/api/src/probes.rs node/server/src/{boot,process.rs,readiness.rs,run.rs,signals.rs}
if [[ -v due[kubernetes] ]] && ! { has micromamba dpkg && unshare --mount --net true; }; then
  cannot_run kubernetes 'it needs micromamba, dpkg, and root with namespaces'
  unset 'due[kubernetes]'
fi
[[ ! -v due[kubernetes] ]] || has ip || system_packages iproute2
if ! release=$(tests/cluster/build-release --commit latest) || ! git cat-file -e "$release^{commit}"; then
  cannot_run rolling-upgrade 'this clone lacks the commit of the last release'
  release=
fi
[[ $tier == full ]] || not_run 'dist: only the full tier builds it'

# One after the other, since they may need apt.
start installation nice sh -c "tests/drivers/run --install && tests/tools/run --install ${due[console]:+&& tests/console/run --install}"
[[ -z $release ]] || start last-release nice tests/cluster/build-release "$release"
[[ ! -v due[fuzzing] ]] || start fuzz-build nice -n 19 tests/fuzz/run --build

lints
step console-lints tests/console/lint
step licenses cargo deny check licenses bans sources
[[ ! -v due[rustdoc] ]] || step rustdoc documentation
# Each build ends with the large server crate on one processor, so they run side by side.
start test-build optimized nice cargo test --workspace --no-run
step program build_programs
export NODE_BINARY=$programs/messina
[[ -z $release ]] || step breaking "$programs/schema-dsl" breaking --frozen --against "$release" system-tables/tables
await test-build

# These mostly wait, so they run beside the cargo tests.
await installation
start drivers optimized tests/drivers/run --binary "$NODE_BINARY"
start tools with_pytest_skips tests/tools/run --binary "$NODE_BINARY"
[[ ! -v due[console] ]] || start console with_pytest_skips tests/console/run --binary "$NODE_BINARY"
step cargo-tests with_panics optimized cargo test --workspace --no-fail-fast
[[ ! -v due[s3] ]] || start s3 optimized tests/s3/run "$NODE_BINARY"
[[ ! -v due[kubernetes] ]] || start kubernetes with_pytest_skips tests/kubernetes/run --binary "$NODE_BINARY"
await last-release
[[ -z $release ]] || step rolling-upgrade optimized rolling_upgrade
[[ ! -v due[packages] ]] || step packages packages
await fuzz-build
[[ ! -v due[fuzzing] ]] || step fuzzing fuzzing
await s3
await kubernetes
await drivers
await tools
await console
[[ $tier != full ]] || step disk-faults-were-tested disk_faults_were_tested
