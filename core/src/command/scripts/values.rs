//! Turns replies of commands into values of Lua, and the result of a script into a reply, as
//! Redis does.

use alloc::vec::Vec;

use driftless_lua::{Run, Table, Unpacked, Value};

use crate::command::types::numbers::parse_float;
use crate::command::types::sorted_sets::ScoreText;
use crate::resp::{self, MAX_DEPTH, Proto, Reply};

/// Bytes that a value counts besides those of its string.
pub(super) const VALUE_BYTES: usize = 16;

/// A value would take more bytes than are left.
#[derive(Clone, Copy, Debug)]
pub(super) struct TooLarge;

/// The bytes that a translation may still make. The count is the same for both versions of the
/// protocol, because replicas answer in different ones.
#[derive(Debug)]
pub(super) struct Allowance(pub(super) usize);

impl Allowance {
    /// Counts a value with a string of this length.
    pub(super) fn take(&mut self, bytes: usize) -> Result<(), TooLarge> {
        self.0 = self.0.checked_sub(bytes + VALUE_BYTES).ok_or(TooLarge)?;
        Ok(())
    }
}

/// A table with one field.
pub(super) fn wrap(run: &mut Run, name: &str, value: Value) -> Value {
    let table = run.table();
    run.set_field(table, name, value);
    table.into()
}

/// A table with one string, such as `{ err = text }`.
pub(super) fn wrap_text(run: &mut Run, name: &str, text: &[u8]) -> Value {
    let text = run.string(text);
    wrap(run, name, text)
}

/// The reply of a command, for a script that speaks this version of the protocol.
#[expect(clippy::cast_precision_loss, reason = "Lua has no other numbers")]
pub(super) fn to_lua(
    run: &mut Run,
    reply: resp::Value<'_>,
    proto: Proto,
    left: &mut Allowance,
) -> Result<Value, TooLarge> {
    left.take(if let resp::Value::Bulk(bytes) = reply { bytes.len() } else { 0 })?;
    Ok(match reply {
        resp::Value::Bulk(bytes) => run.string(bytes),
        resp::Value::Integer(number) => (number as f64).into(),
        resp::Value::Null if proto == Proto::Resp2 => Value::FALSE,
        resp::Value::Null => Value::NIL,
        resp::Value::Boolean(truth) => truth.into(),
        resp::Value::Simple(text) => wrap_text(run, "ok", text),
        resp::Value::Error(text) => wrap_text(run, "err", text),
        resp::Value::BigNumber(text) => wrap_text(run, "big_number", text),
        resp::Value::Double(text) => {
            wrap(run, "double", parse_float(text).unwrap_or(f64::NAN).into())
        }
        resp::Value::Verbatim(format, text) => {
            let table = run.table();
            let format = run.string(format);
            let text = run.string(text);
            run.set_field(table, "string", text);
            run.set_field(table, "format", format);
            wrap(run, "verbatim_string", table.into())
        }
        resp::Value::Array(items) | resp::Value::Push(items) => {
            let items = items.map(|item| to_lua(run, item, proto, left));
            let items = items.collect::<Result<Vec<_>, _>>()?;
            run.list(items).into()
        }
        resp::Value::Set(items) => {
            let table = run.table();
            for item in items {
                let member = to_lua(run, item, proto, left)?;
                run.set(table, member, Value::TRUE);
            }
            wrap(run, "set", table.into())
        }
        resp::Value::Map(mut items) => {
            let table = run.table();
            while let (Some(key), Some(value)) = (items.next(), items.next()) {
                let key = to_lua(run, key, proto, left)?;
                let value = to_lua(run, value, proto, left)?;
                run.set(table, key, value);
            }
            wrap(run, "map", table.into())
        }
    })
}

/// Writes the result of a script. Tables may share their elements or contain themselves, so both
/// the size and the depth have a limit.
#[derive(Debug)]
pub(super) struct ResultWriter<'a, 'r> {
    pub(super) run: &'a Run,
    /// The version of the protocol that the script speaks.
    pub(super) proto: Proto,
    pub(super) left: Allowance,
    pub(super) reply: &'a mut Reply<'r>,
}

