//! `driftless cli`: one command, a prompt, or the commands of a file.

mod effect;
mod talk;
mod watch;

use std::cell::RefCell;
use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use driftless::backup::split;
use driftless::local_client;
use driftless::settings::find;
use driftless_core::command;

use super::help;
use super::prompt::{Names, Prompt, Word};
use super::servers::{self, Retries};
use crate::app::connect::candidates::Candidates;
use crate::app::connect::login::Login;
use crate::app::connect::naming::ClusterFlags;
use crate::app::connect::resp::{Connection, Reply, scanned};
use crate::app::connect::server::Server;
use crate::app::data::load;
use crate::app::data::progress::{Progress, Unit};
use crate::app::data::save;
use talk::Talk;

/// Largest number of SCAN commands for one completion.
const MAX_SCANS: usize = 100;
/// Names after which a completion stops searching.
const MAX_NAMES: usize = 100;
/// Time limit for a reply.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
/// The defaults of flags.
const RETRIES: u32 = 3;
const RETRY_DELAY_MS: u64 = 500;
const TIMEOUT_MS: u64 = 5_000;

/// The server and the command. Flags of `redis-cli` have the same meaning here.
#[derive(Clone, Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "flags are")]
pub(crate) struct Cli {
    /// Show this help
    #[arg(long, action = clap::ArgAction::Help)]
    help: Option<bool>,
    #[command(flatten)]
    cluster: ClusterFlags,
    /// The nodes of that cluster.
    #[arg(skip)]
    pub(crate) nodes: Candidates,
    /// Number of the keyspace [default: 0]
    #[arg(short = 'n', value_name = "KEYSPACE")]
    given_keyspace: Option<u8>,
    /// The keyspace in use.
    #[arg(skip)]
    pub(crate) keyspace: u8,
    /// Speak RESP3
    #[arg(short = '3')]
    resp3: bool,
    /// Speak RESP2: the default
    #[arg(short = '2', hide = true, conflicts_with = "resp3")]
    _resp2: bool,
    /// Follow MOVED errors to the leader of a key; needs the cluster-port of a node
    #[arg(short = 'c')]
    follow: bool,
    /// Number of times to run the command
    #[arg(short = 'r', value_name = "COUNT", default_value_t = 1)]
    repeat: u64,
    /// With -r: seconds between two runs
    #[arg(short = 'i', value_name = "SECONDS", default_value_t = 0.0)]
    interval: f64,
    /// Read the last argument from the standard input
    #[arg(short = 'x')]
    last_from_stdin: bool,
    /// Fail if the command fails: always so
    #[arg(short = 'e', hide = true)]
    _fail: bool,
    /// Show answers without types: the default for a pipe
    #[arg(long)]
    raw: bool,
    /// Show answers with types: the default for a terminal
    #[arg(long, conflicts_with = "raw")]
    no_raw: bool,
    /// Accepted for scripts: there is no such warning
    #[arg(long = "no-auth-warning", hide = true)]
    _no_auth_warning: bool,
    /// List the names of all keys
    #[arg(long, conflicts_with_all = ["servers", "command"])]
    scan: bool,
    /// With --scan: only names that match this pattern
    #[arg(long, value_name = "PATTERN", default_value = "*")]
    pattern: String,
    /// Talk to these servers (host:port, comma separated) in JSON lines, and show the data of each
    /// server
    #[arg(long, value_name = "HOST:PORT,..", value_delimiter = ',', num_args = 0..=1,
        default_missing_value = "localhost:7001,localhost:7002,localhost:7003")]
    servers: Vec<String>,
    /// With --servers: further attempts after a failure
    #[arg(long, default_value_t = RETRIES, value_name = "COUNT")]
    retries: u32,
    /// With --servers: milliseconds between two attempts
    #[arg(long, default_value_t = RETRY_DELAY_MS, value_name = "MS")]
    retry_delay_ms: u64,
    /// With --servers: time limit for an attempt, in milliseconds
    #[arg(long, default_value_t = TIMEOUT_MS, value_name = "MS")]
    timeout_ms: u64,
    /// Show answers as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Load a backup, an RDB file, an AOF or its folder, an ACL file, or lines of commands (-:
    /// standard input; `s3://BUCKET/KEY`: an object)
    #[arg(long, value_name = "FILE", conflicts_with_all = ["servers", "command"])]
    load: Option<PathBuf>,
    /// The same as --load -
    #[arg(long, conflicts_with_all = ["load", "servers", "command"])]
    pipe: bool,
    /// Save a backup (-: standard output; `s3://BUCKET/KEY`: an object). A name that ends in .rdb
    /// or .gz chooses that format
    #[arg(long, value_name = "FILE", conflicts_with_all = ["servers", "command", "load", "watch"])]
    save: Option<PathBuf>,
    #[arg(long, env = find("s3-endpoint").variable, value_name = "URL")]
    #[arg(help = find("s3-endpoint").help())]
    pub(crate) s3_endpoint: Option<String>,
    /// With --save: the form of the file, whatever its name
    #[arg(long, value_name = "FORM", value_parser = ["commands", "rdb"], requires = "save")]
    pub(crate) format: Option<String>,
    /// With --save: compress the file with gzip, whatever its name
    #[arg(long, requires = "save")]
    pub(crate) compress: bool,
    /// With --save: only the eventual keyspaces and the users, which needs no majority
    #[arg(long, requires = "save")]
    pub(crate) eventual_only: bool,
    /// With --load: leave the users, settings and existing search indexes as they are
    #[arg(long, conflicts_with_all = ["servers", "command", "save"])]
    pub(crate) keys_only: bool,
    #[command(flatten)]
    pub(crate) skips: crate::app::data::indexes::Skips,
    /// With --load: leave the passwords of these users as they are
    #[arg(long, value_name = "USER,..", value_delimiter = ',', requires = "load")]
    pub(crate) keep_passwords: Vec<String>,
    /// Show each change of the keys that match a pattern
    #[arg(long, value_name = "PATTERN", num_args = 0..=1, default_missing_value = "*",
        conflicts_with_all = ["servers", "command", "load"])]
    watch: Option<String>,
    /// The command; without one, a prompt
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<OsString>,
}

