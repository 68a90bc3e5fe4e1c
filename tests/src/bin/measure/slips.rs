//! `measure slips`: the whole table of [`driftless_tests::slips`]. Each cell runs in a process with
//! mounts and a network of its own, so nothing of it reaches the machine or another cell.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::sync::mpsc::channel;

use clap::ValueEnum as _;
use driftless_tests::cluster::binary;
use driftless_tests::slips::{Cell, Column, Outcome, Slip};

use crate::Failure;
use crate::table::Table;

#[derive(clap::Args, Debug)]
pub(crate) struct Slips {
    /// Plays only these rows
    #[arg(long, value_parser = Slip::named, value_delimiter = ',')]
    slip: Vec<Slip>,
    /// Plays only these columns
    #[arg(long, value_delimiter = ',')]
    column: Vec<Column>,
    /// The program of the nodes, such as that of a release [default: that of this checkout]
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
    /// Number of cells that run at once; they mostly wait
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..))]
    jobs: u16,
}

/// One cell, within its namespaces.
#[derive(clap::Args, Debug)]
pub(crate) struct OneSlip {
    #[arg(value_parser = Slip::named)]
    slip: Slip,
    column: Column,
    program: PathBuf,
}

impl OneSlip {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        // Only a new network has its loopback device down.
        let device = Command::new("ip").args(["link", "show", "lo"]).output()?.stdout;
        if !String::from_utf8_lossy(&device).contains("<LOOPBACK>") {
            return Err("this changes mounts and addresses, so only `slips` may start it".into());
        }
        if !Command::new("ip").args(["link", "set", "lo", "up"]).status()?.success() {
            return Err("cannot bring the loopback device up".into());
        }
        let outcome = Cell { slip: self.slip, column: self.column }.play(&self.program)?;
        println!("{}", if outcome == Outcome::Serves { "serves" } else { "refuses" });
        Ok(())
    }
}

impl Slips {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        if !unshare().args(["ip", "link"]).output().is_ok_and(|it| it.status.success()) {
            let needs = "install util-linux and iproute2, and run it where namespaces can be made";
            return Err(format!("no cell can have a network of its own: {needs}").into());
        }
        let program =
            self.program.as_deref().map_or_else(|| Ok(binary().into()), fs::canonicalize)?;
        let slips = if self.slip.is_empty() { Slip::all().collect() } else { self.slip.clone() };
        let columns = if self.column.is_empty() { Column::value_variants() } else { &self.column };
        let row = |&slip: &Slip| columns.iter().map(move |&column| Cell { slip, column });
        let cells: Vec<Cell> = slips.iter().flat_map(row).collect();

        let mut headings = vec![format!("{:>28}", "slip")];
        headings.extend(columns.iter().map(|column| format!("{:>8}", column.to_string())));
        let table =
            Table::new(&headings.iter().map(|it| &**it).collect::<Vec<_>>(), cells.len() as u64);
        let results = self.play_all(&cells, &program, &table);
        for (slip, results) in slips.iter().zip(results.chunks(columns.len())) {
            let words = results.iter().map(|it| it.as_deref().unwrap_or("FAILS").to_owned());
            table.row(&[slip.to_string()].into_iter().chain(words).collect::<Vec<_>>());
        }
        drop(table);
        let other = self.program.as_ref().map(|it| format!(" --program {}", it.display()));
        let mut failed = 0;
        for (cell, result) in cells.iter().zip(&results) {
            let Err(why) = result else { continue };
            println!("\n{}{}\n{why}", cell.command(), other.as_deref().unwrap_or_default());
            failed += 1;
        }
        if failed == 0 { Ok(()) } else { Err(format!("{failed} of {} cells", cells.len()).into()) }
    }

    /// The result of each cell, in their order.
    fn play_all(
        &self,
        cells: &[Cell],
        program: &Path,
        table: &Table,
    ) -> Vec<Result<String, String>> {
        let waiting = Mutex::new(cells.iter().enumerate());
        let next = || waiting.lock().expect("no thread panics with the list").next();
        let (tell, told) = channel();
        std::thread::scope(|scope| {
            for _ in 0..self.jobs {
                scope.spawn(|| {
                    while let Some((place, cell)) = next() {
                        let result = play_apart(cell, program).map_err(|error| error.to_string());
                        tell.send((place, result)).expect("the receiver outlasts the threads");
                        table.step();
                    }
                });
            }
        });
        let mut results: Vec<_> = told.try_iter().collect();
        results.sort_by_key(|(place, _)| *place);
        results.into_iter().map(|(_, result)| result).collect()
    }
}

/// Plays a cell in a process of its own. Returns its outcome as a word.
fn play_apart(cell: &Cell, program: &Path) -> Result<String, Failure> {
    let [slip, column] = [cell.slip.to_string(), cell.column.to_string()];
    let name = format!("driftless-slip-{}-{slip}-{column}", std::process::id());
    let folder = std::env::temp_dir().join(name);
    fs::create_dir_all(&folder)?;
    let mut command = unshare();
    command.arg(std::env::current_exe()?).args(["one-slip", &slip, &column]).arg(program);
    let output = command.env("TMPDIR", &folder).output()?;
    // Its mounts have ended with it.
    fs::remove_dir_all(folder)?;
    let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(text(&output.stderr).into())
    }
}

fn unshare() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--mount", "--net"]);
    command.args((!rustix::process::geteuid().is_root()).then_some("--map-root-user"));
    command
}
