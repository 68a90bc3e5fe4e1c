//! `driftless apply`: makes the machines match `init.toml`. `apply/README.md` has the design.

mod cluster;
mod decide;
mod dialer;
mod facts;
mod ports;
mod program;
mod recover;
mod run;
mod shell;
mod show;
mod site;
mod ssh;
mod step;

use std::io::{self, IsTerminal as _, Write as _};
use std::path::PathBuf;

use self::decide::{Adoption, Amended, Harm, Request, Situation, Wanted};
use self::facts::{Facts, INSTALLED, Record};
pub(crate) use self::ports::CheckPorts;
use self::program::{Offer, Program};
use self::site::Site;
use self::step::Step;
use super::init::authority::{Authority, CLIENT};
use super::init::folder::{Access, Folder};
use super::init::machine::file_of;
use super::init::plan::{self, Plan};
use super::init::secrets::Kind;
use super::init::{USUAL_FOLDER, advice, certificates, clients, host, write_all};
use crate::app::process::Failure;

/// The flags that change machines.
const ON_MACHINES: [&str; 8] =
    ["program", "remove", "restore", "restart", "take_out", "take_in", "adopt", "accept_loss"];
/// Once `init.toml` has no secret.
const IGNORED: &str =
    "# All other files have secrets, or follow from init.toml.\n*\n!.gitignore\n!init.toml\n";

#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub(crate) struct Apply {
    /// Folder that `driftless init` has written
    #[arg(long, default_value = USUAL_FOLDER, value_name = "DIR")]
    dir: PathBuf,
    /// Do not ask before the first change
    #[arg(short = 'y', long)]
    yes: bool,
    /// Check the machines and show the plan, but change nothing
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Accept these costs of the plan
    #[arg(long, value_name = "COST,..", value_delimiter = ',')]
    allow: Vec<Harm>,
    /// Restart all nodes, one at a time
    #[arg(long)]
    restart: bool,
    /// Stop the nodes of these machines for maintenance, until --take-in
    #[arg(long, value_name = "HOST,..", value_delimiter = ',', value_parser = host::name)]
    take_out: Vec<String>,
    /// End the maintenance of these machines
    #[arg(long, value_name = "HOST,..", value_delimiter = ',', value_parser = host::name)]
    take_in: Vec<String>,
    /// Begin the cluster with the `driftless redis-server` that has this `dir`, and stop that
    #[arg(long, value_name = "HOST:DIR", value_parser = adoption)]
    #[arg(conflicts_with_all = ["remove", "restore", "accept_loss"])]
    adopt: Option<Adoption>,
    /// After the loss of most disks, go on with the replicas that are left
    #[arg(long, conflicts_with_all = ["remove", "restore"])]
    accept_loss: bool,
    /// Move the secrets of init.toml to the folder secrets, so that git can keep the file
    #[arg(long, conflicts_with_all = ON_MACHINES)]
    #[arg(conflicts_with_all = ["dry_run", "render", "renew", "new_authority"])]
    move_secrets: bool,
    /// Only write the files of the folder; contact no machine
    #[arg(long, conflicts_with_all = ON_MACHINES)]
    render: bool,
    /// Program for the machines [default: this one]
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
    /// Renew all certificates, even if they do not end soon
    #[arg(long)]
    renew: bool,
    /// Add a new authority, if the old one expires or its key is lost
    #[arg(long, conflicts_with = "renew")]
    new_authority: bool,
    /// Retire these machines, whose entries you have deleted from init.toml
    #[arg(long, value_name = "HOST,..", value_delimiter = ',', value_parser = host::name)]
    remove: Vec<String>,
    /// After the loss of all data, begin the cluster again from this file or s3:// address; `none`
    /// begins it without keys
    #[arg(long, value_name = "BACKUP", conflicts_with = "remove")]
    restore: Option<String>,
    /// Write a lost folder again, from what these machines have
    #[arg(long, value_name = "HOST,..", value_delimiter = ',', value_parser = host::ssh_name)]
    #[arg(conflicts_with_all = ["dry_run", "render", "renew", "new_authority"])]
    #[arg(conflicts_with_all = ON_MACHINES, conflicts_with = "move_secrets")]
    recover: Vec<String>,
}

