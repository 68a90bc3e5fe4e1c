//! The keyspace notifications of each write, from its words, its reply and its effect on the keys.
//!
//! It follows the list of events in the documentation of Redis, and uses nothing of the core.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::database::{Bytes, Database, Expected, Place, Value};

const UNITS: [&str; 4] = ["EX", "PX", "EXAT", "PXAT"];

/// One event of a key.
#[derive(Clone, Debug)]
pub(crate) struct Notification {
    pub(crate) place: Place,
    pub(crate) event: &'static str,
    /// Its letter in `notify-keyspace-events`.
    pub(crate) class: u8,
    /// Whether the keys before and after do not tell if it is sent.
    pub(crate) is_optional: bool,
}

/// A write that the model has applied.
#[derive(Clone, Copy)]
pub(crate) struct Write<'a> {
    pub(crate) name: &'static str,
    pub(crate) keyspace: u8,
    pub(crate) args: &'a [Bytes],
    pub(crate) reply: &'a Expected,
    pub(crate) before: &'a Database,
    pub(crate) after: &'a Database,
}

/// The events of a write so far.
struct Events<'a> {
    write: Write<'a>,
    list: Vec<Notification>,
    /// Whether the keys that these events have created or removed exist.
    exists: BTreeMap<Place, bool>,
}

impl Notification {
    pub(crate) fn new(place: Place, event: &'static str) -> Self {
        let class = match event {
            "new" => b'n',
            "expired" => b'x',
            "evicted" => b'e',
            "set" | "setrange" | "setbit" | "incrby" | "incrbyfloat" | "append" | "pfadd" => b'$',
            "rpush" | "rpop" | "sortstore" => b'l',
            _ => match event.as_bytes()[0] {
                letter @ (b'l' | b's' | b'h' | b'z') => letter,
                b'g' => b'z',
                b'x' => b't',
                b'j' => b'd',
                _ => b'g',
            },
        };
        Self { place, event, class, is_optional: false }
    }
}

impl<'a> Write<'a> {
    /// Its events, in order.
    pub(crate) fn notifications(self) -> Vec<Notification> {
        let mut events = Events { write: self, list: Vec::new(), exists: BTreeMap::new() };
        if let Some(key) = self.args.first().filter(|_| !is_error(self.reply)) {
            events.of_strings(key);
            events.of_keys(key);
            events.of_collections(key);
            events.of_hashes(key);
            events.of_streams(key);
            events.of_documents(key);
        }
        events.list
    }

    fn place(self, key: &[u8]) -> Place {
        (self.keyspace, key.to_vec())
    }

    fn values(self, key: &[u8]) -> [Option<&'a Value>; 2] {
        [self.before, self.after].map(|it| Some(&it.get(&self.place(key))?.value))
    }

    /// How many elements a key has gained.
    fn growth(self, key: &[u8]) -> isize {
        let [before, after] = self.values(key).map(|it| it.map_or(0, Value::elements));
        after.cast_signed() - before.cast_signed()
    }

    fn keeps(self, key: &[u8]) -> bool {
        self.values(key)[1].is_some()
    }

    fn changes(self, key: &[u8]) -> bool {
        self.before.get(&self.place(key)) != self.after.get(&self.place(key))
    }

    /// The words after the last of some options.
    fn after_option(self, options: &[&str]) -> Option<&'a [Bytes]> {
        let at = self.args.iter().rposition(|word| options.iter().any(|it| is(word, it)))?;
        Some(&self.args[at + 1..])
    }

    fn has(self, options: &[&str]) -> bool {
        self.after_option(options).is_some()
    }

    /// Whether its reply is neither null nor 0.
    fn succeeds(self) -> bool {
        !matches!(self.reply, Expected::Null | Expected::Integer(0))
    }

    fn replies_with(self, is_wanted: impl Fn(&Expected) -> bool) -> bool {
        matches!(self.reply, Expected::Rows(rows, ..) if rows.iter().flatten().any(is_wanted))
    }

    /// Whether the conditions of a SET hold. It may store the same value, or one that has expired.
    fn sets(self, key: &[u8]) -> bool {
        match [self.before, self.after].map(|it| it.get(&self.place(key))) {
            [Some(before), Some(after)] => !Rc::ptr_eq(before, after),
            [None, None] => !Self { args: &self.args[2..], ..self }.has(&["XX", "IFEQ", "IFDEQ"]),
            _ => true,
        }
    }
}

