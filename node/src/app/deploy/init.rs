//! `driftless init`: writes all that a secure cluster needs into one folder.
//!
//! It copies nothing to any machine: `apply` does that. Its later steps are for operators who
//! install the folders themselves.

pub(crate) mod advice;
pub(crate) mod authority;
pub(crate) mod certificates;
pub(crate) mod choices;
pub(crate) mod clients;
pub(crate) mod folder;
pub(crate) mod founding;
pub(crate) mod host;
pub(crate) mod machine;
pub(crate) mod plan;
pub(crate) mod secrets;
pub(crate) mod users;

use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use driftless::settings::PortLayout;
use driftless_core::placement::SLOTS;

use self::authority::Authority;
use self::folder::Folder;
use self::host::Host;
use self::plan::{Beginning, Plan};
use crate::app::process::Failure;

/// The default of `--dir`.
pub(crate) const USUAL_FOLDER: &str = "cluster";

#[derive(Debug, clap::Args)]
pub(crate) struct Init {
    /// Name or IP address of each machine; NAME=ADDRESS if nodes reach it at another address
    #[arg(value_name = "HOST", value_parser = Host::parse)]
    #[arg(required_unless_present_any = ["found", "renew", "new_authority"])]
    hosts: Vec<Host>,
    /// Folder for all files
    #[arg(long, default_value = USUAL_FOLDER, value_name = "DIR")]
    dir: PathBuf,
    /// Name of the cluster [default: driftless- and random digits]
    #[arg(long, value_name = "NAME", value_parser = plan::label, conflicts_with = "Later")]
    cluster: Option<String>,
    /// Zone of each host in order, comma separated
    #[arg(long, value_name = "ZONE,..", value_delimiter = ',', value_parser = plan::label)]
    #[arg(conflicts_with_all = ["found", "renew", "new_authority"])]
    zones: Vec<String>,
    /// Shard the keys over this many partitions, with three replicas each
    #[arg(long, default_value_t = 1, value_name = "P", conflicts_with = "Later")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=i64::from(SLOTS)))]
    partitions: u32,
    /// Port for Redis clients on every machine; all other ports move along with it
    #[arg(long, default_value_t = 6379, value_name = "PORT", conflicts_with = "Later")]
    #[arg(value_parser = clap::value_parser!(u16).range(1024..=i64::from(PortLayout::HIGHEST_FIRST)))]
    first_port: u16,
    /// Names or addresses of load balancers, for the certificates; also with --renew
    #[arg(long, value_name = "HOST,..", value_delimiter = ',', value_parser = host::name)]
    #[arg(conflicts_with_all = ["found", "add", "new_authority"])]
    proxy: Vec<String>,
    /// Days for which the certificates of nodes are valid
    #[arg(long, default_value_t = plan::USUAL_DAYS, conflicts_with_all = ["found", "new_authority"])]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=i64::from(authority::DAYS)))]
    days: u32,
    #[command(flatten)]
    later: Later,
}

// The steps that work on an existing folder.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Later steps without `apply`")]
struct Later {
    /// Begin the cluster once its nodes run, and create the user for applications
    #[arg(long, conflicts_with_all = ["hosts", "add", "renew", "new_authority"])]
    found: bool,
    /// Write folders for further hosts, which join the cluster
    #[arg(long)]
    add: bool,
    /// Leave hosts out of the files for clients, and of later steps
    #[arg(long, conflicts_with_all = ["found", "add", "renew", "new_authority"])]
    #[arg(conflicts_with_all = ["zones", "proxy", "days"])]
    remove: bool,
    /// Write a new certificate for each node
    #[arg(long, conflicts_with_all = ["hosts", "add", "new_authority"])]
    renew: bool,
    /// Write a new authority, if the old one expires or its key is lost
    #[arg(long, conflicts_with_all = ["hosts", "add"])]
    new_authority: bool,
}

pub(crate) fn run(wanted: &Init) -> Result<(), Failure> {
    let root = &wanted.dir;
    match wanted.later {
        Later { found: true, .. } => founding::run(root),
        Later { add: true, .. } => add(wanted),
        Later { remove: true, .. } => remove(wanted),
        Later { renew: true, .. } => renew(wanted),
        Later { new_authority: true, .. } => replace_authority(root),
        Later { .. } => create(wanted),
    }
}

