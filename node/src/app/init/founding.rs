//! `driftless init --found`: begins the cluster, and sets what only a running cluster can store.

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use driftless::link;
use driftless::settings::{ExtraFlags, Extras, Flags};
use driftless::tls::Pem;

use super::authority::{NODE_CERTIFICATE, NODE_KEY, TRUSTED};
use super::folder::{Access, Folder};
use super::plan::{Node, Plan};
use super::{advice, clients};
use crate::app::Failure;
use crate::app::resp::{Answer, Connection};
use crate::app::secure::Secure;

pub(super) const APPLICATION_USER: &str = "app";
/// `-@dangerous` would also take `INFO` and `KEYS`, which job queues need. They find their workers
/// by `CLIENT LIST`, and clients of Sentinel and Redis Cluster ask for roles and replicas.
const APPLICATION_RULES: &str = "on ~* &* +@all -@admin -flushall -flushdb -swapdb -script|flush \
    -function|flush -function|restore +client|list +role +cluster|replicas +cluster|slaves";
/// Shows that the cluster exists. A second founding would hide missing volumes behind an empty one.
const DONE: &str = "founded";
/// Time limit for one answer.
const PATIENCE: Duration = Duration::from_secs(10);
/// Time limit for the first election.
const SERVES_WITHIN: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(200);

pub(super) fn run(root: &Path) -> Result<(), Failure> {
    let mut folder = Folder::open(root)?;
    let plan = Plan::read(&folder)?;
    if folder.has(DONE)? {
        advice::about_second_founding(&folder.path(DONE)?);
        return Ok(());
    }
    say!("{}", order(&folder, &plan)?);
    set_up_patiently(&folder, &plan).map_err(|error| {
        format!("cannot create the user for applications: {error}; repeat this command")
    })?;
    say!("the user `{APPLICATION_USER}` exists for applications");
    let connection = folder.path(clients::CONNECTION)?;
    let text = "`driftless init --found` has set this cluster up.\n";
    folder.put(DONE, text.to_owned(), Access::Anybody)?;
    folder.commit()?;
    advice::after_founding(&connection);
    Ok(())
}

/// Does what `driftless found` does, with the certificate of a node.
fn order(folder: &Folder, plan: &Plan) -> Result<String, Failure> {
    let first = plan.nodes()[0].host.folder();
    let flags = Flags {
        cluster: Some(plan.cluster.clone()),
        cluster_secret: Some(plan.secrets.cluster_secret.clone()),
        tls_nodes: Some(true),
        tls_cert: Some(folder.path(&format!("{first}/{NODE_CERTIFICATE}"))?),
        tls_key: Some(folder.path(&format!("{first}/{NODE_KEY}"))?),
        tls_ca: Some(folder.path(TRUSTED)?),
        ..Flags::default()
    };
    let extras = Extras::check(&ExtraFlags::default())?;
    // The port for nodes is closed to operators. Nodes that were added are asked too, because they
    // may hold a cluster whose founders have lost their disks.
    let address = |node: &Node| node.host.for_clients(plan.ports().http);
    let addresses = plan.nodes().iter().map(address).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let outcome = runtime.block_on(link::found(&flags, &extras, addresses));
    // The lookup of a name may hang.
    runtime.shutdown_background();
    outcome.map_err(|error| advice::about_silence(&error.to_string(), plan).into())
}

fn set_up_patiently(folder: &Folder, plan: &Plan) -> Result<(), Failure> {
    let cacert = Some(Pem::file(&folder.path(TRUSTED)?));
    let secure = Secure { tls: true, cacert, ..Secure::default() };
    let deadline = Instant::now() + SERVES_WITHIN;
    let mut nodes = plan.nodes().iter().cycle();
    loop {
        let host = &nodes.next().expect("a cluster has a node").host;
        let port = plan.ports().redis;
        let connection = Connection::open_secure(&secure, host.name(), port, PATIENCE);
        let Err(error) = connection.and_then(|mut it| set_up(&mut it, plan)) else { return Ok(()) };
        if Instant::now() >= deadline || error.to_string().starts_with("WRONGPASS") {
            return Err(format!("{}: {error}", host.for_clients(port)).into());
        }
        std::thread::sleep(PAUSE);
    }
}

/// The user comes last, so a cluster that has it needs nothing more.
fn set_up(connection: &mut Connection, plan: &Plan) -> io::Result<()> {
    connection.ask(&["AUTH", plan.secrets.password.as_str()])?;
    if connection.ask(&["ACL", "GETUSER", APPLICATION_USER])? != Answer::Null {
        return Ok(());
    }
    if plan.is_sharded() {
        connection.ask(&["RING", "SET", "atomic-multi-key", "yes"])?;
    }
    let password = format!(">{}", plan.secrets.application_password);
    let mut command = vec!["ACL", "SETUSER", APPLICATION_USER, &password];
    command.extend(APPLICATION_RULES.split(' '));
    connection.ask(&command).map(drop)
}