pub(crate) fn run(apply: &Apply) -> Result<(), Failure> {
    if !apply.recover.is_empty() {
        return recover::run(&apply.dir, &apply.recover);
    }
    let mut folder = Folder::open(&apply.dir)?.applied();
    let plan = Plan::read_edited(&folder)?;
    if apply.move_secrets {
        return move_secrets(&mut folder, plan);
    }
    if apply.render {
        return render_only(apply, &mut folder, plan);
    }
    let program = Program::read(apply.program.as_deref())?;
    let mut site = Site::connect(&plan)?;
    let mut request = Request {
        remove: apply.remove.clone(),
        restore: apply.restore.clone(),
        adoption: apply.adopt.clone(),
        take_out: apply.take_out.clone(),
        take_in: apply.take_in.clone(),
        restarts: apply.restart,
        accepts_loss: apply.accept_loss,
        allowed: apply.allow.clone(),
        is_second_look: false,
    };
    // A cluster that does not answer is mended first, because only it can tell what else to do.
    while converge(apply, &request, &program, &mut folder, &mut site)? == Outcome::Mended {
        request.is_second_look = true;
        request.accepts_loss = false;
    }
    Ok(())
}

#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Mended,
    Finished,
}

/// Looks, decides, checks, asks, and acts.
fn converge(
    apply: &Apply,
    request: &Request,
    program: &Program,
    folder: &mut Folder,
    site: &mut Site,
) -> Result<Outcome, Failure> {
    let mut given = Plan::read_edited(folder)?;
    let edited = given.text().to_owned();
    let facts = site.survey(folder, &mut given, request)?;
    let Amended { mut plan, mut remarks, situation } = decide::amend(&given, &facts, request)?;
    if !request.is_second_look {
        renew_on_request(apply, folder, &plan)?;
    }
    render(folder, &plan, &facts)?;
    let offers = offer(program, site, (&plan, &situation), &facts)?;
    let wanted = wanted(folder, &plan, offers, &mut remarks)?;
    let decision = decide::steps((&plan, &situation), &facts, (&wanted, request), &mut remarks)?;
    let file = folder.path(plan::FILE);
    if decision.steps.is_empty() {
        show::remarks(&remarks);
        show::waits(&decision);
        show::end("Nothing to do", &file, (&plan, &facts), &decision)?;
        return Ok(Outcome::Finished);
    }
    site.check(&plan, &facts, &wanted, &decision)?;
    show::remarks(&remarks);
    show::plan(&decision, folder)?;
    if apply.dry_run {
        say!("This was a dry run, so nothing has changed.");
        return Ok(Outcome::Finished);
    }
    decision.check_costs(request)?;
    // The rest of a recovery or an adoption must not wait for a reply.
    let is_chore = |it: &Step| matches!(it, Step::WriteFolder | Step::Record(_) | Step::Backup(_));
    let is_implied =
        apply.accept_loss || apply.adopt.is_some() || decision.steps.iter().all(is_chore);
    let is_agreed = apply.yes || request.is_second_look && is_implied;
    if !is_agreed && !is_confirmed()? {
        return Err("nothing was changed: answer y, or give --yes".into());
    }
    if folder.read_stored(plan::FILE)? != Some(edited) {
        return Err(format!("{} has changed meanwhile: run this again", plan::FILE).into());
    }
    match facts.record() {
        Some(record) => plan.begin_run(record.revision, &record.lineage)?,
        None => plan.begin_run(plan.revision, &[])?,
    }
    plan.write(folder)?;
    run::Runner::new((&plan, &facts), (&wanted, &decision), folder, site)?.carry_out()?;
    if decision.steps.last() == Some(&Step::LookAgain) {
        return Ok(Outcome::Mended);
    }
    folder.redact_archive(&plan.secret_values())?;
    show::end("Done", &file, (&plan, &facts), &decision)?;
    if decision.steps.contains(&Step::SetUp) {
        advice::after_founding(&folder.path(clients::CONNECTION));
    }
    Ok(Outcome::Finished)
}

fn render_only(apply: &Apply, folder: &mut Folder, plan: Plan) -> Result<(), Failure> {
    let mut previous = plan.secrets.kinds().into_iter().map(Kind::previous_key);
    if let Some(key) = previous.find(|key| plan.is_on_machines(key)) {
        return Err(format!("only the machines have {key}: give it a source for --render").into());
    }
    let facts = Facts::of_folder(folder)?;
    let plan = decide::amend_offline(plan, &facts)?;
    renew_on_request(apply, folder, &plan)?;
    render(folder, &plan, &facts)?;
    let changes = show::folder_changes(folder)?;
    if changes.is_empty() {
        say!("Nothing to do: the files follow from {}.", plan::FILE);
    }
    for line in changes {
        say!("{line}");
    }
    if !apply.dry_run {
        folder.commit()?;
    }
    Ok(())
}

