//! Reads the snapshots and entries of format 1, which commit `0c079ce` wrote.
//!
//! Its log has today's records, except that a snapshot file has neither `second` nor `vote_floor`.
//! Its entries have today's frame. But they hold numbered operations on strings and users, with
//! absolute deadlines. Each becomes the command that has the same effect.

use alloc::borrow::Cow;
use alloc::string::ToString as _;
use alloc::vec;
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u64, put_u128};
use crate::command;
use crate::entry::{self, Kind, Operation};
use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::resp::ArgsBuffer;
use crate::ring::Level;
use crate::store::{Store, Version};
use crate::time::WallTime;

/// The last deadline that a store can hold.
const LATEST: u64 = (1 << 48) - 2;
/// What the lease and the epoch of a configuration take today.
const LEASE_AND_EPOCH: [u8; 16] = [0; 16];

/// The categories and commands of that release. A rule with another name made ACL SETUSER fail.
const NAMES: &str = "\
    @admin @all @bitmap @blocking @connection @dangerous @fast @geo @hash @hyperloglog @keyspace \
    @list @pubsub @read @scripting @set @slow @sortedset @stream @string @transaction @write acl \
    acl|cat acl|deluser acl|dryrun acl|genpass acl|getuser acl|help acl|list acl|load acl|log \
    acl|save acl|setuser acl|stored acl|users acl|whoami append asking auth bgsave changes client \
    client|capa client|getname client|getredir client|help client|id client|info client|kill \
    client|list client|maint_notifications client|no-evict client|no-touch client|pause \
    client|reply client|setinfo client|setname client|tracking client|trackinginfo client|unpause \
    cluster cluster|countkeysinslot cluster|help cluster|info cluster|keyslot cluster|myid \
    cluster|nodes cluster|shards cluster|slots command command|count command|docs command|getkeys \
    command|getkeysandflags command|help command|info command|list config config|get config|help \
    config|resetstat config|rewrite config|set copy dbsize debug debug|help debug|object \
    debug|sleep decr decrby del echo exists expire expireat expiretime flushall flushdb get \
    getdel getex getrange getset getttl hello incr incrby incrbyfloat info keys lastsave latency \
    latency|doctor latency|help latency|history latency|latest latency|reset memory memory|doctor \
    memory|help memory|purge memory|stats memory|usage mget monitor mset msetnx object \
    object|encoding object|freq object|help object|idletime object|refcount persist pexpire \
    pexpireat pexpiretime ping psetex psync pttl quit randomkey readonly readwrite rename \
    renamenx replconf replicaof reset role save scan select set setex setnx setrange shutdown \
    slaveof slowlog slowlog|get slowlog|help slowlog|len slowlog|reset strlen substr sync time \
    touch ttl type unlink wait waitaof";

/// Translates the header of a snapshot: `stamp | configuration | answers`. It had no digest.
pub fn header(bytes: &[u8]) -> Result<Vec<u8>, Malformed> {
    let mut reader = Reader::new(bytes);
    let mut header = Vec::new();
    put_u64(&mut header, reader.u64()?);
    put_u128(&mut header, 0);
    for _voters_outgoing_learners in 0..3 {
        let count = reader.u8()?;
        header.push(count);
        header.extend_from_slice(reader.take(4 * usize::from(count))?);
    }
    header.extend_from_slice(&LEASE_AND_EPOCH);
    header.extend_from_slice(reader.rest());
    Ok(header)
}

/// Loads another chunk of a snapshot: the byte 1, and then for each key `keyspace u8 | has a
/// deadline u8 | version u64 | deadline u48, if so | name | value`.
pub fn load_chunk(bytes: &[u8], store: &mut Store) -> Result<(), Malformed> {
    let mut reader = Reader::new(bytes);
    if reader.u8()? != 1 {
        return Err(Malformed);
    }
    while !reader.is_empty() {
        let keyspace = Keyspace(take_below(&mut reader, Keyspace::USERS.0 + 1)?);
        let has_deadline = take_below(&mut reader, 2)? == 1;
        let version = Version(reader.u64()?);
        let mut deadline = [0; 8];
        if has_deadline {
            deadline[..6].copy_from_slice(reader.take(6)?);
        }
        let deadline = has_deadline.then_some(WallTime(u64::from_le_bytes(deadline)));
        let name = reader.bytes()?;
        let mut value = Cow::from(reader.bytes()?);
        if keyspace == Keyspace::USERS {
            value = todays_rules(&value).ok_or(Malformed)?.into();
        }
        store.load_text(Key { keyspace, name }, &value, deadline, version);
    }
    Ok(())
}

