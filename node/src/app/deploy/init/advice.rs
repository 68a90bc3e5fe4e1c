//! What `init` tells the operator: what it has chosen, and the commands that remain.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::USUAL_FOLDER;
use super::host::bracketed;
use super::plan::{Node, Plan};

pub(super) fn after_creation(root: &Path, plan: &Plan) {
    let nodes = plan.nodes().len();
    let ports = plan.ports();
    say!(
        "Wrote the folder {} for {}: {}, {}, {} of each key.",
        root.display(),
        plan.cluster,
        counted(nodes, "node"),
        counted(plan.partitions as usize, "partition"),
        counted(plan.replicas(nodes), "replica"),
    );
    say!("Keep this folder safe: it has all secrets, and later steps need it.");
    note_weaknesses(plan);
    say!("\nOpen port {} (TCP and UDP) between the machines.", ports.gossip);
    say!("Open ports {} and {} (TCP) to them and to clients.", ports.redis, ports.http);
    say!("\nThen install the nodes, and begin the cluster:\n  {}", command("apply", root));
}

pub(crate) fn after_founding(connection: &Path) {
    say!("\nTry it:\n  export DRIFTLESS_URL={}", shell_word(connection));
    say!("  driftless cli set greeting hello\n  driftless status");
}

pub(super) fn about_second_founding(mark: &Path) {
    say!("This cluster is founded already, so nothing was done.");
    say!("If its nodes wait for a founding, their data is missing: mount their volumes.");
    say!("To begin anew without any key, delete {} and repeat this command.", mark.display());
}

pub(super) fn after_renumbering(root: &Path) {
    say!("\nPresent nodes have taken the numbers of removed founders. Once all are installed:");
    say!("  {}", command("init --found", root));
}

pub(super) fn after_removal(root: &Path, removed: &[Node], written: &[PathBuf]) {
    say!("The cluster itself is unchanged. Unless you have done so, take each node out of it:");
    for Node { number, host, .. } in removed {
        say!("  driftless ring drain {number} --wait");
        say!("  ssh -t {} sudo systemctl disable --now driftless", host.name());
        say!("  driftless ring remove {number}");
    }
    list_shared(root, written);
}

pub(super) fn after_addition(root: &Path, plan: &Plan, added: &[Node], written: &[PathBuf]) {
    say!("Install each new node. It joins the cluster by itself:");
    print_installation(root, added, Some(&program()));
    list_shared(root, written);
    let nodes = plan.nodes().len();
    // The factor follows the nodes by itself, but only up to three.
    if plan.replicas(nodes) == 5 && nodes - added.len() < 5 {
        say!("\nFive replicas survive the loss of two machines. Once the nodes have joined:");
        say!("  driftless ring set factor 5 --wait");
    } else if nodes < 5 {
        // With more nodes, only the cluster knows its factor.
        note_weaknesses(plan);
    }
    if let [only] = plan.founders()[..]
        && nodes - added.len() == 1
    {
        let peer = added[0].host.for_nodes(plan.ports().gossip);
        say!(
            "Note: add PEERS={peer} to /etc/driftless/driftless.env on {}, so that it can return \
             after the loss of its disk.",
            only.host.name()
        );
    }
}

pub(super) fn after_renewal(root: &Path, plan: &Plan, days: u32, written: &[PathBuf]) {
    let days = counted(days as usize, "day");
    say!("The new certificates are valid for {days}. Install them; the nodes keep running:");
    print_installation(root, plan.nodes(), None);
    list_shared(root, written);
}

pub(super) fn after_new_authority(root: &Path, plan: &Plan, written: &[PathBuf]) {
    say!("All nodes and clients must trust the new authority first. The nodes keep running:");
    print_installation(root, plan.nodes(), None);
    list_shared(root, written);
    say!("\nOnly when all of them have the new files:\n  {}", command("init --renew", root));
}

/// Replaces the advice of `driftless found` on its flags, which `init` sets itself.
pub(super) fn about_silence(error: &str, plan: &Plan) -> String {
    let Some((problem, _)) = error.split_once(". If the nodes run") else {
        return error.to_owned();
    };
    let port = plan.ports().http;
    format!("{problem}. Install each node from this folder, and open its port {port} to you")
}

fn note_weaknesses(plan: &Plan) {
    let nodes = plan.nodes().len();
    let replicas = plan.replicas(nodes);
    if nodes < 3 {
        say!("Note: the cluster stops if any machine fails. Three machines survive that.");
    }
    if nodes > replicas && !plan.is_sharded() {
        say!(
            "Note: {replicas} of the {nodes} nodes hold the keys. The others serve clients, and \
             take the place of a node that stays down."
        );
    }
    let zones: BTreeSet<_> = plan.nodes().iter().filter_map(|node| node.zone.as_ref()).collect();
    if (1..3).contains(&zones.len()) {
        say!("Note: with fewer than three zones, the loss of one can stop the cluster.");
    }
}

/// `program`: the file that the machines need too.
fn print_installation(root: &Path, nodes: &[Node], program: Option<&Path>) {
    let copied = program.map_or_default(|it| format!(" {}", shell_word(it)));
    let name = program.and_then(Path::file_name);
    let argument = name.map_or_default(|it| format!(" ./{}", shell_word(it.as_ref())));
    for Node { host, .. } in nodes {
        let folder = host.folder();
        let target = quoted(&format!("{}:", bracketed(host.name())));
        say!("  scp -r {}{copied} {target}", shell_word(&root.join(&folder)));
        say!("  ssh -t {} sudo sh {folder}/install.sh{argument}", host.name());
    }
    if program.is_some() && !cfg!(target_os = "linux") {
        say!("Copy a build for Linux instead of this program.");
    }
}

/// Lists the new files that are not for one machine.
fn list_shared(root: &Path, written: &[PathBuf]) {
    let shared: Vec<_> = written.iter().filter(|path| path.parent() == Some(root)).collect();
    if !shared.is_empty() {
        say!("\nThese files are new. Their earlier versions are in the folder archive:");
    }
    for path in shared {
        say!("  {}", path.display());
    }
}

fn program() -> PathBuf {
    std::env::current_exe().unwrap_or_else(|_| "driftless".into())
}

/// A command on the folder, as the operator types it.
pub(crate) fn command(words: &str, root: &Path) -> String {
    if root == Path::new(USUAL_FOLDER) {
        return format!("driftless {words}");
    }
    format!("driftless {words} --dir {}", shell_word(root))
}

fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// A path that a shell, and `scp` too, take for a local file.
fn shell_word(path: &Path) -> String {
    let text = path.to_string_lossy();
    let misleads = path.is_relative() && (text.starts_with('-') || text.contains(':'));
    quoted(&format!("{}{text}", if misleads { "./" } else { "" }))
}

pub(crate) fn quoted(text: &str) -> String {
    if !text.is_empty()
        && text.bytes().all(|it| it.is_ascii_alphanumeric() || b"._-/:".contains(&it))
    {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
