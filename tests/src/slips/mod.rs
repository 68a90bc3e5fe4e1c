//! The slips of an operator, on real nodes. A [`Cell`] of their table passes in one of two ways:
//!
//! * All acknowledged keys are served.
//! * Or each node that has slipped refuses, with the cause and the next step.
//!
//! Either way, all keys must be there once the slip is undone and the nodes have restarted.

mod files;
mod harm;
mod machine;
mod site;

use std::fmt;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use clap::ValueEnum;

use crate::cluster::TIMEOUT;
use files::Files;
use harm::Harm;
use site::Site;

/// A waiting node must stay with its refusal for this long, since any start has errors at first.
const REFUSES_FOR: Duration = Duration::from_secs(3);
/// Clients write for this long after a slip under running nodes, unless these end.
const WRITES_FOR: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(200);

/// The name of each harm, and when it hits the nodes. Each such time is a row.
const HARMS: [(&str, Harm, &[When]); 19] = [
    ("unreadable-logs", Harm::Mode(Files::Logs, 0o000), BOTH),
    ("unreadable-snapshots", Harm::Mode(Files::Snapshots, 0o000), STOPPED),
    ("unreadable-engines", Harm::Mode(Files::Engines, 0o000), STOPPED),
    ("unreadable-directory", Harm::Mode(Files::Directory, 0o000), BOTH),
    ("read-only-logs", Harm::Mode(Files::Logs, 0o400), STOPPED),
    ("read-only-engines", Harm::Mode(Files::Engines, 0o500), STOPPED),
    ("deleted-logs", Harm::Delete(Files::Logs), BOTH),
    ("emptied-logs", Harm::Empty(Files::Logs), BOTH),
    ("deleted-snapshots", Harm::Delete(Files::Snapshots), BOTH),
    ("emptied-snapshots", Harm::Empty(Files::Snapshots), BOTH),
    ("deleted-engines", Harm::Delete(Files::Engines), STOPPED),
    ("deleted-identity", Harm::Delete(Files::Identity), BOTH),
    ("deleted-directory", Harm::Delete(Files::Directory), BOTH),
    ("emptied-directory", Harm::Delete(Files::Contents), BOTH),
    ("replaced-directory", Harm::OlderCopy, &[When::Running]),
    ("unmounted-volume", Harm::Unmount, BOTH),
    ("full-disk", Harm::FillDisk, BOTH),
    ("no-network", Harm::NoNetwork, STOPPED),
    ("no-dns", Harm::NoDns, STOPPED),
];
const BOTH: &[When] = &[When::Stopped, When::Running];
const STOPPED: &[When] = &[When::Stopped];

/// The state of the nodes when the slip hits them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum When {
    Stopped,
    Running,
}

/// A row of the table.
#[derive(Clone, Copy, Debug)]
pub struct Slip {
    name: &'static str,
    harm: Harm,
    when: When,
}

impl Slip {
    /// All rows.
    pub fn all() -> impl Iterator<Item = Self> {
        let rows = |(name, harm, times): (_, _, &'static [When])| {
            times.iter().map(move |&when| Self { name, harm, when })
        };
        HARMS.into_iter().flat_map(rows)
    }

    /// The row with a name, such as `deleted-logs` or `deleted-logs-running`.
    pub fn named(name: &str) -> Result<Self, String> {
        Self::all().find(|slip| slip.to_string() == name).ok_or_else(|| {
            let names: Vec<_> = Self::all().map(|slip| slip.to_string()).collect();
            format!("choose one of {}", names.join(", "))
        })
    }
}

impl fmt::Display for Slip {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = if self.when == When::Running { "-running" } else { "" };
        write!(formatter, "{}{suffix}", self.name)
    }
}

/// A column of the table: the nodes that slip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Column {
    /// The only node.
    Lone,
    /// One of three.
    One,
    /// Two of three.
    Two,
    /// All three.
    All,
    /// One of three, and the others keep running while the slip is undone.
    OneLive,
    /// Two of three, and the third keeps running while the slip is undone.
    TwoLive,
}

impl Column {
    fn nodes(self) -> usize {
        if self == Self::Lone { 1 } else { 3 }
    }

    /// The places of the nodes that slip. The first one leads.
    fn slipping(self) -> Range<usize> {
        match self {
            Self::Lone | Self::One | Self::OneLive => 0..1,
            Self::Two | Self::TwoLive => 0..2,
            Self::All => 0..3,
        }
    }

    /// The places of the nodes that are stopped while the slip is undone.
    fn restarting(self) -> Range<usize> {
        match self {
            Self::Lone | Self::One | Self::Two | Self::All => 0..self.nodes(),
            Self::OneLive | Self::TwoLive => self.slipping(),
        }
    }

    fn spares_majority(self) -> bool {
        matches!(self, Self::One | Self::OneLive)
    }
}

impl fmt::Display for Column {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.to_possible_value().expect("no column is hidden").get_name())
    }
}

