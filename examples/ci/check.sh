#!/usr/bin/env bash
# What a change does to the Redis topologies of a Pulumi program: brings up the stacks of the target branch, previews the change,
# makes it, verifies the result and breaks it. Everything is removed at the end, or by the next job if this one is killed.
#
# usage: check.sh PROJECT BASE [DRILL ...]
#   PROJECT   folder of the Pulumi program, for example infrastructure; its configuration, if it needs any, is Pulumi.ci.yaml
#   BASE      the target branch, for example origin/main
#   DRILL     for example crash-primary; `redis-topologies drill list` shows all. If the program has several stacks: cache/crash-primary
#
# Writes reports/comment.md for the pull request, and a folder with junit.xml in reports/ for each stack and each drill.
# Exits with 65 if the change is refused, and with 10 if a check or a drill fails. Any other code is a failure of the job.
set -euo pipefail
project="$1" base="$2" reports="$PWD/reports"

if [ -z "${REDIS_SANDBOX_FOLDER:-}" ]; then
    mkdir -p "$reports"
    printf '### Redis topology: the job has failed\n\nThis says nothing about the change. See the log of the job.\n' >"$reports/comment.md"
    exec redis-topologies run empty -- bash "$0" "$@"
fi
shift 2

stack="ci${REDIS_SANDBOX: -6}" # jobs that share a Docker engine never have the same names
work="$REDIS_SANDBOX_FOLDER"
before="$work/before/$project" after="$work/after/$project"
export REDIS_TOPOLOGIES_PROJECT="$after" REDIS_TOPOLOGIES_PULUMI_STACK="$stack"
export PULUMI_SKIP_UPDATE_CHECK=true PULUMI_HIDE_NOTIFICATIONS=true

pulumi_in() { (cd "$1" && pulumi "${@:2}" --stack "$stack" --non-interactive --color never); }

# The sandbox removes the topologies. This is for the other resources of the program.
# shellcheck disable=SC2317,SC2329 # the trap calls it
clean_up() {
    redis-topologies down --data delete --skip-preview >"$work/down.log" 2>&1 || cat "$work/down.log"
    rm -rf "$work/before" "$work/after"
    git worktree prune
}
trap clean_up EXIT

# check_out NAME COMMIT: a commit in a folder of its own, with the packages that are installed for the change.
check_out() {
    local folder="$work/$1/$project"
    git worktree add --quiet --detach "$work/$1" "$2"
    if [ -d "$project/.venv" ] && [ -d "$folder" ]; then
        ln -sfn "$(realpath "$project/.venv")" "$folder/.venv"
    fi
    if [ -f "$folder/Pulumi.ci.yaml" ]; then
        cp "$folder/Pulumi.ci.yaml" "$folder/Pulumi.$stack.yaml"
    fi
}

# comment TITLE: the preview as the text for the pull request. It begins with the fields that change.
comment() {
    local changed_field='~ .* => .* \(stack .*\)$'
    {
        printf '### Redis topology: %s\n\n```\n' "$1"
        sed -En "s/^ *($changed_field)/\1/p" "$work/preview"
        # Pulumi's own progress is left out: what counts is what the program says, and the number of resources.
        awk '/^Diagnostics:/ {shown = 1; next} /^Outputs:/ {shown = 0} /^Resources:/ {shown = 1} shown && NF' "$work/preview" |
            sed -E "/$changed_field|pulumi:pulumi:Stack |unhandled error occurred|this was a dry run/d"
        printf '```\n'
    } | tee "$reports/comment.md"
}

deployed_stacks() {
    { redis-topologies ls --json || true; } | python3 -c 'import json, sys
print(*(row["stack"] for row in json.load(sys.stdin) if row["source"] and row["nodes"]))'
}

check_out before "$(git merge-base HEAD "$base")"
check_out after HEAD
if [ -f "$before/Pulumi.yaml" ]; then
    pulumi_in "$before" stack init
    pulumi_in "$before" up --yes --skip-preview --suppress-outputs || exit 30
    # The state has secrets, so both need the same key.
    { grep '^encryptionsalt:' "$before/Pulumi.$stack.yaml"; cat "$after/Pulumi.ci.yaml" 2>/dev/null || true; } >"$after/Pulumi.$stack.yaml"
else
    pulumi_in "$after" stack init
fi

export REDIS_TOPOLOGIES_STRICT=1 # a warning, for example of a weak quorum, refuses the change
code=0
redis-topologies up --dry-run --suppress-outputs --non-interactive --color never >"$work/preview" 2>&1 || code=$?
case $code in
    0) comment "what this change does" ;;
    65) comment "this change is refused"; exit 65 ;;
    *) cat "$work/preview"; exit 30 ;;
esac

pulumi_in "$after" up --yes --skip-preview --suppress-outputs || exit 30
# keep_worst CODE: a finding counts more than any other failure.
keep_worst() { [ "$code" = 10 ] || code=$1; }
stacks=$(deployed_stacks)
for name in $stacks; do
    redis-topologies verify --stack "$name" --report "$reports/verify-${name#*-"$stack"-}" || keep_worst $?
done
for drill in "$@"; do
    named=()
    case "$drill" in */*) named=(--stack "${drill%/*}") ;; esac
    redis-topologies drill run "${drill##*/}" ${named[@]+"${named[@]}"} --no-up --report "$reports/${drill//\//-}" || keep_worst $?
done
exit "$code"
