#!/usr/bin/env bash
# A long run that requires root. Emulates the Dockerfile, the Compose file and the Helm chart's Raft group without a container engine.
# The steps of the Dockerfile fill a directory; this machine's /usr and Node.js stand in for the base image. Each container has that directory
# as its read-only root, user 1000, no capabilities, and its own processes and address. A hosts file stands in for the DNS of Kubernetes.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
tools=${SKEIN_REFERENCES:-${XDG_CACHE_HOME:-$HOME/.cache}/skein-references}/deploy-tools/bin
dockerfile=deploy/docker/Dockerfile

build_image() {
  local words target
  mkdir -p "$work/build" "$image"/{usr,local/bin,etc/skein,opt/skein,proc,sys,dev,tmp,run/secrets}
  sed -n 's/^!//p' .dockerignore | xargs cp -r --parents -t "$work/build"
  (cd "$work/build" && sh -ec "$(sed -n '/^RUN npm/s/^RUN //p' "$OLDPWD/$dockerfile")")
  while read -ra words; do
    target=$image${words[-1]}
    cp -r "${words[@]:0:${#words[@]}-1}" "$target"
  done < <(sed -n '/^COPY \. /d; s/^COPY \(--from=build \)\?//p' $dockerfile | sed "s|/build/|$work&|g")
  cp "$(node -p process.execPath)" "$image/local/bin/node"
  cp -P /bin /sbin /lib /lib64 "$image" 2>/dev/null || true
  touch "$image/etc/hosts"
  sh -ec "$(sed -n '/^RUN ln/s/^RUN //p' $dockerfile | sed "s| /usr/local| $image/local|; s| /data| $image/data|")"
}

# Runs a command in the container NAME, as PID 1 of its own PID namespace.
contained() { # contained NAME COMMAND...
  # shellcheck disable=SC2016
  exec nsenter --net="/run/netns/$1" unshare --mount --pid --fork --kill-child sh -ec '
    image=$1 own=$2; shift 2
    mount -o bind,ro "$image" "$image"; cd "$image"
    mount -o bind,ro /usr usr; mount -o bind,ro local usr/local; mount -o bind,ro ../hosts etc/hosts
    mount -t proc proc proc; mount --rbind /dev dev; mount --rbind /sys sys; mount -t tmpfs tmp tmp
    mount -o bind,ro ../secrets run/secrets; mount --bind "$own/data" data
    [ ! -d "$own/config" ] || mount -o bind,ro "$own/config" etc/skein
    exec chroot . setpriv --reuid 1000 --regid 1000 --clear-groups --no-new-privs --bounding-set -all \
      env -i -C /data PATH=/usr/local/bin:/usr/bin HOME=/home/node SKEIN_AUTH_FILE=/run/secrets/password "$@"' \
    sh "$image" "$work/$1" "${@:2}"
}
inside() { (contained "$@"); }

declare -A addresses pids
last_address=1
# The TLS options for clients. Empty until the group uses TLS.
tls=()

# A container gets a new address at each start, and its name resolves only while it runs.
start() { # start NAME COMMAND...
  addresses[$1]=192.0.2.$((++last_address))
  [[ -d $work/$1/data ]] || install -d -o 1000 -g 1000 -m 700 "$work/$1/data"
  ip netns add "$1"
  ip link add "port$last_address" up master hub type veth peer name wire netns "$1"
  printf 'address add %s/24 dev wire\nlink set wire up\nlink set lo up\n' "${addresses[$1]}" | ip -n "$1" -batch -
  contained "$@" >>"$work/$1.log" 2>&1 &
  pids[$1]=$!
  publish_names
}

stop() { # stop SIGNAL NAME...
  local name
  for name in "${@:2}"; do kill "-$1" "$(pgrep -P "${pids[$name]}")"; done
  for name in "${@:2}"; do
    wait "${pids[$name]}" || [[ $1 == KILL ]] || fail "$name has not ended cleanly"
    ip netns delete "$name"
    unset "addresses[$name]"
  done
  publish_names
}

publish_names() {
  local name
  for name in "${!addresses[@]}"; do echo "${addresses[$name]} $name.skein-pods.default.svc"; done >"$work/hosts"
}

fail() { tail -n 30 "$work"/*.log; echo "failed: $*"; exit 1; }
wait_until() {
  local deadline=$((SECONDS + 120))
  until "$@"; do ((SECONDS < deadline)) || fail "$@"; sleep 0.3; done
}
prints() { local text; text=$("${@:2}" 2>&1) || true; [[ $text == *"$1"* ]]; } # prints TEXT COMMAND...
expect() { prints "$@" || fail "$@"; }
words_of() { sed -n "s/.*$1 *\[\(.*\)\]$/\1/p" | tr -d '",'; }
# Clients and probes come from outside the container.
client() { REDISCLI_AUTH=$(<"$work/secrets/password") timeout 30 redis-cli "${tls[@]}" -h "${addresses[$1]}" "${@:2}"; }

run_compose() {
  local command check
  read -ra command <<<"$(words_of ENTRYPOINT <$dockerfile) $(words_of command: <deploy/docker/compose.yaml)"
  read -ra check < <(words_of CMD <$dockerfile)
  echo 'The image with the arguments of the Compose file'
  start compose "${command[@]}"
  wait_until prints OK client compose set kept yes
  inside compose "${check[@]}"
  expect PONG inside compose skein cli ping
  expect NOAUTH redis-cli -h "${addresses[compose]}" get kept
  expect 200 curl -so /dev/null --noproxy '*' -w '%{http_code}' "http://${addresses[compose]}:8079/dashboard/"
  stop TERM compose
  echo 'Without a password it keeps the data, and refuses clients from outside'
  start compose "${command[@]:0:2}"
  wait_until prints yes nsenter --net=/run/netns/compose redis-cli get kept
  expect DENIED redis-cli -h "${addresses[compose]}" get kept
  stop TERM compose
}

start_pods() {
  local name
  for name; do
    mkdir -p "$work/$name/config"
    sed -n '/skein.conf: |/,/^---/s/^    //p' <<<"$objects" >"$work/$name/config/skein.conf"
    # shellcheck disable=SC2046
    start "$name" $(words_of command: <<<"$objects")
  done
}

probe() { # probe KIND NAME
  local path port scheme
  path=$(sed -n "/$1Probe:/{n;s/.*path: \(.*\), port: http.*/\1/p}" <<<"$objects")
  port=$(sed -n 's/.*name: http, containerPort: \([0-9]*\).*/\1/p' <<<"$objects")
  scheme=$(sed -n "/$1Probe:/{n;s/.*scheme: \([A-Z]*\).*/\1/p}" <<<"$objects")
  # Kubernetes does not check the certificate either.
  curl -s --insecure --noproxy '*' --max-time 5 -w 'status %{http_code}' "${scheme,,}://${addresses[$2]}:$port$path"
}

