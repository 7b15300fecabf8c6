#!/usr/bin/env bash
# Three Docker hosts on this machine, each an engine in a network namespace of its own. HOSTS_COUNT=5 makes five (at most nine).
#   three_hosts.sh up FOLDER       engines answer at tcp://10.99.0.11:2376 … 13; data below FOLDER, certificates in FOLDER/certs
#   three_hosts.sh down FOLDER     removes containers, engines, namespaces and the bridge
#   three_hosts.sh lose N FOLDER   host N dies at once, with all its containers
#   three_hosts.sh shut_down N FOLDER  its engine stops cleanly, as at a shutdown, and then its link goes down
#   three_hosts.sh restart N FOLDER  it starts again
#   three_hosts.sh serve_ssh FOLDER   each host runs sshd for the user deploy, with the files in FOLDER/ssh, from now on
#   three_hosts.sh drop_ssh N FOLDER  the SSH connections of host N end
# The hosts whose numbers are in DOCKER_28 at `up` run the Docker of other_engine.sh.
# With KEPT_IMAGES=FOLDER, `down` moves the hosts' images there, and the next `up` begins with them.
# With THREE_HOSTS=1 they are at 10.99.1.11 … 13, beside those of somebody else.
# Needs root, dockerd, iptables, iproute2, openssl.
set -euo pipefail
unset SSH_CLIENT_OF_TEST # a drill restarts hosts, and their processes are not its leftovers (ssh_servers.py)
ENVIRONMENT=${THREE_HOSTS:-0}
NET=10.99.$ENVIRONMENT BRIDGE=rt$ENVIRONMENT-hosts
NUMBERS=$(seq "${HOSTS_COUNT:-3}")
# A machine that lost its power needs this long to boot. A swarm gives a host up after 15 to 17 s, and one that is back at that very
# moment can stay down for it (docs/limits.md).
BOOT_SECONDS=20
CRON_SECONDS=20
OTHER_DEBIAN="$(dirname "$0")/other_engine.sh"
address() { echo "$NET.1$1"; }
on() { DOCKER_CERT_PATH="$1/certs" docker --tlsverify -H "tcp://$(address "$2"):2376" "${@:3}"; }

# One certificate serves all engines and their clients.
certify() {
    mkdir -p "$1/certs"
    cd "$1/certs"
    local names
    names="$(for i in $NUMBERS; do echo "IP:$(address "$i")"; done | paste -sd,)"
    local curve=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)
    # The earlier releases that upgrade tests start refuse a CA without keyUsage on Python 3.13 and later.
    openssl req -x509 "${curve[@]}" -days 2 -subj /CN=three-hosts -addext keyUsage=keyCertSign -keyout ca-key.pem -out ca.pem 2>/dev/null
    openssl req "${curve[@]}" -subj /CN=anybody -keyout key.pem -out request.pem 2>/dev/null
    openssl x509 -req -in request.pem -CA ca.pem -CAkey ca-key.pem -CAcreateserial -days 2 -out cert.pem \
        -extfile <(echo "subjectAltName=$names") 2>/dev/null
    cd - >/dev/null
}

# is_running N FOLDER: the pid of a killed engine may belong to another process by now.
is_running() { [ -f "$2/h$1/pid" ] && grep -qsF -- "$2/h$1/pid" "/proc/$(cat "$2/h$1/pid")/cmdline"; }

