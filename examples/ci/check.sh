#!/usr/bin/env bash
# What a change does to a Redis topology: brings up the stack of the target branch on this machine, previews the change, makes it,
# and breaks the result. Everything is removed at the end.
#
# usage: check.sh PROJECT BASE [DRILL ...]
#   PROJECT   folder of the Pulumi program, for example infrastructure; its configuration, if it needs any, is Pulumi.ci.yaml
#   BASE      the target branch, for example origin/main
#   DRILL     for example crash-primary; `redis-topologies drill list` shows all. If the program has several stacks: cache/crash-primary
#
# Writes reports/comment.md for the pull request, and reports/DRILL/ with junit.xml and report.html.
set -euo pipefail
project="$1" base="$2"
shift 2

reports="$PWD/reports" work="$(mktemp -d)"
before="$work/before/$project" after="$work/after/$project"
mkdir -p "$reports" "$work/state"
export PULUMI_BACKEND_URL="file://$work/state?metadata=skip" PULUMI_CONFIG_PASSPHRASE=ci PULUMI_SKIP_UPDATE_CHECK=true
export REDIS_TOPOLOGIES_STRICT=1 # a warning, for example of a weak quorum, fails the check

pulumi_in() { (cd "$1" && pulumi "${@:2}" --stack ci --non-interactive --color never); }

# shellcheck disable=SC2317,SC2329 # the trap calls it
clean_up() {
    redis-topologies down --data delete --skip-preview --project "$after" --pulumi-stack ci >"$work/down.log" 2>&1 || cat "$work/down.log"
    rm -rf "$work"
    git worktree prune
}
trap clean_up EXIT

# check_out NAME COMMIT: a commit in a folder of its own, with the packages that are installed for the change.
check_out() {
    git worktree add --quiet --detach "$work/$1" "$2"
    [ ! -d "$project/.venv" ] || [ ! -d "$work/$1/$project" ] || ln -sfn "$(realpath "$project/.venv")" "$work/$1/$project/.venv"
}

# comment TITLE FILE: the text for the pull request.
comment() {
    printf '### Redis topology: %s\n\n```\n' "$1"
    # Pulumi's own progress is left out: what counts is what the program says, and the number of resources.
    awk '/^Diagnostics:/ {shown = 1; next} /^Outputs:/ {shown = 0} /^Resources:/ {shown = 1} shown && NF && !/unhandled error occurred/' "$2"
    printf '```\n'
}

check_out before "$(git merge-base HEAD "$base")"
check_out after HEAD
if [ -f "$before/Pulumi.yaml" ]; then
    (cd "$before" && pulumi stack init ci --non-interactive)
    REDIS_TOPOLOGIES_STRICT='' pulumi_in "$before" up --yes --skip-preview --suppress-outputs
    # The state has secrets, so both need the same key.
    { grep '^encryptionsalt:' "$before/Pulumi.ci.yaml"; cat "$after/Pulumi.ci.yaml" 2>/dev/null || true; } >"$work/config"
    mv "$work/config" "$after/Pulumi.ci.yaml"
else
    (cd "$after" && pulumi stack init ci --non-interactive)
fi

if ! pulumi_in "$after" preview --suppress-outputs >"$work/preview" 2>&1; then
    comment "this change is refused" "$work/preview" | tee "$reports/comment.md"
    exit 1
fi
comment "what this change does" "$work/preview" | tee "$reports/comment.md"

pulumi_in "$after" up --yes --skip-preview --suppress-outputs
failed=0
for drill in "$@"; do
    stack=()
    case "$drill" in */*) stack=(--stack "${drill%/*}") ;; esac
    redis-topologies drill run "${drill##*/}" ${stack[@]+"${stack[@]}"} --project "$after" --pulumi-stack ci --no-up \
        --report "$reports/${drill//\//-}" || failed=1
done
exit "$failed"
