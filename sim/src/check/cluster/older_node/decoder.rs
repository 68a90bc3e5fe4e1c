//! Reads bytes as a node of some level would, by the tables and without the decoders of the core.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use driftless_core::bytes::{Malformed, Reader};
use driftless_core::engine::kind_of_frame;
use driftless_core::ids::Key;
use driftless_core::store::{Store, Type};
use driftless_core::{Keyspace, NodeId};

use super::formats::{self, Field, Format};

/// The name and level of each command, by its code in the log.
static COMMANDS: LazyLock<BTreeMap<u32, (&str, u8)>> = LazyLock::new(|| {
    let lines = include_str!("commands.txt").lines().filter(|line| !line.starts_with(';'));
    let rows = lines.flat_map(|line| {
        let (level, names) = line.split_once(": ").expect("each line begins with a level");
        let level = level.parse().expect("a level is a number");
        names.split(' ').map(move |name| (code_of(name.as_bytes()), (name, level)))
    });
    // RESTORE of a document has this code in a log, and this name in a call across partitions.
    let unlisted = [("restore module", 16), ("restore 0.8", 17)];
    rows.chain(unlisted.map(|row| (code_of(row.0.as_bytes()), row))).collect()
});

/// Describes the part that a node cannot read.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Unreadable(pub(super) String);

type Read = Result<(), Unreadable>;

/// The decoder of one engine.
#[derive(Debug)]
pub(super) struct Decoder {
    pub(super) node: NodeId,
    pub(super) level: u8,
    /// The sender of the current frame.
    from: NodeId,
    /// The number and the start of a long frame from each sender.
    fragments: BTreeMap<NodeId, (u64, Vec<u8>)>,
}

impl Decoder {
    pub(super) fn new(node: NodeId, level: u8) -> Self {
        Self { node, level, from: node, fragments: BTreeMap::new() }
    }

    pub(super) fn frame(&mut self, from: NodeId, frame: &[u8]) -> Read {
        self.from = from;
        let read = self.whole(formats::FRAME, frame);
        read.map_err(|Unreadable(what)| Unreadable(format!("{}: {what}", kind_of_frame(frame))))
    }

    /// Reads bytes that must end with their format.
    pub(super) fn whole(&mut self, format: Format, bytes: &[u8]) -> Read {
        let mut reader = Reader::new(bytes);
        self.fields(format, &mut reader)?;
        Ok(reader.end()?)
    }

    /// Looks at the types and hidden keys of a store, which its snapshots hold too.
    pub(super) fn store(&mut self, store: &Store) -> Read {
        for kind in Type::ALL.into_iter().filter(|kind| store.len_of(*kind) > 0) {
            self.whole(&[formats::TYPE], &[kind as u8])?;
        }
        if store.len(Keyspace::SCRIPTS) > 0 {
            self.whole(&[formats::KEYSPACE], &[Keyspace::SCRIPTS.0])?;
        }
        if store.get(Key { keyspace: Keyspace::SCRIPTS, name: b"\xFFindexes" }).is_some() {
            self.knows(Some(16), format_args!("catalog of search indexes"))?;
        }
        let mut read = Ok(());
        for keyspace in [Keyspace::SETTINGS, Keyspace::IMPORTS] {
            store.scan(keyspace, 0, usize::MAX, &mut |name, _| {
                if read.is_ok() {
                    let level = formats::level_of_hidden(name);
                    read = self.knows(level, format_args!("hidden key {}", name.escape_ascii()));
                }
            });
        }
        read
    }

    fn fields(&mut self, format: Format, reader: &mut Reader<'_>) -> Read {
        format.iter().try_for_each(|field| self.field(*field, reader))
    }