/// The reply to a transaction takes one more level.
const DEEPEST: usize = MAX_DEPTH - 1;

impl<'a> ResultWriter<'a, '_> {
    pub(super) fn put(&mut self, value: Value, depth: usize) -> Result<(), TooLarge> {
        self.left.take(0)?;
        match value.unpack() {
            Unpacked::String(_) => {
                let text = self.string(value)?.unwrap_or_default();
                self.reply.bulk(text);
            }
            Unpacked::Number(number) => self.reply.integer(truncated(number)),
            Unpacked::Boolean(truth) if self.proto == Proto::Resp3 => self.reply.boolean(truth),
            Unpacked::Boolean(true) => self.reply.integer(1),
            Unpacked::Table(_) if depth == DEEPEST => {
                self.reply.error("ERR reached lua stack limit");
            }
            Unpacked::Table(table) => return self.put_table(table, depth + 1),
            Unpacked::Boolean(false)
            | Unpacked::Nil
            | Unpacked::Function
            | Unpacked::Thread
            | Unpacked::Null => self.reply.null(),
        }
        Ok(())
    }

    fn put_table(&mut self, table: Table, depth: usize) -> Result<(), TooLarge> {
        let run = self.run;
        if let Some(text) = self.string(run.field(table, "err"))? {
            self.reply.error_bytes(&[text]);
        } else if let Some(text) = self.string(run.field(table, "ok"))? {
            self.put_line(b"+", text);
        } else if let Some(number) = run.field(table, "double").as_number() {
            self.reply.double(ScoreText::of(number).as_str());
        } else if let Some(text) = self.string(run.field(table, "big_number"))? {
            match self.reply.proto() {
                Proto::Resp2 => self.reply.bulk(&one_line(text)),
                Proto::Resp3 => self.put_line(b"(", text),
            }
        } else if let Some(inner) = run.field(table, "verbatim_string").as_table()
            && let Some(format) = self.string(run.field(inner, "format"))?
            && let Some(text) = self.string(run.field(inner, "string"))?
        {
            self.put_verbatim(format, text);
        } else if let Some(map) = run.field(table, "map").as_table() {
            self.reply.map(run.pairs(map).count());
            for (key, value) in run.pairs(map) {
                self.put(key, depth)?;
                self.put(value, depth)?;
            }
        } else if let Some(set) = run.field(table, "set").as_table() {
            self.reply.set(run.pairs(set).count());
            run.pairs(set).try_for_each(|(member, _)| self.put(member, depth))?;
        } else {
            let items = (1..).map(|at| run.item(table, at)).take_while(|item| !item.is_nil());
            self.reply.array(items.clone().count());
            items.into_iter().try_for_each(|item| self.put(item, depth))?;
        }
        Ok(())
    }

    /// The bytes of a string, which are counted.
    fn string(&mut self, value: Value) -> Result<Option<&'a [u8]>, TooLarge> {
        let Some(string) = value.as_string() else { return Ok(None) };
        let bytes = self.run.bytes(string);
        self.left.take(bytes.len()).map(|()| Some(bytes))
    }

    fn put_line(&mut self, kind: &[u8], text: &[u8]) {
        for part in [kind, &one_line(text), b"\r\n"] {
            self.reply.raw(part);
        }
    }

    fn put_verbatim(&mut self, format: &[u8], text: &[u8]) {
        if self.reply.proto() == Proto::Resp2 {
            return self.reply.bulk(text);
        }
        let format: [u8; 3] = core::array::from_fn(|at| format.get(at).copied().unwrap_or(b' '));
        let head = alloc::format!("={}\r\n", text.len() + 4);
        for part in [head.as_bytes(), &format, b":", text, b"\r\n"] {
            self.reply.raw(part);
        }
    }
}

fn one_line(text: &[u8]) -> Vec<u8> {
    text.iter().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte }).collect()
}

/// A number without its fraction. One beyond the range becomes the lowest, as in Redis on x86.
fn truncated(number: f64) -> i64 {
    if number < 9_223_372_036_854_775_808.0 { number as i64 } else { i64::MIN }
}