/// Runs one command, or a prompt until its input ends.
pub(crate) fn run(cli: Cli) -> ExitCode {
    let words: Vec<_> = cli.command.iter().map(|word| word.as_encoded_bytes()).collect();
    if cli.servers.is_empty()
        && let Some(is_known) = reply_to_help(&words)
    {
        return if is_known { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    }
    match settle(cli) {
        Ok(cli) => run_settled(cli),
        Err(problem) => {
            eprintln!("driftless: {problem}");
            ExitCode::FAILURE
        }
    }
}

/// Combines flags that mean the same. The error says which flag is wrong.
fn settle(mut cli: Cli) -> Result<Cli, String> {
    if let Some(flag) =
        cli.command.first().and_then(|word| word.to_str()).filter(|word| word.starts_with('-'))
    {
        return Err(format!("{flag} is not supported: see `driftless cli --help`"));
    }
    if cli.command.first().and_then(|word| word.to_str()).is_some_and(|word| word.contains("://")) {
        return Err("a URL is no command: name a cluster with -u URL".to_owned());
    }
    cli.nodes = if cli.servers.is_empty() {
        cli.cluster.candidates()?
    } else {
        let hosts =
            cli.servers.iter().map(|it| it.rsplit_once(':').map_or(&**it, |(host, _)| host));
        let hosts: Vec<_> = hosts.map(|host| host.trim_matches(['[', ']'])).collect();
        cli.cluster.candidates_at(&hosts)?
    };
    cli.keyspace = cli.given_keyspace.or(cli.nodes.keyspace).unwrap_or(0);
    if cli.pipe {
        cli.load = Some("-".into());
    }
    for warning in effect::warnings(&cli) {
        eprintln!("driftless: {warning}");
    }
    Ok(cli)
}

fn run_settled(mut cli: Cli) -> ExitCode {
    if !cli.servers.is_empty() {
        return by_lines(&cli);
    }
    if let Some(pattern) = cli.watch.clone() {
        let json = cli.json;
        return match watch::run(|| connect_to_any(&mut cli), &pattern, json) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
                eprintln!("Error: {error}");
                ExitCode::FAILURE
            }
            _ => ExitCode::SUCCESS,
        };
    }
    let is_long = cli.load.is_some() || cli.save.is_some();
    let progress = is_long.then(|| Progress::new("connecting", Unit::Nothing, "the server"));
    let connected = connect_to_any(&mut cli);
    drop(progress);
    let connection = match connected {
        Ok(connection) => connection,
        Err(error) => {
            eprintln!("Could not connect to {}: {error}", cli.nodes.current.address());
            return ExitCode::FAILURE;
        }
    };
    if let Some(path) = &cli.load {
        return load::run(&cli, connection, path);
    }
    if let Some(path) = &cli.save {
        return save::run(&cli, connection, path);
    }
    let mut talk = Talk::new(cli, connection);
    let went = if talk.cli.scan {
        talk.scan()
    } else if talk.cli.command.is_empty() {
        return prompt(&mut talk);
    } else {
        talk.repeat()
    };
    match went {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        // The reader of the output is gone: no failure.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("Error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn by_lines(cli: &Cli) -> ExitCode {
    let retries = Retries {
        count: cli.retries,
        delay: Duration::from_millis(cli.retry_delay_ms),
        timeout: Duration::from_millis(cli.timeout_ms.max(1)),
    };
    let Server { login: Login { user, password }, secure, .. } = &cli.nodes.current;
    let login = (user.is_some() || password.is_some()).then(|| {
        local_client::Login::new(user.as_deref().unwrap_or(""), password.as_deref().unwrap_or(""))
    });
    let well = servers::run(&cli.servers, retries, secure, login, cli.json);
    if well { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Answers `help`, which needs no server. Returns whether its topic exists, or `None` for another
/// command.
pub(crate) fn reply_to_help<A: AsRef<[u8]>>(command: &[A]) -> Option<bool> {
    let (name, topic) = command.split_first()?;
    if !matches!(name.as_ref().to_ascii_lowercase().as_slice(), b"help" | b"?") {
        return None;
    }
    let topic: Vec<_> = topic.iter().map(|it| str::from_utf8(it.as_ref()).unwrap_or("?")).collect();
    let help = help::of_commands(&topic);
    let (Ok(text) | Err(text)) = &help;
    say!("{}", text.trim_end());
    Some(help.is_ok())
}

/// Finds keys that begin with the typed letters; only some of them, if there are many.
fn names(cli: &Cli) -> Names {
    let connection = RefCell::new(connect(cli).ok());
    Box::new(move |begun| {
        let mut connection = connection.borrow_mut();
        let Some(connection) = connection.as_mut() else { return Vec::new() };
        let pattern = format!("{}*", begun.replace(['*', '?', '[', '\\'], "?"));
        let mut found = Vec::new();
        let mut cursor = "0".to_owned();
        for _ in 0..MAX_SCANS {
            let scan = ["SCAN", &cursor, "MATCH", &pattern, "COUNT", "1000"];
            let Some((next, more)) = connection.call(&scan).ok().and_then(scanned) else { break };
            found.extend(more.into_iter().filter_map(|name| String::from_utf8(name).ok()));
            cursor = next;
            if cursor == "0" || found.len() > MAX_NAMES {
                break;
            }
        }
        found.sort_unstable();
        found.dedup();
        found
    })
}

/// Connects to the first node that serves, which is in use from now on.
pub(crate) fn connect_to_any(cli: &mut Cli) -> io::Result<Connection> {
    let connection = if may_make_room(&cli.command) {
        cli.nodes.connect_beyond_limit(TIMEOUT)?
    } else {
        cli.nodes.connect(TIMEOUT)?
    };
    let is_config = cli.command.first().is_some_and(|name| name.eq_ignore_ascii_case("config"));
    if is_config && cli.nodes.are_several() {
        let address = cli.nodes.current.address();
        eprintln!(
            "driftless: asks {address}. Most settings are those of one node: -h names another"
        );
    }
    begin_session(cli, connection)
}

/// Whether an operator needs this command at a node that has too many clients.
fn may_make_room(command: &[OsString]) -> bool {
    let starts_with = |words: &[&str]| {
        let mut pairs = command.iter().zip(words);
        command.len() >= words.len() && pairs.all(|(given, word)| given.eq_ignore_ascii_case(word))
    };
    starts_with(&["CLIENT", "LIST"])
        || starts_with(&["CLIENT", "KILL"])
        || starts_with(&["CONFIG", "SET", "maxclients"])
}

/// Opens another connection to the node in use.
pub(crate) fn connect(cli: &Cli) -> io::Result<Connection> {
    begin_session(cli, cli.nodes.current.connect_within(TIMEOUT)?)
}

fn begin_session(cli: &Cli, mut connection: Connection) -> io::Result<Connection> {
    let mut greet = |command: &[&str]| match connection.call(command)? {
        Reply::Error(text) => Err(io::Error::other(text)),
        _ => Ok(()),
    };
    if cli.resp3 {
        greet(&["HELLO", "3"])?;
    }
    if cli.keyspace > 0 {
        greet(&["SELECT", &cli.keyspace.to_string()])?;
    }
    Ok(connection)
}

fn prompt(talk: &mut Talk) -> ExitCode {
    let text = format!("{}> ", talk.cli.nodes.current.address());
    let mut prompt = Prompt::new(&text, command::all().map(Word::of).collect(), names(&talk.cli));
    let mut failed = false;
    while let Some(line) = prompt.line() {
        let command = match split(&line) {
            Some(command) if command.is_empty() => continue,
            Some(command) => command,
            None => {
                say!("Invalid argument(s)");
                failed = true;
                continue;
            }
        };
        if is_leave(&command) {
            break;
        }
        match reply_to_help(&command).map_or_else(|| talk.say_again(&command), Ok) {
            Ok(well) => failed |= !well,
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => break,
            Err(error) => {
                failed = true;
                eprintln!("Error: {error}");
            }
        }
    }
    failed |= prompt.has_failed();
    if failed && !prompt.is_terminal() { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

/// Whether a command ends the prompt.
pub(crate) fn is_leave(command: &[Vec<u8>]) -> bool {
    [&b"exit"[..], b"quit"].contains(&command[0].to_ascii_lowercase().as_slice())
}
