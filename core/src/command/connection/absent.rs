//! Fields of INFO about activities of Redis that a node never has. Monitors read them, and the
//! values are true: a node never forks, rewrites no AOF, and has no backlog for `PSYNC`.

use alloc::string::String;

/// The fields of each section.
const FIELDS: &[(&str, &[&str])] = &[
    ("persistence", &["async_loading:0", "aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0"]),
    (
        "stats",
        &[
            "sync_full:0",
            "sync_partial_ok:0",
            "sync_partial_err:0",
            "latest_fork_usec:0",
            "total_forks:0",
            "migrate_cached_sockets:0",
        ],
    ),
    (
        "replication",
        &[
            "master_failover_state:no-failover",
            "master_replid2:0000000000000000000000000000000000000000",
            "second_repl_offset:-1",
            "repl_backlog_active:0",
            "repl_backlog_size:0",
            "repl_backlog_first_byte_offset:0",
            "repl_backlog_histlen:0",
        ],
    ),
];

/// Adds the fields of a section.
pub(super) fn put(section: &str, out: &mut String) {
    let fields = FIELDS.iter().filter(|(name, _)| *name == section).flat_map(|(_, fields)| *fields);
    out.extend(fields.flat_map(|field| [*field, "\r\n"]));
}
