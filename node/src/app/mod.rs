//! The command line.

/// Writes a line to the standard output. Unlike `println!`, it does not panic when the reader is
/// gone.
macro_rules! say {
    ($($text:tt)*) => {{
        use std::io::Write as _;
        let _ = writeln!(std::io::stdout(), $($text)*);
    }};
}

mod allocator;
mod apply;
mod arguments;
mod candidates;
mod cli;
mod cluster;
mod config;
mod connection_file;
mod contact;
mod debug_build;
mod demo;
mod export;
mod found;
mod health;
mod help;
mod hint;
mod http;
mod indexes;
mod init;
mod interactive;
mod local;
mod login;
mod memory;
mod migrate;
mod moment;
mod naming;
mod older;
mod outage;
mod output;
mod overview;
mod own_node;
mod program_name;
mod prompt;
mod reader;
mod redis_cli;
mod redis_conf;
mod redis_server;
mod removed;
mod replay;
mod resp;
mod restore;
mod ring;
mod secret_files;
mod secure;
mod server;
mod servers;
mod show;
mod signals;
mod status;
mod title;
mod uri;

use std::ffi::OsString;
use std::io::{self, IsTerminal as _, stdin, stdout};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::pin::pin;
use std::process::ExitCode;

use clap::{CommandFactory as _, Parser, Subcommand};
use driftless::disk::{self, Claim, Keeping};
use driftless::link::{Newcomer, Reason};
use driftless::node::{Recovered, Settled, Stage};
use driftless::settings::{Flags, Recipe, RingSummary, Settings, find};
use driftless::{NodeError, log, node, offline};
use driftless_core::Keyspace;

/// A replicated key-value store that speaks the Redis protocol and loses no acknowledged write.
#[derive(Debug, Parser)]
#[command(name = "driftless", version = version(), disable_help_subcommand = true)]
struct App {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run one node; with --peers, a new node joins their cluster
    #[command(after_help = "These are the most common settings; --help lists all of them.")]
    #[command(after_long_help = "`driftless help SETTING` shows one setting.")]
    Serve {
        #[command(flatten)]
        flags: Box<Flags>,
        /// The same as --recipe sharded --node-num NODE
        #[arg(value_name = "NODE", conflicts_with = "node-num", value_parser = config::node_number)]
        shard: Option<u32>,
        /// The same as --lines-port
        #[arg(value_name = "LINES_PORT", conflicts_with = "lines-port")]
        shard_port: Option<u16>,
        /// Check the settings, print all of them, and end
        #[arg(long)]
        check: bool,
        /// Ask for node-num, total-nodes and replication-factor; on a terminal, also for eventual
        #[arg(long)]
        interactive: bool,
        /// Go on with the best copy that is left if most copies are damaged or lost
        #[arg(long, env = "DRIFTLESS_ACCEPT_LOSS")]
        accept_loss: bool,
    },
    /// Run one node with the command line, the redis.conf and the data files of Redis
    #[command(after_help = redis_server::USAGE)]
    RedisServer {
        /// A file, directives as flags, and `-` for the standard input
        #[arg(allow_hyphen_values = true, value_name = "ARGUMENT")]
        words: Vec<OsString>,
    },
    /// Write the settings, secrets and certificates for a cluster on several machines
    Init(Box<init::Init>),
    /// Make the machines match the init.toml of `driftless init`, over ssh
    Apply(apply::Apply),
    /// Check ports on behalf of `apply`
    #[command(hide = true)]
    CheckPorts(apply::CheckPorts),
    /// Create a cluster of nodes started with --founding explicit; takes the settings of `serve`
    Found(found::Found),
    /// Show and check settings without a node
    Config {
        #[command(subcommand)]
        command: ConfigCommand,
    },
    /// Run a cluster on this machine
    #[command(after_help = "--action COMMAND runs a command too, and starts with --primary")]
    Cluster {
        #[command(subcommand)]
        command: ClusterCommand,
    },
    /// Show the state of a cluster: its nodes and their problems
    #[command(disable_help_flag = true)]
    Status(overview::Status),
    /// Check that the node on this machine serves; takes the variables and flags of `serve`
    Health(health::Health),
    /// Show and change the members of a cluster, and its replication factor
    #[command(disable_help_flag = true)]
    Ring(ring::Ring),
    /// Run a command, a file of commands or a prompt; --save takes a backup
    #[command(disable_help_flag = true)]
    Cli(Box<cli::Cli>),
    /// Send commands with the flags, the output and the exit codes of redis-cli
    #[command(override_help = redis_cli::USAGE)]
    RedisCli {
        #[arg(allow_hyphen_values = true)]
        words: Vec<OsString>,
    },
    /// Write a backup from the data directories of stopped nodes, without a cluster
    Export(export::Export),
    /// Bring back the keys of an earlier time, without stopping the cluster
    #[command(disable_help_flag = true)]
    Restore(Box<restore::Restore>),
    /// Copy the keys of a running Redis, Valkey or Redis Cluster, and keep applying its writes
    #[command(disable_help_flag = true)]
    Follow(Box<migrate::follow::Follow>),
    /// Compare the keys, TTLs and functions of a cluster with those of another server
    #[command(disable_help_flag = true)]
    Compare(Box<migrate::compare::Compare>),
    /// Show a cluster at work: operations, a node that is killed, one that joins, one that leaves
    Demo,
    /// Explain a subcommand, a Redis command or a setting
    Help {
        /// Such as `cluster start`, `set`, `@list` or `fsync`
        topic: Vec<String>,
    },
}

