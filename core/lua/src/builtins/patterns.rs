//! `string.find`, `match`, `gmatch` and `gsub`.

use alloc::{format, vec::Vec};

use super::matcher::{Capture, Outcome, Search};
use super::string::absolute;
use super::{Call, Flow, Hidden, Task};
use crate::error::{Error, Result, until_nul};
use crate::heap::{Closure, Dispatch, Heap};
use crate::value::{Str, Unpacked, Value};

pub(super) fn find(call: &mut Call<'_>) -> Result<Flow> {
    let (subject, pattern, start) = arguments(call)?;
    let needle = call.heap.bytes(pattern);
    call.heap.meter.charge(needle.len() as u64);
    let is_special = |byte| b"^$*+?.([%-".contains(byte);
    if !call.value(4).is_truthy() && until_nul(needle).iter().any(is_special) {
        let matching = Matching::new(call.heap, subject, pattern, start, true);
        return call.begin(Finding { matching, purpose: Purpose::Find });
    }
    let rest = &call.heap.bytes(subject)[start..];
    let found = memchr::memmem::find(rest, needle);
    call.heap.meter.charge_bytes(found.unwrap_or(rest.len()));
    match found {
        Some(at) => call.many(&[(start + at + 1).into(), (start + at + needle.len()).into()]),
        None => Flow::one(Value::NIL),
    }
}

pub(super) fn first_match(call: &mut Call<'_>) -> Result<Flow> {
    let (subject, pattern, start) = arguments(call)?;
    let matching = Matching::new(call.heap, subject, pattern, start, true);
    call.begin(Finding { matching, purpose: Purpose::Match })
}

pub(super) fn gmatch(call: &mut Call<'_>) -> Result<Flow> {
    let state = [call.string(1)?.into(), call.string(2)?.into(), 0.0.into()];
    Flow::one(call.heap.closure(Closure::Bound { builtin: Hidden::NextMatch as u16, state }))
}

pub(super) fn next_match(call: &mut Call<'_>) -> Result<Flow> {
    let [subject, pattern, start] = *call.bound().expect("`gmatch` has bound them");
    let (subject, pattern) = subject.as_string().zip(pattern.as_string()).expect("it checked them");
    let matching = Matching::new(call.heap, subject, pattern, start.float() as usize, false);
    call.begin(Finding { matching, purpose: Purpose::Iterate })
}

pub(super) fn gsub(call: &mut Call<'_>) -> Result<Flow> {
    let (subject, pattern) = (call.string(1)?, call.string(2)?);
    let mut max = call.int_or(4, i64::MAX)?;
    match call.value(3).unpack() {
        Unpacked::Number(_) | Unpacked::String(_) => _ = call.string(3)?,
        Unpacked::Function | Unpacked::Table(_) => {}
        _ => return Err(Error::argument(3, "string/function/table expected")),
    }
    if call.heap.bytes(pattern).starts_with(b"^") {
        max = max.min(1);
    }
    let matching = Matching::new(call.heap, subject, pattern, 0, true);
    let out = Vec::new();
    call.begin(Substitution {
        matching,
        max,
        count: 0,
        copied: 0,
        out,
        counted: 0,
        has_asked: false,
    })
}

/// Subject, pattern, and the start from 0.
fn arguments(call: &mut Call<'_>) -> Result<(Str, Str, usize)> {
    let (subject, pattern) = (call.string(1)?, call.string(2)?);
    let length = call.heap.bytes(subject).len();
    let start = (absolute(call.integer_or(3, 1)?, length) - 1).clamp(0, length as i64);
    Ok((subject, pattern, start as usize))
}

/// A search with its strings.
struct Matching {
    subject: Str,
    pattern: Str,
    /// A pattern ends at its first zero byte.
    pattern_length: usize,
    search: Search,
}

impl Matching {
    fn new(heap: &Heap, subject: Str, pattern: Str, start: usize, may_anchor: bool) -> Self {
        let text = until_nul(heap.bytes(pattern));
        heap.meter.charge_bytes(text.len());
        let search = Search::new(start, may_anchor && text.starts_with(b"^"));
        Self { subject, pattern, pattern_length: text.len(), search }
    }

    fn run(&mut self, heap: &Heap) -> Result<Outcome> {
        let pattern = &heap.bytes(self.pattern)[..self.pattern_length];
        self.search.run(heap.bytes(self.subject), pattern, &heap.meter)
    }

    fn capture(&self, index: usize, heap: &mut Heap) -> Result<Value> {
        Ok(match self.search.capture(index)? {
            Capture::Position(at) => (at + 1).into(),
            Capture::Text(range) => {
                heap.meter.check(range.len() as u64)?;
                heap.substring(self.subject, range)
            }
        })
    }

