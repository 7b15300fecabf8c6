"""For each kind of problem that `status` reports: the alerts that tell of it, or why none can."""

from collections.abc import Mapping

from topologies.health.diagnosing.problem_kinds import ProblemKind

ANY_PROBLEM = "RedisStackProblem"
"""It fires for whatever `diagnoses.py` finds, unless one of the other alerts of that kind is pending or fires."""

ALERTS_OF: Mapping[ProblemKind, tuple[str, ...]] = {
    # The monitoring container's diagnosis finds these, so they raise an alert even where a rule of their own is narrower.
    ProblemKind.FOREIGN: ("RedisMonitoringLockedOut", "RedisCertificateExpired", ANY_PROBLEM),
    ProblemKind.SILENT: ("RedisNodeDown", ANY_PROBLEM),
    ProblemKind.NO_ANSWER: ("RedisNodeDown", ANY_PROBLEM),
    ProblemKind.LOADING: ("RedisPrimaryLoading", "RedisReplicaNotInSync", ANY_PROBLEM),
    ProblemKind.BLANK: ("RedisReplicaNotInSync", ANY_PROBLEM),
    ProblemKind.PERSISTENCE: ("RedisPersistenceFails", "RedisDataFilesMissing", ANY_PROBLEM),
    ProblemKind.MEMORY_FULL: ("RedisMemoryAlmostFull", ANY_PROBLEM),
    ProblemKind.PAUSED: ("RedisWritesPaused", ANY_PROBLEM),
    ProblemKind.NO_PRIMARY: ("RedisShardWithoutPrimary", ANY_PROBLEM),
    ProblemKind.SEVERAL_PRIMARIES: ("RedisSplitBrain", ANY_PROBLEM),
    ProblemKind.WRONG_PRIMARY: (ANY_PROBLEM,),
    ProblemKind.LINK_DOWN: ("RedisReplicaNotInSync", ANY_PROBLEM),
    ProblemKind.LAGGING: ("RedisReplicationLag", ANY_PROBLEM),
    ProblemKind.MISSING_KEYS: (ANY_PROBLEM,),
    ProblemKind.SENTINEL_VIEW: (ANY_PROBLEM,),
    ProblemKind.NO_MAJORITY: ("RedisSentinelsWithoutQuorum", ANY_PROBLEM),
    ProblemKind.NOT_FORMED: ("RedisSlotsWithoutNode", ANY_PROBLEM),
    ProblemKind.NOT_SERVING: (ANY_PROBLEM,),
    ProblemKind.CLUSTER_VIEW: (ANY_PROBLEM,),
    ProblemKind.LEADERLESS: ("RedisShardWithoutPrimary", ANY_PROBLEM),
    ProblemKind.UNSERVED_SLOTS: ("RedisShardWithoutPrimary", ANY_PROBLEM),
    ProblemKind.UNOWNED_SLOTS: ("RedisSlotsWithoutNode", ANY_PROBLEM),
    ProblemKind.SLOTS_CLAIMED_TWICE: ("RedisSplitBrain", ANY_PROBLEM),
    ProblemKind.OPEN_SLOTS: (ANY_PROBLEM,),
    ProblemKind.NO_SLOTS: (ANY_PROBLEM,),
    ProblemKind.NO_REPLICA: ("RedisReplicaNotInSync", ANY_PROBLEM),
    ProblemKind.FUNCTIONS: (ANY_PROBLEM,),
    ProblemKind.TOO_FEW_VOTERS: (ANY_PROBLEM,),
    ProblemKind.TOO_FEW_REPLICAS: (ANY_PROBLEM,),
    ProblemKind.SPLIT_SHARD: (ANY_PROBLEM,),
    ProblemKind.HOST_LOSS: (ANY_PROBLEM,),
    ProblemKind.LOST_DATA: ("RedisShardWithoutPrimary", ANY_PROBLEM),
    ProblemKind.STANDBY_LINK: ("RedisStandbyLag", ANY_PROBLEM),
    # `status` finds these with Docker or as `admin`. Their alerts have other evidence.
    ProblemKind.BLOCKED_BY_SCRIPT: ("RedisScriptBlocks",),
    ProblemKind.MAXCLIENTS: ("RedisConnectionsRejected", "RedisEndpointFull"),
    ProblemKind.CERTIFICATE: ("RedisCertificateExpired",),
    ProblemKind.UNCONFIRMED: ("RedisWritesRefused",),
    ProblemKind.WRITES_REFUSED: ("RedisWritesRefused",),
    ProblemKind.DISK_FULL: ("RedisDiskAlmostFull",),
    ProblemKind.DISK_MISSING: ("RedisNodeDown",),
    ProblemKind.OOM_KILLED: ("RedisNodeCrashed",),
    ProblemKind.CRASH_LOOP: ("RedisRestartLoop",),
    ProblemKind.SYNC_LOOP: ("RedisFullSyncLoop",),
    ProblemKind.SEARCH: ("RedisNodeDown",),
    ProblemKind.CLOSED: ("RedisRestoreUnfinished",),
    ProblemKind.KEPT_FILES: ("RedisKeptFiles",),
    ProblemKind.ENDPOINT: ("RedisEndpointDown",),
    ProblemKind.SERVER_DRIFT: ("RedisNotAsDeclared",),
    ProblemKind.BACKUP: ("RedisBackupProblem",),
    ProblemKind.ALERTS_UNDELIVERED: ("RedisAlertsUndelivered",),
}

WITHOUT_ALERT = frozenset(
    {
        ProblemKind.INTERRUPTED_RESHARD,
        ProblemKind.CONTAINER_DRIFT,
        ProblemKind.ABANDONED_DRILL,
        ProblemKind.PUBLISHED_URL,
        ProblemKind.BOTH_SITES_WRITABLE,
        ProblemKind.UNWATCHED,
        ProblemKind.OUTDATED_SLOT_MAP,
        ProblemKind.MISSING_PEER,
        ProblemKind.STALE_NODE_ENTRY,
        ProblemKind.FOREIGN_PEER,
        ProblemKind.MISPLACED_KEYS,
    }
)
"""docs/guide/monitoring.md gives the reason for each."""
