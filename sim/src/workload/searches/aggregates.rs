//! Makes up pipelines within the vocabulary of the model, and reads their cursors.

use std::collections::BTreeMap;

use driftless_core::resp::{Value, decode};
use driftless_core::rng::Chance;

use super::queries::{NAMES, filter};
use super::{About, blob, pick, vector, words};
use crate::generate::Command;
use crate::machines::chances::Indices as _;
use crate::queue::MS;

const REDUCERS: [&str; 7] = [
    "COUNT 0",
    "SUM 1 @n",
    "MIN 1 @n",
    "MAX 1 @n",
    "COUNT_DISTINCT 1 @w",
    "TOLIST 1 @__key",
    "FIRST_VALUE 1 @w",
];
const LIMITS: [&str; 5] = ["LIMIT 0 100", "LIMIT 0 100", "LIMIT 0 2", "LIMIT 1 3", "LIMIT 0 0"];

/// The cursor that each client has been given last. A client that misses a reply reads no further,
/// because that page is lost.
#[derive(Debug, Default)]
pub(super) struct Aggregates {
    open: BTreeMap<usize, Cursor>,
    /// The last one that was read to its end, deleted or refused. Any client may try it again.
    ended: Option<Cursor>,
    pub(super) goes_on: bool,
}

/// A cursor as a command on it has found it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cursor {
    index: usize,
    /// 0 until its first page.
    id: i64,
    rows: usize,
    idle_ms: u64,
    /// The monotonic time at which its last command was sent, and where that was answered.
    sent: u64,
    answered: Visit,
    /// The earliest time at which it may end by itself.
    lasts_until: u64,
    is_gone: bool,
}

/// A run of a node, and the time of its monotonic clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Visit {
    pub(super) run: (usize, u32),
    pub(super) mono: u64,
}

impl Aggregates {
    /// The next command of a client.
    pub(super) fn draw(
        &mut self,
        (client, now): (usize, Visit),
        index: usize,
        chance: &mut Chance,
    ) -> Option<(About, Command)> {
        let again = || self.ended.filter(|_| self.goes_on && chance.chance(1, 12));
        if let Some(mut cursor) = self.open.remove(&client).or_else(again) {
            let Cursor { index, id, idle_ms, sent, answered, .. } = cursor;
            cursor.is_gone |= now.run != answered.run || now.mono > answered.mono + idle_ms * MS;
            cursor.lasts_until = sent + idle_ms * MS;
            cursor.sent = now.mono;
            let action = if chance.chance(1, 12) { "DEL" } else { "READ" };
            let mut line = format!("FT.CURSOR {action} {} {id}", NAMES[index]);
            if action == "READ" && self.goes_on && chance.chance(1, 4) {
                cursor.rows = 1 + chance.index(3);
                line = format!("{line} COUNT {}", cursor.rows);
            }
            return Some((About(index, Some(cursor)), words(&line)));
        }
        let index = if chance.chance(1, 4) { NAMES.len() - 1 } else { index };
        let command = match chance.index(20) {
            0 => words(&format!("FT.TAGVALS {} t", NAMES[index])),
            1..6 => aggregate(NAMES[index], self.goes_on, chance),
            _ => return None,
        };
        let option = |name: &str| {
            let at = command.iter().rposition(|word| word == name.as_bytes())?;
            str::from_utf8(&command[at + 1]).ok()?.parse::<u64>().ok()
        };
        let cursor = Cursor {
            index,
            id: 0,
            rows: option("COUNT").unwrap_or(0) as usize,
            idle_ms: option("MAXIDLE").unwrap_or(300_000),
            sent: now.mono,
            answered: now,
            lasts_until: u64::MAX,
            is_gone: false,
        };
        Some((About(index, Some(cursor)), command))
    }

    /// Judges when a cursor ends, and the size of a page. `Err` says what is wrong.
    pub(super) fn replied(
        &mut self,
        (client, now): (usize, Visit),
        cursor: Cursor,
        reply: &[u8],
    ) -> Result<(), &'static str> {
        let is_refused = reply.starts_with(b"-Cursor ");
        if is_refused && !cursor.is_gone && now.mono < cursor.lasts_until {
            return Err("a cursor ends before its last page, and before its MAXIDLE");
        }
        if cursor.is_gone && !reply.starts_with(b"-") {
            return Err("a cursor is still there after its end, or at another node");
        }
        if let Ok(Some((Value::Array(mut parts), _))) = decode(reply)
            && let Some(Value::Array(page)) = parts.next()
            && let Some(Value::Integer(id)) = parts.next()
        {
            if page.len() - 1 > cursor.rows || id != 0 && page.len() - 1 < cursor.rows {
                return Err("a page has another number of rows than COUNT");
            }
            if id != 0 {
                self.open.insert(client, Cursor { id, answered: now, ..cursor });
                return Ok(());
            }
        }
        // A refusal by another node leaves it open at its own.
        if cursor.id != 0 && now.run == cursor.answered.run && (is_refused || reply[0] != b'-') {
            self.ended = Some(Cursor { is_gone: true, ..cursor });
        }
        Ok(())
    }
}

fn aggregate(name: &str, goes_on: bool, chance: &mut Chance) -> Command {
    let is_knn = chance.chance(1, 6);
    let mut text =
        if chance.chance(2, 3) { "*".into() } else { format!("({})", filter(chance, 1)) };
    // A null in a document is left out of a hit but not out of a row, so `t` is not loaded.
    let mut line = String::from(if is_knn { "LOAD 4 n w d __key" } else { "LOAD 3 n w __key" });
    let mut add = |chance: &mut Chance, stages: &[&str]| {
        let stage = pick(chance, stages);
        line.extend([" ", stage].into_iter().filter(|_| !stage.is_empty()));
        !stage.is_empty()
    };
    add(chance, &["", "", "FILTER exists(@w)", "FILTER exists(@n) APPLY @n*2 AS n"]);
    let is_sorted = add(chance, &["", "", "SORTBY 2 @n ASC", "SORTBY 2 @w DESC"]);
    if is_sorted && goes_on && chance.chance(1, 3) {
        add(chance, &["", "MAX 3"]);
    } else if is_sorted || chance.chance(1, 6) {
        add(chance, &LIMITS);
    }
    if add(chance, &["", "GROUPBY 0", "GROUPBY 1 @w", "GROUPBY 1 @n", "GROUPBY 2 @w @n"]) {
        add(chance, &["REDUCE COUNT 0 AS count REDUCE"]);
        add(chance, &REDUCERS);
        add(chance, &["AS other"]);
        if add(chance, &["", "SORTBY 2 @count DESC"]) {
            add(chance, &LIMITS);
        }
        add(chance, &["", "", "APPLY @count*2 AS twice", "GROUPBY 1 @count REDUCE COUNT 0 AS all"]);
    }
    if add(chance, &["", "", "WITHCURSOR COUNT 1", "WITHCURSOR COUNT 2"]) && goes_on {
        add(chance, &["", "MAXIDLE 1", "MAXIDLE 40", "MAXIDLE 120", "MAXIDLE 400"]);
    }
    let mut options = words(&format!("{line} DIALECT 2"));
    if is_knn {
        text = format!("{text}=>[KNN {} @v $from AS d]", chance.between(1, 5));
        options.extend(words("PARAMS 2 from"));
        options.push(blob(vector(chance)));
    }
    [words(&format!("FT.AGGREGATE {name}")), vec![text.into()], options].concat()
}
