//! `driftless init --found`: begins the cluster, and sets what only a running cluster can store.

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use driftless::link;
use driftless::settings::Flags;
use driftless::tls::Pem;

use super::authority::{CLIENT, NODE_CERTIFICATE, NODE_KEY, TRUSTED};
use super::folder::{Access, Folder};
use super::machine::file_of;
use super::plan::{Node, Plan};
use super::secrets::Kind;
use super::users::{APPLICATION_USER, has_application_user, set_up};
use super::{advice, clients};
use crate::app::connect::resp::Connection;
use crate::app::connect::secure::Secure;
use crate::app::process::Failure;

/// Shows that the cluster exists. A second founding would hide missing volumes behind an empty one.
pub(crate) const DONE: &str = "founded";
/// Outlasts that mark. So it tells a folder whose operator begins anew from one that never began.
const WANTED: &str = ".founding";
/// Time limit for one reply.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for the first election.
const SERVES_WITHIN: Duration = Duration::from_secs(30);
/// Time limit for a node that is probably gone.
const LOOK: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(200);

pub(crate) fn run(root: &Path) -> Result<(), Failure> {
    let mut folder = Folder::open(root)?;
    let plan = Plan::read(&folder)?;
    if folder.has(DONE) {
        advice::about_second_founding(&folder.path(DONE));
        return Ok(());
    }
    if !plan.has_all_founders() && !is_running(&folder, &plan)? {
        note_wanted(&mut folder)?;
        folder.commit()?;
        let advice = "run `driftless init --renew`, install each folder again, and repeat this";
        return Err(
            format!("a founder has been removed, so other nodes must take over: {advice}").into()
        );
    }
    if plan.has_all_founders() {
        say!("{}", order(&folder, &plan)?);
    }
    set_up_patiently(&folder, &plan).map_err(|error| {
        format!("cannot create the user for applications: {error}; repeat this command")
    })?;
    say!("the user `{APPLICATION_USER}` exists for applications");
    let connection = folder.path(clients::CONNECTION);
    mark(&mut folder)?;
    folder.commit()?;
    advice::after_founding(&connection);
    Ok(())
}

pub(crate) fn mark(folder: &mut Folder) -> Result<(), Failure> {
    if folder.has(DONE) {
        return Ok(());
    }
    note_wanted(folder)?;
    folder.put(DONE, "This folder has founded its cluster.\n".to_owned(), Access::Anybody)
}

fn note_wanted(folder: &mut Folder) -> Result<(), Failure> {
    folder.put(WANTED, "A founding was asked for in this folder.\n".to_owned(), Access::Anybody)
}

/// Whether the operator begins the cluster anew without one of its founders, and no node
/// contradicts that.
pub(super) fn needs_other_founders(folder: &Folder, plan: &Plan) -> Result<bool, Failure> {
    let begins_anew = folder.has(WANTED) && !folder.has(DONE);
    Ok(begins_anew && !plan.has_all_founders() && !is_running(folder, plan)?)
}

/// Whether any node answers as a member of a founded cluster, or has a password of its own.
fn is_running(folder: &Folder, plan: &Plan) -> Result<bool, Failure> {
    let secure = secure(folder, plan)?;
    let ask = |node: &Node| {
        let port = plan.ports().redis;
        let mut connection = Connection::open_secure(&secure, node.host.name(), port, LOOK)?;
        connection.ask(&["AUTH", plan.secrets.current(Kind::Password)])?;
        connection.ask(&["RING", "NODES"])
    };
    let is_member = |node: &Node| match ask(node) {
        Ok(_) => true,
        Err(error) => error.to_string().starts_with("WRONGPASS"),
    };
    Ok(plan.nodes().iter().any(is_member))
}

/// How the operator connects. Without a certificate for clients, it offers that of a node, in case
/// the nodes ask for one.
pub(crate) fn secure(folder: &Folder, plan: &Plan) -> Result<Secure, Failure> {
    let pem = |name: &str| -> Result<Option<Pem>, Failure> {
        let path = folder.path(name);
        Ok(folder.read(name)?.map(|text| Pem::within(&path, text)))
    };
    let secure = Secure { tls: true, cacert: pem(TRUSTED)?, ..Secure::default() };
    let of_node = |node| [NODE_CERTIFICATE, NODE_KEY].map(|name| file_of(node, name));
    let mut pairs =
        [[CLIENT; 2].map(str::to_owned)].into_iter().chain(plan.nodes().iter().map(of_node));
    let Some([cert, key]) = pairs.find(|pair| pair.iter().all(|it| folder.has(it))) else {
        return Ok(secure);
    };
    let offering = Secure { cert: pem(&cert)?, key: pem(&key)?, ..secure.clone() };
    Ok(if offering.check("").is_ok() { offering } else { secure })
}

/// Does what `driftless found` does, with the certificate of a node.
fn order(folder: &Folder, plan: &Plan) -> Result<String, Failure> {
    let first = plan.nodes()[0].host.folder();
    let flags = Flags {
        cluster: Some(plan.cluster.clone()),
        cluster_secret: Some(plan.secrets.current(Kind::ClusterSecret).to_owned()),
        tls_nodes: Some(true),
        tls_cert: Some(folder.path(&format!("{first}/{NODE_CERTIFICATE}"))),
        tls_key: Some(folder.path(&format!("{first}/{NODE_KEY}"))),
        tls_ca: Some(folder.path(TRUSTED)),
        ..Flags::default()
    };
    // The port for nodes is closed to operators. Nodes that were added are asked too, because they
    // may hold a cluster whose founders have lost their disks.
    let address = |node: &Node| node.host.for_clients(plan.ports().http);
    let addresses = plan.nodes().iter().map(address).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let outcome = runtime.block_on(link::found(&flags, addresses));
    // The lookup of a name may hang.
    runtime.shutdown_background();
    outcome.map_err(|error| advice::about_silence(&error.to_string(), plan).into())
}

fn set_up_patiently(folder: &Folder, plan: &Plan) -> Result<(), Failure> {
    let secure = secure(folder, plan)?;
    let deadline = Instant::now() + SERVES_WITHIN;
    let mut nodes = plan.nodes().iter().cycle();
    loop {
        let host = &nodes.next().expect("a cluster has a node").host;
        let port = plan.ports().redis;
        let connection = Connection::open_secure(&secure, host.name(), port, TIMEOUT);
        let Err(error) = connection.and_then(|mut it| set_up_once(&mut it, plan)) else {
            return Ok(());
        };
        if Instant::now() >= deadline || error.to_string().starts_with("WRONGPASS") {
            return Err(format!("{}: {error}", host.for_clients(port)).into());
        }
        std::thread::sleep(PAUSE);
    }
}

fn set_up_once(connection: &mut Connection, plan: &Plan) -> io::Result<()> {
    connection.ask(&["AUTH", plan.secrets.current(Kind::Password)])?;
    if has_application_user(connection)? { Ok(()) } else { set_up(connection, plan) }
}
