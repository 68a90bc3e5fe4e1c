//! Reading a file of commands: a backup, an AOF, an ACL file, or typed lines.

use std::io::{self, Read};

use driftless_core::rdb::checksum;
use driftless_core::resp::{ArgsBuffer, Parsed, parse};

use super::cut::{Cut, Cutter, What};
use super::{Place, Reading};
use crate::backup::invalid;
use crate::backup::marks::{HEADER, Note, end_text, mark_of};
use crate::indexes::Index;

/// Bytes of one read.
const READ_BYTES: usize = 64 << 10;

const NO_HEADER: &str =
    "the file has no header, so it cannot be checked for missing or changed keys";

/// Reads to the end of the file, or to a line that says `quit`.
pub(super) fn read(reading: &mut Reading<'_>, file: &mut dyn Read) -> io::Result<()> {
    let mut commands =
        Commands { reading, stage: Stage::Begin, transaction: None, held_select: None };
    let mut cutter = Cutter::default();
    let mut args = ArgsBuffer::default();
    let mut chunk = vec![0; READ_BYTES];
    let mut bytes = Vec::new();
    loop {
        commands.reading.tell(|target| target.pause())?;
        let count = file.read(&mut chunk)?;
        if count == 0 {
            cutter.end();
        } else {
            cutter.add(&chunk[..count]);
        }
        while let Some(cut) = cutter.next(&mut bytes) {
            let line = cut.line;
            let words: Vec<&[u8]> = match parse(&bytes, &mut args, usize::MAX) {
                Ok(Parsed::Command { .. }) => args.args(&bytes).iter().collect(),
                _ => Vec::new(),
            };
            if !commands.take(cut, &bytes, &words)? {
                return commands.finish(line);
            }
            bytes.clear();
        }
        if count == 0 {
            return commands.finish(cutter.line_number());
        }
    }
}

/// What the file has turned out to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Begin,
    /// A person has typed it. A wrong line fails by itself.
    Lines,
    /// A program has written it, without a header. A wrong line is damage.
    Arrays,
    /// A backup, whose bytes so far have this checksum.
    Backup(u64),
    /// A backup behind its end mark.
    Ended,
}

/// The commands since a MULTI.
struct Transaction {
    begun: Place,
    /// In an AOF, they wait here until their EXEC shows that they are complete.
    held: Vec<(Place, Vec<Vec<u8>>)>,
}

struct Commands<'r, 't> {
    reading: &'r mut Reading<'t>,
    stage: Stage,
    transaction: Option<Transaction>,
    /// The place of a backup's `SELECT 0` that no key has followed yet.
    held_select: Option<Place>,
}

impl Commands<'_, '_> {
    /// Takes a part of the file, with its bytes and words if it is a command. Returns whether the
    /// reading goes on.
    fn take(&mut self, cut: Cut, bytes: &[u8], words: &[&[u8]]) -> io::Result<bool> {
        let place = Place::Line(cut.line);
        let damaged = |problem: &str| Err(invalid(format!("{place}: {problem}")));
        if self.stage == Stage::Begin && cut.what != What::Nothing {
            let is_written = cut.is_array || self.reading.is_aof;
            self.stage = if is_written { Stage::Arrays } else { Stage::Lines };
            if cut.is_array && !self.reading.is_aof && bytes != HEADER {
                self.reading.contents.warnings.push(NO_HEADER.to_owned());
            }
        }
        match (self.stage, cut.what) {
            (Stage::Ended, _) => return damaged("something follows the end mark of the backup"),
            (Stage::Backup(sum), What::Command) if cut.is_array => {
                self.in_backup(place, sum, bytes, words)?;
            }
            (Stage::Backup(_), What::Unfinished) => return Ok(false),
            (Stage::Backup(_), _) => return damaged("the backup is damaged here"),
            (_, What::Command) if bytes == HEADER => {
                self.stage = Stage::Backup(checksum(0, bytes));
                self.reading.begin_values();
            }
            (_, What::Command) if cut.is_array && is_end_mark(words) => {
                return damaged("the backup has an end mark, but its header is missing or damaged");
            }
            (_, What::Command) if !cut.is_array && self.reading.is_aof => {
                return damaged("the AOF is damaged here");
            }
            (_, What::Command) => self.command(place, words)?,
            (_, What::User(name, rules)) => self.reading.note(place, Note::User(&name, &rules))?,
            (_, What::Nothing) => (),
            (_, What::Leave) => return Ok(false),
            (_, What::WrongSelect) => return damaged("Invalid argument(s) of SELECT"),
            (Stage::Lines, What::Wrong(problem)) => {
                self.reading.tell(|target| target.wrong_line(place, problem))?;
            }
            (Stage::Lines, What::Broken(problem) | What::TooLarge(problem)) => {
                let problem = format!("{problem}: nothing from here on was sent");
                self.reading.tell(|target| target.wrong_line(place, &problem))?;
                return Ok(false);
            }
            (_, What::Unfinished) if self.reading.is_aof && self.reading.is_last => {
                let begun = self.transaction.take().map_or(place, |it| it.begun);
                self.leave_out_tail(begun);
                return Ok(false);
            }
            (_, What::Unfinished) => {
                return damaged("the file is cut: it ends within this command");
            }
            (_, What::Wrong(problem)) => return damaged(problem),
            (_, What::TooLarge(problem)) if self.reading.is_aof => {
                let way_out = "run BGREWRITEAOF in Redis first, with `aof-use-rdb-preamble yes`";
                return damaged(&format!("{problem}: {way_out}"));
            }
            (_, What::Broken(problem) | What::TooLarge(problem)) => return damaged(&problem),
        }
        Ok(true)
    }

