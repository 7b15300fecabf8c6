# The watcher runs beside the server of a data node, and starts its tasks again when they die. health.sh does the same for the watcher.
#
# A task is a function that may be killed and run again at any point. It has finished when it returns 0. A job is the same, but runs
# whenever there is a reason. $RUN/NAME holds the process id of a task, a job or the watcher, or `finished`.
# shellcheck disable=SC2034 # sampler.sh and health.sh read the variables
TASKS='complete_start allow_rewrites allow_promotion_when_synced record_offsets'

# read_task NAME: sets `task_state` to new, running, dead or finished, and `task_pid`. It also wakes a process that somebody has stopped.
read_task() {
    local name="$1" process_state
    read -r task_pid 2>/dev/null < "$RUN/$name" || task_pid=new
    if [ "$task_pid" = new ] || [ "$task_pid" = finished ]; then
        task_state=$task_pid
    elif ! read -r _ _ process_state _ 2>/dev/null < "/proc/$task_pid/stat"; then
        task_state=dead
    elif [ "$process_state" != Z ] && kill -CONT "$task_pid" 2>/dev/null; then
        task_state=running
    else
        task_state=dead
    fi
}

keep_running() {
    local task="$1"
    read_task "$task"
    case $task_state in
        running | finished) return 0 ;;
        dead)
            if wait "$task_pid" 2>/dev/null; then # `wait` does not know the tasks of an earlier watcher, so they run once more
                echo finished > "$RUN/$task" && return 0
            fi
            say "the task $task has died: starting it again"
            ;;
    esac
    "$task" &
    echo $! > "$RUN/$task"
}

# run_job FUNCTION [ARGUMENT…]: in the background, unless it runs already with the same first argument, or the node is stopping.
run_job() {
    local job="$1${2:-}"
    read_task "$job"
    case $task_state in
        running) return 0 ;;
        dead) wait "$task_pid" 2>/dev/null ;;
    esac
    if has_finished watcher; then
        return 0
    fi
    "$@" < /dev/null &
    echo $! > "$RUN/$job"
}

has_finished() {
    local name="$1" pid
    read -r pid 2>/dev/null < "$RUN/$name" && [ "$pid" = finished ]
}

# end_task NAME [STATE]: afterwards it counts as `new`, or has that state.
end_task() {
    local name="$1" next_state="${2:-new}"
    read_task "$name"
    echo "$next_state" > "$RUN/$name"
    if [ "$task_state" = running ]; then
        kill "$task_pid"
    fi
}

# Between its rounds it waits for the sampler, which either wakes it or dies. That must be its own child.
# The sampler sends its signals to `watcher_pid`.
run_watcher() {
    local task has_modules='' watcher_pid sampler_pid is_woken
    read -r watcher_pid _ < /proc/self/stat
    trap 'is_woken=yes' WINCH
    trap 'is_woken=yes has_news=yes' URG
    if may_load_modules; then
        has_modules=yes
    fi
    end_task record_offsets
    for task in $TASKS; do
        keep_running "$task"
    done
    while alive; do
        read -r sampler_pid < "$RUN/record_offsets"
        is_woken=''
        wait "$sampler_pid" 2>/dev/null
        if [ -z "$is_woken" ]; then # the sampler has died
            sleep 1
        fi
        command . "$config/node.env" # a node may get peers
        for task in $TASKS; do
            if [ "$task" != record_offsets ] || [ -z "$is_woken" ]; then # a sampler that has just signalled is alive
                keep_running "$task"
            fi
        done
        review_switchover
        review_files
        review_hosts
        review_relayed_events
        resume_standby_jobs
        if [ -n "$has_modules" ]; then
            review_modules
        fi
    done
}

# What tells the scripts of one release from those of another.
scripts_checksum() { md5sum "$scripts"/*.sh; }

start_watcher() {
    watched_with=$(scripts_checksum)
    remember watched_with
    run_watcher < /dev/null &
    echo $! > "$RUN/watcher"
}

# The tasks carry on: a node that stops may still have to be confirmed, and its offset is needed if it is killed meanwhile.
stop_watcher() { end_task watcher finished; }