#[derive(Debug, Subcommand)]
enum ConfigCommand {
    /// Check a file of settings, and print all settings
    Check {
        /// The file, in TOML
        file: PathBuf,
    },
    /// Print a table of all settings
    List,
    /// Print the settings for a redis.conf, and list the directives that are left out
    Translate {
        /// The file of Redis or Valkey
        file: PathBuf,
    },
}

#[derive(Debug, Subcommand)]
enum ClusterCommand {
    /// Start the nodes, and stop them on Ctrl-C; or start one stopped node again
    Start(cluster::Start),
    /// Show the nodes in a table
    Status {
        #[command(flatten)]
        at: DataDir,
        #[command(flatten)]
        login: login::Login,
    },
    /// Stop all nodes, or one
    Stop(cluster::Stop),
}

#[derive(Debug, clap::Args)]
struct DataDir {
    /// Directory of the cluster
    #[arg(long, env = "DATA_DIR", default_value = older::USUAL, value_name = "DIR")]
    data_dir: PathBuf,
}

/// The text of `--version`. A build of the whole workspace shares its core with the simulator,
/// whose probes cost time.
fn version() -> &'static str {
    if driftless_core::config::IS_SIMULATION {
        concat!(env!("CARGO_PKG_VERSION"), " (test build: the simulator's probes are compiled in)")
    } else {
        driftless_core::VERSION
    }
}

/// The reason why a command fails, in one line.
type Failure = Box<dyn std::error::Error>;

