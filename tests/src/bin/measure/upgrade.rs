//! `measure upgrade`: three nodes of the last release are replaced one by one while clients write.
//! The cluster has a password, so one of 0.1.0 switches to proofs at the end.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use driftless_core::VERSION;
use driftless_tests::cargo::{cargo, root};
use driftless_tests::cluster::{Cluster, SEVERAL, binary, until};
use driftless_tests::http::request;
use driftless_tests::info::{Info, connect};
use driftless_tests::load::{Ledgers, Load, Wrong};
use driftless_tests::ring;
use redis::cmd;

use crate::Failure;
use crate::table::Table;

const NODES: usize = 3;
/// The commit of the last release.
const RELEASE: &str = "04bf558f";
/// Writes that are acknowledged before a node stops, while it is away, and after its return.
const WRITES: u64 = 1_000;
const PASSWORD: &str = "herring";

#[derive(clap::Args, Debug)]
pub(crate) struct Upgrade {
    /// Commit of the old nodes; it is built from the git history of this checkout
    #[arg(long, default_value = RELEASE)]
    commit: String,
    /// Build the old nodes with optimizations, which takes several times as long
    #[arg(long)]
    optimized: bool,
    /// A program for the old nodes that is already built
    #[arg(long, value_name = "FILE", conflicts_with_all = ["commit", "optimized"])]
    program: Option<PathBuf>,
    /// Number of clients that write through the two nodes that keep running
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..))]
    writers: u16,
}

pub(crate) fn run(arguments: &Upgrade) -> Result<(), Failure> {
    let old = match &arguments.program {
        Some(program) => program.clone(),
        None => build("driftless", &arguments.commit, arguments.optimized)?,
    };
    let named = output(Command::new(&old).arg("--version"))?;
    println!("{NODES} nodes of {named} are replaced by {VERSION}, one by one");
    // Builds the new program now, so that no node is down meanwhile.
    let new = binary();
    let mut cluster =
        Cluster::start_program(&old, NODES, &[SEVERAL, &["--password", PASSWORD]].concat());
    await_healthy(&cluster);
    // Up to 0.4.0, a further password revokes that of the settings.
    let user = ["SETUSER", "alice", "on", "settingspass", ">swordfish"];
    cmd("ACL").arg(&user).exec(&mut connect(&url(&cluster, 0))?)?;
    let login = cmd("AUTH").arg(&["alice", PASSWORD]).exec(&mut connect(&cluster.url(0))?);
    let was_valid = login.is_ok();

    let headings = ["replaced", "acknowledged", "errors", "lost or stale", "longest wait"];
    let table = Table::new(&headings, NODES as u64);
    let mut kept = Vec::new();
    for at in 0..NODES {
        let [staying, leaving] = replace(&mut cluster, at, new, arguments.writers)?;
        let errors = staying.errors();
        let wait = staying.longest_gap();
        let acknowledged = staying.acknowledged() + leaving.acknowledged();
        kept.extend([staying, leaving]);
        let wrong = wrong_keys(&cluster, &kept);
        table.row(&[
            format!("node {}", at + 1),
            acknowledged.to_string(),
            errors.len().to_string(),
            wrong.to_string(),
            format!("{} ms", wait.as_millis()),
        ]);
        if let Some(error) = errors.first() {
            return Err(format!("a writer got an error: {error}").into());
        }
        if wrong > 0 {
            return Err(format!("{wrong} keys lack an acknowledged write").into());
        }
        if at + 1 < NODES {
            expect_old_node(&cluster, at)?;
        }
        expect_no_drift(&cluster)?;
        table.step();
    }
    drop(table);
    for at in 0..NODES {
        let mut client = connect(&cluster.url(at))?;
        cmd("AUTH").arg(&["alice", "swordfish"]).exec(&mut client)?;
        if cmd("AUTH").arg(&["alice", PASSWORD]).exec(&mut client).is_ok() != was_valid {
            return Err("the upgrade has changed which passwords count".into());
        }
    }
    println!("no error and nothing lost; the user of the old nodes logs in at each new one");
    println!("all nodes demand proofs; a stranger ends with: {}", refuse_stranger(&cluster));
    finish(&cluster, kept)
}

