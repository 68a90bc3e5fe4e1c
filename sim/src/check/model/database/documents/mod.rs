//! JSON documents. A key holds the compact text, and a command works on the tree of that.

mod path;
pub(super) mod reads;
mod text;
pub(super) mod writes;

use serde_json::Value as Json;

use super::args::{ARITY, Args, Parsed, require};
use super::{Keys, Value};
use path::Path;

const ERR: &str = "ERR";
/// The error for a key that is no document, and for a value of another type within one.
const WRONG_VALUE: &str = "WRONGTYPE";

impl Keys<'_> {
    fn document(&self, name: &[u8]) -> Parsed<Option<Json>> {
        let Some(item) = self.item(name) else { return Ok(None) };
        let text = item.value.document_text().ok_or(WRONG_VALUE)?;
        Ok(Some(text::parse(text).expect("a document is JSON")))
    }

    /// Keeps the deadline. It refuses a tree with too many levels.
    fn put_document(&mut self, name: &[u8], root: &Json) -> Parsed<()> {
        require(text::levels(root) <= text::LEVELS, ERR)?;
        self.set(name, Value::document(text::compact(root).into()), self.deadline(name));
        Ok(())
    }
}

/// The document that a text of unknown origin stands for.
pub(super) fn normalize(text: &[u8]) -> Option<Value> {
    Some(Value::document(text::compact(&text::parse(text)?).into()))
}

fn value(args: &mut Args<'_>) -> Parsed<Json> {
    text::parse(args.word()?).ok_or(ERR)
}

fn path(args: &mut Args<'_>) -> Parsed<Path> {
    Path::parse(args.word()?).ok_or(ERR)
}

/// The last argument. It may be left out for the root.
fn last_path(mut args: Args<'_>) -> Parsed<Path> {
    if args.is_empty() {
        return Ok(Path { is_legacy: true, steps: Vec::new() });
    }
    require(args.len() == 1, ARITY)?;
    path(&mut args)
}
