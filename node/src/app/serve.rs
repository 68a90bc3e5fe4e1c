//! `driftless serve`: runs one node.

mod interactive;

use std::io::{self, IsTerminal as _, stdin, stdout};
use std::os::unix::process::CommandExt as _;
use std::pin::pin;

use driftless::disk::{self, Claim, Keeping};
use driftless::link::{Newcomer, Reason};
use driftless::node::{Recovered, Settled, Stage};
use driftless::settings::{Flags, Recipe, RingSummary, Settings, find};
use driftless::{NodeError, log, node, offline};
use driftless_core::Keyspace;

use super::App;
use super::connect::{local_cluster, older};
use super::inspect::config;
use super::process::{allow_files, arguments, debug_build, memory, signals, title};
use super::stand_in::redis_server;

pub(super) fn run(
    flags: Flags,
    check: bool,
    interactive: bool,
    accept_loss: bool,
) -> Result<(), NodeError> {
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
    let Some(cluster) = local_cluster::cluster_beside(&flags.data_dir()) else { return Ok(()) };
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
