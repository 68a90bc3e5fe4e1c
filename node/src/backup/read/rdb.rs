//! Reading an RDB file: a magic word with a version, records, an end, and a checksum.
//!
//! A file is judged by its records, whatever its version is. One element, compressed string,
//! document or hash with a template is in memory at a time. A large stream passes through a spool.

use std::io::{self, Read};

use driftless_core::command::types::{Decode, ModuleType};
use driftless_core::rdb::{
    Chunk, Form, MODULE, ModuleId, Sink as _, Version, put_module_payload, put_payload,
};

use super::templates::{self, Templates, form_of_reference};
use super::{Place, Reading, Wanted, commands, documents, search_record};
use crate::backup::frame::Framer;
use crate::backup::marks::{Note, OWNER, opcode};
use crate::backup::script::{Fault, PART_BYTES, Script, Survey, decode, is_stream, module_text};
use crate::backup::{invalid, resembles};
use crate::indexes::shown;

/// The bytes with which all known versions begin.
pub(super) const MAGICS: [&[u8]; 2] = [b"REDIS00", b"VALKEY0"];
const OLDEST: Version = Version(2);
/// Earlier versions end without a checksum.
const SUMMED: Version = Version(5);

/// A type of values that has no commands here.
const ARRAY: u8 = 28;
/// Records that are no keys count down from 255, and types count up from 0.
const FIRST_OPCODE: u8 = 0xE0;

/// A check decodes single values up to this size, and leaves larger ones to the checksum. So
/// a length that lies takes no more memory than this.
const CHECKED_BYTES: usize = 8 << 20;
/// `redis-cli --rdb -` passes on this many random digits behind the file.
const DELIMITER_BYTES: usize = 40;
/// The bytes of a key that an error shows.
const SHOWN_BYTES: usize = 100;

/// Whether a file with these first bytes is an RDB file, though perhaps a cut or damaged one.
pub(super) fn begins(head: &[u8]) -> bool {
    let is_like = |magic: &[u8]| match head.len() {
        0 => false,
        len if len < magic.len() => magic.starts_with(head),
        _ => resembles(head, magic),
    };
    MAGICS.into_iter().any(is_like)
}

/// Reads the file, and the commands behind it if it is the beginning of an AOF.
pub(super) fn read(reading: &mut Reading<'_>, file: &mut dyn Read) -> io::Result<()> {
    let max = if reading.is_check { CHECKED_BYTES } else { usize::MAX };
    let framer = Framer::new(file);
    let templates = Templates::default();
    let mut rdb =
        Rdb { reading, framer, version: OLDEST, templates, max, start: 0, key: None, keys: 0 };
    if let Err(fault) = rdb.records() {
        return Err(rdb.explain(fault));
    }
    let Rdb { reading, mut framer, keys, .. } = rdb;
    reading.contents.keys = Some(keys);
    let end = framer.offset();
    if reading.is_aof {
        return commands::read(reading, &mut framer.rest());
    }
    let mut rest = Vec::new();
    framer.rest().take(DELIMITER_BYTES as u64 + 1).read_to_end(&mut rest)?;
    if rest.is_empty() || rest.len() == DELIMITER_BYTES && rest.iter().all(u8::is_ascii_hexdigit) {
        return Ok(());
    }
    Err(invalid(format!("byte {end}: something follows the end of the RDB file")))
}

struct Rdb<'r, 't, 'f> {
    reading: &'r mut Reading<'t>,
    framer: Framer<'f>,
    version: Version,
    templates: Templates,
    /// The most bytes that are decoded at once.
    max: usize,
    /// The offset of the current record, and its key.
    start: u64,
    key: Option<Vec<u8>>,
    keys: u64,
}

