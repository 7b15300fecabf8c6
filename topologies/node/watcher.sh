# The watcher runs beside the server of a data node, and starts its tasks again when they die. health.sh does the same for the watcher.
#
# A task is a function that may be killed and run again at any point. It has finished when it returns 0.
# $RUN/NAME holds the process id of a task or of the watcher, or `finished`.
TASKS='complete_start allow_promotion_when_synced serve_other_site record_offsets'

# task_state NAME: sets `state` to new, running, dead or finished, and `pid`. It also wakes a process that somebody has stopped.
task_state() {
    read -r pid 2>/dev/null < "$RUN/$1" || pid=new
    case $pid in
        new | finished) state=$pid ;;
        *)
            read -r _ _ state _ 2>/dev/null < "/proc/$pid/stat" || state=Z
            if [ "$state" != Z ] && kill -CONT "$pid" 2>/dev/null; then state=running; else state=dead; fi
            ;;
    esac
}

keep_running() {
    local state pid
    task_state "$1"
    case $state in
        running | finished) return ;;
        dead) # `wait` does not know the tasks of an earlier watcher, so they run once more
            wait "$pid" 2>/dev/null && echo finished > "$RUN/$1" && return
            say "the task $1 has died: starting it again"
            ;;
    esac
    "$1" &
    echo $! > "$RUN/$1"
}

# Through a named pipe, so that the task dies with either of its two processes.
record_offsets() {
    rm -f "$RUN/samples" && mkfifo "$RUN/samples" || return
    sample_replication > "$RUN/samples" 2>/dev/null &
    record_samples < "$RUN/samples" 2>/dev/null
    return 1
}

run_watcher() {
    local task has_modules=''
    ! may_load_modules || has_modules=yes
    while alive; do
        for task in $TASKS; do
            [ "$task,$PEERS" = record_offsets, ] || keep_running "$task"
        done
        sleep 1
        command . "$config/node.env" # a node may get peers
        review_files
        [ -z "$has_modules" ] || review_modules
    done
}

start_watcher() {
    run_watcher < /dev/null &
    echo $! > "$RUN/watcher"
}

# The tasks carry on: a node that stops may still have to be confirmed, and its offset is needed if it is killed meanwhile.
stop_watcher() {
    local state pid
    task_state watcher
    echo finished > "$RUN/watcher"
    [ "$state" != running ] || kill "$pid"
}
