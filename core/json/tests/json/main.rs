//! Tables that pin the stored format, and properties of random documents.

mod cbor;
mod properties;
mod tables;
mod trees;

use driftless_json::{Document, Limit, Path, Rules, Steps, Value};

fn canonical(text: &str) -> String {
    match Document::parse(text.as_bytes()) {
        Ok(document) => String::from_utf8(document.into_text()).unwrap(),
        Err(error) => error.to_string(),
    }
}

/// The texts of the matches, and the steps that it takes to find them.
fn select(path: &str, text: &str) -> Result<(Vec<String>, u64), Limit> {
    select_by(Rules::Current, path, text)
}

fn select_by(rules: Rules, path: &str, text: &str) -> Result<(Vec<String>, u64), Limit> {
    let mut steps = Steps::new(u64::MAX).by(rules);
    steps.allow(text.len());
    let root = Value::root(text.as_bytes());
    let matches = Path::parse(path.as_bytes()).unwrap().select(root, &mut steps)?;
    let texts = matches.values().map(|value| String::from_utf8(value.text().into()).unwrap());
    Ok((texts.collect(), steps.taken()))
}