impl Events<'_> {
    fn of_strings(&mut self, key: &[u8]) {
        let write @ Write { name, args, .. } = self.write;
        let has_ttl = || Write { args: &args[2..], ..write }.has(&UNITS);
        match name {
            "set" if !write.sets(key) => {}
            "setnx" | "msetnx" | "msetex" | "pfadd" if !write.succeeds() => {}
            "set" if has_ttl() => self.edit_or(key, &["set", "expire"], "expired"),
            "setex" | "psetex" => self.edit(key, &["set", "expire"]),
            "set" | "setnx" | "getset" => self.edit(key, &["set"]),
            "mset" | "msetnx" => args.iter().step_by(2).for_each(|key| self.edit(key, &["set"])),
            "msetex" => {
                let (pairs, options) = args[1..].split_at(2 * usize::from(number(key)));
                let has_ttl = Write { args: options, ..write }.has(&UNITS);
                for key in pairs.iter().step_by(2) {
                    self.edit_or(key, &["expire", "set"][usize::from(!has_ttl)..], "expired");
                }
            }
            "incr" | "incrby" | "decr" | "decrby" => self.edit(key, &["incrby"]),
            "incrbyfloat" | "append" => self.edit(key, &[name]),
            "setrange" if !args[2].is_empty() => self.edit(key, &[name]),
            "setbit" if write.changes(key) => self.edit(key, &[name]),
            // Its operations may undo each other, and one that fails still pads the string.
            "bitfield" if write.has(&["SET", "INCRBY"]) && write.keeps(key) => {
                self.edit(key, &["setbit"]);
                self.last_is_optional(!write.changes(key) || write.has(&["FAIL"]));
            }
            "bitop" => self.store(&args[1], "set"),
            "pfadd" | "pfmerge" => self.edit(key, &["pfadd"]),
            _ => {}
        }
    }

    fn of_keys(&mut self, key: &[u8]) {
        let write @ Write { name, args, keyspace, .. } = self.write;
        match name {
            _ if !write.succeeds() => {}
            "del" | "unlink" => args.iter().for_each(|key| self.end(key, "del")),
            "expire" | "pexpire" | "expireat" | "pexpireat" => self.store(key, "expire"),
            "getex" if write.has(&UNITS) => self.store(key, "expire"),
            "getex" | "persist" if write.changes(key) => self.edit(key, &["persist"]),
            "rename" | "renamenx" if args[1] != key => {
                self.add(write.place(&args[1]), &["new"]);
                self.add(write.place(key), &["rename_from"]);
                self.add(write.place(&args[1]), &["rename_to"]);
            }
            "move" => {
                self.add((number(&args[1]), key.to_vec()), &["new"]);
                self.add(write.place(key), &["move_from"]);
                self.add((number(&args[1]), key.to_vec()), &["move_to"]);
            }
            "copy" => {
                let target = Write { args: &args[2..], ..write }.after_option(&["DB"]);
                let keyspace = target.map_or(keyspace, |rest| number(&rest[0]));
                self.add((keyspace, args[1].clone()), &["new", "copy_to"]);
            }
            "restore" if write.keeps(key) => self.add(write.place(key), &["new", "restore"]),
            "getdel" | "delex" | "delifeq" | "restore" => self.end(key, "del"),
            _ => {}
        }
    }

    fn of_collections(&mut self, key: &[u8]) {
        let write @ Write { name, args, reply, .. } = self.write;
        let is_option = |word: &&Bytes| word.iter().all(u8::is_ascii_uppercase);
        match name {
            "lpush" | "lpushx" | "rpush" | "rpushx" if write.succeeds() => {
                self.edit(key, &[&name[..5]]);
            }
            "lset" | "ltrim" if write.values(key)[0].is_some() => self.edit(key, &[name]),
            "linsert" | "lrem" | "lpop" | "rpop" | "sadd" | "srem" | "spop" | "zrem"
            | "zpopmin" | "zpopmax" | "zremrangebylex" | "zremrangebyrank" | "zremrangebyscore" => {
                self.edit_changed(name);
            }
            "blpop" | "brpop" | "bzpopmin" | "bzpopmax" => self.edit_changed(&name[1..]),
            "lmpop" | "blmpop" => {
                self.edit_changed(if write.has(&["LEFT"]) { "lpop" } else { "rpop" });
            }
            "zmpop" | "bzmpop" => {
                self.edit_changed(if write.has(&["MIN"]) { "zpopmin" } else { "zpopmax" });
            }
            "lmove" | "blmove" if write.succeeds() => {
                self.edit(&args[1], &[if is(&args[3], "LEFT") { "lpush" } else { "rpush" }]);
                self.edit(key, &[if is(&args[2], "LEFT") { "lpop" } else { "rpop" }]);
            }
            "rpoplpush" | "brpoplpush" if write.succeeds() => {
                self.edit(&args[1], &["lpush"]);
                self.edit(key, &["rpop"]);
            }
            "smove" if write.changes(key) => {
                self.edit(key, &["srem"]);
                if write.changes(&args[1]) {
                    self.edit(&args[1], &["sadd"]);
                }
            }
            "zincrby" => self.edit_changed("zincr"),
            "zadd" if args[1..].iter().take_while(is_option).any(|it| is(it, "INCR")) => {
                self.edit_changed("zincr");
            }
            // A member that is named twice may get its old score back.
            "zadd" | "geoadd" if write.changes(key) || write.keeps(key) && args.len() > 4 => {
                self.edit(key, &["zadd"]);
                self.last_is_optional(!write.changes(key));
            }
            "sort" | "georadius" | "georadiusbymember" if matches!(reply, Expected::Integer(_)) => {
                let rest = write.after_option(&["STORE", "STOREDIST"]).unwrap_or_default();
                let target = rest.first().unwrap_or(&args[args.len() - 1]);
                self.store(target, if name == "sort" { "sortstore" } else { "georadiusstore" });
            }
            _ if name.ends_with("store") && !name.ends_with("restore") => self.store(key, name),
            _ => {}
        }
    }

    fn of_hashes(&mut self, key: &[u8]) {
        let write @ Write { name, .. } = self.write;
        match name {
            "hsetnx" | "hsetex" if !write.succeeds() => {}
            "hsetex" if write.has(&UNITS) => {
                let field = write.after_option(&["FIELDS"]).and_then(|rest| rest.get(1));
                let lasts = matches!((write.values(key)[1], field),
                    (Some(Value::Hash(hash)), Some(field)) if hash.contains_key(field));
                self.edit(key, &["hset", if lasts { "hexpire" } else { "hdel" }]);
            }
            "hset" | "hmset" | "hsetnx" | "hsetex" => self.edit(key, &["hset"]),
            "hincrby" | "hincrbyfloat" => self.edit(key, &[name]),
            _ if !name.starts_with('h') => {}
            _ if write.growth(key) < 0 => self.edit(key, &["hdel"]),
            "hgetex" if write.has(&UNITS) && write.replies_with(|it| *it != Expected::Null) => {
                self.edit(key, &["hexpire"]);
            }
            "hgetex" | "hpersist" => self.edit_changed("hpersist"),
            _ if write.replies_with(|it| *it == Expected::Integer(1)) => {
                self.edit(key, &["hexpire"]);
            }
            _ => {}
        }
    }

    fn of_streams(&mut self, key: &[u8]) {
        let write @ Write { name, args, .. } = self.write;
        let consumers = |value: Option<&Value>| match value {
            Some(Value::Stream(it)) => it.groups.values().map(|it| it.consumers.len()).sum(),
            _ => 0,
        };
        match name {
            "xadd" if !write.succeeds() => {}
            "xadd" if write.growth(key) < 1 => self.edit(key, &["xadd", "xtrim"]),
            "xadd" | "xsetid" => self.edit(key, &[name]),
            "xdel" | "xtrim" => self.edit_changed(name),
            "xdelex" | "xackdel" if write.growth(key) < 0 => self.edit(key, &["xdel"]),
            "xgroup|create" => self.edit(key, &["xgroup-create"]),
            "xgroup|setid" => self.edit(key, &["xgroup-setid"]),
            "xgroup|destroy" => self.edit_changed("xgroup-destroy"),
            "xgroup|delconsumer" => self.edit_changed("xgroup-delconsumer"),
            "xgroup|createconsumer" | "xreadgroup" | "xclaim" | "xautoclaim" => {
                for (at, key) in args.iter().enumerate() {
                    let [before, after]: [usize; 2] = write.values(key).map(consumers);
                    if before < after && !args[..at].contains(key) {
                        self.edit(key, &["xgroup-createconsumer"]);
                    }
                }
            }
            _ => {}
        }
    }

    fn of_documents(&mut self, key: &[u8]) {
        let write @ Write { name, args, .. } = self.write;
        // A write counts even if it stores the same text again.
        let stores = |key: &[u8]| write.keeps(key) && write.sets(key);
        match name {
            "json.del" | "json.forget" if write.succeeds() => {
                self.add(write.place(key), &["json.del"]);
            }
            "json.arrpop" | "json.arrtrim" => self.edit_changed(name),
            "json.mset" => {
                let keys: BTreeSet<_> = args.iter().step_by(3).collect();
                for key in keys {
                    self.edit(key, &[name]);
                }
            }
            _ if name.starts_with("json.") && stores(key) => self.edit(key, &[name]),
            _ => {}
        }
    }

    /// The event of the one key that has changed, if there is one.
    fn edit_changed(&mut self, event: &'static str) {
        if let Some(key) = self.write.args.iter().find(|key| self.write.changes(key)) {
            self.edit(key, &[event]);
        }
    }

    /// A key gets a result. An empty one removes it.
    fn store(&mut self, key: &[u8], event: &'static str) {
        if self.write.keeps(key) { self.edit(key, &[event]) } else { self.end(key, "del") }
    }

    fn edit(&mut self, key: &[u8], events: &[&'static str]) {
        self.edit_or(key, events, "del");
    }

    /// Events of a key that may be new, and the event `end` if nothing is left of it.
    fn edit_or(&mut self, key: &[u8], events: &[&'static str], end: &'static str) {
        if !self.replace_existence(key, true) {
            self.add(self.write.place(key), &["new"]);
        }
        self.add(self.write.place(key), events);
        self.end(key, end);
    }

    fn end(&mut self, key: &[u8], event: &'static str) {
        if !self.write.keeps(key) && self.replace_existence(key, false) {
            self.add(self.write.place(key), &[event]);
        }
    }

    fn replace_existence(&mut self, key: &[u8], exists: bool) -> bool {
        let at_first = self.write.values(key)[0].is_some();
        self.exists.insert(self.write.place(key), exists).unwrap_or(at_first)
    }

    fn add(&mut self, place: Place, events: &[&'static str]) {
        let places = std::iter::repeat(place);
        self.list.extend(places.zip(events).map(|(place, event)| Notification::new(place, event)));
    }

    fn last_is_optional(&mut self, is_optional: bool) {
        self.list.last_mut().expect("it was just added").is_optional = is_optional;
    }
}

fn is(word: &[u8], option: &str) -> bool {
    word.eq_ignore_ascii_case(option.as_bytes())
}

fn is_error(reply: &Expected) -> bool {
    match reply {
        Expected::OneOf(replies) => replies.iter().any(is_error),
        _ => matches!(reply, Expected::Error(_)),
    }
}

fn number(word: &[u8]) -> u8 {
    let number = str::from_utf8(word).ok().and_then(|text| text.parse().ok());
    number.expect("the command has accepted it, and the generator keeps it small")
}