/// Finishes the upgrade while clients write, and uses a feature that 0.1.0 lacks.
fn finish(cluster: &Cluster, mut kept: Vec<Ledgers>) -> Result<(), Failure> {
    let ring = |words: &[&str]| ring::command(cluster, &[words, &["-a", PASSWORD]].concat()).ok();
    let suggests = || ring(&["status"]).map(|status| status.contains("ring upgrade"));
    until("the status suggests the last step", || suggests().filter(|it| *it));
    let load = Load::start(&[0, 1, 2].map(|at| url(cluster, at)), NODES, "finishing");
    load.progress(WRITES);
    ring(&["upgrade"]).ok_or("`ring upgrade` has failed")?;
    load.progress(WRITES);
    kept.push(load.stop());
    if wrong_keys(cluster, &kept) > 0 || suggests() != Some(false) {
        return Err("`ring upgrade` has lost writes, or has not finished the upgrade".into());
    }
    until("the kind is accepted", || ring(&["set", "kind.3", "eventual"]));
    let is_eventual = |status: &String| status.contains("kind.3 eventual");
    until("the kind changes", || ring(&["status"]).filter(is_eventual));
    println!("`ring upgrade` was refused while an old node ran, and has finished the upgrade now");
    Ok(())
}

fn url(cluster: &Cluster, at: usize) -> String {
    format!("redis://:{PASSWORD}@{}/", cluster.address(at))
}

/// Starts a node without the password, and returns its error.
fn refuse_stranger(cluster: &Cluster) -> String {
    let mut stranger = Cluster::start(1, &[]);
    stranger.kill(0);
    stranger.wipe(0);
    stranger.set_arguments(0, &["--peers", &cluster.nodes_address(0).to_string()]);
    stranger.refusal(0)
}

/// Asks a new node to finish the upgrade. It must refuse, and name the next old node.
fn expect_old_node(cluster: &Cluster, at: usize) -> Result<(), Failure> {
    let mut client = connect(&url(cluster, at))?;
    let reply = until("the new node hears all others", || {
        let reply = cmd("RING").arg("UPGRADE").exec(&mut client);
        Some(format!("{reply:?}")).filter(|reply| !reply.contains("is silent"))
    });
    if !reply.contains(&format!("node {} speaks level", at + 2)) {
        return Err(format!("with old nodes, `ring upgrade` gave {reply}").into());
    }
    Ok(())
}

/// All nodes have the same settings, and older ones must not seem to differ by what they omit.
fn expect_no_drift(cluster: &Cluster) -> Result<(), Failure> {
    let login = [("authorization", &*format!("Bearer {PASSWORD}"))];
    for at in 0..NODES {
        let status = request(cluster.http_address(at), "GET", "/status", &login, b"");
        let text = String::from_utf8_lossy(&status.body);
        if text.contains("nodes differ in") || text.contains("had scheduled backups") {
            return Err(format!("node {} reports drift: {text}", at + 1).into());
        }
    }
    Ok(())
}