/// Translates an entry. Each operation keeps its place, and so its version.
pub fn entry(bytes: &[u8]) -> Result<Vec<u8>, Malformed> {
    let old = entry::decode(bytes)?;
    let mut new = Vec::new();
    entry::begin(&mut new, old.kind, old.stamp);
    match old.kind {
        Kind::Open | Kind::Check => Reader::new(old.body).end()?,
        Kind::Config => new.extend(old.body.iter().chain(&LEASE_AND_EPOCH)),
        Kind::Part | Kind::Rest => return Err(Malformed),
        Kind::Batch => {
            let mut reader = Reader::new(old.body);
            while let Some(Operation { forwarded, bytes }) = entry::take_operation(&mut reader)? {
                let start = entry::begin_operation(&mut new, forwarded);
                operation(bytes, &mut new)?;
                entry::finish_operation(&mut new, start);
            }
        }
    }
    Ok(new)
}

/// Appends the translation of an operation to `out`.
pub fn operation(bytes: &[u8], out: &mut Vec<u8>) -> Result<(), Malformed> {
    let mut fields = Fields { reader: Reader::new(bytes), keyspace: Keyspace(0), words: vec![] };
    // The leader has left an operation empty if it refused a forwarded write.
    let number = if bytes.is_empty() { None } else { Some(fields.reader.u8()?) };
    let mut expire = 0;
    match number {
        None => {}
        Some(17) => expire = fields.reader.u32()?,
        Some(number) => fields.command(number)?,
    }
    fields.reader.end()?;
    if fields.words.is_empty() {
        command::encode_expire(expire, out);
        return Ok(());
    }
    let words: Vec<&[u8]> = fields.words.iter().map(AsRef::as_ref).collect();
    let mut buffer = ArgsBuffer::default();
    let mut composed = Vec::new();
    let args = buffer.compose(&mut composed, &words);
    let spec = command::resolve(&args).map_err(|_| Malformed)?.at(Level::FIRST);
    command::encode(spec, fields.keyspace, &args, out);
    Ok(())
}

/// Turns the fields of an operation into the words of a command. Without words, it has no effect.
struct Fields<'a> {
    reader: Reader<'a>,
    keyspace: Keyspace,
    words: Vec<Cow<'a, [u8]>>,
}

type Step<'f, 'a> = Result<&'f mut Fields<'a>, Malformed>;

impl<'a> Fields<'a> {
    fn command(&mut self, number: u8) -> Result<(), Malformed> {
        match number {
            1 => self.word("SET").key()?.set(),
            2 => self.word("GETEX").key()?.change_of_deadline(),
            3 => self.word("DEL").key(),
            4 => self.word("APPEND").key()?.text(),
            5 => self.word("SETRANGE").key()?.number(|from| from.u32().map(i64::from))?.text(),
            6 => self.word("INCRBY").key()?.number(|from| from.u64().map(u64::cast_signed)),
            7 => self.word("INCRBYFLOAT").key()?.text(),
            8 => self.word("MSET").keyspace()?.list(2),
            9 => self.word("MSETNX").keyspace()?.list(2),
            10 => self.word("DEL").keyspace()?.list(1),
            11 => self.word("RENAME").key()?.key()?.only_if_new(),
            12 => self.word("COPY").key()?.target()?.options(&["REPLACE"]),
            13 => self.word("FLUSHDB").keyspace(),
            14 => Ok(self.word("FLUSHALL")),
            15 => self.word("PEXPIREAT").key()?.deadline()?.options(&["NX", "XX", "GT", "LT"]),
            16 => self.word("PERSIST").key(),
            18 => self.word("ACL").word("SETUSER").users().map(Self::rules),
            19 => self.word("ACL").word("DELUSER").users(),
            _ => Err(Malformed),
        }
        .map(drop)
    }

