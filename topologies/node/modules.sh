# The modules of a data node: those of MODULES, which are separated by commas, and those that were loaded by hand.
# A server does not start on data of a module that it lacks, so a node keeps what MODULE LOAD has given it.
BY_HAND=$DATA/modules-loaded-by-hand

declared_modules() { printf '%s\n' "${MODULES:-}" | tr ',' '\n'; }

is_declared() {
    local path="$1"
    declared_modules | cut -d ' ' -f 1 | grep -qxF "$path"
}

# What the server's command line needs. During an upgrade, a container with the former image may lack a declared module.
module_arguments() {
    local path arguments
    { declared_modules; modules_by_hand; } | while read -r path arguments; do
        # So that DUMP, and with it every move of slots, keeps compaction rules (topologies/spec/modules/known.py).
        case $path in *timeseries.so) arguments="$arguments DEUBG_FORCE_RULE_DUMP enable" ;; esac
        if [ -f "$path" ]; then
            echo "--loadmodule $path $arguments"
        elif [ -n "$path" ]; then
            say "there is no module $path" >&2
        fi
    done
}

modules_by_hand() {
    local path arguments
    [ -s "$BY_HAND" ] || return 0
    while read -r path arguments; do
        if is_declared "$path"; then
            continue
        fi
        say "$path was loaded by hand, on this node alone; name it in engine.modules" >&2
        echo "$path $arguments"
    done < "$BY_HAND"
}

may_load_modules() { [ -s "$BY_HAND" ] || grep -qE '^enable-module-command (yes|local)' "$shared/declared.conf"; }

# CONFIG REWRITE writes a line for each module. Not before the server answers: the list would be empty.
note_modules() {
    local path arguments
    [ "$(me CONFIG REWRITE)" = OK ] || return 1
    sed -n 's/^loadmodule //p' "$DATA/server.conf" | while read -r path arguments; do
        grep '^modules=' "$DATA/identity" | grep -qF "$path" || echo "$path $arguments"
    done > "$BY_HAND.new" && mv "$BY_HAND.new" "$BY_HAND"
}

# One step of the watcher. It remembers the last list in `noted_modules`.
review_modules() {
    local loaded
    loaded=$(me INFO modules)
    if [ "$loaded" != "${noted_modules:-}" ] && note_modules; then
        noted_modules=$loaded
    fi
}
