# Shared by the scripts of a node (docs/decisions/node-supervisor.md).
# No password ever becomes an argument: clients read it from their environment.
#
# A function named decide_… reads only its arguments and the settings in capitals, and prints "VERDICT: REASON".
# Its caller acts on ${decision%%: *}, which is the verdict, and logs ${decision#*: }, which is the reason.
# $(…) starts a process. So a function that runs every second or during a failover sets variables instead, which its comment names.
DATA=/data
RUN=/tmp/node # markers of one run: /tmp is empty when a container starts

say() { printf '%s start.sh[%s]: %s\n' "$(date -u +%H:%M:%S)" "$NODE" "$*"; }

# In $(…) or a pipe, `exit` ends only a subshell. So until the server runs, the supervisor is told to exit too.
die() {
    say "$*" >&2
    if [ -n "${starting_shell:-}" ]; then
        kill -USR1 "$starting_shell"
    fi
    exit 78
}

server_binary() {
    if ! command -v redis-server && ! command -v valkey-server; then
        die "the image has neither redis-server nor valkey-server"
    fi
}

client_binary() {
    if ! command -v redis-cli && ! command -v valkey-cli; then
        die "the image has neither redis-cli nor valkey-cli"
    fi
}

# A new volume gets the mode of the image's /data, which is 1777 in Valkey's. With data.folder, all users of the host reach it.
restrict_data_folder() {
    case $(stat -c %A "$DATA") in d????-?---) ;; *) chmod a-t,g-w,o-rwx "$DATA" ;; esac
}

alive() { kill -0 "$server" 2>/dev/null; }

# The process ids of the server and of its forked children.
server_processes() {
    local process program
    for process in /proc/[0-9]*; do
        [ "$process/cwd" -ef "$DATA" ] || continue
        read -r program 2>/dev/null < "$process/comm" || continue
        case $program in redis-server | valkey-server) echo "${process#/proc/}" ;; esac
    done
}

now_ms() {
    local up
    read -r up _ < /proc/uptime # "12.34": seconds and their hundredths
    echo $((${up%.*} * 1000 + 1${up#*.} * 10 - 1000))
}

seconds() { echo $(($(now_ms) / 1000)); }

# await SECONDS CONDITION…: false if the condition does not hold within that time.
await() {
    local limit_ms=$(($1 * 1000)) polls=0
    local until_ms=$(($(now_ms) + limit_ms))
    shift
    until "$@"; do
        [ "$(now_ms)" -lt "$until_ms" ] || return 1
        polls=$((polls + 1))
        if [ "$polls" -le 25 ]; then sleep 0.02; else sleep 0.1; fi
    done
}

# send USER HOST PORT OPTION…: waits 2 s at most. Not with the client's own -t: redis-cli 7.0 does not know it.
# `reply_seconds=1 COMMAND` sets another timeout for all requests of that command, like a variable of the environment.
send() {
    local user="$1" host="$2" port="$3" password=''
    shift 3
    IFS= read -r password < "$shared/$user.password"
    REDISCLI_AUTH=$password VALKEYCLI_AUTH=$password timeout "${reply_seconds:-2}" "$client" --no-auth-warning --user "$user" -h "$host" -p "$port" "$@" 2>/dev/null
}

# ask USER HOST PORT COMMAND…: one command, answer on standard output, empty when nobody answers. PORT is the one for plaintext.
# With a PORT_BASE each node has ports of its own, which follow from its address. A HOST like ADDRESS:TLS_PORT is a published port.
# While TLS is being switched off, some nodes no longer offer it, so plaintext is tried next.
# A command that timed out may have arrived, so it is not sent again. The `timeout` of busybox ends with 143, others with 124.
ask() {
    local user="$1" host="$2" port="$3"
    shift 3
    case $host in
        127.0.0.1) ;;
        *:*)
            port=$((${host#*:} - ${TLS_PORT_OFFSET:-1}))
            host=${host%:*}
            ;;
        *)
            if [ -n "${PORT_BASE:-}" ]; then
                port=$((PORT_BASE + ${host##*.}))
            fi
            ;;
    esac
    if [ -n "${TLS:-}" ]; then
        send "$user" "$host" $((port + ${TLS_PORT_OFFSET:-1})) --tls --cacert "$shared/ca.crt" "$@"
        case $? in
            0 | 124 | 143) return 0 ;;
        esac
        [ "$TLS_MODE" != required ] || return 0
    fi
    send "$user" "$host" "$port" "$@"
    return 0
}
me() { ask admin 127.0.0.1 "$PORT" "$@"; }

# change NODE PORT CHECK COMMAND…: sends the commands to another node if `CHECK NODE` holds. True if it took them without an error.
# CHECK is a function, and may have arguments of its own, as in "is_synced $history $offset".
#
# This script may be frozen at any point, and wake when NODE has become the primary. So the commands travel on a connection that was
# open before the check, and with --pipe the client never opens another one. Every promotion under Sentinel closes that connection.
# Other promotions do not, so a check also expires.
CHECK_MS=2000
change() {
    local target="$1" target_port="$2" check="$3" opened_ms checked_ms
    shift 3
    opened_ms=$(now_ms)
    {
        echo "CLIENT SETNAME change:$NODE:$opened_ms"
        await_connection "$target" "$target_port" "$opened_ms" || return
        checked_ms=$(now_ms)
        if $check "$target" >&2 && is_fresh "$checked_ms"; then
            printf '%s\n' "$@"
        fi
    } | reply_seconds=4 ask admin "$target" "$target_port" --pipe | grep -q "^errors: 0, replies: $(($# + 1))\$"
}

is_fresh() {
    local since_ms="$1"
    [ $(($(now_ms) - since_ms)) -lt "$CHECK_MS" ]
}

# await_connection NODE PORT OPENED_MS: true when that node lists the connection that `change` opened then.
await_connection() {
    local target="$1" target_port="$2" opened_ms="$3"
    while is_fresh "$opened_ms"; do
        case $(ask admin "$target" "$target_port" CLIENT LIST TYPE normal) in
            *" name=change:$NODE:$opened_ms "*) return 0 ;;
            '') return 1 ;;
        esac
    done
    return 1
}

# has_flag FLAGS NAME…: whether a server's list like "master,s_down" has one of these. Any version may add flags to such a list.
has_flag() {
    local list=",$1," flag
    shift
    for flag; do
        case $list in *",$flag,"*) return 0 ;; esac
    done
    return 1
}

# is_among WORD WORDS
is_among() {
    local word="$1" words="$2"
    case " $words " in
        *" $word "*) return 0 ;;
        *) return 1 ;;
    esac
}