    fn field(&mut self, field: Field, reader: &mut Reader<'_>) -> Read {
        match field {
            Field::Fixed(count) => _ = reader.take(count)?,
            Field::Bytes => _ = reader.bytes()?,
            Field::Short => _ = reader.short()?,
            Field::Rest => _ = reader.take(reader.len())?,
            Field::Within(format) => self.whole(format, reader.bytes()?)?,
            Field::Each(item) => {
                while !reader.is_empty() {
                    self.fields(item, reader)?;
                }
            }
            Field::IfAny(item) => self.items(usize::from(!reader.is_empty()), item, reader)?,
            Field::IfSet(width, item) => {
                self.items(number(reader.take(width)?).min(1), item, reader)?;
            }
            Field::List(width, item) => self.items(number(reader.take(width)?), item, reader)?,
            Field::OneOf(name, variants) => {
                let tag = reader.u8()?;
                let variant =
                    variants.iter().find(|([first, last], ..)| (*first..=*last).contains(&tag));
                self.knows(variant.map(|it| it.1), format_args!("{name} {tag}"))?;
                self.fields(variant.expect("it is known").2, reader)?;
            }
            Field::Level => self.knows(Some(reader.u8()?), format_args!("the stated level"))?,
            Field::Partitioning => {
                if reader.take(10)?[8] & 1 == 1 {
                    self.knows(Some(12), format_args!("a list of prefixes"))?;
                    reader.short()?;
                }
            }
            Field::Rows => {
                let count = reader.u32()? as usize;
                let heads = reader.take(15 * count)?.chunks(15);
                let nodes: usize = heads.flat_map(|head| head[9..].chunks(2)).map(number).sum();
                reader.take(2 * nodes)?;
            }
            Field::Command => {
                let words: Result<Vec<_>, _> = (0..reader.u32()?).map(|_| reader.bytes()).collect();
                self.command(&words?)?;
            }
            Field::Logged => self.logged(reader)?,
            Field::Relayed => {
                let from = reader.u32()?;
                let to = reader.u32()?;
                let _boot = reader.u64()?;
                let frame = reader.bytes()?;
                if to == self.node.0 {
                    self.frame(NodeId(from), frame)?;
                }
            }
            Field::Fragment => self.fragment(reader)?,
        }
        Ok(())
    }

    fn items(&mut self, count: usize, item: Format, reader: &mut Reader<'_>) -> Read {
        (0..count).try_for_each(|_| self.fields(item, reader))
    }

    fn fragment(&mut self, reader: &mut Reader<'_>) -> Read {
        let number = reader.u64()?;
        let offset = reader.u64()?;
        let is_last = reader.u8()? == 1;
        let bytes = reader.bytes()?;
        let start = self.fragments.remove(&self.from).filter(|it| it.0 == number && offset > 0);
        let (_, mut frame) = start.unwrap_or_default();
        if frame.len() as u64 != offset {
            // The way to a relay has lost or reordered a fragment.
            return Ok(());
        }
        frame.extend(bytes);
        if !is_last {
            self.fragments.insert(self.from, (number, frame));
        } else if !kind_of_frame(&frame).is_empty() {
            // Its checksum shows that all fragments are from one run of the sender.
            self.frame(self.from, &frame)?;
        }
        Ok(())
    }

    fn logged(&mut self, reader: &mut Reader<'_>) -> Read {
        let code = reader.u32()?;
        let mut args = Vec::new();
        while !reader.is_empty() {
            args.push(reader.short()?);
        }
        // A revised command has the complement of its earlier code.
        let (name, level) = COMMANDS
            .get(&code)
            .copied()
            .or_else(|| COMMANDS.get(&!code).map(|(name, _)| (*name, level_of_revision(name))))
            .ok_or_else(|| Unreadable(format!("no level has command {code:#x}")))?;
        // Logged commands are well-formed, so an option that begins with IF is a comparison.
        let compares = |word: &&[u8]| word.to_ascii_lowercase().starts_with(b"if");
        if name == "set" && args.iter().skip(2).any(compares) {
            self.knows(Some(7), format_args!("SET with a comparison"))?;
        }
        self.arguments((name, level), &args)
    }

    fn command(&mut self, words: &[&[u8]]) -> Read {
        let (name, args) = words.split_first().ok_or(Malformed)?;
        let row = |name: &[u8]| {
            COMMANDS.get(&code_of(name)).filter(|row| name.eq_ignore_ascii_case(row.0.as_bytes()))
        };
        let subcommand = args.first().and_then(|word| row(&[*name, b"|", word].concat()));
        match subcommand.or_else(|| row(name)) {
            Some(row) => self.arguments(*row, args),
            None => self.knows(None, format_args!("command {}", name.escape_ascii())),
        }
    }

    fn arguments(&mut self, (name, level): (&str, u8), args: &[&[u8]]) -> Read {
        self.knows(Some(level), format_args!("command {name}"))?;
        match (name, args) {
            ("exec" | "exec_ro", [watched, rest @ ..]) => {
                let (count, partition) = watched.split_at_checked(4).ok_or(Malformed)?;
                match partition.len() {
                    0 => {}
                    1 => self.knows(Some(14), format_args!("a pipeline of scripts"))?,
                    4 => self.knows(Some(12), format_args!("a transaction across partitions"))?,
                    _ => self.knows(Some(13), format_args!("a guard"))?,
                }
                self.transaction(number(count), rest)
            }
            // These options came with DELEX.
            ("set", [_, _, [b'I' | b'i', b'F' | b'f', ..], _]) => self.command(&[b"DELEX"]),
            ("xreadgroup", [_, _, _, options @ ..]) if options.contains(&&b"CLAIM"[..]) => {
                self.knows(Some(14), format_args!("XREADGROUP with CLAIM"))
            }
            ("acl|setuser", [_, _, rules @ ..]) => self.rules(rules),
            ("ring|import", [_, import, records]) => {
                self.whole(&[Field::Partitioning, Field::Rest], import)?;
                self.whole(formats::IMPORT, records)
            }
            ("ring|apply", [_, ring, changes]) => {
                self.whole(&[Field::IfAny(formats::RING)], ring)?;
                self.whole(formats::RING_CHANGES, changes)
            }
            (_, [.., envelope]) if name.starts_with("eval") || name.starts_with("fcall") => {
                self.whole(formats::ENVELOPE, envelope)
            }
            _ => Ok(()),
        }
    }

