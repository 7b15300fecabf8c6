# Defines the functions of a node. Sourcing a script does nothing else, so it can be repeated.
# The names are listed, because a configuration volume may still hold scripts of earlier releases.
for script in common data_files sentinel role confirm newer_copy promotion password_login modules kept_files last_offset standby_source \
    replicas sentinel_election cluster_election crash handover switchover links sampler watcher stale_votes events relayed_events; do
    # shellcheck source=/dev/null
    . "$scripts/$script.sh"
done