    fn in_backup(
        &mut self,
        place: Place,
        sum: u64,
        bytes: &[u8],
        words: &[&[u8]],
    ) -> io::Result<()> {
        self.stage = Stage::Backup(checksum(sum, bytes));
        if let [b"FT.CREATE", arguments @ ..] = words
            && let Some(index) = Index::of_arguments(arguments)
        {
            return self.reading.indexes.add(place, index);
        }
        if let [b"FT.ALIASADD", alias, index] = words {
            return self.reading.indexes.alias(place, alias, Some(index));
        }
        let Some(mark) = mark_of(words) else { return self.command_of_backup(place, words) };
        if !is_end_mark(words) {
            return Note::parse(mark).map_or(Ok(()), |note| self.reading.note(place, note));
        }
        if mark != end_text(sum).as_bytes() {
            return Err(invalid(format!("{place}: the backup is damaged: its checksum is wrong")));
        }
        self.stage = Stage::Ended;
        Ok(())
    }

    /// A backup also selects keyspace 0 for its indexes. That must not count as a further keyspace
    /// with keys, so the SELECT waits for a key.
    fn command_of_backup(&mut self, place: Place, words: &[&[u8]]) -> io::Result<()> {
        match words {
            [b"SELECT", b"0"] => {
                self.held_select = Some(place);
                return Ok(());
            }
            [b"SELECT", ..] => self.held_select = None,
            [b"FUNCTION" | b"SCRIPT", ..] => (),
            _ => {
                if let Some(place) = self.held_select.take() {
                    self.command(place, &[b"SELECT", b"0"])?;
                }
            }
        }
        self.command(place, words)
    }

    /// The transactions of an AOF go on without MULTI and EXEC, because their keys may lie in
    /// several partitions here.
    fn command(&mut self, place: Place, words: &[&[u8]]) -> io::Result<()> {
        let is = |name: &str| words.len() == 1 && words[0].eq_ignore_ascii_case(name.as_bytes());
        let is_aof = self.reading.is_aof;
        if is("MULTI") {
            self.transaction.get_or_insert(Transaction { begun: place, held: Vec::new() });
        } else if is("EXEC") || is("DISCARD") {
            let ended = self.transaction.take().filter(|_| is("EXEC"));
            for (place, words) in ended.into_iter().flat_map(|it| it.held) {
                let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
                self.reading.replay(place, &words)?;
            }
        } else if let Some(transaction) = self.transaction.as_mut().filter(|_| is_aof) {
            transaction.held.push((place, words.iter().map(|word| word.to_vec()).collect()));
        } else if is_aof {
            return self.reading.replay(place, words);
        }
        if is_aof { Ok(()) } else { self.reading.tell(|target| target.command(place, words)) }
    }

    fn finish(mut self, line: u64) -> io::Result<()> {
        if let Stage::Backup(_) = self.stage {
            let problem = "the backup is incomplete: it ends here, without its end mark";
            return Err(invalid(format!("line {line}: {problem}")));
        }
        match self.transaction.take() {
            Some(open) if self.reading.is_aof && self.reading.is_last => {
                self.leave_out_tail(open.begun);
            }
            Some(open) => return Err(invalid(format!("{}: MULTI has no EXEC", open.begun))),
            None => (),
        }
        Ok(())
    }

    fn leave_out_tail(&mut self, begun: Place) {
        let warning =
            format!("the AOF is cut, as after a crash: the rest from {begun} on is left out");
        self.reading.contents.warnings.push(warning);
        self.reading.contents.is_cut = true;
    }
}

fn is_end_mark(words: &[&[u8]]) -> bool {
    mark_of(words).is_some_and(|mark| mark.starts_with(b"end "))
}