/// Stops a node by SIGTERM, and starts it with another program. Returns the records of the writers
/// at the other nodes, and of one at this node. Only that one loses its connection.
fn replace(
    cluster: &mut Cluster,
    at: usize,
    program: &Path,
    writers: u16,
) -> Result<[Ledgers; 2], Failure> {
    let others = (0..NODES).filter(|other| *other != at);
    let others: Vec<String> = others.map(|other| url(cluster, other)).collect();
    let staying = Load::start(&others, writers.into(), &format!("staying{at}"));
    let leaving = Load::start(&[url(cluster, at)], 1, &format!("leaving{at}"));
    staying.progress(WRITES);
    if cluster.stop(at) != Some(0) {
        return Err(format!("node {} did not stop cleanly:\n{}", at + 1, cluster.log(at)).into());
    }
    staying.progress(WRITES);
    cluster.set_program(at, program);
    cluster.restart(at);
    cluster.await_caught_up(at);
    await_healthy(cluster);
    let login = [("authorization", &*format!("Bearer {PASSWORD}"))];
    let stats = request(cluster.http_address(at), "GET", "/stats", &login, b"");
    let runs = stats.json()["version"].clone();
    if runs != VERSION {
        return Err(format!("node {} runs version {runs}, not {VERSION}", at + 1).into());
    }
    // The writers go on while the nodes switch.
    for node in (0..NODES).filter(|_| at + 1 == NODES) {
        until("the node demands proofs", || {
            fs::read_to_string(cluster.data_dir(node).join("node.toml"))
                .ok()?
                .find("demands-proofs")
        });
    }
    staying.progress(WRITES);
    leaving.progress(1);
    Ok([staying.stop(), leaving.stop()])
}

/// Waits until every partition has a leader, and every node leads some. So old nodes follow new
/// ones, and new nodes follow old ones.
fn await_healthy(cluster: &Cluster) {
    until("all nodes lead partitions", || {
        let infos: Result<Vec<Info>, _> =
            (0..NODES).map(|at| Info::ask(&url(cluster, at))).collect();
        let infos = infos.ok()?;
        let led = || infos.iter().map(|info| info.number("driftless_partitions_led"));
        let all = infos[0].number("driftless_partitions");
        (led().all(|led| led > 0) && led().sum::<u64>() == all).then_some(())
    });
}

/// Number of keys with an impossible value, at the node that shows the most.
fn wrong_keys(cluster: &Cluster, kept: &[Ledgers]) -> u64 {
    let count = |wrong: Wrong| wrong.lost + wrong.stale + wrong.unheard_of;
    let through = |at| kept.iter().map(|ledgers| count(ledgers.compare(&url(cluster, at)))).sum();
    (0..NODES).map(through).max().unwrap_or_default()
}

/// Builds the program of a package at a commit below `target/releases/`, and returns its path. A
/// second call finds it built.
pub(crate) fn build(package: &str, commit: &str, optimized: bool) -> Result<PathBuf, Failure> {
    let git = || {
        let mut git = Command::new("git");
        git.current_dir(root());
        git
    };
    let hash = output(git().args(["rev-parse", "--verify", &format!("{commit}^{{commit}}")]))
        .map_err(|error| format!("the history of this checkout lacks {commit}: {error}"))?;
    let folder = root().join("target/releases").join(hash);
    fs::create_dir_all(&folder)?;
    let archive = folder.join("source.tar");
    output(git().args(["archive", commit, "--output"]).arg(&archive))?;
    output(Command::new("tar").arg("-xf").arg(&archive).current_dir(&folder))?;

    println!("building {commit} in {}", folder.display());
    let mut build = cargo();
    build.current_dir(&folder).args(["build", "--locked", "-p", package]);
    build.args(["--target-dir", "target"]);
    if optimized {
        build.arg("--release");
    } else {
        build.args(["--config", "profile.dev.opt-level=0", "--config", "profile.dev.debug=false"]);
    }
    if !build.status()?.success() {
        return Err(format!("{commit} does not build").into());
    }
    Ok(folder.join("target").join(if optimized { "release" } else { "debug" }).join(package))
}

/// What a program prints, if it succeeds.
fn output(command: &mut Command) -> Result<String, Failure> {
    let program = command.get_program().display().to_string();
    let output = command.output().map_err(|error| format!("{program}: {error}"))?;
    let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
    if !output.status.success() {
        return Err(format!("{program} failed: {}", text(&output.stderr)).into());
    }
    Ok(text(&output.stdout))
}

/// The program of the last release.
pub(crate) fn last_release() -> Result<PathBuf, Failure> {
    build("driftless", RELEASE, true)
}
