# A server runs one child at a time, and may rewrite a large log as soon as it has loaded it. The full sync of its replicas would wait
# for that, and so would all writes that need a replica. A replica's own rewrite would only slow down the sync that replaces its log.
# So such a server starts with rewrites turned off. No log can grow meanwhile.
REWRITE_SIZE=auto-aof-rewrite-min-size
NO_REWRITE="$REWRITE_SIZE 1000000gb"
LARGE_LOG_BYTES=67108864

would_rewrite_before_sync() {
    grep -q '^min-replicas-to-write [1-9]' "$shared/declared.conf" && [ "$(log_bytes "$DATA")" -ge "$LARGE_LOG_BYTES" ]
}

awaits_sync() {
    case $(me INFO replication) in
        *role:master*min_slaves_good_slaves:0*) return 0 ;;
        *master_link_status:down*) return 0 ;;
        *role:*) return 1 ;;
        *) alive ;; # it does not answer yet
    esac
}

# A task beside the server (watcher.sh).
allow_rewrites() {
    local declared
    grep -qsx "$NO_REWRITE" "$DATA/server.conf" || return 0
    while awaits_sync; do
        sleep 0.5
    done
    declared=$(declared_value "$REWRITE_SIZE")
    [ "$(me CONFIG SET "$REWRITE_SIZE" "${declared:-64mb}")" = OK ]
}
