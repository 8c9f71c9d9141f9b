#!/bin/bash
# Sourced by .ci/run: installs the tools that it lacks. The scripts that it calls install their own.

cache=${XDG_CACHE_HOME:-$HOME/.cache}/messina
cargo_deny=0.22.3
export PATH=$cache/cargo-deny-$cargo_deny/bin:${CARGO_HOME:-$HOME/.cargo}/bin:$PATH

has() {
  local program
  for program; do command -v "$program" >/dev/null || return 1; done
}

system_packages() {
  local sudo=()
  [[ $(id -u) == 0 ]] || sudo=(sudo -n)
  "${sudo[@]}" apt-get update -qq
  "${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq "$@"
}

# needs NAME VERSION COMMAND...: fails unless the command prints that version or a later one. Distributions have older ones.
needs() {
  local found
  found=$("${@:3}" 2>/dev/null | grep -Eo '[0-9]+(\.[0-9]+)+' | sed -n 1p) || true
  if ! printf '%s\n' "$2" "$found" | sort --version-sort --check=quiet; then
    echo "$1 $2 or later is needed, but PATH has ${found:-none}." >&2
    return 1
  fi
}

install_basic_tools() {
  has git || system_packages git
  has cc || system_packages gcc libc6-dev
  has openssl || system_packages openssl
  has shellcheck || system_packages shellcheck
  needs Python "$(<.python-version)" python3 --version
  python3 -c 'import ensurepip' &>/dev/null || system_packages python3-venv
  if ! has cargo; then
    has curl || system_packages curl ca-certificates
    curl --proto '=https' --tlsv1.2 -fsS https://sh.rustup.rs | sh -s -- -y --profile minimal
  fi
  { cargo clippy --version && cargo fmt --version; } &>/dev/null || rustup component add clippy rustfmt
  rustc --version
}

install_all_tools() {
  install_basic_tools
  needs GCC 16 gcc -dumpfullversion
  needs Node.js 26 node --version
  needs Go 1.27 go version
  needs JDK 25 javac --version
  needs Maven 3.10 mvn --version
  has c++ || system_packages g++
  has curl || system_packages curl ca-certificates
  has jq || system_packages jq
  has mkfs.ext4 || system_packages e2fsprogs
  has dpkg-shlibdeps xz systemd-sysusers || system_packages dpkg-dev xz-utils systemd-standalone-sysusers
  if [[ $(cargo-deny --version 2>/dev/null) != "cargo-deny $cargo_deny" ]]; then
    # The package takes seconds to install, and the crate minutes to build.
    { has micromamba && micromamba create -q -y -p "$cache/cargo-deny-$cargo_deny" -c conda-forge "cargo-deny=$cargo_deny"; } ||
      cargo install --locked --debug --root "$cache/cargo-deny-$cargo_deny" "cargo-deny@$cargo_deny"
  fi
}