start() {
    local folder="$2/h$1" debian=()
    mkdir -p "$folder/run"
    [ -f "$folder/daemon.json" ] || cp /etc/docker/daemon.json "$folder/" 2>/dev/null || echo '{}' >"$folder/daemon.json"
    [ ! -f "$folder/is-28" ] || debian=(bash "$OTHER_DEBIAN" within "$2" "$folder/run")
    if is_running "$1" "$2"; then return; fi
    # Remove the pid files, as a reboot would: a reused pid could also be mistaken for containerd.
    rm -f "$folder/pid" "$folder/exec/containerd/containerd.pid"
    # nsenter, not `ip netns exec`, which hides the cgroup mounts.
    setsid nsenter --net="/run/netns/rt$ENVIRONMENT-h$1" "${debian[@]}" \
        dockerd --config-file "$folder/daemon.json" --data-root "$folder/data" --exec-root "$folder/exec" --pidfile "$folder/pid" \
        --tlsverify --tlscacert "$2/certs/ca.pem" --tlscert "$2/certs/cert.pem" --tlskey "$2/certs/key.pem" \
        -H "tcp://$(address "$1"):2376" -H "unix://$folder/run/docker.sock" >>"$folder/log" 2>&1 </dev/null &
    local deadline=$((SECONDS + 90))
    until on "$2" "$1" info >/dev/null 2>&1; do
        [ $SECONDS -lt $deadline ] || { tail "$folder/log"; exit 1; }
        sleep 0.3
    done
    chmod 666 "$folder/run/docker.sock" # the two Debians have different groups
    [ ! -d "$2/ssh" ] || start_ssh "$1" "$2"
}

start_ssh() {
    local run="$2/h$1/run" deadline=$((SECONDS + 30))
    chmod 755 "$run"
    install -d -m 755 "$run/sshd"
    install -m 644 "$2/ssh/authorized_keys" "$run/"
    rm -f "$run/sshd.pid"
    setsid nsenter --net="/run/netns/rt$ENVIRONMENT-h$1" bash "$OTHER_DEBIAN" within "$2" "$run" /usr/sbin/sshd -D -E /run/sshd.log \
        -f "$2/ssh/sshd_config" -h "$2/ssh/host_key" -o AuthorizedKeysFile=/run/authorized_keys >>"$run/sshd.log" 2>&1 </dev/null &
    until [ -f "$run/sshd.pid" ]; do
        [ $SECONDS -lt $deadline ] || { tail "$run/sshd.log"; exit 1; }
        sleep 0.05
    done
}

# kill_ssh N PATTERN: the processes in that host's namespace whose names match.
kill_ssh() {
    local pid
    for pid in $(ip netns pids "rt$ENVIRONMENT-h$1" 2>/dev/null); do
        if grep -qsx "$2" "/proc/$pid/comm"; then kill -KILL "$pid" 2>/dev/null || true; fi
    done
}
drop_ssh() { kill_ssh "$1" sshd-session; }
stop_ssh() { kill_ssh "$1" 'sshd.*'; }

serve_ssh() {
    local i
    bash "$OTHER_DEBIAN" prepare
    for i in $NUMBERS; do
        stop_ssh "$i"
        start_ssh "$i" "$1"
    done
}

# A host with latency has a bridge of its own; see docker_hosts.py.
connect() {
    local space="rt$ENVIRONMENT-h$1" link="rt$ENVIRONMENT-vh$1" bridge="rt$ENVIRONMENT-far$1"
    [ -e "/sys/class/net/$bridge" ] || bridge=$BRIDGE
    ip netns add "$space"
    ip link add "$link" type veth peer name eth0 address "02:00:00:00:02:0$1" netns "$space"
    ip link set "$link" master "$bridge" up
    ip -n "$space" addr add "$(address "$1")/24" dev eth0
    ip -n "$space" link set eth0 up
    ip -n "$space" link set lo up
    ip -n "$space" route add default via "$NET.1"
}

up() {
    mkdir -p "$1"
    ip link add "$BRIDGE" address 02:00:00:00:00:01 type bridge  # fails when somebody else has such hosts on this machine
    touch "$1/is-ours"
    ip addr add "$NET.1/24" dev "$BRIDGE"
    ip link set "$BRIDGE" up
    iptables -I FORWARD -i "$BRIDGE" -o "$BRIDGE" -j ACCEPT
    certify "$1"
    local i
    for i in ${DOCKER_28:-}; do
        bash "$OTHER_DEBIAN" prepare
        install -D /dev/null "$1/h$i/is-28"
    done
    for i in $NUMBERS; do
        [ -z "${KEPT_IMAGES:-}" ] || move_images "$KEPT_IMAGES/h$i" "$1/h$i/data"
        connect "$i"
        start "$i" "$1"
    done
}

