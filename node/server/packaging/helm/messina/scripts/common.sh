#!/bin/bash
# Each Job runs this file before its own. templates/_job.tpl sets the variables in capitals.
# Exit code 1 fails the Job, and Kubernetes repeats it after any other failure.
set -euo pipefail
trap 'exit 143' TERM

fail() {
  echo "error: $*" >&2
  exit 1
}

reset_timeout() {
  deadline=$((SECONDS + TIMEOUT_SECONDS))
  last_reason=
}
reset_timeout

# Pauses a polling loop, and logs its reason when that changes.
wait_because() {
  ((SECONDS < deadline)) || fail "gave up after $TIMEOUT_SECONDS s: $1"
  [[ $1 == "$last_reason" ]] || echo "waiting: $1"
  last_reason=$1
  sleep 2
}

authority() {
  if [[ $1 == *:* ]]; then echo "[$1]:$2"; else echo "$1:$2"; fi
}

request() {
  curl --silent --show-error --globoff --noproxy '*' --connect-timeout 3 --max-time 15 "$@"
}

# Takes a pod's address and a path of its metrics port.
probe() {
  request "http://$(authority "$1" 9180)$2"
}

# Takes an API group, a path within the namespace, and arguments for curl. The token rotates, so each call reads it.
kubernetes() {
  echo "Authorization: Bearer $(<"$SERVICE_ACCOUNT/token")" |
    request --fail-with-body --cacert "$SERVICE_ACCOUNT/ca.crt" --header @- "${@:3}" \
      "https://$(authority "$KUBERNETES_SERVICE_HOST" "$KUBERNETES_SERVICE_PORT")/$1/namespaces/$NAMESPACE/$2"
}

# Sets `pods` to a JSON array of the pods that exist, that a StatefulSet asks for, or that the values keep.
read_pods() {
  until pods=$({
    kubernetes apis/apps/v1 statefulsets --get --data-urlencode "labelSelector=$SELECTOR" &&
      kubernetes api/v1 pods --get --data-urlencode "labelSelector=$SELECTOR"
  } | jq --slurp --compact-output '
    INDEX(.[0].items[]? | select(.metadata.deletionTimestamp | not); .metadata.name) as $sets
    | INDEX(.[1].items[]?; .metadata.name) as $pods
    | (env.KEPT_PODS | split(" ")) as $kept
    | [$sets[] | "\(.metadata.name)-\(range(.spec.replicas))"] as $requested
    | $kept + $requested + ($pods | keys) | unique
    | map(
      $pods[.] as $pod
      | $sets[sub("-[0-9]+$"; "")] as $set
      | ($pod.status.containerStatuses // [] | map(select(.name == "messina"))[0]) as $container
      | {
        name: .,
        kept: IN($kept[]),
        requested: IN($requested[]),
        address: $pod.status.podIP,
        uid: $pod.metadata.uid,
        resourceVersion: $pod.metadata.resourceVersion,
        ready: any($pod.status.conditions[]?; .type == "Ready" and .status == "True"),
        running: ($container.state.running != null),
        reason: ($container.state.waiting.reason // $pod.status.phase),
        mayHaveKey: any($pod.spec.containers[]? | .args[]?, .env[]?.name;
          test("^(--|MESSINA_)((backup.)?encryption.key.(file|command)|options.file|config)(=|$)"; "i")),
        restarts: ($container.restartCount // 0),
        state: (
          if $pod == null then "missing"
          elif $pod.metadata.deletionTimestamp then "terminating"
          elif $set == null or $set.status.observedGeneration != $set.metadata.generation then "not yet reconciled"
          elif $pod.metadata.labels["controller-revision-hash"] == $set.status.updateRevision then "updated"
          else "outdated" end
        )
      }
    )'); do
    wait_because "the Kubernetes API does not list the pods"
  done
}

# Prints the names of the pods that meet a jq condition.
pods_where() {
  jq --raw-output "map(select($1).name) | join(\" \")" <<<"$pods"
}

pod_field() {
  jq --raw-output --arg name "$1" --arg field "$2" '.[] | select(.name == $name) | .[$field] // ""' <<<"$pods"
}

# Prints the address of a pod that stays and sees a Raft quorum, or returns 1.
coordinator() {
  local pod address
  for pod in $(pods_where '.kept and .ready and .state != "terminating"'); do
    address=$(pod_field "$pod" address)
    if probe "$address" /metrics | grep --line-regexp 'messina_raft_has_quorum 1' >/dev/null; then
      echo "$address"
      return
    fi
  done
  return 1
}

# Takes a coordinator's address, and prints the pod names of this release's members that meet a jq condition.
members_where() {
  messina nodetool --host "$1" --json status |
    jq --raw-output ".[] | select($2) | .name // empty | select(endswith(env.NODE_SUFFIX)) | rtrimstr(env.NODE_SUFFIX)"
}

# Takes a coordinator's address, and makes the pods of the values the members of this release.
resize() {
  local members member attempts=0
  # A network plugin can take a moment to admit a new pod to the REST port.
  until members=$(members_where "$1" .up); do
    ((++attempts < 5)) || return 1
    sleep 2
  done
  for member in $members; do
    [[ -n $(pod_field "$member" name) ]] ||
      fail "the live node $member$NODE_SUFFIX is no pod of this release. Give each release of a cluster its own datacenter."
  done
  messina nodetool --host "$1" resize --match "*$NODE_SUFFIX" --keep "${KEPT_PODS// /$NODE_SUFFIX,}$NODE_SUFFIX"
}

# Fails if a pod cannot run with the current values.
check_updated_pods() {
  local pod
  for pod in $(pods_where '.kept and .state == "updated" and (
    (.reason == "CrashLoopBackOff" and .restarts >= 2)
    or (.reason | IN("ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull", "CreateContainerConfigError")))'); do
    fail "$pod is in $(pod_field "$pod" reason), so no further pod is restarted. Read its log and events, and then correct the values or roll back."
  done
}

# Takes pod names, and prints why the first is not ready.
why_not_ready() {
  local pod=${1%% *} state
  state=$(pod_field "$pod" state)
  if [[ $state != updated && $state != outdated ]]; then
    echo "$pod is $state"
  elif [[ $(pod_field "$pod" running) ]]; then
    echo "$pod is not ready: $(probe "$(pod_field "$pod" address)" /ready 2>/dev/null |
      jq --raw-output '.problems[0] // (.status | sub("^ok$"; "its next probe is due"))' || echo "it does not answer")"
  else
    echo "$pod is not running: $(pod_field "$pod" reason)"
  fi
}

# Sets `host` to a coordinator's address.
await_coordinator() {
  read_pods
  until host=$(coordinator); do
    check_updated_pods
    wait_because "no ready pod sees a Raft quorum"
    read_pods
  done
}

# Takes the arguments of `schedule set`, or none to leave the schedule as it is.
set_backup_schedule() {
  (($#)) || return 0
  await_coordinator
  messina backup schedule set --host "$host" "$@" || fail "the nodes run, but the backup schedule was not set."
}