    /// A replica refuses the rules of a user if they name a command that it does not know.
    fn rules(&self, rules: &[&[u8]]) -> Read {
        for word in rules.iter().flat_map(|rule| rule.split(|byte| b" ()".contains(byte))) {
            let [b'+' | b'-', name @ ..] = word else { continue };
            let name = String::from_utf8_lossy(name).to_ascii_lowercase();
            let rows = COMMANDS
                .values()
                .filter(|(row, _)| *row == name || row.split('|').next() == Some(&name));
            // All releases refuse a name that none of them knows.
            let level = rows.map(|(_, level)| *level).min().unwrap_or(0);
            // Release 0.3 accepts rules on the commands of modules, although it has none of those.
            let is_of_module = name.starts_with("json.") || name.starts_with("ft.");
            let level = if is_of_module { 12 } else { level };
            self.knows(Some(level), format_args!("a rule on {name}"))?;
        }
        Ok(())
    }

    fn transaction(&mut self, watched: usize, mut words: &[&[u8]]) -> Read {
        for state in words.split_off(..2 * watched).ok_or(Malformed)?.iter().step_by(2) {
            self.whole(formats::WATCHED, state)?;
        }
        while let Some(head) = words.split_off_first() {
            self.whole(formats::QUEUED, head)?;
            let command = words.split_off(..number(&head[1..5])).ok_or(Malformed)?;
            if head[0] >= 128 {
                let name = String::from_utf8_lossy(command.first().ok_or(Malformed)?);
                self.knows(Some(level_of_revision(&name)), format_args!("revised {name}"))?;
            }
            self.command(command)?;
        }
        Ok(())
    }

    fn knows(&self, level: Option<u8>, what: std::fmt::Arguments<'_>) -> Read {
        match level {
            Some(level) if level <= self.level => Ok(()),
            Some(level) => Err(Unreadable(format!("{what} needs level {level}"))),
            None => Err(Unreadable(format!("no level has {what}"))),
        }
    }
}

impl From<Malformed> for Unreadable {
    fn from(_: Malformed) -> Self {
        Self("no level has these fields".into())
    }
}

/// The level of a command's second edition.
fn level_of_revision(name: &str) -> u8 {
    if name.to_ascii_lowercase().starts_with("json.") { 17 } else { 12 }
}

fn number(bytes: &[u8]) -> usize {
    bytes.iter().rev().fold(0, |number, byte| number << 8 | usize::from(*byte))
}

/// The FNV-1a hash of a name in lower case.
fn code_of(name: &[u8]) -> u32 {
    let step = |code: u32, byte: u8| (code ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    name.iter().map(u8::to_ascii_lowercase).fold(0x811C_9DC5, step)
}

#[cfg(test)]
mod tests {
    use driftless_core::bytes::put_bytes;
    use driftless_core::command;

    use super::*;

    #[test]
    fn each_command_has_a_level() {
        for spec in command::every().filter(|spec| spec.subcommands().is_empty()) {
            let name = COMMANDS.get(&code_of(spec.name.as_bytes())).map(|row| row.0);
            assert_eq!(name, Some(spec.name), "add it to commands.txt, with the newest level");
        }
    }

    #[test]
    fn an_operation_needs_its_level_and_its_fields() {
        let check = |level, operation: &[u8], expected: &str| {
            let mut batch = vec![0];
            put_bytes(&mut batch, operation);
            let read = Decoder::new(NodeId(1), level).whole(formats::OPERATIONS, &batch);
            assert_eq!(read.err().map_or_default(|it| it.0), expected);
        };
        check(12, &[33], "");
        check(11, &[33], "operation 33 needs level 12");
        check(12, &[33, 0], "no level has these fields");
        check(12, &[200], "no level has operation 200");
        let xadd = [&[1, 0][..], &code_of(b"xadd").to_le_bytes()].concat();
        check(8, &xadd, "");
        check(7, &xadd, "command xadd needs level 8");
    }
}
