//! The table of the directives of Redis up to 8.10, Valkey up to 9.1 and their modules, and what
//! each does here.

use super::schedule::USUAL_RULES;
use Form::{Bytes, Choice, Number, Text, Words};
use Use::{Idle, Own, Refused, Setting};

/// Directives that have the same form and the same use.
#[derive(Debug)]
pub(super) struct Row {
    /// With spaces between them. One that ends in `*` stands for all that begin so.
    names: &'static str,
    pub(super) form: Form,
    pub(super) usage: Use,
}

/// The values that a directive takes.
#[derive(Clone, Copy, Debug)]
pub(super) enum Form {
    /// A whole number within these bounds.
    Number(i64, i64),
    /// A number with a unit, such as `100mb`.
    Bytes,
    Choice(&'static [&'static str]),
    /// Any one word.
    Text,
    /// At least one word. A single one is split again, so it may hold all.
    Words,
}

/// What a directive does.
#[derive(Clone, Copy, Debug)]
pub(super) enum Use {
    /// A part of this folder acts on it. It has this default.
    Own(&'static str),
    /// It is this setting of the node.
    Setting(&'static str),
    /// It has no meaning here, for this reason.
    Idle(&'static str),
    /// Only the values in `but` are harmless. Any other ends the start.
    Refused { but: &'static [&'static str], way_out: &'static str },
}

const YES_NO: Form = Choice(&["yes", "no"]);
const COUNT: Form = Number(0, i32::MAX as i64);
const INTEGER: Form = Number(i64::MIN, i64::MAX);
const PORT: Form = Number(0, 65_535);

const POLICIES: &[&str] = &[
    "volatile-lru",
    "volatile-lfu",
    "volatile-lrm",
    "volatile-random",
    "volatile-ttl",
    "allkeys-lru",
    "allkeys-lfu",
    "allkeys-lrm",
    "allkeys-random",
    "noeviction",
];

const LOG: Use = Idle("every write goes to a log, which the node shortens by itself");
const MEMORY: Use = Idle("the node has its own encodings and memory management");
const REPLICATION: Use = Idle("this server has no replicas, and is no part of a Redis Cluster");
const PROCESS: Use = Idle("it tunes a part of Redis that the node does not have");
const LIMITS: Use = Idle("the node derives its limits for clients from its memory");
const LOGGING: Use = Idle("the log has one format, and goes to logfile or the standard output");
const ABSENT: Use = Idle("the node lacks the commands that it concerns");

const SEARCH: Use = Idle("it changes no hit, because a query is always exact and complete");

const fn row(names: &'static str, form: Form, usage: Use) -> Row {
    Row { names, form, usage }
}

const fn refused(but: &'static [&'static str], way_out: &'static str) -> Use {
    Refused { but, way_out }
}

static ROWS: &[Row] = &[
    // Listeners.
    row("bind", Words, Own("* -::*")),
    row("port", PORT, Own("6379")),
    row("tls-port", PORT, Own("0")),
    row("tcp-backlog", COUNT, Own("511")),
    row("unixsocket", Text, Own("")),
    row("unixsocketperm", Text, Own("0")),
    row("protected-mode", YES_NO, Own("yes")),
    row("tls-cert-file tls-key-file tls-ca-cert-file", Text, Own("")),
    row("tls-auth-clients", Choice(&["yes", "no", "optional"]), Own("yes")),
    // These end the start only if there is a `tls-port`.
    row("tls-ca-cert-dir tls-protocols tls-ciphers tls-ciphersuites", Text, Own("")),
    row("tls-auth-clients-user", Text, Own("off")),
    // Users.
    row("requirepass aclfile", Text, Own("")),
    row("user", Words, Own("")),
    row("acl-pubsub-default", Choice(&["allchannels", "resetchannels"]), Own("resetchannels")),
    // The process.
    row("daemonize", YES_NO, Own("no")),
    row("supervised", Choice(&["no", "systemd", "auto", "upstart"]), Own("no")),
    row("pidfile logfile", Text, Own("")),
    row("loglevel", Choice(&["debug", "verbose", "notice", "warning", "nothing"]), Own("notice")),
    row("io-threads", Number(1, 128), Own("1")),
    // Data.
    row("dir", Text, Own(".")),
    row("save", Words, Own(USUAL_RULES)),
    row("dbfilename", Text, Own("dump.rdb")),
    row("appendonly", YES_NO, Own("no")),
    row("appendfsync", Choice(&["always", "everysec", "no"]), Own("everysec")),
    row("appenddirname", Text, Own("appendonlydir")),
    row("appendfilename", Text, Own("appendonly.aof")),
    row("aof-load-truncated", YES_NO, Own("yes")),
    row("shutdown-on-sigterm shutdown-on-sigint", Words, Own("default")),
    row("notify-keyspace-events", Text, Own("")),
    row("databases", Number(1, i32::MAX as i64), Own("16")),
    row("loadmodule", Words, Own("")),
    // Only Driftless has this one.
    row("skip-index", Text, Own("")),
    // Settings of the node.
    row("maxmemory", Bytes, Setting("maxmemory")),
    row("maxmemory-policy", Choice(POLICIES), Setting("maxmemory-policy")),
    row("maxmemory-clients", Text, Own("0")),
    row("maxclients", Number(1, i32::MAX as i64), Setting("max-clients")),
    row("timeout", COUNT, Setting("client-timeout")),
    row("tcp-keepalive", COUNT, Setting("tcp-keepalive")),
    row("slowlog-log-slower-than", Number(-1, i32::MAX as i64), Setting("slowlog-log-slower-than")),
    row("slowlog-max-len", COUNT, Setting("slowlog-max-len")),
    row("latency-monitor-threshold", COUNT, Setting("latency-monitor-threshold")),
    // What would change safety or data.
    row(
        "replicaof slaveof",
        Words,
        refused(&["no one"], "copy that server with `driftless follow`, or grow to three nodes"),
    ),
    row(
        "cluster-enabled",
        YES_NO,
        refused(&["no"], "`driftless serve` has a cluster-port for clients of Redis Cluster"),
    ),
    row("sentinel", Words, refused(&[], "nodes of `driftless serve` have a sentinel-port")),
    row(
        "rename-command",
        Words,
        refused(&[], "deny the command by an ACL rule, as in `user default ... +@all -flushall`"),
    ),
    row(
        "min-replicas-to-write min-slaves-to-write",
        COUNT,
        refused(&["0"], "for writes that wait for a copy, grow to three nodes"),
    ),
    row(
        "unixsocketgroup",
        Text,
        refused(&[""], "chgrp the folder of the socket, and chmod it g+s"),
    ),
    row("rdma-port", PORT, refused(&["0"], "use TCP")),
    row("import-mode", YES_NO, refused(&["no"], "copy the keys with `driftless follow`")),
    row("preload-file", Text, refused(&[""], "see \"Restore a backup\" in docs/redis-server.md")),
    row("client-default-resp", Text, refused(&["2"], "let the clients send HELLO 3")),
    row("gopher-enabled", YES_NO, refused(&["no"], "remove the line")),
    // What would change the hits of a query.
    row("search-default-dialect", Text, refused(&["1"], "let each query name its DIALECT")),
    row("search-default-scorer", Text, refused(&["BM25STD", "BM25"], "hits are ranked by BM25")),
    row("search-min-stem-len", Text, refused(&["4"], "use NOSTEM or VERBATIM for exact words")),
    row(
        "search-min-prefix search.tag-min-prefix-length",
        Text,
        refused(&["1", "2"], "remove it, if a shorter prefix may have hits"),
    ),
    // A prefix matches all its words here, so Redis comes closer to that with a higher limit.
    row("search-max-prefix-expansions search.max-term-expansions", Number(200, i64::MAX), SEARCH),
    row("search-multi-text-slop", Text, refused(&["100"], "no phrase spans two values")),
    row("search-_numeric-compress", Text, refused(&["no", "false"], "numbers are always exact")),
    row("search-monitor-expiration", Text, refused(&["yes"], "an expired key is never a hit")),
    row(
        "search-ext-load search-friso-ini search.emulate-release",
        Text,
        refused(&[""], "remove it, if the queries need only what docs/search.md describes"),
    ),
    // What has no meaning here.
    row(
        "search-_bg-index-mem-pct-thr search-_bg-index-oom-pause-time \
         search-_fallback-to-main-thread-when-block-client-unavailable \
         search-_free-resource-on-thread search-_info-on-zero-indexes \
         search-_max-foreground-timeout-limit search-_max-trim-delay-ms search-_min-trim-delay-ms \
         search-_numeric-ranges-parents search-_print-profile-clock \
         search-_prioritize-intersect-union-children search-_trimming-state-check-delay-ms \
         search-bg-index-sleep-duration-us search-bg-index-sleep-gap search-bm25std-tanh-factor \
         search-conn-per-shard search-connect-timeout search-cursor-max-idle \
         search-cursor-reply-threshold search-disk-* search-enable-unstable-features \
         search-fork-gc-clean-threshold search-fork-gc-retry-interval search-fork-gc-run-interval \
         search-fork-gc-sleep-before-exit search-gc-scan-size search-index-cursor-limit \
         search-indexer-yield-every-ops search-io-threads search-max-aggregate-groups \
         search-max-aggregate-results search-max-doctablesize search-min-operation-workers \
         search-min-phonetic-term-len search-no-gc search-no-mem-pools search-on-oom \
         search-on-timeout search-partial-indexed-docs search-raw-docid-encoding search-threads \
         search-tiered-hnsw-buffer-limit search-timeout search-topology-validation-timeout \
         search-union-iterator-heap search-vss-max-resize search-workers \
         search-workers-priority-bias-threshold",
        Text,
        SEARCH,
    ),
    row(
        "search.async-fanout-threshold search.default-timeout-ms search.drain-mutation-queue-* \
         search.enable-consistent-results search.enable-partial-results search.fanout-* \
         search.ft-info-* search.high-priority-weight search.hnsw-allow-replace-deleted \
         search.hnsw-block-size search.hnsw-validation-enable \
         search.local-fanout-queue-wait-threshold search.log-level \
         search.max-mutation-queue-size-on-restore search.max-query-queue-depth \
         search.max-worker-suspension-secs search.mutation-weight-* \
         search.prefiltering-threshold-ratio search.reader-threads search.search-result-* \
         search.skip-corrupted-internal-update-entries search.skip-rdb-load \
         search.text-rax-target-mutex-pool-size search.thread-pool-wait-time-samples \
         search.use-coordinator search.utility-threads search.writer-threads",
        Text,
        SEARCH,
    ),
    row(
        "json.max-document-size json.max-path-limit search-max-search-results \
         search.max-attributes search.max-indexes search.max-nonvector-search-results-fetched \
         search.max-numeric-field-length search.max-prefixes search.max-tag-field-length \
         search.max-vector-* search.query-string-bytes search.query-string-depth",
        Text,
        Idle("documents, indexes and queries have the limits in docs/limits.md"),
    ),
    row("bf-* bf.* cf-* ts-*", Text, ABSENT),
    row(
        "aof-disable-auto-gc aof-rewrite-incremental-fsync aof-timestamp-enabled \
         aof-use-rdb-preamble no-appendfsync-on-rewrite rdb-save-incremental-fsync rdbchecksum \
         rdbcompression stop-writes-on-bgsave-error",
        YES_NO,
        LOG,
    ),
    row("auto-aof-rewrite-min-size aof-load-corrupt-tail-max-size", Bytes, LOG),
    row("auto-aof-rewrite-percentage", COUNT, LOG),
    row("rdb-version-check sanitize-dump-payload", Text, Idle("all payloads are checked in full")),
    row(
        "activedefrag activerehashing disable-thp jemalloc-bg-thread key-memory-histograms \
         lazyexpire-nested-arbitrary-keys lazyfree-lazy-eviction lazyfree-lazy-expire \
         lazyfree-lazy-server-del lazyfree-lazy-user-del lazyfree-lazy-user-flush",
        YES_NO,
        MEMORY,
    ),
    row(
        "active-defrag-cycle-max active-defrag-cycle-min active-defrag-cycle-us \
         active-defrag-max-scan-fields active-defrag-threshold-lower active-defrag-threshold-upper \
         active-expire-effort array-slice-size array-sparse-kmax array-sparse-kmin \
         hash-max-listpack-entries hash-max-template-entries hash-max-ziplist-entries \
         hash-min-template-entries hash-rdb-load-max-template-entries \
         hash-rdb-load-min-template-entries hash-rdb-load-template-disassembly-threshold \
         lfu-decay-time lfu-log-factor \
         list-compress-depth list-max-listpack-size list-max-ziplist-entries list-max-ziplist-size \
         list-max-ziplist-value maxmemory-eviction-tenacity maxmemory-samples \
         set-max-intset-entries set-max-listpack-entries stream-node-max-entries \
         tracking-table-max-keys zset-max-listpack-entries zset-max-ziplist-entries",
        INTEGER,
        MEMORY,
    ),
    row(
        "active-defrag-ignore-bytes hash-max-listpack-value hash-max-ziplist-value \
         hll-sparse-max-bytes set-max-listpack-value stream-node-max-bytes \
         zset-max-listpack-value zset-max-ziplist-value",
        Bytes,
        MEMORY,
    ),
    row(
        "cluster-allow-pubsubshard-when-down cluster-allow-reads-when-down \
         cluster-allow-replica-migration cluster-replica-no-failover cluster-require-full-coverage \
         cluster-slave-no-failover dual-channel-replication-enabled rdb-del-sync-files \
         repl-disable-tcp-nodelay repl-diskless-sync repl-mptcp repl-rdb-channel replica-announced \
         replica-ignore-disk-write-errors replica-ignore-maxmemory replica-lazy-flush \
         replica-read-only replica-serve-stale-data slave-ignore-maxmemory slave-lazy-flush \
         slave-read-only slave-serve-stale-data tls-cluster tls-replication",
        YES_NO,
        REPLICATION,
    ),
    row(
        "availability-zone bind-source-addr cluster-announce-bus-port cluster-announce-client-ipv4 \
         cluster-announce-client-ipv6 cluster-announce-client-port \
         cluster-announce-client-tls-port cluster-announce-hostname \
         cluster-announce-human-nodename cluster-announce-ip cluster-announce-port \
         cluster-announce-tls-port cluster-blacklist-ttl cluster-compatibility-sample-ratio \
         cluster-config-file cluster-config-save-behavior cluster-databases \
         cluster-link-sendbuf-limit cluster-manual-failover-timeout cluster-message-gossip-perc \
         cluster-migration-barrier cluster-node-timeout cluster-ping-interval cluster-port \
         cluster-preferred-endpoint-type \
         cluster-replica-validity-factor cluster-slave-validity-factor \
         cluster-slot-migration-* cluster-slot-stats-enabled masterauth \
         masteruser min-replicas-max-lag min-slaves-max-lag primaryauth primaryuser \
         propagation-error-behavior repl-backlog-size repl-backlog-ttl repl-diskless-load \
         repl-diskless-sync-delay repl-diskless-sync-max-replicas repl-ping-replica-period \
         repl-ping-slave-period repl-timeout replica-announce-ip replica-announce-port \
         replica-full-sync-buffer-limit replica-priority shutdown-timeout slave-announce-ip \
         slave-announce-port slave-priority slot-migration-max-failover-repl-bytes socket-mark-id \
         tls-client-cert-file tls-client-key-file tls-client-key-file-pass tls-expected-peer-name",
        Text,
        REPLICATION,
    ),
    row(
        "crash-log-enabled crash-memcheck-enabled dynamic-hz extended-redis-compatibility \
         io-threads-do-reads latency-tracking mptcp set-proc-title tls-prefer-server-ciphers \
         tls-session-caching",
        YES_NO,
        PROCESS,
    ),
    row(
        "acllog-max-len events-per-io-thread hz lookahead max-new-connections-per-cycle \
         max-new-tls-connections-per-cycle prefetch-batch-max-size rdma-completion-vector \
         slowlog-entry-max-argc tls-auto-reload-interval tls-session-cache-size \
         tls-session-cache-timeout",
        INTEGER,
        PROCESS,
    ),
    row(
        "aof-rewrite-cpulist aof_rewrite_cpulist bgsave-cpulist bgsave_cpulist bio-cpulist \
         bio_cpulist hash-seed ignore-warnings locale-collate oom-score-adj proc-title-template \
         rdma-rx-size server-cpulist server_cpulist slowlog-entry-max-string-len \
         tls-dh-params-file",
        Text,
        PROCESS,
    ),
    row(
        "debug-context enable-debug-assert io-threads-always-active key-load-delay \
         loading-process-events-interval-bytes min-io-threads-avoid-copy-reply \
         min-string-size-avoid-copy-reply min-string-size-avoid-copy-reply-threaded \
         rdb-key-save-delay req-res-logfile use-exit-on-panic watchdog-period",
        Text,
        PROCESS,
    ),
    row("lua-replicate-commands", Text, Idle("a script has the same effect on each replica")),
    row(
        "lua-enable-deprecated-api lua-enable-insecure-api",
        YES_NO,
        Idle("a script that calls getfenv, setfenv or newproxy gets an error"),
    ),
    row("latency-tracking-info-percentiles oom-score-adj-values rdma-bind", Words, PROCESS),
    row("tls-key-file-pass", Text, Idle("the key of tls-key-file must not be encrypted")),
    row("busy-reply-threshold lua-time-limit", INTEGER, Idle("scripts have a limit of steps")),
    row("enable-debug-command", Text, Idle("there is only DEBUG OBJECT, which changes nothing")),
    row("client-output-buffer-limit", Words, LIMITS),
    row("client-query-buffer-limit proto-max-bulk-len", Bytes, LIMITS),
    row("always-show-logo hide-user-data-from-log syslog-enabled", YES_NO, LOGGING),
    row("log-format log-timestamp-format syslog-facility syslog-ident", Text, LOGGING),
    row(
        "backup-sealed-ttl backupdirname \
         commandlog-execution-slower-than commandlog-large-reply-max-len \
         commandlog-large-request-max-len commandlog-reply-larger-than \
         commandlog-request-larger-than commandlog-slow-execution-max-len \
         enable-module-command enable-protected-configs stream-idmp-duration stream-idmp-maxsize \
         vset-force-single-threaded-execution",
        Text,
        ABSENT,
    ),
];

/// All directives with their rows.
pub(super) fn all() -> impl Iterator<Item = (&'static str, &'static Row)> {
    ROWS.iter().flat_map(|row| row.names.split(' ').map(move |name| (name, row)))
}

/// The directive of this name, in small letters.
pub(super) fn find(name: &str) -> Option<(&'static str, &'static Row)> {
    let fits = |known: &str| known.strip_suffix('*').is_some_and(|start| name.starts_with(start));
    all().find(|(known, _)| *known == name || fits(known))
}

/// Whether Redis or Valkey has a directive of this name.
pub(crate) fn is_directive(name: &str) -> bool {
    find(name).is_some()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use driftless_core::headroom::Policy;

    use super::*;

    #[test]
    fn each_policy_of_the_node_can_be_chosen() {
        assert!(Policy::NAMES.iter().all(|name| POLICIES.contains(name)));
    }

    #[test]
    fn each_directive_has_one_row() {
        let mut seen = BTreeSet::new();
        for (name, row) in all() {
            assert!(!name.is_empty() && seen.insert(name), "{name:?}");
            assert_eq!(find(name).map(|(found, _)| found), Some(name), "a `*` hides it");
            if let Setting(setting) = row.usage {
                driftless::settings::find(setting);
            }
        }
    }
}
