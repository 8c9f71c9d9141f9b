#!/bin/bash
# Refuses an upgrade or a rollback whose pods could not start, and decommissions the nodes that it is about to remove.
# The arguments are those of a node.
# shellcheck source-path=SCRIPTDIR
source "${BASH_SOURCE%/*}/common.sh"

# Takes the arguments of a node.
check_options() {
  local limit output
  # Other options are compared with `memory`, whose default would be a quarter of this Job's limit and not of the node's.
  # The variable would override an options file.
  if [[ ! ${MESSINA_MEMORY:-}${MESSINA_OPTIONS_FILE:-}${MESSINA_CONFIG:-} && $* != *--@(options?file|config)* ]] &&
    limit=$(numfmt --from=auto "$NODE_MEMORY_LIMIT" 2>/dev/null); then
    local -x MESSINA_MEMORY=$((limit >> 22 > 64 ? limit >> 22 : 64))MB
  fi
  if [[ $(messina --help) == *--check-options* ]]; then
    # These two warnings would be about the Job's limits.
    messina --check-options "$@" 2>&1 | sed -E '/^warning: (memory|smp) is .* available/d'
    return
  fi
  # Release 0.5 lacks the flag. This command loads the options as a start does, and only then misses the data directory.
  output=$(messina local tablets system.local -- "$@" 2>&1) || true
  if [[ $output != "there is no data directory "* ]]; then
    echo "$output"
    return 1
  fi
  echo "The image lacks --check-options, but loads the options. What it checks later in a start, such as LDAP, was not checked."
}

# Takes a pod's address, and prints the response and then its status code. The nodetool of 0.5 lacks this request.
# The certificate cannot name the address, so this verifies nothing and sends no secret, as with the metrics port.
upgrade_status() {
  request --insecure --write-out '\n%{http_code}' "https://$(authority "$1" 10000)/messina/upgrade" 2>/dev/null || true
}

# Fails if a node says that it cannot go back to the image's release. Takes the output of `messina --version`.
check_downgrade() {
  local pod response verdict unsure=
  : "${retry_until:=$((SECONDS + 10))}"
  for pod in $(pods_where '.running and .address'); do
    response=$(upgrade_status "$(pod_field "$pod" address)")
    # Release 0.5 lacks the route, and is no later than any image of this chart.
    [[ ${response##*$'\n'} != 404 ]] || continue
    verdict=$(jq --raw-output --arg image "$1" '
      def release: [scan("[0-9]+") | tonumber][:2];
      if (.version | release) <= ($image | release) then
        if any(.nodes[]; .stage == "later_release") then "ask another" else "no downgrade" end
      elif (.previous_release | release) > ($image | release) then "too old"
      else .downgrade end' <<<"${response%$'\n'*}" 2>/dev/null) || true
    case $verdict in
      "no downgrade") return 0 ;;
      possible) echo "The upgrade is not finalized, so the nodes can go back to $1." && return 0 ;;
      impossible) fail "the upgrade is finalized, so $1 would refuse the nodes' data, and nothing was changed. Keep the newer image." ;;
      "too old") fail "$1 is more than one release behind $pod, so nothing was changed. Keep the newer image." ;;
      *) unsure+=" $pod" ;;
    esac
  done
  # A network plugin can take a moment to admit this pod to the REST port.
  if [[ $unsure ]] && ((SECONDS < retry_until)); then
    sleep 2
    check_downgrade "$1"
    return
  fi
  # This upgrade may be the one that repairs the cluster. The restart Job stops at the first pod that refuses its data.
  [[ -z $unsure ]] || echo "Whether the nodes' data suits $1 was not checked, because these pods could not tell:$unsure."
}

# Takes a coordinator's address, and the arguments of a node. It cannot see a key in an options file.
check_keys() {
  local host=$1 pod location options
  # A variable counts like the flag of its option.
  options=" ${*:2} $(compgen -e | sed -n 's/^MESSINA_\(.*\)/--\1=/p' | tr 'A-Z_\n' 'a-z- ')"
  if [[ $options != *" --"@(encryption-key-@(file|command)|options-file|config)=* ]]; then
    for pod in $(pods_where '.kept and .ready and .mayHaveKey'); do
      if messina nodetool --host "$(pod_field "$pod" address)" --json encryptionstatus | jq --exit-status .enabled >/dev/null; then
        fail "$pod has encrypted its data, and would not start without a key, so nothing was changed. Keep options.encryption_key_file."
      fi
    done
  fi
  # Nodes without a key have written in the clear.
  if [[ $BACKUP_LOCATION && $options == *" --"?(backup-)encryption-key-@(file|command)=* && -z $(pods_where .mayHaveKey) ]]; then
    location=$(messina backup schedule show --host "$host" | sed -n 's/^Location  *//p') ||
      fail "cannot read the backup schedule, so nothing was changed."
    [[ ${location%/} != "${BACKUP_LOCATION%/}" ]] ||
      fail "$location has backups in the clear, where nodes with a key do not write, so nothing was changed. Change backup.location too."
  fi
}

version=$(messina --version) || fail "the image does not run, so nothing was changed."
check_options "$@" || fail "$version refuses these options, so nothing was changed."

read_pods
check_downgrade "$version"
surplus=$(pods_where '(.kept | not) and (.requested or .state != "terminating")')
if host=$(coordinator); then
  check_keys "$host" "$@"
  resize "$host" || fail "no pod was removed. Repeat the upgrade when the cause has ended, or with the former racks."
elif [[ $surplus ]]; then
  fail "cannot decommission $surplus, because no pod that stays is ready and sees a Raft quorum. Keep them in racks for now."
else
  # This upgrade may be the one that repairs the cluster.
  echo "No ready pod sees a Raft quorum. The upgrade goes on, because it removes no pod."
fi
