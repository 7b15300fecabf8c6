"""The kinds of problems. Their values are public: `status --json` and `repair --json` print them as `kind`."""

from enum import StrEnum, unique


@unique
class ProblemKind(StrEnum):
    # One node
    FOREIGN = "foreign"
    SILENT = "silent"
    NO_ANSWER = "no_answer"
    BLOCKED_BY_SCRIPT = "script"
    MAXCLIENTS = "maxclients"
    CERTIFICATE = "certificate"
    LOADING = "loading"
    BLANK = "blank"
    UNCONFIRMED = "unconfirmed"
    PERSISTENCE = "persistence"
    DISK_FULL = "disk_full"
    DISK_MISSING = "disk_missing"
    MEMORY_FULL = "full"
    OOM_KILLED = "oom_killed"
    CRASH_LOOP = "crash_loop"
    PAUSED = "paused"
    WRITES_REFUSED = "writes_refused"

    # Replication and Sentinel
    NO_PRIMARY = "no_primary"
    SEVERAL_PRIMARIES = "several_primaries"
    WRONG_PRIMARY = "wrong_primary"
    LINK_DOWN = "link"
    LAGGING = "lagging"
    MISSING_KEYS = "missing_keys"
    SYNC_LOOP = "sync_loop"
    SENTINEL_VIEW = "sentinel_view"
    NO_MAJORITY = "no_majority"

    # A cluster
    NOT_FORMED = "not_formed"
    NOT_SERVING = "not_serving"
    CLUSTER_VIEW = "view"
    LEADERLESS = "leaderless"
    UNSERVED_SLOTS = "unserved"
    UNOWNED_SLOTS = "unowned"
    SLOTS_CLAIMED_TWICE = "doubled"
    OPEN_SLOTS = "open"
    INTERRUPTED_RESHARD = "interrupted"
    NO_SLOTS = "no_slots"
    NO_REPLICA = "no_replica"
    FUNCTIONS = "functions"
    SEARCH = "search"

    # A cluster, found by `repair` alone
    OUTDATED_SLOT_MAP = "disbelieved"
    MISSING_PEER = "forgotten"
    STALE_NODE_ENTRY = "ghost"
    FOREIGN_PEER = "stranger"
    MISPLACED_KEYS = "orphans"

    # A fault that the stack would not survive
    TOO_FEW_VOTERS = "too_few_voters"
    TOO_FEW_REPLICAS = "too_few_replicas"
    SPLIT_SHARD = "split_shard"
    HOST_LOSS = "host_loss"

    # Data
    LOST_DATA = "lost_data"
    CLOSED = "closed"
    KEPT_FILES = "kept_files"

    # A standby pair
    STANDBY_LINK = "standby_link"
    BOTH_SITES_WRITABLE = "both_sites_writable"

    # Addresses and settings
    ENDPOINT = "endpoint"
    PUBLISHED_URL = "published_url"
    SERVER_DRIFT = "server_drift"
    CONTAINER_DRIFT = "container_drift"

    # Drills
    ABANDONED_DRILL = "abandoned_drill"

    # Agents
    BACKUP = "backup"
    ALERTS_UNDELIVERED = "alerts_undelivered"
    UNWATCHED = "unwatched"
