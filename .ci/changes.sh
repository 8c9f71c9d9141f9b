#!/bin/bash
# Sourced by .ci/run: tells whether the files of a check have changed since it last passed.

# The fingerprints that `has_changed` has computed, by check.
declare -A fingerprints

# Prints the commit that a check is compared with if it has never passed here: where this branch left its upstream. On a
# branch that is merged already, as in a new clone, it takes the last day of commits for the change. It prints nothing if
# the history is shorter, and then every check runs.
first_base() {
  local start
  start=$(git merge-base HEAD origin/HEAD 2>/dev/null || git merge-base HEAD '@{upstream}' 2>/dev/null ||
    git merge-base HEAD main 2>/dev/null || git rev-parse HEAD)
  if [[ $start == "$(git rev-parse HEAD)" ]]; then
    git rev-list -1 --first-parent --before="@$(($(git log -1 --format=%ct) - 24 * 3600))" HEAD
  else
    echo "$start"
  fi
}

# track_changes RECORDS: notes the files as they are now, committed or not. RECORDS is the folder that remembers what has
# passed.
track_changes() {
  records=$1 base=$(first_base)
  mkdir -p "$records"
  local index
  index=$(mktemp)
  cp -p "$(git rev-parse --git-path index)" "$index"
  GIT_INDEX_FILE=$index git add --all
  work_tree=$(GIT_INDEX_FILE=$index git write-tree)
  rm "$index"
}

# files TREE PATHSPEC...: prints each file with its hash.
files() {
  git diff-tree -r "$(git hash-object -t tree /dev/null)" "$1" -- "${@:2}"
}

# fingerprint TREE PATHSPEC...
fingerprint() {
  files "$@" | sha256sum
}

# has_changed CHECK PATHSPEC...
has_changed() {
  local pathspec
  for pathspec in "${@:2}"; do
    # A stale path would switch the check off in silence.
    if [[ $pathspec != :!* && -z $(files "$work_tree" "$pathspec") ]]; then
      echo "The check $1 names $pathspec, which matches no file; correct its list in .ci/." >&2
      exit 1
    fi
  done
  fingerprints[$1]=$(fingerprint "$work_tree" "${@:2}")
  if [[ ! -e $records/$1 ]]; then
    # The record keeps the base, so that a check which fails stays due when the base moves on.
    if [[ -n $base ]]; then fingerprint "$base" "${@:2}"; fi >"$records/$1"
  fi
  [[ ${fingerprints[$1]} != "$(<"$records/$1")" ]]
}

# record_pass CHECK...: records that these have passed with the files of the start of the run. It ignores the checks that
# `has_changed` was not asked about, which run every time.
record_pass() {
  local check
  for check; do
    if [[ -v fingerprints[$check] ]]; then echo "${fingerprints[$check]}" >"$records/$check"; fi
  done
}

# Adds to `changed_crates` the packages whose files have changed since their tests last passed.
find_changed_crates() {
  local folders folder other files name
  mapfile -t folders < <(git grep --untracked -l '^version.workspace' -- '*/Cargo.toml' | xargs dirname)
  for folder in "${folders[@]}"; do
    files=("$folder" ':!*.py')
    for other in "${folders[@]}"; do
      if [[ $other == "$folder"/* ]]; then files+=(":!$other"); fi
    done
    name=$(sed -n '/^name = /{s/.*"\(.*\)".*/\1/p;q}' "$folder/Cargo.toml")
    if has_changed "$name" "${files[@]}"; then changed_crates+=("$name"); fi
  done
}
