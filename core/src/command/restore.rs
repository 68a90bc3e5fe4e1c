//! RESTORE: a key from a payload of DUMP, of this store or of Redis.
//!
//! It reads the payload twice. The first reading checks it and claims its size, and builds nothing.
//! The second builds the value in no key. So a payload that is refused changes nothing.

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::budget::ELEMENT_BYTES;
use crate::command::dump::Skew;
use crate::command::eventual::{Merging, Reason};
use crate::command::keys::generic;
use crate::command::operation::items_for;
use crate::command::run::{Apply, Done, Keys, Run, Stop};
use crate::command::spec::category::DANGEROUS;
use crate::command::spec::flag::{DENYOOM, WRITE};
use crate::command::spec::{Argument, KEY, REPLACE, Spec};
use crate::command::table::{CommandId, code_of};
use crate::command::texts;
use crate::command::types::numbers::integer;
use crate::command::types::stream_payload::StreamFilling;
use crate::command::types::{Decode, ModuleType};
use crate::rdb::{self, Chunk, HashField, Payload, Sink, Source};
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::{
    Collection, DocumentText, Edit, EventClass, Field, Hashing, Score, StreamEdit, Type,
};
use crate::time::WallTime;

/// The rows, by name.
pub(super) const ROWS: &[Spec] =
    &[generic("restore", -4, Run::Write(restore::<6>), WRITE | DENYOOM)
        .level(Level::STREAMS)
        .revised()
        .amplifying()
        .merges(Merging::Refused(Reason::Copies))
        .categories(DANGEROUS)
        .keys(REPLACE)
        .docs(
            "generic",
            "2.6.0",
            "Creates a key from a payload of DUMP.",
            "O(N) where N is the size of the value.",
        )
        .arguments(&[
            KEY,
            Argument::integer("ttl"),
            Argument::string("serialized-value"),
            Argument::word("replace", "REPLACE").optional(),
            Argument::word("absttl", "ABSTTL").optional(),
            Argument::integer("seconds").after("IDLETIME").optional(),
            Argument::integer("frequency").after("FREQ").optional(),
        ])];

pub(super) const RESTORE: CommandId = CommandId::named("restore");

/// The row for the value of a module. Earlier logs hold such commands too, which have failed. So
/// this row has its own code, its own mark in a transaction, and its own name in a call across
/// partitions.
pub(super) static RESTORE_MODULE: Spec =
    Spec { run: Run::Write(restore::<7>), code: code_of(NAME_FOR_MODULES), ..*RESTORE.spec() };
pub(super) const NAME_FOR_MODULES: &str = "restore module";

pub(super) fn is_of_module(spec: &Spec) -> bool {
    spec.code == RESTORE_MODULE.code
}

/// The row from release 0.8 on. It judges a payload by its contents, whatever its version is.
pub(super) static RESTORE_0_8: Spec =
    Spec { run: Run::Write(restore::<8>), code: code_of("restore 0.8"), ..*RESTORE.spec() };

/// The row with which a cluster of this level restores a payload.
pub(super) fn row<'s>(spec: &'s Spec, args: &Args<'_>, level: Level) -> &'s Spec {
    if level >= Level::RELEASE_0_8 {
        return &RESTORE_0_8;
    }
    let module = args.get(3).and_then(|it| ModuleType::of_name_in(rdb::id_in(it).ok()?.0));
    if module.is_some_and(|row| row.level <= level) { &RESTORE_MODULE } else { spec.at(level) }
}

const BUSY: &str = "BUSYKEY Target key name already exists.";
const OTHER_ENCODING: &str = "ERR Bad data format: Driftless reads ReJSON-RL only in encoding 3. \
                              For encoding 4 and others, copy the key by JSON.GET and JSON.SET";
const UNKNOWN_MODULE: &str =
    "ERR Bad data format: Driftless lacks this module type, or its encoding";
const UNKNOWN_TYPE: &str = "ERR Bad data format: Driftless has no such type";
const TOO_LONG_FOR_TYPE: &str = "ERR the value exceeds the largest size of its type";
const NEGATIVE_TTL: &str = "ERR Invalid TTL value, must be >= 0";
const NEGATIVE_IDLETIME: &str = "ERR Invalid IDLETIME value, must be >= 0";
const WRONG_FREQ: &str = "ERR Invalid FREQ value, must be >= 0 and <= 255";
const WRONG_FOOTER: &str = "ERR DUMP payload version or checksum are wrong";
const BAD_DATA: &str = "ERR Bad data format";

/// The longest string.
const MAX_STRING: usize = 512 << 20;
/// Expanding and checking this many compressed bytes takes as long as a visit of one item.
const EXPANDED_PER_ITEM: usize = 128;
/// The same for decoding the string of a module, in which two bytes may be a float to print.
const DECODED_PER_ITEM: usize = 16;

/// RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency].
///
/// It runs by the rules of release 0.`MINOR`.
fn restore<'a, const MINOR: u8>(
    args: &Args<'a>,
    apply: Apply<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    let name = args.at(1);
    let options = Options::parse(args)?;
    let mut keys = apply.keys()?;
    if !options.replaces && keys.get(name).is_some() {
        return Err(BUSY.into());
    }
    let deadline = match u64::try_from(integer(args.at(2))?).map_err(|_| NEGATIVE_TTL)? {
        0 => None,
        moment if options.is_absolute => Some(WallTime(moment)),
        millis => Some(WallTime(keys.now().0.saturating_add(millis))),
    };
    let open = if MINOR < 8 { Payload::open_as_0_7 } else { Payload::open };
    let payload = open(args.at(3)).map_err(|_| WRONG_FOOTER)?;
    let value = match payload.module().filter(|_| MINOR >= 7) {
        Some((id, fields)) => match (ModuleType::of_id(id), ModuleType::decoder_of(id)) {
            (Some(row), _) => Restored::of_module(row, None, fields, &keys),
            _ if MINOR < 8 => return Err(OTHER_ENCODING.into()),
            (_, Some((row, decode))) => Restored::of_module(row, Some(decode), fields, &keys),
            (None, None) => return Err(UNKNOWN_MODULE.into()),
        },
        None if MINOR >= 8 && payload.has_unknown_type() => return Err(UNKNOWN_TYPE.into()),
        None => Restored::read(payload, &keys),
    };
    let value = value.map_err(|Refused(stop)| stop)?;
    if value.is_empty() || deadline.is_some_and(|at| at <= keys.now()) {
        keys.remove(name);
    } else {
        value.store(name, deadline, &mut keys);
    }
    reply.ok();
    Ok(())
}

/// Whether the time of a RESTORE is a Unix time.
pub(super) fn has_absolute_time<W: AsRef<[u8]>>(words: &[W]) -> bool {
    words.iter().skip(4).any(|word| word.as_ref().eq_ignore_ascii_case(b"ABSTTL"))
}

#[derive(Debug, Default)]
struct Options {
    replaces: bool,
    is_absolute: bool,
}

