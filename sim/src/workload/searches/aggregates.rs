//! Makes up pipelines within the vocabulary of the model, and reads their cursors.

use std::collections::BTreeMap;

use driftless_core::resp::{Value, decode};
use driftless_core::rng::Rng;

use super::queries::{NAMES, Question};
use super::{About, pick, words};
use crate::check::model::search::query_meanings::EXPRESSIONS;
use crate::check::model::search::vectors::Shape;
use crate::generate::Command;
use crate::hardware::queue::MS;
use crate::machines::rngs::Indices as _;

const REDUCERS: [&str; 12] = [
    "COUNT 0",
    "SUM 1 @n",
    "MIN 1 @n",
    "MAX 1 @n",
    "AVG 1 @n",
    "STDDEV 1 @n",
    "QUANTILE 2 @n 0.5",
    "COUNT_DISTINCT 1 @w",
    "TOLIST 1 @__key",
    "TOLIST 1 @w",
    "FIRST_VALUE 1 @w",
    "FIRST_VALUE 4 @__key BY @n DESC",
];
const LIMITS: [&str; 5] = ["LIMIT 0 100", "LIMIT 0 100", "LIMIT 0 2", "LIMIT 1 3", "LIMIT 0 0"];

/// The cursor that each client has been given last. A client that misses a reply reads no further,
/// because that page is lost.
#[derive(Debug, Default)]
pub(super) struct Aggregates {
    open: BTreeMap<usize, Cursor>,
    /// The last one that was read to its end, deleted or refused. Any client may try it again.
    ended: Option<Cursor>,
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
    replied: Visit,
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
        (index, shape): (usize, Shape),
        rng: &mut Rng,
    ) -> Option<(About, Command)> {
        let again = || self.ended.filter(|_| rng.chance(1, 12));
        if let Some(mut cursor) = self.open.remove(&client).or_else(again) {
            let Cursor { index, id, idle_ms, sent, replied, .. } = cursor;
            cursor.is_gone |= now.run != replied.run || now.mono > replied.mono + idle_ms * MS;
            cursor.lasts_until = sent + idle_ms * MS;
            cursor.sent = now.mono;
            let action = if rng.chance(1, 12) { "DEL" } else { "READ" };
            let mut line = format!("FT.CURSOR {action} {} {id}", NAMES[index]);
            if action == "READ" && rng.chance(1, 4) {
                cursor.rows = 1 + rng.index(3);
                line = format!("{line} COUNT {}", cursor.rows);
            }
            return Some((About(index, Some(cursor)), words(&line)));
        }
        let index = if rng.chance(1, 4) { NAMES.len() - 1 } else { index };
        let command = match rng.index(20) {
            0 => words(&format!("FT.TAGVALS {} t", NAMES[index])),
            1..9 => aggregate(NAMES[index], shape, rng),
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
            replied: now,
            lasts_until: u64::MAX,
            is_gone: false,
        };
        Some((About(index, Some(cursor)), command))
    }

    /// A read of some open cursor by another user, who must not get its rows.
    pub(super) fn of_stranger(&self) -> Option<(About, Command)> {
        let cursor @ Cursor { index, id, .. } = *self.open.values().next()?;
        let about = About(index, Some(Cursor { id: 0, is_gone: true, ..cursor }));
        Some((about, words(&format!("FT.CURSOR READ {} {id}", NAMES[index]))))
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
            return Err("a cursor is there after its end, at another node, or for another user");
        }
        if let Ok(Some((Value::Array(mut parts), _))) = decode(reply)
            && let Some(Value::Array(page)) = parts.next()
            && let Some(Value::Integer(id)) = parts.next()
        {
            if page.len() - 1 > cursor.rows || id != 0 && page.len() - 1 < cursor.rows {
                return Err("a page has another number of rows than COUNT");
            }
            if id != 0 {
                self.open.insert(client, Cursor { id, replied: now, ..cursor });
                return Ok(());
            }
        }
        // A refusal by another node leaves it open at its own.
        if cursor.id != 0 && now.run == cursor.replied.run && (is_refused || reply[0] != b'-') {
            self.ended = Some(Cursor { is_gone: true, ..cursor });
        }
        Ok(())
    }
}

fn aggregate(name: &str, shape: Shape, rng: &mut Rng) -> Command {
    let question = Question::draw(pick(rng, &[None, None, Some(1)]), shape, rng);
    // A null in a document is left out of a hit but not out of a row, so `t` is not loaded.
    let load = if question.is_knn { "LOAD 4 n w d __key" } else { "LOAD 3 n w __key" };
    let mut stages = match rng.index(10) {
        0 => format!("LOAD * {}", pick(rng, &LIMITS)),
        1..4 => format!("{load} {}", on_rows(rng)),
        _ => format!("{} {} {}", pick(rng, &[load, ""]), on_rows(rng), reduction(rng)),
    };
    if rng.chance(1, 2) {
        let idle = pick(rng, &["", "MAXIDLE 1", "MAXIDLE 40", "MAXIDLE 120", "MAXIDLE 400"]);
        stages = format!("{stages} WITHCURSOR COUNT {} {idle}", pick(rng, &[1, 2, 8]));
    }
    question.into_command(&format!("FT.AGGREGATE {name}"), &stages)
}

/// Stages that filter, change and order the rows of documents.
fn on_rows(rng: &mut Rng) -> String {
    let formula = format!("FILTER exists(@n)&&exists(@w) APPLY {} AS w", pick(rng, &EXPRESSIONS).0);
    let filter = pick(rng, &["", "", &formula, "FILTER exists(@n) APPLY @n*2 AS n"]);
    let order = pick(rng, &["", "", "SORTBY 2 @n ASC", "SORTBY 4 @w DESC @n ASC"]);
    let limit = match rng.index(6) {
        0 | 1 if !order.is_empty() => pick(rng, &["", "MAX 3"]),
        dice if dice == 0 || !order.is_empty() => pick(rng, &LIMITS),
        _ => "",
    };
    format!("{filter} {order} {limit}")
}

/// A GROUPBY, and stages on its rows.
fn reduction(rng: &mut Rng) -> String {
    let keys = pick(rng, &["0", "1 @w", "1 @n", "2 @w @n"]);
    let other = format!("REDUCE {} AS other", pick(rng, &REDUCERS));
    let other = pick(rng, &["", &other, &other, &other]);
    let order = format!("SORTBY 2 @count DESC {}", pick(rng, &LIMITS));
    let order = pick(rng, &["", &order]);
    let last =
        pick(rng, &["", "", "APPLY @count*2 AS twice", "GROUPBY 1 @count REDUCE COUNT 0 AS all"]);
    format!("GROUPBY {keys} REDUCE COUNT 0 AS count {other} {order} {last}")
}
