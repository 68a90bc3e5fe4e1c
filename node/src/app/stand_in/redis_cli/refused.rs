//! The flags of `redis-cli` and `valkey-cli` that this program lacks, and what takes their place.

const REFUSED: [(&str, &str); 15] = [
    ("--rdb --functions-rdb", "`driftless cli --save FILE.rdb` writes an RDB file"),
    ("--cluster", "`driftless ring` shows and changes a cluster"),
    ("--stat", "repeat INFO, as in `-r -1 -i 1 info stats`, or run `driftless status`"),
    (
        "--latency --latency-history --latency-dist --intrinsic-latency",
        "SLOWLOG GET and the metrics of a node show its latency",
    ),
    (
        "--bigkeys --memkeys --memkeys-samples --keystats --keystats-samples --top --cursor",
        "list the keys with --scan, and ask for MEMORY USAGE",
    ),
    ("--hotkeys --hotkeys-count", "`driftless cli --watch` shows the keys that change"),
    ("--replica --slave", "`driftless cli --watch` shows each change"),
    ("--ldb --ldb-sync-mode", "there is no Lua debugger, but --eval runs a script"),
    ("--lru-test", "redis-benchmark can load a node"),
    ("--askpass", "put the password into REDISCLI_AUTH"),
    ("--cacertdir", "name a file with --cacert, or the folder in SSL_CERT_DIR"),
    ("--tls-ciphers --tls-ciphersuites", "leave it out, because all ciphers here are modern"),
    ("--quoted-json", "use --json, or --csv for output in ASCII"),
    ("--show-pushes", "pushes are shown on a terminal, and after SUBSCRIBE"),
    ("-4 -6", "give -h an address of that family"),
];

/// The error for a flag that is unknown, or lacks its value.
pub(super) fn error(flag: &str) -> String {
    match REFUSED.iter().find(|(flags, _)| flags.split(' ').any(|it| it == flag)) {
        Some((_, instead)) => format!("Driftless does not support {flag}: {instead}"),
        None => format!("Unrecognized option or bad number of args for: '{flag}'"),
    }
}