impl Options {
    /// IDLETIME and FREQ are checked and have no effect, because times of use are not replicated.
    fn parse(args: &Args<'_>) -> Result<Self, &'static str> {
        let mut options = Self::default();
        let mut words = args.iter().skip(4);
        let mut has_idle_time = false;
        let mut has_frequency = false;
        while let Some(word) = words.next() {
            let is = |option: &str| word.eq_ignore_ascii_case(option.as_bytes());
            let mut number = || integer(words.next().ok_or(texts::SYNTAX)?);
            if is("REPLACE") {
                options.replaces = true;
            } else if is("ABSTTL") {
                options.is_absolute = true;
            } else if is("IDLETIME") && !has_frequency {
                u64::try_from(number()?).map_err(|_| NEGATIVE_IDLETIME)?;
                has_idle_time = true;
            } else if is("FREQ") && !has_idle_time {
                u8::try_from(number()?).map_err(|_| WRONG_FREQ)?;
                has_frequency = true;
            } else {
                return Err(texts::SYNTAX);
            }
        }
        Ok(options)
    }
}

/// Why the reading of a payload has stopped.
#[derive(Debug)]
struct Refused(Stop<'static>);

impl From<Malformed> for Refused {
    fn from(_: Malformed) -> Self {
        Self(Stop::Error(BAD_DATA))
    }
}

/// A value in no key yet.
#[derive(Debug)]
enum Restored {
    String(Vec<u8>),
    Collection(Collection),
    Module { value_type: Type, text: Vec<u8> },
}

impl Restored {
    fn read(payload: Payload<'_>, keys: &Keys<'_>) -> Result<Self, Refused> {
        let mut survey = Survey { keys, kind: None };
        payload.read(&mut survey)?;
        // Redis refuses an empty collection too.
        let kind = survey.kind.ok_or(Malformed)?;
        if kind == Type::String {
            let mut string = Copied(Vec::new());
            payload.read(&mut string)?;
            return Ok(Self::String(string.0));
        }
        let now = keys.now();
        let skew = Skew::of(keys.store);
        let mut done = Ok(());
        let (form, _) = payload.body()?;
        let collection = keys.store.collect(kind, |new| {
            done = match kind {
                Type::Stream => payload.read(&mut StreamFilling::new(
                    StreamEdit::new(new),
                    skew,
                    form,
                    keys.spec.edition,
                )),
                _ => payload.read(&mut Filling { new, now, skew, item: Vec::new() }),
            };
        });
        Ok(done.map(|()| Self::Collection(collection))?)
    }

    fn of_module(
        row: &ModuleType,
        decode: Option<Decode>,
        mut fields: Source<'_>,
        keys: &Keys<'_>,
    ) -> Result<Self, Refused> {
        let mut survey = Survey { keys, kind: None };
        let string = fields.module_string(&mut survey)?;
        if !fields.rest().is_empty() {
            return Err(Malformed.into());
        }
        let mut text = Vec::new();
        if let Some(decode) = decode {
            survey.claim(string.len() / DECODED_PER_ITEM, 0)?;
            text = decode(&string)?;
        } else {
            survey.claim(string.len() / EXPANDED_PER_ITEM, 0)?;
            (row.normalize)(&string, &mut text)?;
        }
        if text.len() > row.max_bytes {
            return Err(Refused(Stop::Error(TOO_LONG_FOR_TYPE)));
        }
        survey.claim(0, text.len().saturating_sub(string.len()))?;
        Ok(Self::Module { value_type: row.value_type, text })
    }

    /// Whether it is a hash whose fields have all ended.
    fn is_empty(&self) -> bool {
        matches!(self, Self::Collection(collection) if collection.items().is_empty())
    }

    fn store(self, name: &[u8], deadline: Option<WallTime>, keys: &mut Keys<'_>) {
        let key = keys.key(name);
        let version = keys.applying.version;
        if keys.store.has_event_setting() {
            keys.note_creation(key, true);
        }
        match self {
            Self::String(string) => keys.store.set(key, &string, deadline, version),
            Self::Module { value_type, text } => {
                assert_eq!(value_type, Type::Json, "no other module has a type");
                let text = (DocumentText::Small(&text), Hashing::Whole);
                keys.store.set_document(key, text, deadline, version);
            }
            Self::Collection(collection) => {
                keys.store.set_items_until(key, &collection, deadline, version);
            }
        }
        keys.note(EventClass::Generic, "restore", key);
    }
}

/// The first reading: finds the type, and claims the time and the bytes that the value needs beyond
/// those of its payload.
struct Survey<'k, 's> {
    keys: &'k Keys<'s>,
    kind: Option<Type>,
}

impl Survey<'_, '_> {
    fn claim(&self, items: usize, bytes: usize) -> Result<(), Refused> {
        self.keys.afford(items).and_then(|()| self.keys.budget.claim(bytes)).map_err(Refused)
    }
}

impl Sink for Survey<'_, '_> {
    type Error = Refused;

    fn take(&mut self, chunk: Chunk<'_>) -> Result<(), Refused> {
        self.kind = Some(match chunk {
            Chunk::String(string) if string.len() > MAX_STRING => {
                return Err(Refused(texts::TOO_LONG.into()));
            }
            Chunk::String(_) => Type::String,
            Chunk::Element(_) => Type::List,
            Chunk::Member(_) => Type::Set,
            Chunk::Scored(..) => Type::SortedSet,
            Chunk::Field(_) => Type::Hash,
            Chunk::Entry(_, fields) => {
                // A payload has the names once for many entries. The store may repeat them.
                let names = fields.pairs().map(|[name, _]| name.len() + ELEMENT_BYTES).sum();
                self.claim(items_for(names), names)?;
                Type::Stream
            }
            Chunk::Stream(_)
            | Chunk::ConsumerGroup(_)
            | Chunk::Consumer(_)
            | Chunk::Pending(_)
            | Chunk::Released(_) => Type::Stream,
        });
        self.claim(1, ELEMENT_BYTES)
    }

    fn allow(&mut self, bytes: usize) -> Result<(), Refused> {
        self.claim(bytes / EXPANDED_PER_ITEM, bytes)
    }
}

/// The second reading of a string.
struct Copied(Vec<u8>);

impl Sink for Copied {
    type Error = Malformed;

    fn take(&mut self, chunk: Chunk<'_>) -> Result<(), Malformed> {
        let Chunk::String(string) = chunk else { unreachable!("the first reading found a string") };
        self.0.extend_from_slice(string);
        Ok(())
    }
}

/// The second reading of a collection.
struct Filling<'e, 'c> {
    new: &'e mut Edit<'c>,
    now: WallTime,
    skew: Skew,
    item: Vec<u8>,
}

impl Sink for Filling<'_, '_> {
    type Error = Malformed;

    fn take(&mut self, chunk: Chunk<'_>) -> Result<(), Malformed> {
        let before = self.new.items().len();
        let item = &mut self.item;
        item.clear();
        match chunk {
            Chunk::Element(element) => self.new.push(element),
            Chunk::Member(member) => self.new.put(member),
            Chunk::Scored(member, score) => {
                item.extend_from_slice(&Score::new(score).0.to_be_bytes());
                item.extend_from_slice(member);
                self.new.put(item);
            }
            Chunk::Field(HashField { name, value, expires_at }) => {
                let expires_at = expires_at.map(|at| self.skew.log_time(at));
                let field = Field { name, value, expires_at };
                if field.has_ended(self.now) {
                    return Ok(());
                }
                field.put(item);
                self.new.put(item);
            }
            _ => unreachable!("the first reading found a collection"),
        }
        // A name that comes twice adds nothing.
        if self.new.items().len() > before { Ok(()) } else { Err(Malformed) }
    }
}
