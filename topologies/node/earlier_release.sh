# Brings the current scripts to a node whose supervisor was started by an earlier release, and still has that release's functions.

# For health.sh: ends the background loops of that supervisor, so that a watcher can take their place.
# False while they still confirm the node or wait for its data, and once it stops.
end_earlier_loops() {
    local server supervisor process loops='' title
    server=$(me INFO server | field process_id)
    supervisor=$(sed -n 's/^PPid:[[:space:]]*//p' "/proc/$server/status")
    [ -n "$supervisor" ] || return 1
    title=$(tr '\000' ' ' < "/proc/$supervisor/cmdline")
    for process in /proc/[0-9]*; do
        [ "$process" != "/proc/$supervisor" ] || continue
        if [ "$(tr '\000' ' ' 2>/dev/null < "$process/cmdline")" = "$title" ]; then # a subshell of the supervisor
            loops="$loops ${process#/proc/}"
        fi
    done
    # Asked after the list was made: a stop that begins later has no process in it.
    if ! is_settled || [ -e "$RUN/watcher" ]; then
        return 1
    fi
    mkdir -p "$RUN" || return 1
    # shellcheck disable=SC2086 # one argument for each process
    kill $loops 2>/dev/null
    echo finished > "$RUN/complete_start"
    remember server held continues
}

is_settled() {
    [ "$(me INFO persistence | field loading)" = 0 ] || return
    case $(me CONFIG GET min-replicas-to-write proc-title-template | tr '\n' ' ') in
        '' | *"min-replicas-to-write $NOBODY_HAS "* | *" $ALONE "*) return 1 ;;
    esac
}

# For health.sh. The tasks that end by themselves carry on. Release 0.5 has one more that does not.
end_earlier_watcher() {
    end_task watcher
    end_task serve_other_site finished
    true > "$RUN/outdated" # see node.env
}

# For node.env, which every supervisor reads again when it is told to stop. That of 0.4 also does so after a crash, in a subshell.
take_over_supervisor() {
    . "$scripts/load.sh"
    mkdir -p "$RUN" && stop_watcher
    # shellcheck disable=SC2034 # that supervisor ends its own loop by this id, which another process may have by now
    if [ -e "$RUN/variables" ]; then
        watcher=''
    fi
    if ! alive; then
        fail_over_after_crash
        exit
    fi
}
