//! `driftless apply`: makes the machines match `init.toml`. `apply/README.md` has the design.

mod cluster;
mod decide;
mod facts;
mod ports;
mod program;
mod recover;
mod run;
mod shell;
mod show;
mod site;
mod step;

use std::io::{self, IsTerminal as _, Write as _};
use std::path::PathBuf;

use self::decide::{Amended, Request, Wanted};
use self::facts::{Facts, INSTALLED};
pub(super) use self::ports::CheckPorts;
use self::program::Program;
use self::site::Site;
use self::step::Step;
use super::Failure;
use super::init::authority::{self, Authority};
use super::init::folder::Folder;
use super::init::machine::file_of;
use super::init::plan::{self, Plan};
use super::init::secrets::Kind;
use super::init::{USUAL_FOLDER, advice, clients, host, write_all};

#[derive(Debug, clap::Args)]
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
    /// Only write the files of the folder; contact no machine
    #[arg(long, conflicts_with_all = ["program", "remove", "restore"])]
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
    #[arg(long, value_name = "HOST,..", value_delimiter = ',', value_parser = host::name)]
    #[arg(conflicts_with_all = ["dry_run", "render", "program", "renew", "new_authority"])]
    #[arg(conflicts_with_all = ["remove", "restore"])]
    recover: Vec<String>,
}

pub(super) fn run(apply: &Apply) -> Result<(), Failure> {
    if !apply.recover.is_empty() {
        return recover::run(&apply.dir, &apply.recover);
    }
    let mut folder = Folder::open(&apply.dir)?.applied();
    let plan = Plan::read_edited(&folder)?;
    if apply.render {
        return render_only(apply, &mut folder, plan);
    }
    let program = Program::read(apply.program.as_deref())?;
    let mut site = Site::connect(&plan, &apply.remove)?;
    let mut request = Request {
        remove: apply.remove.clone(),
        restore: apply.restore.clone(),
        is_second_look: false,
    };
    // A cluster that does not answer is mended first, because only it can tell what else to do.
    while converge(apply, &request, &program, &mut folder, &mut site)? == Outcome::Mended {
        request.is_second_look = true;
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
    let given = Plan::read_edited(folder)?;
    let facts = site.survey(folder, &given)?;
    let Amended { mut plan, mut remarks, situation } = decide::amend(&given, &facts, request)?;
    if !request.is_second_look {
        renew_on_request(apply, folder, &plan)?;
    }
    render(folder, &plan, &facts)?;
    let programs = site.offer(program, &facts, &mut remarks)?;
    let wanted = wanted(folder, &plan, programs)?;
    let steps = decide::steps(&plan, &situation, &facts, &wanted, &mut remarks)?;
    if steps.is_empty() {
        show::remarks(&remarks);
        say!("Nothing to do: the machines match {}.", folder.path(plan::FILE).display());
        show::unfinished_upgrade(&facts);
        return Ok(Outcome::Finished);
    }
    site.check(&plan, &facts, &wanted, &steps)?;
    show::remarks(&remarks);
    show::steps(&steps, folder)?;
    if apply.dry_run {
        say!("This was a dry run, so nothing has changed.");
        return Ok(Outcome::Finished);
    }
    if !apply.yes && !is_confirmed()? {
        return Err("nothing was changed: answer y, or give --yes".into());
    }
    if folder.read_stored(plan::FILE)?.as_deref() != Some(given.text()) {
        return Err(format!("{} has changed meanwhile: run this again", plan::FILE).into());
    }
    plan.raise_revision()?;
    plan.write(folder)?;
    let passwords = cluster::known_values(&plan, &facts, Kind::Password);
    run::Runner::new(&plan, &wanted, folder, site, passwords).carry_out(&steps)?;
    if steps.last() == Some(&Step::LookAgain) {
        return Ok(Outcome::Mended);
    }
    say!("Done: the machines match {}.", folder.path(plan::FILE).display());
    show::unfinished_upgrade(&facts);
    if steps.contains(&Step::SetUp) {
        advice::after_founding(&folder.path(clients::CONNECTION));
    }
    Ok(Outcome::Finished)
}

fn render_only(apply: &Apply, folder: &mut Folder, plan: Plan) -> Result<(), Failure> {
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

fn renew_on_request(apply: &Apply, folder: &mut Folder, plan: &Plan) -> Result<(), Failure> {
    if apply.new_authority {
        Authority::create(folder)?;
    }
    for node in plan.nodes().iter().filter(|_| apply.renew) {
        Authority::read(folder)?.certify(folder, plan, node, plan.certificate_days())?;
    }
    Ok(())
}

/// Prepares all files of the folder. None is written yet.
fn render(folder: &mut Folder, plan: &Plan, facts: &Facts) -> Result<(), Failure> {
    for node in plan.nodes() {
        if authority::is_certified(folder, plan, node)? {
            authority::introduce(folder, node)?;
        } else {
            Authority::read(folder)?.certify(folder, plan, node, plan.certificate_days())?;
        }
    }
    for former in &facts.folders {
        if plan.nodes().iter().all(|it| it.host.name() != former.host.name()) {
            folder.retire(&former.host.folder());
        }
    }
    write_all(folder, plan)
}

fn wanted(folder: &Folder, plan: &Plan, programs: Vec<facts::Build>) -> Result<Wanted, Failure> {
    let mut machines = Vec::new();
    for (node, program) in plan.nodes().iter().zip(programs) {
        let mut files = facts::Files::new();
        for name in INSTALLED {
            files.insert(name, folder.read(&file_of(node, name))?.unwrap_or_default());
        }
        machines.push(decide::WantedMachine { files, program });
    }
    Ok(Wanted { machines, changes_folder: !show::folder_changes(folder)?.is_empty() })
}

fn is_confirmed() -> io::Result<bool> {
    write!(io::stdout(), "Go on? [y/N] ")?;
    io::stdout().flush()?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    if !io::stdin().is_terminal() {
        say!();
    }
    Ok(matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes"))
}