count_words() {
    local words="$1"
    # shellcheck disable=SC2086 # one argument for each word
    set -- $words
    echo $#
}

# how_many LINES: counts the lines that are not empty.
how_many() {
    local lines="$1"
    printf '%s\n' "$lines" | grep -c .
}

# remember VARIABLE…: saves variables of the start for a watcher that is started again later. No value may contain a single quote.
remember() {
    local variable
    for variable; do eval "echo \"$variable='\${$variable:-}'\""; done >> "$RUN/variables"
}

# field NAME: the value of "NAME:value" in an INFO text on standard input.
field() {
    local wanted="$1" name value
    tr -d '\r' | while IFS=: read -r name value; do
        if [ "$name" = "$wanted" ]; then
            printf '%s\n' "$value"
            break
        fi
    done
}

# replace FILE TEXT: writes the file completely or not at all, also when the disk is full or the power fails. With half a file the server would
# have neither its role nor its users.
replace() {
    local file="$1" text="$2"
    if ! printf '%s\n' "$text" > "$file.new" || [ ! -s "$file.new" ]; then
        die "cannot write $file: is the disk full?"
    fi
    sync "$file.new" 2>/dev/null || : # a custom image may have a `sync` that takes no file
    mv "$file.new" "$file" || die "cannot write $file: is the disk full?"
}

# whole_lines FILE: without the zeros and the unfinished last line that a crash may leave.
whole_lines() {
    local file="$1"
    { tr -d '\000' < "$file"; echo; } | sed '$d'
}

# in_present_subnet FILE: prints a server's configuration with its addresses moved to the stack's subnet, which `down` and `up` can change.
# The last part of each address stays the same. The address that the server announced shows the former subnet.
in_present_subnet() {
    local file="$1" former
    former=$(sed -nE 's/^(replica-announce-ip|sentinel announce-ip) "?([0-9.]+)\.[0-9]+"?$/\2/p' "$file" | tail -n 1)
    whole_lines "$file" | sed "s/ ${former:-${ADDRESS%.*}}\./ ${ADDRESS%.*}./"
}

certificate_lines() {
    if [ "$TLS_MODE" != off ]; then
        printf 'tls-cert-file %s/tls.pem\ntls-key-file %s/tls.pem\n' "$config" "$config"
    fi
}

# "TARGET:RULE,RULE…" if a migration has banned writes here (topologies/servers/write_ban.py).
saved_write_ban() { sed -n 's/^proc-title-template .* write-ban:\([^ "]*\).*/\1/p' "$DATA/server.conf" 2>/dev/null | tail -n 1; }

write_ban_rules() { saved_write_ban | cut -d : -f 2- | tr ',' ' '; }

# The process title: the stack and node, whether it is closed for a restore (topologies/servers/closed_for_restore.py),
# which hosts the stack has (forgotten.sh), which replication history its files hold completely (start_offset.sh),
# and where its log has left that history (log_position.sh).
identity() {
    local write_ban
    write_ban=$(saved_write_ban)
    printf '%s redis-topologies:%s/%s' '{title} {listen-addr} {server-mode}' "$STACK" "$NODE"
    if [ -s "$DATA/fenced" ]; then
        printf ' closed-for-restore:%s' "$(head -n 1 "$DATA/fenced")"
    fi
    if [ -n "${HOSTS:-}" ]; then
        printf ' hosts:%s' "$HOSTS"
    fi
    if [ -n "$write_ban" ]; then
        printf ' write-ban:%s' "$write_ban"
    fi
    if [ -s "$RUN/log-tail" ]; then
        printf ' log-tail:%s' "$(cat "$RUN/log-tail")"
    fi
    if [ -n "${continues:-}" ]; then
        printf ' continues:%s' "$continues"
    fi
}

client=$(client_binary)