/// The way in which a cell has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The nodes that have slipped serve all keys.
    Serves,
    /// At least one of them has refused.
    Refuses,
}

/// One slip of some nodes.
#[derive(Clone, Copy, Debug)]
pub struct Cell {
    /// Its row.
    pub slip: Slip,
    /// Its column.
    pub column: Column,
}

impl Cell {
    /// The command that plays this cell alone.
    pub fn command(&self) -> String {
        let Self { slip, column } = self;
        format!("cargo run -p driftless-tests -- slips --slip {slip} --column {column}")
    }

    /// Plays the cell with nodes of `program`. Rows with volumes, networks or names change those of
    /// this process, so it needs namespaces of its own.
    pub fn play(&self, program: &Path) -> Result<Outcome, String> {
        // The rights that the nodes lose are those of a thread.
        let played = std::thread::scope(|scope| {
            let play = || {
                let mut site = Site::start(program, self.column.nodes(), self.slip.harm)?;
                self.play_on(&mut site).map_err(|error| format!("{error}\n{}", site.last_words()))
            };
            scope.spawn(play).join()
        });
        played.unwrap_or_else(|_| Err("it has panicked".to_owned()))
    }

    fn play_on(&self, site: &mut Site) -> Result<Outcome, String> {
        let Slip { harm, when, .. } = self.slip;
        let slipping = self.column.slipping();
        site.fill(harm)?;
        if when == When::Stopped {
            slipping.clone().for_each(|at| site.cluster.kill(at));
        }
        site.mark_logs();
        let done: Result<Vec<_>, _> = slipping.clone().map(|at| harm.apply(site, at)).collect();
        let done = done.map_err(|error| format!("the slip itself has failed: {error}"))?;
        match when {
            When::Stopped => self.restart_slipped(site),
            When::Running => self.go_on_writing(site),
        }
        let outcome = self.judge(site)?;
        if harm == Harm::Mode(Files::Directory, 0o000) {
            // A node that still serves must warn as well: it stops at its next file.
            slipping.clone().try_for_each(|at| site.await_explanation(at, harm, when))?;
        }
        if self.column.spares_majority() {
            site.await_keys(2)?;
            site.await_write(2)?;
        }
        site.stop(self.column.restarting(), when == When::Running);
        // Files that other nodes have replaced stay lost.
        let stays = harm.loses_files() && outcome == Outcome::Serves;
        if !stays {
            done.iter().try_for_each(|done| done.undo(site, when))?;
        }
        site.restart(self.column.restarting())
            .map_err(|error| format!("after the slip was undone, {error}"))?;
        Ok(outcome)
    }

    fn restart_slipped(&self, site: &mut Site) {
        // Without a survivor, nothing tells an empty directory from a first start.
        let is_total = self.column.slipping().len() == self.column.nodes();
        for at in self.column.slipping() {
            if is_total && self.slip.harm.leaves_nothing() {
                site.cluster.set_variable(at, "DRIFTLESS_FOUNDING", "explicit");
            }
            site.cluster.spawn(at);
        }
    }

    fn go_on_writing(&self, site: &mut Site) {
        let begun = Instant::now();
        let last = self.column.nodes() - 1;
        while begun.elapsed() < WRITES_FOR
            && !self.column.slipping().all(|at| site.cluster.has_ended(at))
        {
            site.try_write(last);
            std::thread::park_timeout(PAUSE / 4);
        }
    }

    /// Waits until each node that has slipped serves or refuses.
    fn judge(&self, site: &mut Site) -> Result<Outcome, String> {
        let Slip { harm, when, .. } = self.slip;
        // Two running nodes repair the third one.
        let must_serve =
            self.column.spares_majority() && when == When::Stopped && harm.loses_files();
        let begun = Instant::now();
        let mut refuses_since = vec![None; self.column.nodes()];
        let mut open: Vec<usize> = self.column.slipping().collect();
        let mut outcome = Outcome::Serves;
        while let Some(&at) = open.first() {
            open.remove(0);
            let has_ended = site.cluster.has_ended(at);
            let explains = |words: String| !must_serve && harm.is_explained(when, &words);
            let is_explained =
                explains(site.log(at, has_ended)) || (!has_ended && explains(site.replies(at)));
            if !has_ended && site.serves_keys(at)? {
                continue;
            }
            if is_explained {
                let since = refuses_since[at].get_or_insert_with(Instant::now);
                if has_ended || since.elapsed() >= REFUSES_FOR {
                    outcome = Outcome::Refuses;
                    continue;
                }
            } else if has_ended {
                return Err(format!("node {} has ended without the cause and next step", at + 1));
            } else if begun.elapsed() >= TIMEOUT {
                return Err(format!("node {} neither serves nor says what to do", at + 1));
            }
            open.push(at);
            std::thread::park_timeout(PAUSE);
        }
        Ok(outcome)
    }
}
