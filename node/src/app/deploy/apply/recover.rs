//! Writes a lost folder again, or completes one, from the machines. It changes none of them.

use std::path::{Component, Path};

use super::facts::{Machine, Record};
use super::shell::{Shell, SudoPassword};
use super::site;
use super::ssh::Closed;
use crate::app::deploy::init::authority::{self, NODE_CERTIFICATE, NODE_KEY, TRUSTED};
use crate::app::deploy::init::choices::{Variables, setting_in};
use crate::app::deploy::init::folder::{Access, Folder};
use crate::app::deploy::init::host::Host;
use crate::app::deploy::init::machine::{ORIGIN, Origin, SETTINGS, file_of};
use crate::app::deploy::init::plan::{Beginning, Node, Plan};
use crate::app::deploy::init::secrets::Kind;
use crate::app::deploy::init::{advice, clients, founding, write_all};
use crate::app::process::Failure;

pub(super) fn run(root: &Path, hosts: &[String]) -> Result<(), Failure> {
    let password = &mut SudoPassword::default();
    let mut machines = Vec::new();
    for host in hosts {
        machines.push(survey(host, password)?);
    }
    let recorded = newest_plan(&machines)?;
    for node in recorded.iter().flat_map(Plan::nodes) {
        // A machine that is missing here gets a new key and certificate later.
        if machine_of(&machines, node.number).is_none() {
            let machine = survey(node.ssh_name(), password);
            machines.extend(machine.inspect_err(|problem| say!("Note: {problem}.")));
        }
    }
    // A machine that was down in the last runs has an older file.
    let plan = newest_plan(&machines)?.map_or_else(|| reconstruct(&machines), Ok)?;
    let mut folder = Folder::create(root)?.applied();
    machines.retain(|it| it.origin().is_some_and(|origin| origin.id == plan.id));
    take_certificates(&mut folder, &plan, &machines)?;
    for node in plan.nodes() {
        folder.put(&file_of(node, ORIGIN), Origin::text(&plan, node), Access::Anybody)?;
    }
    write_secret_files(&mut folder, &plan)?;
    founding::mark(&mut folder)?;
    if recorded.is_some() {
        plan.nodes().iter().try_for_each(|node| authority::introduce(&mut folder, node))?;
        write_all(&mut folder, &plan)?;
    } else {
        // The next run would take settings from here for those of the first day.
        clients::write(&mut folder, &plan)?;
        plan.write(&mut folder)?;
    }
    folder.commit()?;
    say!("Wrote the folder {} for {}.", root.display(), plan.cluster);
    if recorded.is_none() {
        say!(
            "These machines know neither application-password nor proxies: put them into init.toml."
        );
    }
    say!("No machine has ca.key. Before you renew certificates or add a machine, run:");
    say!("  {}", advice::command("apply --new-authority", root));
    Ok(())
}

/// Completes a folder that has only `init.toml`, as a clone of a repository does.
pub(super) fn complete(
    folder: &mut Folder,
    plan: &Plan,
    machines: &[Machine],
) -> Result<(), Failure> {
    let is_own =
        |it: &&Machine| it.record.is_some() && it.origin().is_some_and(|it| it.id == plan.id);
    take_certificates(folder, plan, &machines.iter().filter(is_own).cloned().collect::<Vec<_>>())
}

/// Takes the authorities, and the key and certificate of each node, unless the folder has them.
fn take_certificates(
    folder: &mut Folder,
    plan: &Plan,
    machines: &[Machine],
) -> Result<(), Failure> {
    let newest = machines.iter().max_by_key(|it| it.record.as_ref().map(|it| it.revision));
    if let Some(text) = newest.and_then(|it| it.files.get(TRUSTED)).filter(|_| !folder.has(TRUSTED))
    {
        folder.put(TRUSTED, text.clone(), Access::Anybody)?;
    }
    for node in plan.nodes() {
        let is_known = folder.has(&file_of(node, ORIGIN)) && folder.has(&file_of(node, SETTINGS));
        let Some(machine) = machine_of(machines, node.number).filter(|_| !is_known) else {
            continue;
        };
        for (name, access) in [(NODE_KEY, Access::Owner), (NODE_CERTIFICATE, Access::Anybody)] {
            if let Some(text) = machine.files.get(name) {
                folder.put(&file_of(node, name), text.clone(), access)?;
            }
        }
    }
    Ok(())
}

/// Writes those that lie in the folder. Other sources are the operator's.
fn write_secret_files(folder: &mut Folder, plan: &Plan) -> Result<(), Failure> {
    let is_within =
        |path: &&str| Path::new(path).components().all(|it| matches!(it, Component::Normal(_)));
    for (source, value) in &plan.values {
        if let Some(path) = source.strip_prefix("file ").filter(is_within) {
            folder.put(path, format!("{value}\n"), Access::Owner)?;
        }
    }
    Ok(())
}

fn machine_of(machines: &[Machine], number: usize) -> Option<&Machine> {
    machines.iter().find(|it| it.origin().is_some_and(|origin| origin.number == number))
}

fn survey(host: &str, password: &mut SudoPassword) -> Result<Machine, String> {
    let shell = Shell::open((host, host), &[], password);
    let mut shell =
        shell.map_err(|(Closed::Silent(problem) | Closed::Refused(problem))| problem)?;
    let machine = site::survey(&mut shell, &Variables::new())?;
    if machine.origin().is_none() {
        return Err(format!("{host} has no node from `driftless init`"));
    }
    Ok(machine)
}

fn newest_plan(machines: &[Machine]) -> Result<Option<Plan>, String> {
    Record::newest(machines).map(|it| Plan::parse(&it.file, it.values.clone())).transpose()
}

/// The file of machines that `install.sh` has set up. The first `apply` takes over their other
/// settings, and refuses secrets in which they differ.
fn reconstruct(machines: &[Machine]) -> Result<Plan, Failure> {
    let all: Vec<_> = machines.iter().map(Machine::variables).collect();
    let setting = |name: &str| all.iter().find_map(|it| setting_in(it, name));
    let Origin { id, cluster, .. } = machines[0].origin().expect("the survey has checked it");
    let founders = setting("total-nodes").unwrap_or("1").parse()?;
    let mut plan = Plan::new(&Beginning {
        id,
        cluster,
        partitions: setting("partitions").unwrap_or("1").parse()?,
        first_port: setting("port").unwrap_or("6379").parse()?,
        founders,
    })?;
    for kind in Kind::USUAL {
        if let Some(value) = kind.setting().and_then(setting) {
            plan.set_secret(kind, value)?;
        }
    }
    for (machine, variables) in machines.iter().zip(&all) {
        let Origin { number, host, .. } = machine.origin().expect("the survey has checked it");
        let address = setting_in(variables, "advertise").map(|it| format!("={it}"));
        let host = Host::parse(&format!("{}{}", host.name(), address.unwrap_or_default()))?;
        plan.add_node(&Node::new(number, host, setting_in(variables, "zone").map(str::to_owned)))?;
    }
    let zones: Vec<_> = setting("zones").into_iter().flat_map(|it| it.split(',')).collect();
    for number in 1..=founders {
        if plan.nodes().iter().all(|it| it.number != number) {
            let zone = zones.get(number - 1).map(|it| (*it).to_owned());
            plan.add_removed(&Node::new(
                number,
                Host::parse(&format!("node{number}.invalid"))?,
                zone,
            ))?;
        }
    }
    Ok(plan)
}
