//! The command line.

/// Writes a line to the standard output. Unlike `println!`, it does not panic when the reader is
/// gone.
macro_rules! say {
    ($($text:tt)*) => {{
        use std::io::Write as _;
        let _ = writeln!(std::io::stdout(), $($text)*);
    }};
}

mod connect;
mod data;
mod deploy;
mod inspect;
mod local;
mod process;
mod serve;
mod shell;
mod stand_in;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{CommandFactory as _, Parser, Subcommand};
use driftless::log;
use driftless::settings::{Flags, Recipe};

use connect::{login, older};
use data::{export, migrate, restore};
use deploy::{apply, found, init};
use inspect::{config, health, ring, status};
use local::{cluster, demo};
use process::{Failure, arguments, program_name, secret_files, title};
use shell::{cli, help};
use stand_in::{redis_cli, redis_server};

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
    Status(status::Status),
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
    let App { command } = arguments::parse(redis_server::is_directive);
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
            serve::run(flags.or(short), check, interactive, accept_loss).map_err(Failure::from)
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
                local::status::print(&older::folder(&at.data_dir), &login)
            }
            ClusterCommand::Stop(stop) => cluster::stop(&stop),
        },
        Command::Status(status) => status::print(&status),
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