fn create(wanted: &Init) -> Result<(), Failure> {
    let id = random_hex(4)?;
    let mut plan = Plan::new(&Beginning {
        cluster: wanted.cluster.clone().unwrap_or_else(|| format!("driftless-{id}")),
        id,
        partitions: wanted.partitions,
        first_port: wanted.first_port,
        founders: wanted.hosts.len(),
    })?;
    plan.set_certificate_days(wanted.days)?;
    plan.add(&wanted.hosts, &wanted.zones)?;
    plan.add_proxies(&wanted.proxy)?;
    let mut folder = Folder::create(&wanted.dir)?;
    let authority = Authority::create(&mut folder)?;
    for node in plan.nodes() {
        authority.certify(&mut folder, &plan, node, wanted.days)?;
    }
    write_all(&mut folder, &plan)?;
    folder.commit()?;
    advice::after_creation(&wanted.dir, &plan);
    Ok(())
}

fn add(wanted: &Init) -> Result<(), Failure> {
    let mut folder = Folder::open(&wanted.dir)?;
    let mut plan = Plan::read(&folder)?;
    let known = plan.nodes().len();
    plan.add(&wanted.hosts, &wanted.zones)?;
    let authority = Authority::read(&folder)?;
    let added = &plan.nodes()[known..];
    for node in added {
        folder.refuse_existing(&node.host.folder())?;
        authority.certify(&mut folder, &plan, node, wanted.days)?;
    }
    write_all(&mut folder, &plan)?;
    let written = folder.commit()?;
    advice::after_addition(&wanted.dir, &plan, added, &written);
    Ok(())
}

fn remove(wanted: &Init) -> Result<(), Failure> {
    let mut folder = Folder::open(&wanted.dir)?;
    let mut plan = Plan::read(&folder)?;
    let removed = wanted.hosts.iter().map(|host| plan.remove(host.name()));
    let removed = removed.collect::<Result<Vec<_>, _>>()?;
    write_all(&mut folder, &plan)?;
    let written = folder.commit()?;
    advice::after_removal(&wanted.dir, &removed, &written);
    Ok(())
}

fn renew(wanted: &Init) -> Result<(), Failure> {
    let mut folder = Folder::open(&wanted.dir)?;
    let mut plan = Plan::read(&folder)?;
    plan.add_proxies(&wanted.proxy)?;
    let renumbers = founding::needs_other_founders(&folder, &plan)?;
    if renumbers {
        plan.renumber()?;
    }
    let authority = Authority::read(&folder)?;
    for node in plan.nodes() {
        authority.certify(&mut folder, &plan, node, wanted.days)?;
    }
    write_all(&mut folder, &plan)?;
    let written = folder.commit()?;
    advice::after_renewal(&wanted.dir, &plan, wanted.days, &written);
    if renumbers {
        advice::after_renumbering(&wanted.dir);
    }
    Ok(())
}

/// Nodes keep their certificates, because nobody trusts the new authority yet.
fn replace_authority(root: &Path) -> Result<(), Failure> {
    let mut folder = Folder::open(root)?;
    let plan = Plan::read(&folder)?;
    Authority::create(&mut folder)?;
    for node in plan.nodes() {
        authority::introduce(&mut folder, node)?;
    }
    write_all(&mut folder, &plan)?;
    let written = folder.commit()?;
    advice::after_new_authority(root, &plan, &written);
    Ok(())
}

/// Writes all files that follow from the plan, apart from certificates.
pub(crate) fn write_all(folder: &mut Folder, plan: &Plan) -> Result<(), Failure> {
    // All files that name a numbered one are written here.
    folder.drop_numbers();
    for node in plan.nodes() {
        machine::write(folder, plan, node)?;
    }
    clients::write(folder, plan)?;
    plan.write(folder)
}

/// This many random bytes, in hexadecimal digits.
pub(crate) fn random_hex(bytes: usize) -> Result<String, Failure> {
    let mut random = vec![0; bytes];
    getrandom::fill(&mut random).map_err(|error| format!("cannot draw a secret: {error}"))?;
    Ok(HEXLOWER.encode(&random))
}
