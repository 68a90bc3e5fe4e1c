//! `driftless export`: writes a backup from the directories of stopped nodes.

use std::borrow::Cow;
use std::fmt;
use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use driftless::backup::{self, Writer};
use driftless::calendar;
use driftless::offline::Sources;
use driftless::system::clock;
use driftless_core::offline::{Content, Format, Verdict};
use driftless_core::store::Store;
use driftless_core::{PartitionId, WallTime};

use super::moment::Moment;
use crate::app::process::Failure;

/// The exit code of a command that has copied what it could, but has left something out, or may
/// have.
pub(crate) const INCOMPLETE: u8 = 3;

/// The wanted export.
#[derive(Debug, clap::Args)]
pub(crate) struct Export {
    /// Data directories of one cluster, or folders that hold them
    #[arg(required = true, value_name = "DIR")]
    directories: Vec<PathBuf>,
    /// File for the backup, which may end in .gz or .rdb; - is the standard output
    #[arg(long, short, default_value = "-", value_name = "FILE")]
    output: PathBuf,
    /// Export the consensus keyspaces as they were at this time, such as 2027-01-05T14:30:00Z, a
    /// Unix time, or 5m for five minutes ago; see the setting retention-s
    #[arg(long, value_name = "TIME", value_parser = Moment::parse)]
    until: Option<Moment>,
}

/// What the partitions of some sources may lack.
#[derive(Debug)]
pub(crate) struct Gaps {
    /// One sentence for each gap.
    pub(crate) notes: Vec<String>,
    partitions: usize,
    /// Partitions that surely lack data.
    lost: usize,
    /// Partitions that may lack writes.
    doubted: usize,
    /// See [`Sources::omission`]. It is one of the notes.
    omission: Option<&'static str>,
}

/// Runs the export. Its notes go to the standard error.
pub(crate) fn run(wanted: &Export) -> ExitCode {
    exit_code(export(wanted))
}

/// The exit code for work that has failed, or else for whether it is complete.
pub(crate) fn exit_code(outcome: Result<bool, Failure>) -> ExitCode {
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(INCOMPLETE),
        Err(error) => {
            eprintln!("driftless: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Returns false if the backup may lack an acknowledged write.
fn export(Export { directories, output, until }: &Export) -> Result<bool, Failure> {
    let name = name_of(output)?;
    let failed = |error: io::Error| Failure::from(format!("cannot write to {name}: {error}"));
    let until = until.map(|it| it.resolve(clock::wall()));
    let mut sources = Sources::open(directories, &mut |text| eprintln!("{text}"))?;
    if let Some(time) = until {
        sources = sources.until(time, &mut |text| eprintln!("{text}"))?;
    }
    let format = backup::Format::of_name(output);
    let mut writer = Writer::create(output, format, clock::wall().0).map_err(failed)?;
    // The ring of format 1 is only a guess from its number of partitions.
    if sources.format() == Format::Current {
        for (name, value) in sources.ring().chosen_settings() {
            writer.ring_setting(&name, &value).map_err(failed)?;
        }
    }
    let readable = || sources.choices().iter().filter(|it| !it.sources.is_empty());
    let first = readable().next().map(|it| it.partition);
    // A partition that lacks writes may also lack a function, a setting or an index.
    let mut consensus = readable().filter(|it| !sources.ring().is_eventual(it.partition));
    let complete = consensus.find(|it| it.verdict == Verdict::Complete).map(|it| it.partition);
    let gaps = each_store(&sources, |partition, store, now| {
        writer.put_keys(store, now, store.skew()).map_err(failed)?;
        if first == Some(partition) {
            writer.put_users(store).map_err(failed)?;
        }
        if complete.or(first) == Some(partition) {
            writer.put_common(store).map_err(failed)?;
        }
        Ok(())
    })?;
    for text in &gaps.notes {
        eprintln!("{text}");
        writer.remark(text).map_err(failed)?;
    }
    let keys = writer.finish().map_err(failed)?;
    let time = until.map_or_default(|time| format!(", as of {}", calendar::show(time)));
    let has_left_out = until.is_some() && !sources.ring().eventual_keyspaces().is_empty();
    let kind = if has_left_out { " of the consensus keyspaces" } else { "" };
    eprintln!("{keys} keys{kind} are exported to {name}{time}: {gaps}");
    Ok(gaps.notes.is_empty())
}

/// What messages call the file of a backup. Refuses a terminal.
pub(crate) fn name_of(output: &Path) -> Result<Cow<'_, str>, Failure> {
    if output != Path::new("-") {
        return Ok(output.to_string_lossy());
    }
    if io::stdout().is_terminal() {
        return Err("a backup does not belong on a terminal: name a file with --output".into());
    }
    Ok("the standard output".into())
}

/// Builds the keys of each partition, and passes them on with the time of their log.
pub(crate) fn each_store(
    sources: &Sources,
    mut each: impl FnMut(PartitionId, &Store, WallTime) -> Result<(), Failure>,
) -> Result<Gaps, Failure> {
    let choices = sources.choices();
    let count = |is: fn(&Verdict) -> bool| choices.iter().filter(|it| is(&it.verdict)).count();
    let mut gaps = Gaps {
        notes: choices.iter().filter_map(|choice| sources.note(choice)).collect(),
        partitions: choices.len(),
        lost: count(|it| matches!(it, Verdict::Damaged { .. } | Verdict::Missing(_))),
        doubted: count(|it| matches!(it, Verdict::MayLackWrites(_) | Verdict::OtherHistory(_))),
        omission: sources.omission(),
    };
    gaps.notes.extend(gaps.omission.map(str::to_owned));
    sources.each_partition(|choice, mut keys| {
        let name = sources.name(choice.partition);
        let is_whole = sources.finish_batch(choice.partition, &mut keys);
        if !is_whole {
            let lack =
                "may lack its part of a transaction, without a majority of the ring's voters";
            gaps.notes.push(format!("{name} {lack}"));
        }
        if !keys.is_sound {
            gaps.notes.push(format!("{name} is damaged: some of its data makes no sense"));
        }
        let is_counted = matches!(choice.verdict, Verdict::Damaged { .. });
        gaps.lost += usize::from(!(is_counted || is_whole && keys.is_sound));
        // A load drops the keys that have ended since. The clock here decides nothing.
        match &keys.content {
            Content::Consensus(store, stamp) => each(choice.partition, store, stamp.wall()),
            Content::Eventual(records) => each(choice.partition, records.view(), WallTime(0)),
        }
    })?;
    Ok(gaps)
}

impl fmt::Display for Gaps {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { partitions, lost, doubted, .. } = self;
        if self.notes.is_empty() {
            return out.write_str("no acknowledged write is missing");
        }
        if let Some(omission) = self.omission.filter(|_| self.notes.len() == 1) {
            return out.write_str(omission);
        }
        write!(
            out,
            "of {partitions} partitions, {lost} are missing or damaged and {doubted} may lack writes"
        )
    }
}
