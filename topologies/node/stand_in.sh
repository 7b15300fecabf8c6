# Plain replication has no failover. So a primary whose files are older than a replica (newer_copy.sh) promotes that replica as its
# stand-in, starts as its replica, and takes the role back. Applications know the primary by its address.

# promote_stand_in SUCCESSOR VIEWS: false if there is a primary already, or the promotion fails.
promote_stand_in() {
    local successor="$1" views="$2" peer
    if has_copy "$views" primary; then
        return 1
    fi
    # The others are repointed first, so that a start which is interrupted finds the same successor again.
    for peer in $PEERS; do
        if [ "$peer" != "$successor" ]; then
            repoint "$peer" "$successor" follows_me
        fi
    done
    promote "$successor" follows_me
}

# has_copied STAND_IN: true when this node has that copy on its disk, or has stopped following it.
has_copied() {
    local source="$1"
    case $(me INFO persistence replication | tr -d '\r' | tr '\n' ' ') in
        '') return 1 ;;
        *aof_rewrite_in_progress:1* | *aof_rewrite_scheduled:1*) return 1 ;;
        *"master_host:$source "*master_link_status:down*) return 1 ;;
    esac
}

# adopt_claims STAND_IN: a restarted stand-in vouches for the files that it has loaded (start_offset.sh). This node has that data in
# place of its own now, and the other replicas judge their replaced files by what its title says.
adopt_claims() {
    local source="$1" title
    [ "$(ask admin "$source" "$PORT" INFO stats | field total_net_repl_input_bytes)" = 0 ] || return 0
    title=$(ask admin "$source" "$PORT" CONFIG GET proc-title-template)
    # shellcheck disable=SC2034 # `identity` reads it
    continues=$(printf '%s\n' "$title" | sed -n 's/.* continues:\([^ ]*\).*/\1/p')
    remember continues
    printf '%s\n' "$title" | sed -n 's/.* log-tail:\([^ ]*\).*/\1/p' > "$LOG_TAIL"
    set_title
}

# ask_for_role STAND_IN: true when this node is primary afterwards. FAILOVER pauses writes until this node has all of them.
ask_for_role() {
    local source="$1"
    if is_primary 127.0.0.1; then
        return 0
    fi
    change "$source" "$PORT" is_primary "FAILOVER TO $ADDRESS $LINK_PORT TIMEOUT 2000" || return 1
    await 2 is_primary 127.0.0.1
}

# is_followed_by PRIMARY NODE
is_followed_by() {
    local primary="$1" node="$2"
    [ "$(ask admin "$node" "$PORT" ROLE | sed -n 2p)" = "$primary" ]
}

# take_role_back STAND_IN: false only if the server ends meanwhile.
take_role_back() {
    local source="$1" peer
    until has_copied "$source"; do
        alive || return 1
        sleep 0.1
    done
    adopt_claims "$source"
    if ! await "$PEERS_SECONDS" ask_for_role "$source"; then
        say "$source stays primary; \`redis-topologies up --stack $STACK\` brings the role back"
        return 0
    fi
    me CONFIG REWRITE >/dev/null
    change "$source" "$PORT" follows_me 'CONFIG REWRITE'
    for peer in $PEERS; do
        repoint "$peer" "$ADDRESS" "is_followed_by $source"
    done
    say "has copied the newer data of $source, and is primary again"
}