    /// Adds the captures to the call's values, but at least `min` values.
    fn push_captures(&self, min: usize, call: &mut Call<'_>) -> Result<()> {
        for index in 0..self.search.capture_count().max(min) {
            call.values.push(self.capture(index, call.heap)?);
        }
        Ok(())
    }
}

struct Finding {
    matching: Matching,
    purpose: Purpose,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Find,
    Match,
    Iterate,
}

impl Task for Finding {
    fn resume(&mut self, call: &mut Call<'_>) -> Result<Flow> {
        match self.matching.run(call.heap)? {
            Outcome::Paused => return Ok(Flow::Pause),
            Outcome::Missing if self.purpose == Purpose::Iterate => return Flow::NOTHING,
            Outcome::Missing => return Flow::one(Value::NIL),
            Outcome::Found => {}
        }
        let search = &self.matching.search;
        if self.purpose == Purpose::Find {
            call.values.extend([search.whole().start + 1, search.whole().end].map(Value::from));
        } else if let Some([_, _, start]) = call.bound() {
            *start = search.next_start().into();
        }
        self.matching.push_captures((self.purpose != Purpose::Find).into(), call)?;
        Ok(Flow::ReturnValues)
    }
}

struct Substitution {
    matching: Matching,
    max: i64,
    count: i64,
    /// The end of the part of the subject that `out` stands for.
    copied: usize,
    out: Vec<u8>,
    /// The bytes of `out` that the meter knows.
    counted: usize,
    has_asked: bool,
}

impl Task for Substitution {
    fn resume(&mut self, call: &mut Call<'_>) -> Result<Flow> {
        if core::mem::take(&mut self.has_asked) {
            self.replace_by(call.returned, call.heap)?;
        }
        while self.count < self.max {
            match self.matching.run(call.heap)? {
                Outcome::Paused => return Ok(Flow::Pause),
                Outcome::Missing => break,
                Outcome::Found => {}
            }
            let replacement = call.value(3);
            if let Some(template) = replacement.as_string() {
                self.expand(template, call.heap)?;
            } else if replacement.is_function() {
                self.has_asked = true;
                call.values.push(replacement);
                return self.matching.push_captures(1, call).map(|()| Flow::Call);
            } else {
                let key = self.matching.capture(0, call.heap)?;
                let reply = call.heap.index(replacement, key, None)?;
                self.has_asked = matches!(reply, Dispatch::Ask(..));
                match reply {
                    Dispatch::Known(value) => self.replace_by(value, call.heap)?,
                    Dispatch::Ask(method, object) => return call.ask(&[method, object, key]),
                }
            }
        }
        self.out.extend_from_slice(&call.heap.bytes(self.matching.subject)[self.copied..]);
        call.heap.meter.release(self.counted as u64);
        let result = call.heap.owned_string(core::mem::take(&mut self.out));
        call.many(&[result, (self.count as f64).into()])
    }

    fn memory(&self) -> u64 {
        self.counted as u64
    }
}

impl Substitution {
    /// `false` and `nil` keep the match.
    fn replace_by(&mut self, value: Value, heap: &mut Heap) -> Result<()> {
        if value.is_truthy() {
            self.skip_match(heap);
            if !heap.append(value, &mut self.out) {
                let message = format!("invalid replacement value (a {})", value.type_name());
                return Err(Error::builtin(message));
            }
        }
        self.go_on(heap)
    }

    fn expand(&mut self, template: Str, heap: &mut Heap) -> Result<()> {
        self.skip_match(heap);
        let (subject, search) = (heap.bytes(self.matching.subject), &self.matching.search);
        heap.meter.charge(heap.bytes(template).len() as u64);
        let mut bytes = heap.bytes(template).iter().copied();
        while let Some(byte) = bytes.next() {
            let capture = match (byte == b'%').then(|| bytes.next().unwrap_or(0)) {
                Some(b'0') => Capture::Text(search.whole()),
                Some(digit @ b'1'..=b'9') => search.capture((digit - b'1').into())?,
                escaped => {
                    self.out.push(escaped.unwrap_or(byte));
                    continue;
                }
            };
            match capture {
                Capture::Text(range) => self.out.extend_from_slice(&subject[range]),
                Capture::Position(at) => _ = heap.append((at + 1).into(), &mut self.out),
            }
            heap.meter.check(self.out.len() as u64)?;
        }
        self.go_on(heap)
    }

    /// Copies the text before the match.
    fn skip_match(&mut self, heap: &Heap) {
        let whole = self.matching.search.whole();
        self.out.extend_from_slice(&heap.bytes(self.matching.subject)[self.copied..whole.start]);
        self.copied = whole.end;
    }

    fn go_on(&mut self, heap: &mut Heap) -> Result<()> {
        self.count += 1;
        self.matching.search.restart(self.matching.search.next_start());
        heap.meter.allocate((self.out.len() - self.counted) as u64);
        self.counted = self.out.len();
        heap.meter.check(0)
    }
}
