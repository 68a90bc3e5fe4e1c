//! The texts and the paths of JSON documents.

use driftless_json::{Document, Edit, Layout, Path, Steps, compact, from_cbor};
use serde_json::Value;

/// Low enough for thousands of runs a second.
const STEPS: u64 = 1 << 20;

/// A text. It is valid if `serde_json` reads it, and its canonical form means the same.
pub fn json(bytes: &[u8]) {
    let mut text = Vec::new();
    let theirs = serde_json::from_slice::<Value>(bytes);
    let ours = compact(bytes, &mut text);
    // The library takes one level less, and rounds otherwise at the end of the range of floats.
    let is_near_limit = |error: String| error.contains("recursion") || error.contains("range");
    match (ours, theirs) {
        (Ok(()), Ok(theirs)) => {
            let again = serde_json::from_slice(&text);
            assert!(again.map_or_else(|it| is_near_limit(it.to_string()), |it| same(&it, &theirs)));
        }
        (Ok(()), Err(error)) => assert!(is_near_limit(error.to_string()), "{error}"),
        (Err(error), Ok(_)) => assert!(is_near_limit(error.to_string()), "{error}"),
        (Err(_), Err(_)) => assert!(text.is_empty(), "an error leaves no output"),
    }
    if ours.is_ok() {
        let layout = Layout { indent: b"\t", newline: b"\n", space: b" " };
        let mut printed = Vec::new();
        layout.print(&text, &mut printed);
        assert_eq!(printed.len(), layout.printed_len(&text));
        assert_eq!(canonical(&printed), text);
    }
}

/// A document in CBOR. Its text is canonical, and within the limit.
pub fn cbor(bytes: &[u8]) {
    const MAX: usize = 4_096;
    if let Some(text) = from_cbor(bytes, MAX) {
        assert!(text.len() <= MAX);
        assert_eq!(canonical(&text), text);
    }
}

/// Whether two values are equal, apart from the last digits of floats.
fn same(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Array(a), Value::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same(a, b))
        }
        (Value::Object(a), Value::Object(b)) => {
            a.keys().eq(b.keys()) && a.values().zip(b.values()).all(|(a, b)| same(a, b))
        }
        _ if a.is_f64() && b.is_f64() => {
            let [a, b] = [a, b].map(|it| it.as_f64().expect("it is a float"));
            (a - b).abs() <= a.abs() * 1e-14 + f64::MIN_POSITIVE
        }
        _ => a == b,
    }
}

/// A path, a newline, and a document. Each write to the matches must leave canonical text.
pub fn json_paths(bytes: &[u8]) {
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    let Ok(path) = Path::parse(parts.next().unwrap_or_default()) else { return };
    let text = parts.next().and_then(|text| Document::parse(text).ok());
    let text = text.map_or_else(|| canonical(DOCUMENT.as_bytes()), Document::into_text);
    let Ok(matches) = path.select(driftless_json::Value::root(&text), &mut Steps::new(STEPS))
    else {
        return;
    };
    for value in matches.values() {
        assert_eq!(canonical(&value.text()), *value.text(), "a match is a whole value");
    }

    let new = Document::parse(br#"{"a":null,"b":{"c":[1]}}"#).expect("it is JSON");
    let mut edits: [Edit<'_>; 3] = Default::default();
    let [set, merge, remove] = &mut edits;
    let _ = matches.values().try_for_each(|value| set.set(value, &new));
    let _ = merge.merge(matches.clone(), &new, &mut Steps::new(STEPS));
    if !path.is_root() {
        remove.remove(matches);
    }
    for mut edit in edits {
        let len = edit.result_len(text.len());
        let result = edit.apply(&text, &mut Steps::new(u64::MAX)).expect("a copy has the steps");
        assert_eq!(result.len(), len);
        assert_eq!(canonical(&result), result);
    }
}

fn canonical(text: &[u8]) -> Vec<u8> {
    Document::parse(text).expect("it is JSON").into_text()
}

const DOCUMENT: &str =
    r#"{"a": [1, 2.50, {"a": "x\n", "b": [[], {}]}], "b": {"a": null, "c": -3e2}}"#;

pub(super) fn text_samples() -> Vec<Vec<u8>> {
    let escapes = r#"["\u00e9\ud83d\ude00\/\u0001", "é", true, false]"#;
    let numbers = "[0, -0, 1e-7, 18446744073709551615, 0.1234567890123456789, 1E+300]";
    [DOCUMENT, escapes, numbers, r#"{"k":1,"l":2,"k":3}"#].map(Vec::from).to_vec()
}

pub(super) fn cbor_samples() -> Vec<Vec<u8>> {
    let object = b"\xA2\x61a\x83\x01\x38\x63\xF9\x3E\0\x62\n\"\xA1\x60\x82\xF5\xF6";
    let typed = b"\x83\xD8\x48\x42\x01\xFF\xD8\x55\x44\0\0\0\x3F\xDA\0\x01\0\0\x42\x20\xC0";
    vec![object.to_vec(), typed.to_vec(), b"\xFB\x3F\xF1\x99\x99\x99\x99\x99\x9A".to_vec()]
}

pub(super) fn path_samples() -> Vec<Vec<u8>> {
    [
        "$..*",
        "a[-1].b",
        "$.a[0:3:2]",
        r#"$['a',"b"][0,2,0]"#,
        "$..[?(@.a == 'x' || (@ > $.b.c && @ != 1))]",
        r#"$..[?(@ =~ "(?i)^[a-x]{1,3}\\s|é+$" || @.a =~ $.a[2].a)]"#,
        "$..a\n[{\"a\":{\"a\":[]}}]",
    ]
    .map(Vec::from)
    .to_vec()
}