/// Runs the command of the command line.
pub(crate) fn main() -> ExitCode {
    if let Err(error) = title::hide_secrets() {
        eprintln!("driftless: cannot hide the secrets among its arguments: {error}");
        return ExitCode::FAILURE;
    }
    // The programs of Redis have rules of their own for arguments and variables.
    match &program_name::arguments()[..] {
        [_, name, words @ ..] if name == "redis-server" => return redis_server::run(words),
        [_, name, words @ ..] if name == "redis-cli" => return redis_cli::run(words),
        _ => (),
    }
    if let Err(error) = secret_files::take() {
        eprintln!("driftless: {error}");
        return ExitCode::FAILURE;
    }
    let App { command } = arguments::parse();
    // A node puts its warnings into its log.
    if !matches!(command, Command::Serve { check: false, .. }) {
        for warning in arguments::unknown_variables::<App>() {
            eprintln!("driftless: {warning}");
        }
    }
    let outcome = match command {
        Command::Serve { flags, shard, shard_port, check, interactive, accept_loss } => {
            let recipe = shard.map(|_| Recipe::Sharded);
            let short =
                Flags { recipe, node_num: shard, lines_port: shard_port, ..Flags::default() };
            serve(flags.or(short), check, interactive, accept_loss).map_err(Failure::from)
        }
        Command::RedisServer { words } => return redis_server::run(&words),
        Command::Config { command: ConfigCommand::Check { file } } => {
            config::check(&file).map_err(Failure::from)
        }
        Command::Config { command: ConfigCommand::List } => {
            config::list();
            Ok(())
        }
        Command::Config { command: ConfigCommand::Translate { file } } => config::translate(&file),
        Command::Init(init) => init::run(&init),
        Command::Apply(apply) => apply::run(&apply),
        Command::CheckPorts(check) => check.run(),
        Command::Found(found) => found::run(found),
        Command::Follow(follow) => migrate::follow::run(&follow),
        Command::Compare(compare) => migrate::compare::run(&compare),
        Command::Cluster { command } => match command {
            ClusterCommand::Start(start) => cluster::start(&start),
            ClusterCommand::Status { at, login } => {
                status::print(&older::folder(&at.data_dir), &login)
            }
            ClusterCommand::Stop(stop) => cluster::stop(&stop),
        },
        Command::Status(status) => overview::print(&status),
        Command::Health(health) => health::check(health),
        Command::Ring(ring) => ring::run(&ring),
        Command::Cli(cli) => return cli::run(*cli),
        Command::RedisCli { words } => return redis_cli::run(&words),
        Command::Export(export) => return export::run(&export),
        Command::Restore(restore) => return restore::run(&restore),
        Command::Demo => demo::run(),
        Command::Help { topic } => help::print(App::command(), &topic),
    };
    let last_words = outcome.err().map(|error| format!("driftless: {error}"));
    log::finish(last_words.as_deref());
    if last_words.is_none() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn serve(flags: Flags, check: bool, interactive: bool, accept_loss: bool) -> Result<(), NodeError> {
    let flags = flags.with_file()?.with_address_of_name()?.with_recipe()?;
    let given_node = flags.node_num;
    let flags = if interactive { ask(flags).map_err(NodeError::system("asking"))? } else { flags };
    let answered_node = flags.node_num.filter(|node| Some(*node) != given_node);
    let mut flags = flags.with_first_port()?;
    refuse_beside_cluster(&flags)?;
    redis_server::refuse_incomplete(&flags.data_dir())?;
    let unnamed = flags.asks_for_number() && flags.data_dir.is_none();
    let (number, lock) = unnamed.then(|| disk::vacant_directory(&flags)).flatten().unzip();
    flags.node_num = flags.node_num.or(number);
    if accept_loss && !check && !unnamed {
        disk::restore_identity(&flags.data_dir())?;
    }
    let mut kept = if unnamed && number.is_none() { None } else { older::recall(&flags, check)? };
    if let Some((flags, _)) = &mut kept {
        Keeping::read(&flags.data_dir())?.complete(flags);
    }
    if check {
        let kept = kept.map(|(flags, _)| Settings::check_founded(&flags));
        return config::print(&kept.unwrap_or_else(|| Settings::check(&flags))?);
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(NodeError::system("starting"))?;
    let context = runtime.enter();
    let mut stop = pin!(signals::of_node().map_err(NodeError::system("listening to signals"))?);
    let Settled { settings, joined, waited } = if let Some((flags, membership)) = kept {
        let settings = Settings { membership, ..Settings::check_founded(&flags)? };
        set_up(&settings)?;
        Settled { settings, joined: None, waited: None }
    } else {
        let newcomer = Newcomer::new(&flags)?;
        set_up(&newcomer.settings)?;
        let listens = |reason: &Reason| announce_wait(&newcomer.settings, reason);
        let settling = node::settle(&newcomer, accept_loss, listens);
        let Some(settled) = runtime.block_on(node::unless_stopped(&mut stop, settling))? else {
            return Ok(());
        };
        let Some(settled) = settled? else {
            tracing::info!("starts again, because its data directory has its files now");
            return Err(start_again(answered_node));
        };
        settled
    };
    let settings = Settings { accept_loss, ..settings };
    let claim = Claim::new(&settings).holding(lock).with_any_engines(offline::set_engines);
    let report = |stage, settings: &Settings, recovered: &Recovered| match stage {
        Stage::Open => {
            debug_build::log();
            warn_of_outdated(&recovered.ring, &flags);
            advise(&joined.unwrap_or(recovered.ring), &flags, interactive);
        }
        Stage::Waiting(obstacle) => announce_need(settings, recovered.ring.last_node, &obstacle),
        Stage::Serving => announce(settings, recovered),
    };
    let ended = runtime.block_on(node::run(waited, settings, claim, stop, report));
    drop(context);
    // The lookup of a peer's name may hang.
    runtime.shutdown_background();
    match ended {
        // A number that was given would override the answer in the new process.
        Err(NodeError::FoundedApart { peer, .. }) if given_node.and(answered_node).is_none() => {
            tracing::info!(%peer, "starts again, to follow a founder that began apart");
            Err(start_again(answered_node))
        }
        ended => ended,
    }
}

/// Asks the questions of `--interactive`. An existing node has the kinds of its cluster.
fn ask(flags: Flags) -> io::Result<Flags> {
    let input = &mut stdin().lock();
    let output = &mut stdout();
    let flags = interactive::ask(flags, input, output)?;
    let asks_more = input.is_terminal() && matches!(disk::recall(&flags), Ok(None));
    if asks_more { interactive::ask_for_kind(flags, input, output) } else { Ok(flags) }
}

/// Replaces this process by a new one with the same arguments. Returns only if that fails.
/// It asks nothing: the node number leads to the data directory, which has the other answers.
fn start_again(answered_node: Option<u32>) -> NodeError {
    log::finish(None);
    let mut words = title::arguments();
    words.retain(|word| word != "--interactive");
    words.extend(answered_node.map(|node| format!("--node-num={node}").into()));
    let failure = title::again(&words).map(|mut command| command.exec());
    NodeError::system("starting again")(failure.unwrap_or_else(|error| error))
}

/// Logs the flags that the ring of a founded cluster overrides.
fn warn_of_outdated(ring: &RingSummary, flags: &Flags) {
    if ring.epoch > 0 {
        for (setting, given, now) in ring.differences(flags) {
            tracing::warn!(setting, given, now, "ignores an outdated setting");
        }
    }
}

/// Logs where the kinds of keyspaces may differ from what the operator expects.
fn advise(ring: &RingSummary, flags: &Flags, interactive: bool) {
    if let Some(warning) = ring.ignored_kinds(flags) {
        tracing::warn!("{warning}");
    }
    if let Some(peer) = flags.peer_at_raft_port() {
        tracing::warn!(peer, "ignores raft-port, because another gateway has that port");
    }
    if matches!(flags.recipe, Some(Recipe::Sharded | Recipe::Gateway))
        && ring.eventual.has(Keyspace(0))
    {
        tracing::info!("keyspace 0 is eventual: it goes on with one copy, and the last write wins");
    }
    let by_variable = arguments::variable_in_use(find("replication-factor").variable).is_some();
    if let Some(notice) = ring.consensus_notice(interactive || by_variable) {
        tracing::info!("{notice}");
    }
}

/// Prepares the process for a node.
fn set_up(settings: &Settings) -> Result<(), NodeError> {
    memory::set_up()?;
    log::start(settings.own.log, &settings.own.log_level)?;
    for warning in arguments::unknown_variables::<App>() {
        tracing::warn!("{warning}");
    }
    memory::avoid_huge_pages();
    allow_files();
    Ok(())
}

/// A new node in the usual place would be empty. If a cluster was started here before, the user
/// probably wants its keys.
fn refuse_beside_cluster(flags: &Flags) -> Result<(), NodeError> {
    let Some(cluster) = local::cluster_beside(&flags.data_dir()) else { return Ok(()) };
    if flags.data_dir.is_some() || flags.asks_for_number() {
        return Ok(());
    }
    let problem = format!(
        "a cluster has its data in {}: start it with `driftless cluster start`, or choose a \
         directory for a new node; `--first-port 6400` starts a scratch node beside it",
        cluster.display()
    );
    Err(NodeError::Setting { name: "data-dir", problem })
}

/// Raises the limit of open files as far as the system allows. Each client is an open file.
fn allow_files() {
    if let Err(error) = driftless::system::raise_file_limit() {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
}

fn name(settings: &Settings, last_node: u32) -> String {
    let node = settings.node.0;
    let name = settings.own.node_id.as_ref().map_or_default(|name| format!(" ({name})"));
    format!("driftless node {node} of {}{name}", last_node.max(node))
}

fn announce_wait(settings: &Settings, Reason { text, awaits_peers }: &Reason) {
    if *awaits_peers {
        announce_need(settings, settings.shared.total_nodes, text);
    } else {
        log::say(&format!("driftless node {} {text}", settings.node.0));
    }
}

/// Scripts start the next node after these first words.
fn announce_need(settings: &Settings, last_node: u32, need: &impl std::fmt::Display) {
    log::say(&format!("{} is ready for other nodes, but {need}", name(settings, last_node)));
}

fn announce(settings: &Settings, recovered: &Recovered) {
    let mixed = settings.own.mixed_port.then_some(settings.clients_at);
    let others = [
        ("cluster clients", settings.cluster_at),
        ("lines", settings.lines_at),
        ("HTTP", settings.http_at.or(mixed)),
        ("gRPC", settings.grpc_at),
    ];
    let others =
        others.iter().filter_map(|(name, at)| Some(format!(", {name} {}", at.as_ref()?.port())));
    let Recovered { keys, entries, .. } = recovered;
    let read = match keys {
        0 => format!("{entries} log entries"),
        _ => format!("a snapshot of {keys} keys and {entries} log entries"),
    };
    log::say(&format!(
        "{} is ready: version {}, clients on {}, nodes on {}{}, data in {}, {} read in {:.1} s",
        name(settings, recovered.ring.last_node),
        driftless_core::VERSION,
        settings.clients_at,
        settings.advertised,
        others.collect::<String>(),
        settings.own.data_dir.display(),
        read,
        recovered.took.as_secs_f64(),
    ));
}