    fn word(&mut self, word: &'static str) -> &mut Self {
        self.words.push(word.as_bytes().into());
        self
    }

    fn text(&mut self) -> Step<'_, 'a> {
        self.words.push(self.reader.bytes()?.into());
        Ok(self)
    }

    fn number(&mut self, take: fn(&mut Reader<'a>) -> Result<i64, Malformed>) -> Step<'_, 'a> {
        self.words.push(take(&mut self.reader)?.to_string().into_bytes().into());
        Ok(self)
    }

    fn deadline(&mut self) -> Step<'_, 'a> {
        self.number(|from| Ok(from.u64()?.min(LATEST).cast_signed()))
    }

    fn keyspace(&mut self) -> Step<'_, 'a> {
        self.keyspace = Keyspace(take_below(&mut self.reader, KEYSPACES)?);
        Ok(self)
    }

    fn key(&mut self) -> Step<'_, 'a> {
        self.keyspace()?.text()
    }

    /// A count, and then `width` texts for each.
    fn list(&mut self, width: u64) -> Step<'_, 'a> {
        for _ in 0..u64::from(self.reader.u32()?) * width {
            self.text()?;
        }
        Ok(self)
    }

    /// A byte with one bit for each option.
    fn options(&mut self, names: &[&'static str]) -> Step<'_, 'a> {
        let bits = take_below(&mut self.reader, 1 << names.len())?;
        for (_, name) in names.iter().enumerate().filter(|(bit, _)| bits >> bit & 1 == 1) {
            self.word(name);
        }
        Ok(self)
    }

    /// `flags | deadline, if bit 3 is set | value`. Bits 2 and 5 choose only the reply.
    fn set(&mut self) -> Step<'_, 'a> {
        let flags = take_below(&mut self.reader, 1 << 6)?;
        for (bit, name) in [(0, "NX"), (1, "XX"), (4, "KEEPTTL")] {
            if flags >> bit & 1 == 1 {
                self.word(name);
            }
        }
        if flags >> 3 & 1 == 1 {
            self.word("PXAT").deadline()?;
        }
        self.words.insert(2, self.reader.bytes()?.into());
        Ok(self)
    }

    fn change_of_deadline(&mut self) -> Step<'_, 'a> {
        match take_below(&mut self.reader, 3)? {
            0 => Ok(self),
            1 => self.word("PXAT").deadline(),
            _ => Ok(self.word("PERSIST")),
        }
    }

    fn only_if_new(&mut self) -> Step<'_, 'a> {
        if take_below(&mut self.reader, 2)? == 1 {
            self.words[0] = Cow::Borrowed(b"RENAMENX");
        }
        Ok(self)
    }

    /// The second key of COPY, which may be in another keyspace.
    fn target(&mut self) -> Step<'_, 'a> {
        let keyspace = take_below(&mut self.reader, KEYSPACES)?;
        self.text()?.word("DB").words.push(keyspace.to_string().into_bytes().into());
        Ok(self)
    }

    fn users(&mut self) -> Step<'_, 'a> {
        if self.reader.u8()? == Keyspace::USERS.0 { self.list(1) } else { Err(Malformed) }
    }

    /// Translates the rules behind the name of a user.
    fn rules(&mut self) -> &mut Self {
        for rule in self.words.split_off(self.words.len().min(3)) {
            match todays_rules(&rule) {
                Some(new) if new.is_empty() && !rule.is_empty() => {}
                Some(new) => self.words.push(new.into()),
                None => {
                    self.words.clear();
                    break;
                }
            }
        }
        self
    }
}

/// Rules without those for commands that no longer exist. `None` if one was unknown then.
fn todays_rules(rules: &[u8]) -> Option<Vec<u8>> {
    let mut kept: Vec<Vec<u8>> = Vec::new();
    for word in rules.split(|byte| *byte == b' ') {
        let rule = word.strip_prefix(b"(").unwrap_or(word);
        let rule = rule.strip_suffix(b")").unwrap_or(rule);
        let [b'+' | b'-', name @ ..] = rule else {
            kept.push(word.to_vec());
            continue;
        };
        let name = NAMES.split(' ').find(|known| name.eq_ignore_ascii_case(known.as_bytes()))?;
        if name.starts_with('@') || command::every().any(|spec| spec.name == name) {
            kept.push(word.to_vec());
        } else if rule.len() < word.len() {
            kept.push(word.iter().copied().filter(|byte| b"()".contains(byte)).collect());
        }
    }
    Some(kept.join(&b' '))
}

fn take_below(reader: &mut Reader<'_>, limit: u8) -> Result<u8, Malformed> {
    reader.u8().and_then(|byte| if byte < limit { Ok(byte) } else { Err(Malformed) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bytes::put_bytes;

    /// Checks the translation of an operation, whose fields are written as `7` for a byte, `u32:7`,
    /// `u64:7`, or a text. An empty command stands for no effect.
    fn check(fields: &str, keyspace: u8, command: &str) {
        let (mut old, mut new, mut expected) = (Vec::new(), Vec::new(), Vec::new());
        for field in fields.split_whitespace() {
            match (field.parse::<u8>(), field.split_once(':')) {
                (Ok(byte), _) => old.push(byte),
                (_, Some((width, number))) => {
                    let bytes = number.parse::<i64>().expect("it is a number").to_le_bytes();
                    old.extend_from_slice(&bytes[..if width == "u32" { 4 } else { 8 }]);
                }
                _ => put_bytes(&mut old, field.as_bytes()),
            }
        }
        operation(&old, &mut new).expect("it is well formed");
        let words: Vec<&[u8]> = command.split_whitespace().map(str::as_bytes).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, &words);
        if let Ok(spec) = command::resolve(&args) {
            assert!(command::check(spec, &args).is_ok(), "{command}");
            command::encode(spec.at(Level::FIRST), Keyspace(keyspace), &args, &mut expected);
        } else {
            assert!(command.is_empty(), "{command} is no command");
            command::encode_expire(0, &mut expected);
        }
        assert_eq!(new, expected, "{fields}");
    }

    #[test]
    fn each_command_for_clients_still_exists() {
        let exists = |name: &str| command::every().any(|spec| spec.name == name);
        let names = NAMES.split_whitespace().filter(|name| !name.starts_with('@'));
        assert_eq!(names.filter(|name| !exists(name)).collect::<Vec<_>>(), ["acl|stored"]);
    }

    #[test]
    fn each_operation_becomes_its_command() {
        check("", 0, "");
        check("1 3 k 33 v", 3, "SET k v NX");
        check("1 0 k 22 v", 0, "SET k v XX KEEPTTL");
        check("1 0 k 8 u64:9223372036854775807 v", 0, "SET k v PXAT 281474976710654");
        check("2 0 k 1 u64:5", 0, "GETEX k PXAT 5");
        check("2 0 k 2", 0, "GETEX k PERSIST");
        check("3 0 k", 0, "DEL k");
        check("4 0 k v", 0, "APPEND k v");
        check("5 0 k u32:7 v", 0, "SETRANGE k 7 v");
        check("6 0 k u64:-2", 0, "INCRBY k -2");
        check("7 0 k 0.1", 0, "INCRBYFLOAT k 0.1");
        check("8 1 u32:2 a x b y", 1, "MSET a x b y");
        check("9 1 u32:1 a x", 1, "MSETNX a x");
        check("10 2 u32:2 a b", 2, "DEL a b");
        check("11 4 a 4 b 0", 4, "RENAME a b");
        check("11 4 a 4 b 1", 4, "RENAMENX a b");
        check("12 4 a 5 b 1", 4, "COPY a b DB 5 REPLACE");
        check("13 7", 7, "FLUSHDB");
        check("14", 0, "FLUSHALL");
        check("15 0 k u64:0 6", 0, "PEXPIREAT k 0 XX GT");
        check("16 0 k", 0, "PERSIST k");
        check("19 16 u32:2 al bo", 0, "ACL DELUSER al bo");
    }

    #[test]
    fn rules_of_users_keep_their_effect() {
        check("18 16 u32:3 al on +GET", 0, "ACL SETUSER al on +GET");
        check("18 16 u32:3 al on +hset", 0, "");
        check("18 16 u32:3 al -acl|stored on", 0, "ACL SETUSER al on");
        check("18 16 u32:3 al (+get -acl|stored)", 0, "ACL SETUSER al (+get )");
    }
}
