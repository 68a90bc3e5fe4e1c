//! A form of a document that its copies on different servers share.

use alloc::string::ToString;
use alloc::vec::Vec;
use core::ops::Range;

use crate::children::SortedChildren;
use crate::compact::{Invalid, compact};
use crate::limit::{DEPTH_MAX, Limit, Steps};
use crate::value::{Kind, Value};

/// Whole numbers from here on stay in the text, because they may differ by a small part of their
/// size. Floats hold all of them up to its end.
const LARGE: Range<f64> = 16_777_216.0..9_007_199_254_740_992.0;

/// Like [`compact`], with the members of each object in the order of their names. Numbers go to
/// `floats` instead, except for large whole ones, because servers may differ in their last digit.
pub fn sorted(text: &[u8], out: &mut Vec<u8>, floats: &mut dyn FnMut(f64)) -> Result<(), Invalid> {
    let mut canonical = Vec::new();
    compact(text, &mut canonical)?;
    // Each level scans its bytes once.
    let mut steps = Steps::new(u64::MAX);
    steps.allow(canonical.len().saturating_mul(DEPTH_MAX));
    let mut sorter = Sorter { out, floats, steps };
    sorter.put(Value::root(&canonical)).expect("the steps suffice for every level");
    Ok(())
}

struct Sorter<'a> {
    out: &'a mut Vec<u8>,
    floats: &'a mut dyn FnMut(f64),
    steps: Steps,
}

impl Sorter<'_> {
    fn put(&mut self, value: Value<'_>) -> Result<(), Limit> {
        match value.kind() {
            Kind::Array => self.put_children(value, *b"[]")?,
            Kind::Object => self.put_children(value, *b"{}")?,
            Kind::Number => self.put_number(value),
            Kind::Null | Kind::Boolean | Kind::String => self.out.extend_from_slice(value.chunk()),
        }
        Ok(())
    }

    fn put_children(&mut self, value: Value<'_>, [open, close]: [u8; 2]) -> Result<(), Limit> {
        self.out.push(open);
        for child in SortedChildren::of(value, &mut self.steps)?.values() {
            self.out.extend_from_slice(child.quoted_name());
            self.put(child)?;
            self.out.push(b',');
        }
        self.out.push(close);
        Ok(())
    }

    fn put_number(&mut self, value: Value<'_>) {
        let float = value.number().expect("a canonical number is in range").to_float();
        let size = if float < 0.0 { -float } else { float };
        let is_integer = value.chunk().iter().all(|byte| byte.is_ascii_digit() || *byte == b'-');
        if is_integer && size >= LARGE.start {
            self.out.extend_from_slice(value.chunk());
        } else if LARGE.contains(&size) && float % 1.0 == 0.0 {
            self.out.extend_from_slice((float as i64).to_string().as_bytes());
        } else {
            self.out.push(b'#');
            // The sum has no negative zero.
            (self.floats)(float + 0.0);
        }
    }
}