# Waits for readiness, which is all that Kubernetes waits for. Then each member must serve the value.
expect_group() { # expect_group VALUE
  local name
  for name in "${pods[@]}"; do wait_until prints 'status 200' probe readiness "$name"; done
  for name in "${pods[@]}"; do wait_until prints "$1" client "$name" get kept; done
  wait_until prints raft_voters:3 client skein-0 info raft
}

run_chart() {
  local name
  objects=$("$tools/helm" template skein deploy/helm/skein --set image.repository=image,passwordSecret=skein,raft.enabled=true)
  pods=(skein-0 skein-1 skein-2)
  expect 'replicas: 3' echo "$objects"
  echo "The chart's group: the first pod is alive but not ready while the others have no address"
  start_pods skein-0
  wait_until prints 'status 200' probe startup skein-0
  expect raft-no-group probe readiness skein-0
  start_pods skein-1 skein-2
  expect_group ''
  wait_until prints OK inside skein-1 skein cli set kept first
  echo 'A rolling restart'
  for name in skein-2 skein-1 skein-0; do
    stop TERM $name
    start_pods $name
    wait_until prints 'status 200' probe readiness $name
  done
  expect_group first
  echo 'Without a majority a pod is alive but not ready; then all return with new addresses'
  stop KILL skein-1 skein-2
  wait_until prints raft-no-majority probe readiness skein-0
  expect 'status 200' probe liveness skein-0
  stop KILL skein-0
  start_pods "${pods[@]}"
  expect_group first
  echo 'The first pod loses its volume'
  stop KILL skein-0
  rm -r "$work/skein-0/data"
  start_pods skein-0
  expect_group first
  echo 'A new group from a backup'
  expect OK client skein-1 save
  mv "$work/skein-1/data/dump.rdb" "$work"
  wait_until prints OK client skein-1 set kept second
  stop TERM "${pods[@]}"
  rm -r "$work"/skein-?/data
  start_pods skein-0
  wait_until prints 'status 200' probe startup skein-0
  stop TERM skein-0
  cp -p "$work/dump.rdb" "$work/skein-0/data"
  start_pods "${pods[@]}"
  expect_group first
  stop TERM "${pods[@]}"
}

run_chart_with_tls() {
  local secrets=$work/secrets
  echo 'A group with TLS, whose clients need a certificate; its first pod loses its volume'
  objects=$("$tools/helm" template skein deploy/helm/skein \
    --set image.repository=image,passwordSecret=skein,raft.enabled=true,tls.secret=tls,tls.authClients=true)
  openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=skein -keyout "$secrets/tls.key" -out "$secrets/tls.crt" 2>/dev/null
  cp "$secrets/tls.crt" "$secrets/ca.crt"
  chmod 644 "$secrets/tls.key"
  tls=(--tls --cacert "$secrets/ca.crt" --cert "$secrets/tls.crt" --key "$secrets/tls.key")
  rm -rf "$work"/skein-?/data
  start_pods "${pods[@]}"
  expect_group ''
  wait_until prints OK inside skein-1 skein cli "${tls[@]//$secrets//run/secrets}" --insecure set kept secure
  ! prints NOAUTH timeout 10 redis-cli -h "${addresses[skein-1]}" ping || fail 'a client without TLS has got an answer'
  stop KILL skein-0
  rm -r "$work/skein-0/data"
  start_pods skein-0
  expect_group secure
  stop TERM "${pods[@]}"
}

if [[ $# == 0 ]]; then
  umask 022
  work=$(mktemp -d)
  image=$work/image
  trap 'rm -rf --one-file-system "$work"' EXIT
  build_image
  # Destroying these namespaces terminates all containers, and removes their mounts and network links.
  unshare --net --mount --pid --fork --kill-child --mount-proc bash test/deploy/run-containers.sh "$work"
else
  work=$1
  image=$work/image
  mount -t tmpfs run /run
  ip link add hub address 02:00:00:00:00:01 up type bridge
  ip address add 192.0.2.1/24 dev hub
  mkdir -p "$work/secrets"
  touch "$work/hosts"
  openssl rand -hex 32 >"$work/secrets/password"
  run_compose
  run_chart
  run_chart_with_tls
  echo 'All has passed.'
fi
