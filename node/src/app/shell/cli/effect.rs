//! Flags that the chosen task of the client does not use.

use super::Cli;

const WHOLE_FILE: &str = "a load writes all keys of its file";

/// A warning for each such flag.
pub(super) fn warnings(cli: &Cli) -> impl Iterator<Item = String> {
    let loads = cli.load.is_some();
    let saves = cli.save.is_some();
    let watches = cli.watch.is_some();
    let has_command = !cli.command.is_empty();
    let has_servers = !cli.servers.is_empty();
    let has_pattern = cli.pattern != "*";
    let has_retries = (cli.retries, cli.retry_delay_ms, cli.timeout_ms)
        != (super::RETRIES, super::RETRY_DELAY_MS, super::TIMEOUT_MS);
    let has_node = cli.cluster.has_address();
    let secure = &cli.nodes.current.secure;
    let all = [
        ("--pattern", has_pattern && loads, WHOLE_FILE),
        ("--scan", cli.scan && loads, WHOLE_FILE),
        ("--save", saves && loads, "--pipe is given"),
        ("--pattern", has_pattern && !cli.scan && !loads, "it needs --scan"),
        ("--scan", cli.scan && (saves || watches), "--save or --watch is given"),
        ("--pipe", cli.pipe && watches, "--watch is given"),
        ("--keys-only", cli.keys_only && !loads, "it needs --load"),
        ("-n", cli.keyspace > 0 && saves, "a backup has all keyspaces"),
        ("-r", cli.repeat != 1 && !has_command, "it needs a command"),
        ("-x", cli.last_from_stdin && !has_command, "it needs a command"),
        ("-i", cli.interval != 0.0 && cli.repeat == 1, "it needs -r"),
        ("--cert", secure.cert.is_some() && !secure.tls, "it needs --tls"),
        ("the retries and time limits", has_retries && !has_servers, "they need --servers"),
        ("-h, -p and -n", (has_node || cli.keyspace > 0) && has_servers, "--servers is given"),
        ("the command", has_command && has_servers, "--servers reads the standard input"),
    ];
    let idle = all.into_iter().filter(|(_, is_idle, _)| *is_idle);
    idle.map(|(flag, _, why)| format!("ignores {flag}, because {why}"))
}