fn move_secrets(folder: &mut Folder, mut plan: Plan) -> Result<(), Failure> {
    for (path, value) in plan.move_secrets()? {
        folder.refuse_existing(&path)?;
        folder.put(&path, value + "\n", Access::Owner)?;
    }
    plan.write(folder)?;
    folder.put(".gitignore", IGNORED.to_owned(), Access::Anybody)?;
    for path in folder.commit()? {
        say!("Wrote {}.", path.display());
    }
    say!("Git now takes {}, and no other file of the folder. Read it first.", plan::FILE);
    Ok(())
}

fn renew_on_request(apply: &Apply, folder: &mut Folder, plan: &Plan) -> Result<(), Failure> {
    if apply.new_authority {
        Authority::create(folder)?;
    }
    if apply.renew {
        let authority = Authority::read(folder)?;
        for node in plan.nodes() {
            authority.certify(folder, plan, node, plan.certificate_days())?;
        }
        if folder.has(CLIENT) {
            authority.certify_clients(folder, plan)?;
        }
    }
    Ok(())
}

/// Prepares all files of the folder. None is written yet.
fn render(folder: &mut Folder, plan: &Plan, facts: &Facts) -> Result<(), Failure> {
    // The key of a machine that does not answer may be only there.
    let is_silent = |at: usize| facts.machines.get(at).is_some_and(facts::Machine::is_silent);
    let nodes = plan.nodes().iter().enumerate().filter(|(at, _)| !is_silent(*at));
    certificates::write(folder, plan, &nodes.map(|(_, node)| node).collect::<Vec<_>>())?;
    for former in facts.folders.iter().filter(|it| plan.position_of(it.host.name()).is_none()) {
        folder.retire(&former.host.folder());
    }
    for former in facts.record().and_then(Record::plan).iter().flat_map(Plan::application_users) {
        if plan.application_users().all(|it| it != former) {
            folder.retire(&clients::variables_of(former));
        }
    }
    write_all(folder, plan)
}

/// Sends the program to each machine that is not away.
fn offer(
    program: &Program,
    site: &mut Site,
    (plan, situation): (&Plan, &Situation),
    facts: &Facts,
) -> Result<Vec<Offer>, String> {
    let offer = |(at, machine): (usize, &facts::Machine)| {
        if situation.away.contains(&at) {
            return Ok(Offer::Taken(machine.program.clone().unwrap_or_default()));
        }
        program.offer(site.shell(at), machine.program.as_ref(), plan.version.as_deref())
    };
    facts.machines.iter().enumerate().map(offer).collect()
}

fn wanted(
    folder: &Folder,
    plan: &Plan,
    offers: Vec<Offer>,
    remarks: &mut Vec<String>,
) -> Result<Wanted, Failure> {
    let mut machines = Vec::new();
    let mut failures = Vec::new();
    for (node, offer) in plan.nodes().iter().zip(offers) {
        let mut files = facts::Files::new();
        for name in INSTALLED {
            files.insert(name, folder.read(&file_of(node, name))?.unwrap_or_default());
        }
        let program = match offer {
            Offer::Taken(build) => build,
            Offer::Unfit(build, why) => {
                remarks.push(format!("{} keeps its program, since {why}", node.host.name()));
                build
            }
            Offer::Failed(build, why) => {
                failures.push(why);
                build
            }
        };
        machines.push(decide::WantedMachine { files, program });
    }
    Ok(Wanted { machines, changes_folder: !show::folder_changes(folder)?.is_empty(), failures })
}

/// Reads `HOST:DIR`.
fn adoption(text: &str) -> Result<Adoption, String> {
    let (host, dir) = text.split_once(":/").ok_or("write it as in db1:/var/lib/redis")?;
    let dir = dir.trim_end_matches('/');
    // A server with other file names has a folder such as `driftless-jobs-rdb`.
    let is_folder = dir.rsplit('/').next().is_some_and(|it| it.starts_with("driftless"));
    let folder = if is_folder { format!("/{dir}") } else { format!("/{dir}/driftless") };
    Ok(Adoption { host: host::name(host)?, folder })
}

fn is_confirmed() -> io::Result<bool> {
    write!(io::stdout(), "Go on? [y/N] ")?;
    io::stdout().flush()?;
    let mut reply = String::new();
    io::stdin().read_line(&mut reply)?;
    if !io::stdin().is_terminal() {
        say!();
    }
    Ok(matches!(reply.trim().to_ascii_lowercase().as_str(), "y" | "yes"))
}
