//! `driftless export`: writes a backup from the directories of stopped nodes.

use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use driftless::backup::{self, Writer};
use driftless::offline::Sources;
use driftless::{calendar, clock};
use driftless_core::WallTime;
use driftless_core::offline::{Content, Format, Verdict};

use super::Failure;

/// The exit code of a backup that is written, but surely lacks data.
const INCOMPLETE: u8 = 3;

/// The wanted export.
#[derive(Debug, clap::Args)]
pub(crate) struct Export {
    /// Data directories of one cluster, or folders that hold them
    #[arg(required = true, value_name = "DIR")]
    directories: Vec<PathBuf>,
    /// File for the backup, which may end in .gz or .rdb; - is the standard output
    #[arg(long, short, default_value = "-", value_name = "FILE")]
    output: PathBuf,
    /// Export the consensus keyspaces as they were at this time, such as 2027-01-05T14:30:00Z or a
    /// Unix time; see the setting retention-s
    #[arg(long, value_name = "TIME", value_parser = calendar::parse)]
    until: Option<WallTime>,
}

/// Runs the export. Its notes go to the standard error.
pub(super) fn run(wanted: &Export) -> ExitCode {
    match export(wanted) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(INCOMPLETE),
        Err(error) => {
            eprintln!("driftless: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Returns false if a partition is missing or damaged.
fn export(Export { directories, output, until }: &Export) -> Result<bool, Failure> {
    let to_stdout = output == Path::new("-");
    if to_stdout && io::stdout().is_terminal() {
        return Err("a backup does not belong on a terminal: name a file with --output".into());
    }
    let name = if to_stdout { "the standard output".into() } else { output.to_string_lossy() };
    let failed = |error: io::Error| Failure::from(format!("cannot write to {name}: {error}"));
    let mut sources = Sources::open(directories, &mut |text| eprintln!("{text}"))?;
    if let Some(time) = *until {
        sources = sources.until(time, &mut |text| eprintln!("{text}"))?;
    }
    let format = backup::Format::of_name(output);
    let mut writer = Writer::create(output, format, clock::wall().0).map_err(failed)?;
    let note = |writer: &mut Writer, text: &str| {
        eprintln!("{text}");
        writer.remark(text).map_err(failed)
    };
    // The ring of format 1 is only a guess from its number of partitions.
    if sources.format() == Format::Current {
        for (name, value) in sources.ring().chosen_settings() {
            writer.ring_setting(&name, &value).map_err(failed)?;
        }
    }
    let choices = sources.choices();
    for text in choices.iter().filter_map(|choice| sources.note(choice)) {
        note(&mut writer, &text)?;
    }
    let count = |is: fn(&Verdict) -> bool| choices.iter().filter(|it| is(&it.verdict)).count();
    let mut lost = count(|it| matches!(it, Verdict::Damaged { .. } | Verdict::Missing(_)));
    let doubted = count(|it| matches!(it, Verdict::MayLackWrites(_)));
    // Each consensus partition has the functions and settings. Only the first has the users.
    let keeper = choices.iter().find(|it| !it.sources.is_empty()).map(|it| it.partition);
    sources.each_partition(|choice, mut keys| {
        if !sources.finish_batch(choice.partition, &mut keys) {
            let name = sources.name(choice.partition);
            let lack =
                "may lack its part of a transaction, without a majority of the ring's voters";
            note(&mut writer, &format!("{name} {lack}"))?;
            lost +=
                usize::from(keys.is_sound && !matches!(choice.verdict, Verdict::Damaged { .. }));
        }
        if !keys.is_sound {
            let name = sources.name(choice.partition);
            note(&mut writer, &format!("{name} is damaged: some of its data makes no sense"))?;
            lost += usize::from(!matches!(choice.verdict, Verdict::Damaged { .. }));
        }
        // A load drops the keys that have ended since. The clock here decides nothing.
        let (store, now) = match &keys.content {
            Content::Consensus(store, stamp) => (&**store, stamp.wall()),
            Content::Eventual(records) => (records.view(), WallTime(0)),
        };
        writer.put_keys(store, now, store.skew()).map_err(failed)?;
        if keeper == Some(choice.partition) {
            writer.put_shared(store).map_err(failed)?;
        }
        Ok::<(), Failure>(())
    })?;
    let (keys, all) = (writer.finish().map_err(failed)?, choices.len());
    let state = match (lost, doubted) {
        (0, 0) => "no acknowledged write is missing".to_owned(),
        _ => format!(
            "of {all} partitions, {lost} are missing or damaged and {doubted} may lack writes"
        ),
    };
    let time = until.map(|time| format!(", as of {}", calendar::show(time))).unwrap_or_default();
    eprintln!("{keys} keys are exported to {name}{time}: {state}");
    Ok(lost == 0)
}
