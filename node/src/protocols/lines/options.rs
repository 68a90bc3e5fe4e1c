//! Finds the options of Redis in requests that have none. Such a request must fail: without its
//! `NX`, every client would get a lock, and without its `EX`, keep it for ever.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use crate::protocols::text;

/// The options of SET that may stand anywhere.
const WORDS: [&str; 7] = ["NX", "XX", "KEEPTTL", "IFEQ", "IFNE", "IFDEQ", "IFDNE"];
/// Those before a number.
const TIMES: [&str; 4] = ["EX", "PX", "EXAT", "PXAT"];
/// That of SET which is an everyday word, and the further ones of EXPIRE.
const OTHERS: [&str; 3] = ["GET", "GT", "LT"];

/// An option behind the first word in the value of a plain SET. JSON has none.
pub(super) fn in_value(value: &str) -> Option<&str> {
    let mut words = value.split_whitespace().skip(1).peekable();
    while let Some(word) = words.next() {
        let is_option = match words.peek() {
            Some(next) => {
                is_among(word, &TIMES) && next.trim_matches(['"', '\'']).parse::<f64>().is_ok()
            }
            None => word.eq_ignore_ascii_case("GET"),
        };
        if is_option || is_among(word, &WORDS) {
            return (!text::is_json(value)).then_some(word);
        }
    }
    None
}

/// A field of a JSON request that turns an option on.
pub(super) fn in_fields(request: &str) -> Option<String> {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(request).ok()?;
    let given = fields.into_iter().filter(|(_, value)| !matches!(value.get(), "false" | "null"));
    let is_option =
        |name: &String| [&WORDS[..], &TIMES, &OTHERS].iter().any(|it| is_among(name, it));
    given.map(|(name, _)| name).find(is_option)
}

fn is_among(word: &str, options: &[&str]) -> bool {
    options.iter().any(|option| option.eq_ignore_ascii_case(word))
}