impl Rdb<'_, '_, '_> {
    fn records(&mut self) -> Result<(), Fault> {
        self.version = version_of(self.framer.array()?)?;
        let mut expires_at = None;
        loop {
            self.start = self.framer.offset();
            self.key = None;
            let place = Place::Byte(self.start);
            match self.framer.byte()? {
                opcode::EOF => return self.checksum(),
                opcode::EXPIRE_MS => expires_at = Some(u64::from_le_bytes(self.framer.array()?)),
                opcode::EXPIRE => {
                    expires_at = Some(1_000 * u64::from(u32::from_le_bytes(self.framer.array()?)));
                }
                opcode::SELECT_DB => {
                    let number = self.framer.length()?.to_string();
                    self.command(&[b"SELECT", number.as_bytes()])?;
                }
                opcode::FUNCTION => {
                    let code = self.string()?;
                    self.command(&[b"FUNCTION", b"LOAD", b"REPLACE", &code])?;
                }
                opcode::AUX => self.auxiliary_field(place)?,
                opcode::FREQ => drop(self.framer.byte()?),
                opcode::IDLE => self.framer.lengths(1)?,
                opcode::RESIZE_DB => self.framer.lengths(2)?,
                opcode::SLOT_INFO => self.framer.lengths(3)?,
                opcode::MODULE_AUX => self.module_record(place)?,
                opcode::TEMPLATE if !self.version.is_of_valkey() => {
                    self.templates.add(&mut self.framer, self.max)?;
                }
                opcode::KEY_META if self.version.is_of_valkey() => {
                    let problem = "Valkey was importing slots: save the file again when it is done";
                    return Err(invalid(format!("{place}: {problem}")).into());
                }
                opcode::KEY_META => {
                    self.framer
                        .each(|class| class.array::<4>().and_then(|_| class.module_data()))?;
                    self.reading.skip(place, "attachments of modules to keys".to_owned())?;
                }
                byte => self.key(byte, expires_at.take())?,
            }
        }
    }

    fn auxiliary_field(&mut self, place: Place) -> Result<(), Fault> {
        let name = self.string()?;
        let value = self.string()?;
        match (&name[..], &value[..]) {
            (b"aof-preamble" | b"aof-base", b"1") => self.reading.begin_aof(None)?,
            (b"lua", _) => self.command(&[b"SCRIPT", b"LOAD", &value])?,
            (b"ctime", _) => {
                let seconds = str::from_utf8(&value).ok().and_then(|it| it.parse::<u64>().ok());
                self.reading.contents.taken_at_ms = seconds.and_then(|it| it.checked_mul(1_000));
            }
            (b"redis-ver", _) => {
                self.reading.deletes_empty_documents = documents::deletes_empty_documents(&value);
            }
            (OWNER, _) => {
                Note::parse(&value).map_or(Ok(()), |note| self.reading.note(place, note))?;
            }
            _ => self.reading.tell(|target| target.auxiliary_field(&name, &value))?,
        }
        Ok(())
    }

    fn module_record(&mut self, place: Place) -> Result<(), Fault> {
        let id = ModuleId::of_number(self.framer.length()?);
        if let Some(indexes) = search_record::read(id, &mut self.framer)? {
            return Ok(self.reading.add_record(place, indexes)?);
        }
        self.framer.module_data()?;
        Ok(self.reading.skip(place, format!("records of the module {}", id.name()))?)
    }

    fn key(&mut self, byte: u8, expires_at: Option<u64>) -> Result<(), Fault> {
        let place = Place::Byte(self.start);
        let is_of_redis = !self.version.is_of_valkey();
        let referring = form_of_reference(byte).filter(|_| is_of_redis);
        let form = Form::of(byte, self.version).or(referring);
        let is_array = byte == ARRAY && is_of_redis;
        if form.is_none() && byte != MODULE && !is_array {
            return Err(self.unknown(byte).into());
        }
        let key = self.string()?;
        self.key = Some(key[..key.len().min(SHOWN_BYTES)].to_vec());
        let kind = match form {
            Some(form) => {
                self.keys += 1;
                return self.value(&key, form, referring.is_some(), expires_at);
            }
            None if is_array => self.framer.sparse_array().map(|()| "arrays".to_owned())?,
            None => {
                let id = ModuleId::of_number(self.framer.length()?);
                let later = ModuleType::decoder_of(id).map(|(row, decode)| (row, Some(decode)));
                if let Some((row, decode)) = ModuleType::of_id(id).map(|row| (row, None)).or(later)
                {
                    self.keys += 1;
                    return self.module_value(&key, row, decode, expires_at);
                }
                self.framer.module_data()?;
                self.kind_of_unreadable(id)
            }
        };
        Ok(self.reading.skip_key(
            place,
            kind,
            self.key.as_deref().unwrap_or_default(),
            expires_at,
        )?)
    }

    /// The error for the first byte of a record. Nothing tells where an unknown one ends.
    fn unknown(&mut self, byte: u8) -> io::Error {
        let what = if byte >= FIRST_OPCODE {
            format!("record {byte}")
        } else {
            let key = self.framer.owned_string(SHOWN_BYTES).ok().filter(|key| !key.is_empty());
            let key = key.map(|key| format!(", in the key \"{}\"", shown(&key)));
            format!("type {byte}{}", key.unwrap_or_default())
        };
        let place = Place::Byte(self.start);
        invalid(format!("{place}: the RDB file is damaged, or has the unknown {what}"))
    }

    /// `refers`: whether it has the id of a template in place of the names.
    fn value(
        &mut self,
        key: &[u8],
        form: Form,
        refers: bool,
        expires_at: Option<u64>,
    ) -> Result<(), Fault> {
        let framer = &mut self.framer;
        let templates = refers.then_some(&self.templates);
        let max = self.max;
        let place = Place::Byte(self.start);
        let mut check = |body: &[u8]| decode(form, body, &mut Survey(|_: Chunk<'_>| ()));
        let Reading { target: Some(target), is_check: false, .. } = &mut *self.reading else {
            return bodies(framer, form, templates, max, &mut check);
        };
        match target.wants(key, form, expires_at) {
            Wanted::Commands => (),
            Wanted::Nothing => return bodies(framer, form, templates, 0, &mut |_| Ok(())),
            Wanted::Bodies => {
                let max = if form == Form::String { PART_BYTES } else { max };
                bodies(framer, form, templates, max, &mut |body| Ok(target.body(form, body)?))?;
                target.end_value();
                return Ok(());
            }
        }
        let mut emit = |words: &[&[u8]]| target.command(place, words);
        let mut script = Script::new(key, expires_at, &mut emit);
        if form == Form::String
            && let Some(length) = framer.long_plain_length()?
        {
            framer.each_chunk(length, |chunk| script.take(Chunk::String(chunk)))?;
            return script.finish();
        }
        if !is_stream(form) {
            bodies(framer, form, templates, max, &mut |body| script.add(form, body))?;
            return script.finish();
        }
        let spool = framer.spool(form)?;
        let Some(body) = spool.in_memory().filter(|body| body.len() <= PART_BYTES) else {
            script.add_stream(form, || spool.reader(0..spool.len()))?;
            return script.finish();
        };
        // RESTORE keeps the times of consumers too.
        check(body)?;
        let mut payload = Vec::new();
        put_payload(&mut payload, |out| {
            out.extend_from_slice(body);
            form
        });
        script.restore(&payload)
    }

    fn module_value(
        &mut self,
        key: &[u8],
        row: &'static ModuleType,
        decode: Option<Decode>,
        expires_at: Option<u64>,
    ) -> Result<(), Fault> {
        let place = Place::Byte(self.start);
        self.framer.begin(&[], self.max);
        self.framer.module_data()?;
        let Some(fields) = self.framer.end() else { return Ok(()) };
        let mut text = module_text(fields)?;
        if let Some(decode) = decode {
            text = decode(&text)?.into();
        }
        let Reading { target: Some(target), is_check: false, .. } = &mut *self.reading else {
            let why = "is damaged, or has more than 128 levels";
            let refusal = |_| invalid(format!("{place}: the document \"{}\" {why}", shown(key)));
            return Ok((row.normalize)(&text, &mut Vec::new()).map_err(refusal)?);
        };
        let mut payload = Vec::new();
        put_module_payload(&mut payload, row.id, &text);
        let mut emit = |words: &[&[u8]]| target.command(place, words);
        Script::new(key, expires_at, &mut emit).restore(&payload)
    }

    /// What keys with this id are called. If only their encoding is unknown, it adds the way out to
    /// the warnings.
    fn kind_of_unreadable(&mut self, id: ModuleId) -> String {
        let name = id.name();
        if ModuleType::of_name_in(id).is_none() {
            return format!("keys of the module type {name}");
        }
        let way_out = format!(
            "Driftless does not know this encoding of {name}. `driftless follow --scan` copies \
             such keys from a running server in any encoding"
        );
        let warnings = &mut self.reading.contents.warnings;
        if !warnings.contains(&way_out) {
            warnings.push(way_out);
        }
        format!("keys of the module type {name} in encoding {}", id.encoding())
    }

    fn checksum(&mut self) -> Result<(), Fault> {
        let sum = self.framer.sum();
        let place = Place::Byte(self.framer.offset());
        let stored = if self.version < SUMMED { [0; 8] } else { self.framer.array()? };
        match u64::from_le_bytes(stored) {
            stored if stored == sum => (),
            0 => {
                let warning =
                    "the RDB file has no checksum, so it cannot be checked for changed keys";
                self.reading.contents.warnings.push(warning.to_owned());
            }
            _ => {
                let problem = "the RDB file is damaged: its checksum is wrong";
                return Err(invalid(format!("{place}: {problem}")).into());
            }
        }
        Ok(())
    }

    /// Reads a string. In a check, a very long one is empty.
    fn string(&mut self) -> Result<Vec<u8>, Fault> {
        self.framer.owned_string(self.max)
    }

    fn command(&mut self, words: &[&[u8]]) -> io::Result<()> {
        let place = Place::Byte(self.start);
        self.reading.tell(|target| target.command(place, words))
    }

    fn explain(&self, fault: Fault) -> io::Error {
        let problem = match fault {
            Fault::Malformed => "is damaged",
            Fault::Io(error) if error.kind() == io::ErrorKind::UnexpectedEof => "ends too early",
            Fault::Io(error) => return error,
        };
        let record = match &self.key {
            Some(key) => format!("key \"{}\"", key.escape_ascii()),
            None => "record".to_owned(),
        };
        let at = self.framer.offset();
        let start = self.start;
        invalid(format!("byte {at}: the RDB file {problem}, in the {record} from byte {start} on"))
    }
}

fn version_of(header: [u8; 9]) -> io::Result<Version> {
    let (is_valkey, digits) = match (header.strip_prefix(b"REDIS"), header.strip_prefix(b"VALKEY"))
    {
        (Some(digits), _) => (false, digits),
        (_, digits) => (true, digits.unwrap_or_default()),
    };
    let version = str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok()).map(Version);
    let version = version.filter(|it| *it >= OLDEST);
    let version = version
        .ok_or_else(|| invalid("byte 0: the header of the RDB file is damaged, or too old"))?;
    // The magic word tells whose forms it has.
    Ok(if is_valkey { Version::VALKEY } else { version.min(Version::REDIS_8_8) })
}

/// Cuts a value into bodies that the decoder takes. If its form begins with a count, each element
/// becomes a body with the count 1. Bodies of more than `max` bytes are left out. A hash that
/// refers to one of the `templates` gets its names.
fn bodies(
    framer: &mut Framer<'_>,
    form: Form,
    templates: Option<&Templates>,
    max: usize,
    take: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
) -> Result<(), Fault> {
    if form.is_of_template() {
        let body = match templates {
            Some(templates) => templates.referring(form, framer, max)?,
            None => templates::with_own_names(form, framer, max)?,
        };
        return body.map_or(Ok(()), |body| take(&body));
    }
    let (start, count) = match form {
        Form::HashMetadata => ([&framer.array::<8>()?[..], &[1]].concat(), framer.length()?),
        Form::List
        | Form::ListQuicklist
        | Form::ListQuicklist2
        | Form::Set
        | Form::Zset
        | Form::Zset2
        | Form::Hash
        | Form::Hash2
        | Form::HashMetadataPreGa => (vec![1], framer.length()?),
        _ => (Vec::new(), 1),
    };
    (0..count).try_for_each(|_| {
        framer.begin(&start, max);
        framer.element(form)?;
        framer.end().map_or(Ok(()), &mut *take)
    })
}