move_images() {
    [ -d "$1/image" ] && [ -d "$1/overlay2" ] || return 0
    mkdir -p "$2"
    mv "$1/image" "$1/overlay2" "$2/"
}

# Simulate a power cut: take the host's link down and kill its processes, which are found by their folder.
lose() {
    ip link set "rt$ENVIRONMENT-vh$1" down
    echo $(($(date +%s) + BOOT_SECONDS)) >"$2/h$1/booted"
    stop_ssh "$1"
    is_running "$1" "$2" || return 0
    local pid
    pid="$(cat "$2/h$1/pid")"
    for shim in $(pgrep -f -- "$2/h$1/exec" || true); do pkill -KILL -P "$shim" || true; done
    # shellcheck disable=SC2046 # one argument for each process
    kill -KILL "$pid" $(pgrep -f -- "$2/h$1/exec" || true) 2>/dev/null || true
    while kill -0 "$pid" 2>/dev/null; do sleep 0.1; done
}

shut_down() {
    local pid
    pid="$(cat "$2/h$1/pid")"
    stop_ssh "$1"
    kill -TERM "$pid"
    while kill -0 "$pid" 2>/dev/null; do sleep 0.1; done
    ip link set "rt$ENVIRONMENT-vh$1" down
}

# A host that was lost gets a new namespace. In the old one, the interfaces of its killed containers live on until their
# connections time out, and answer for the addresses of the new ones.
restart() {
    while [ -f "$2/h$1/booted" ] && [ "$(date +%s)" -lt "$(cat "$2/h$1/booted")" ]; do sleep 0.2; done
    if [ -z "$(ip link show "rt$ENVIRONMENT-vh$1" up)" ]; then
        ip link del "rt$ENVIRONMENT-vh$1"
        ip netns del "rt$ENVIRONMENT-h$1"
        connect "$1"
    fi
    start "$1" "$2"
    # As on a real host, the job goes on by itself: it takes minutes to fail where the swarm has removed the host.
    cron "$1" "$2" >>"$2/h$1/log" 2>&1 </dev/null &
    local job=$! deadline=$((SECONDS + CRON_SECONDS))
    while [ $SECONDS -lt $deadline ] && kill -0 "$job" 2>/dev/null; do sleep 0.2; done
}

# Runs the line that the guide puts into each host's crontab.
cron() {
    DOCKER_CERT_PATH="$2/certs" DOCKER_TLS_VERIFY=1 DOCKER_HOST="tcp://$(address "$1"):2376" \
        sh -c "$(sed -n 's/^\* \* \* \* \* docker /docker /p' "$(dirname "$0")/../../docs/guide/hosts.md")"
}

empty_and_stop() {
    local pid
    stop_ssh "$1"
    is_running "$1" "$2" || return 0
    on "$2" "$1" ps -aq | while read -r container; do on "$2" "$1" rm -f "$container" >/dev/null </dev/null; done || true
    pid="$(cat "$2/h$1/pid")"
    kill "$pid" 2>/dev/null || true
    while kill -0 "$pid" 2>/dev/null; do sleep 0.3; done
}

down() {
    [ -f "$1/is-ours" ] || return 0
    local i
    for i in $(seq 9); do
        [ -f "$1/h$i/pid" ] || continue
        empty_and_stop "$i" "$1" &
    done
    wait
    for i in $(seq 9); do
        # A namespace with unfinished connections outlives its name, and its link would be in the way of the next hosts.
        ip link del "rt$ENVIRONMENT-vh$i" 2>/dev/null || true
        ip netns del "rt$ENVIRONMENT-h$i" 2>/dev/null || true
    done
    ip link del "$BRIDGE" 2>/dev/null || true
    iptables -D FORWARD -i "$BRIDGE" -o "$BRIDGE" -j ACCEPT 2>/dev/null || true
    # Engines leave their mounted network namespaces behind.
    awk -v own="$1/" 'index($2, own) == 1 {print $2}' /proc/mounts | sort -r | xargs -r umount
    for i in ${KEPT_IMAGES:+$NUMBERS}; do move_images "$1/h$i/data" "$KEPT_IMAGES/h$i"; done
    rm -rf "$1"
}

"$@"
