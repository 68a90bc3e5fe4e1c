//! `driftless restore`: brings back the keys of an earlier time or of a flush, while all nodes run.
//!
//! The command copies the files of the nodes, and rebuilds the old keys from them as `export` does.
//! It notes the keys to write in a [`Plan`], shows that, and then writes them as any client would.
//!
//! **Invariant: each key appears whole or not at all, and only if it is missing at that moment.**
//! So clients may go on writing, and an interrupted run can simply be repeated. Only `--replace`
//! lifts the second half.
//!
//! A finished undo of a flush is not repeated unless the user asks for that, because the keys that
//! are missing by then were deleted on purpose.

mod goal;
mod indexes;
mod nodes;
mod plan;
mod spool;
mod tally;
mod target;

use std::io::{self, BufRead as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use driftless::backup::{Format, Writer};
use driftless::calendar;
use driftless::offline::Sources;
use driftless::status::overview::undo::{FlushTime, UndoRecord, Undone};
use driftless::system::clock;
use driftless_core::command::contents::{Dumped, each_key};
use driftless_core::command::glob;
use driftless_core::ids::{KEYSPACES, Key};
use driftless_core::placement::KeyspaceSet;
use driftless_core::ring::Ring;
use driftless_core::{Keyspace, WallTime};

use super::evictions::{Evicted, Evictions};
use super::export::{self, Gaps};
use super::migrate::checkpoint;
use super::moment::Moment;
use super::progress::{Progress, Unit};
use crate::app::connect::contact::{Contact, ContactFlags};
use crate::app::connect::server::Server;
use crate::app::process::Failure;
use goal::Goal;
use indexes::OldIndexes;
use nodes::Nodes;
use plan::{Batch, OldKey, Plan};
use spool::Spool;
use tally::{Fate, Tally};
use target::Target;

/// Time limit for a reply of a node. After that, the command goes on with the others.
const TIMEOUT: Duration = Duration::from_secs(15);

const MIGRATING: &str = "a migration was unfinished at that time, so keys and TTLs were not final: choose a time after its cutover";

const ALSO_DELETED: &str = "this also brings back keys that were deleted on purpose since then.";

const ONLY_EVENTUAL: &str = "no flushed key is found, and eventual keyspaces have no history: load a backup with `driftless cli --load`";

/// The part of an earlier time that a restore brings back.
struct Past {
    sources: Sources,
    time: WallTime,
    keyspaces: KeyspaceSet,
    /// When an earlier run has brought back all of it.
    undone_at: Option<WallTime>,
}

/// The old keys that a restore has found.
struct Found {
    keys: u64,
    gaps: Gaps,
    /// A sentence for each kind of thing that is found, and is not restored or may be lost again.
    losses: Vec<String>,
}

/// The wanted restore.
#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags of the command line")]
pub(crate) struct Restore {
    /// Show this help
    #[arg(long, action = clap::ArgAction::Help)]
    help: Option<bool>,
    /// Bring back the keys that the last FLUSHALL or FLUSHDB has removed
    #[arg(long, required_unless_present = "until", conflicts_with = "until")]
    last_flush: bool,
    /// The time to go back to, such as 2027-01-05T14:30:00Z, a Unix time, or 5m for five minutes
    /// ago; `driftless status` shows those of the latest flushes
    #[arg(long, value_name = "TIME", value_parser = Moment::parse)]
    until: Option<Moment>,
    /// Only this keyspace [default: all consensus keyspaces]
    #[arg(short = 'n', long, value_parser = clap::value_parser!(u8).range(..i64::from(KEYSPACES)))]
    keyspace: Option<u8>,
    /// Only keys whose names match this pattern
    #[arg(long, default_value = "*")]
    pattern: String,
    /// Put this text in front of each restored name, for keys whose names are in use again
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
    /// Also give existing keys their old values
    #[arg(long)]
    replace: bool,
    /// Undo a flush once more, which also brings back the keys that were deleted after its undo
    #[arg(long)]
    again: bool,
    /// Do not ask
    #[arg(short, long)]
    yes: bool,
    /// Only show what would change
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Name every key, not just the first few
    #[arg(long)]
    list: bool,
    /// Change nothing, and write the old keys to a backup, which may end in .gz or .rdb
    #[arg(long, short, value_name = "FILE")]
    #[arg(conflicts_with_all = ["replace", "again", "yes", "dry_run", "list"])]
    output: Option<PathBuf>,
    /// Directory for the copies of the nodes' files [default: that for temporary files]
    #[arg(long, value_name = "DIR")]
    spool_dir: Option<PathBuf>,
    #[command(flatten)]
    contact: ContactFlags,
}

/// Runs the restore. Its notes and its question go to the standard error.
pub(crate) fn run(wanted: &Restore) -> ExitCode {
    export::exit_code(wanted.run())
}

impl Restore {
    /// Returns false if it has left out an old key or index, or may have.
    fn run(&self) -> Result<bool, Failure> {
        self.output.as_deref().map(export::name_of).transpose()?;
        let server = self.contact.cluster.candidates()?.choose()?;
        let contact = Contact { server, http_port: self.contact.http_port };
        let access = contact.server.access(TIMEOUT);
        let nodes = Nodes::discover(access, &contact)?;
        let mut target = Target::connect(access, nodes.redis_addresses())?;
        let until = self.until.map(|it| it.resolve(target.now()));
        let begun = target.now();
        let now = begun.max(clock::wall());
        let goal = Goal::new(until, self.keyspace, nodes.flushes(), now)?;
        let flushed = goal.sent.filter(|_| self.last_flush).and_then(goal::keyspace_of);
        if let Some(keyspace) = self.keyspace.or(flushed).filter(|it| nodes.is_eventual(*it)) {
            return Err(format!("keyspace {keyspace} is eventual, and has no history").into());
        }
        if self.last_flush || goal.sent.is_some() {
            nodes.await_flush();
        }
        let spool = Spool::create(self.spool_dir.as_deref())?;
        let (ring, sources) = nodes.go_back(&spool, &goal)?;
        let time = until.or(sources.undo().map(|it| it.at)).expect("it is a time or a flush");
        if let Some(earlier) = goal.flush_before(time, nodes.flushes()) {
            eprintln!("An earlier flush is not undone by this. For its keys, pass {earlier}");
        }
        let flushed = sources.undo().map_or_default(|it| it.keyspaces);
        let is_wanted = |it: &Keyspace| self.keyspace.is_none_or(|wanted| wanted == it.0);
        let lost: Vec<_> =
            flushed.iter().filter(is_wanted).filter(|it| nodes.is_eventual(it.0)).collect();
        for Keyspace(number) in &lost {
            eprintln!("Warning: keyspace {number} is eventual, so its flushed keys stay lost.");
        }
        let record = sources.undo().map(|undo| goal.record(undo, begun));
        let keyspaces = sources.undo().map_or(goal.keyspaces(), |it| it.keyspaces);
        let mut past = Past { sources, time, keyspaces, undone_at: None };
        let undone = record.and_then(|record| self.earlier_undo(&record, nodes.undos()));
        if let Some(undone) = &undone {
            past.leave_out(undone, &ring);
        }
        let Found { keys, gaps, mut losses } = match &self.output {
            Some(path) => self.write_file(&past, path)?,
            None => self.write_keys(&past, &ring, &spool, &contact.server, &mut target)?,
        };
        if keys == 0 && !lost.is_empty() && undone.is_none() {
            return Err(ONLY_EVENTUAL.into());
        }
        let has_undone = self.restores_all() && gaps.notes.is_empty() && past.undone_at.is_none();
        if let Some(record) = record.filter(|_| has_undone)
            && let Err(error) = nodes.record(&record)
        {
            eprintln!("Warning: no node has recorded this undo, so do not repeat it: {error}");
        }
        if !gaps.notes.is_empty() {
            eprintln!("driftless: the old keys may be incomplete: {gaps}");
        }
        // A time asks only for the consensus keyspaces.
        if self.last_flush && !lost.is_empty() {
            losses.push("The keys of eventual keyspaces stay lost.".to_owned());
        }
        if !losses.is_empty() {
            eprintln!("driftless: the restore is incomplete. {}", losses.join(" "));
        }
        Ok(gaps.notes.is_empty() && losses.is_empty())
    }

    /// Whether old keys get their old names in the cluster, or would without `--dry-run`.
    fn is_in_place(&self) -> bool {
        self.output.is_none() && self.prefix.is_none()
    }

    /// Whether all keys of its keyspaces are back after this run.
    fn restores_all(&self) -> bool {
        self.is_in_place() && self.pattern == "*" && !self.dry_run
    }

    /// The earlier undo of the same flush, if this run would repeat a part of it unasked.
    fn earlier_undo(&self, own: &UndoRecord, records: &[UndoRecord]) -> Option<Undone> {
        if self.again || !self.is_in_place() {
            return None;
        }
        let time = FlushTime::Logged(own.logged_ms);
        let undone = Undone::find(records, time, own.flushed.map(KeyspaceSet))?;
        let repeated = undone.restored.among(KeyspaceSet(own.restored));
        (!repeated.is_empty()).then_some(undone)
    }

    fn write_file(&self, past: &Past, path: &Path) -> Result<Found, Failure> {
        let time = past.time;
        let name = export::name_of(path)?;
        let failed = |error: io::Error| Failure::from(format!("cannot write to {name}: {error}"));
        let mut writer = Writer::create(path, Format::of_name(path), time.0).map_err(failed)?;
        let mut indexes = OldIndexes::default();
        let gaps =
            self.each_old_key(past, &mut indexes, |Dumped { key, payload, expires_at }| {
                writer.key(key.keyspace.0, key.name, payload, expires_at).map_err(failed)
            })?;
        indexes.all().iter().try_for_each(|index| writer.index(index)).map_err(failed)?;
        gaps.notes.iter().try_for_each(|text| writer.remark(text)).map_err(failed)?;
        let keys = writer.finish().map_err(failed)?;
        eprintln!("{keys} keys are written to {name}, as of {}", calendar::show(time));
        Ok(Found { keys, gaps, losses: Vec::new() })
    }

    fn write_keys(
        &self,
        past: &Past,
        ring: &Ring,
        spool: &Spool,
        server: &Server,
        target: &mut Target<'_>,
    ) -> Result<Found, Failure> {
        let mut plan = Plan::create(spool)?;
        let mut batch = Batch::default();
        let mut planned = Tally::new(self.list);
        let mut indexes = OldIndexes::default();
        let gaps = self.each_old_key(past, &mut indexes, |dumped| {
            let keys = batch.add(OldKey::new(dumped));
            self.judge(keys, ring, target, &mut plan, &mut planned)
        })?;
        self.judge(batch.take(), ring, target, &mut plan, &mut planned)?;
        self.show_plan(&planned, past.time);
        let mut found = Found { keys: planned.total(), gaps, losses: Vec::new() };
        if let count @ 1.. = planned.count(Fate::Eventual) {
            found.losses.push(format!("Keys whose keyspace has become eventual: {count}."));
        }
        if let count @ 1.. = indexes.plan(self.replace, target)? {
            found.losses.push(format!("Search indexes that are left out: {count}."));
        }
        let count = plan.len();
        if count == 0 && indexes.all().is_empty() {
            say!("There is nothing to restore.");
            return Ok(found);
        }
        match past.undone_at.map(repetition) {
            Some(refusal) if self.dry_run => eprintln!("Warning: {refusal}"),
            Some(refusal) => return Err(format!("nothing was changed: {refusal}").into()),
            None => eprintln!("Warning: {ALSO_DELETED}"),
        }
        if self.dry_run {
            say!("Nothing was changed: this is a dry run.");
            return Ok(found);
        }
        if !self.yes && !confirms(count, indexes.all().len())? {
            return Err("nothing was changed: answer yes, or pass --yes".into());
        }
        let mut done = Tally::new(self.list);
        let memory = target.persist(0, |it| it.info("memory"))?;
        let evictions = Evictions::begin(server, &memory);
        let outcome = self.carry_out(plan, target, &mut done);
        let restored = done.count(Fate::Restored);
        let failed = done.count(Fate::Failed);
        done.show(&format!("{restored} of {count} keys are restored"));
        // The old indexes are of no use without the old keys.
        if failed > 0 && restored == 0 {
            indexes.skip("no key is restored");
        }
        let outcome = outcome.and_then(|()| indexes.restore(self.replace, target));
        outcome.map_err(|error| format!("{error}; run the command again to go on"))?;
        let Evicted { count: evicted, is_certain } = evictions.finish();
        found.losses.extend((!is_certain).then(|| Evicted::DOUBT.to_owned()));
        match (failed, evicted) {
            (0, 0) => Ok(found),
            (0, evicted) => {
                Err(format!("keys were evicted during the restore ({evicted}): raise maxmemory")
                    .into())
            }
            _ => Err(format!("{failed} keys could not be restored").into()),
        }
    }

    fn show_plan(&self, planned: &Tally, time: WallTime) {
        let total = planned.total();
        let time = calendar::show(time);
        let when = if self.last_flush { "were flushed" } else { "existed" };
        planned.show(&format!("{total} matching keys {when} at {time}"));
        if self.last_flush && total == 0 {
            eprintln!("If an earlier flush has taken the keys, pass a time before it to --until.");
        }
        if self.prefix.is_none() && planned.count(Fate::Exists) > 0 {
            eprintln!("To give existing keys their old values, pass --replace.");
            eprintln!("To get an old value beside the new one, pass --pattern and --prefix.");
        }
    }

    /// Whether all of keyspace 0 comes back under its old names. Its indexes then come too.
    fn wants_indexes(&self, past: &Past) -> bool {
        past.keyspaces.has(Keyspace(0)) && self.pattern == "*" && self.prefix.is_none()
    }

    /// Visits the wanted keys of the earlier time, collects the wanted indexes, and then tells what
    /// they may lack.
    fn each_old_key(
        &self,
        past: &Past,
        indexes: &mut OldIndexes,
        mut each: impl FnMut(Dumped<'_>) -> Result<(), Failure>,
    ) -> Result<Gaps, Failure> {
        let progress = Progress::new("rebuilding", Unit::Keys, "the next partitions");
        let gaps = export::each_store(&past.sources, |_, store, now| {
            if self.wants_indexes(past) {
                indexes.add(store);
            }
            each_key(store, now, store.skew(), |dumped| {
                progress.advance(1);
                // It has a deadline once the cutover has set the true TTLs.
                let is_checkpoint =
                    dumped.key.keyspace.0 == 0 && dumped.key.name == checkpoint::KEY.as_bytes();
                if is_checkpoint {
                    return if dumped.expires_at.is_some() {
                        Ok(())
                    } else {
                        Err(MIGRATING.into())
                    };
                }
                let is_wanted = past.keyspaces.has(dumped.key.keyspace)
                    && glob::matches(self.pattern.as_bytes(), dumped.key.name, false);
                if !is_wanted {
                    return Ok(());
                }
                let Some(prefix) = &self.prefix else { return each(dumped) };
                let name = &[prefix.as_bytes(), dumped.key.name].concat();
                each(Dumped { key: Key { name, ..dumped.key }, ..dumped })
            })
        })?;
        progress.end();
        gaps.notes.iter().for_each(|text| eprintln!("Warning: {text}"));
        Ok(gaps)
    }

    /// Adds those keys of one keyspace to the plan that are to be written.
    fn judge(
        &self,
        keys: Vec<OldKey>,
        ring: &Ring,
        target: &mut Target<'_>,
        plan: &mut Plan,
        tally: &mut Tally,
    ) -> Result<(), Failure> {
        let exist = target.exist(&keys)?;
        let now = target.now();
        for (key, exists) in keys.into_iter().zip(exist) {
            let fate = match exists {
                _ if ring.eventual_keyspaces().has(Keyspace(key.keyspace)) => Fate::Eventual,
                _ if key.has_ended(now) => Fate::Expired,
                true if self.replace => Fate::ToReplace,
                true => Fate::Exists,
                false => Fate::ToCreate,
            };
            if matches!(fate, Fate::ToCreate | Fate::ToReplace) {
                plan.add(&key)?;
            }
            tally.add(&key, &fate.into());
        }
        Ok(())
    }

    fn carry_out(&self, plan: Plan, target: &mut Target<'_>, tally: &mut Tally) -> io::Result<()> {
        let progress = Progress::new("restoring", Unit::Bytes(Some(plan.bytes())), "the cluster");
        plan.each_batch(|keys| {
            let now = target.now();
            let (ended, keys): (Vec<_>, Vec<_>) =
                keys.into_iter().partition(|it| it.has_ended(now));
            for key in &ended {
                tally.add(key, &Fate::Expired.into());
                progress.advance(key.bytes());
            }
            let (large, small): (Vec<_>, Vec<_>) = keys.into_iter().partition(target::is_large);
            let outcomes = target.restore_small(&small, self.replace, &progress)?;
            for (key, outcome) in small.iter().zip(outcomes) {
                tally.add(key, &outcome);
            }
            for key in &large {
                let outcome = target.restore_large(key, self.replace, &progress)?;
                tally.add(key, &outcome);
            }
            Ok(())
        })
    }
}

impl Past {
    /// Leaves out the keyspaces that an earlier run has restored, unless no other one is left.
    fn leave_out(&mut self, undone: &Undone, ring: &Ring) {
        let at = WallTime(undone.at_ms);
        let left = undone.left(self.keyspaces, ring.eventual_keyspaces());
        if left.is_empty() {
            self.undone_at = Some(at);
            return;
        }
        for Keyspace(number) in self.keyspaces.among(undone.restored).iter() {
            eprintln!("Keyspace {number} is left out: {}", repetition(at));
        }
        self.keyspaces = left;
    }
}

/// Why a flush is not undone twice.
fn repetition(undone_at: WallTime) -> String {
    format!(
        "this flush was undone at {}. A second run would revert deletions since then, and needs \
         --again",
        calendar::show(undone_at)
    )
}

fn confirms(keys: u64, indexes: usize) -> io::Result<bool> {
    let more = match indexes {
        0 => String::new(),
        1 => " and 1 index".to_owned(),
        _ => format!(" and {indexes} indexes"),
    };
    eprint!("Restore {keys} keys{more}? [y/N] ");
    let reply = io::stdin().lock().lines().next().transpose()?.unwrap_or_default();
    Ok(["y", "yes"].iter().any(|yes| reply.trim().eq_ignore_ascii_case(yes)))
}
