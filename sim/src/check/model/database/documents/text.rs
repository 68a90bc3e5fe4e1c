//! Turns the text of a document into a tree, and back.

use serde_json::{Deserializer, Map, Value as Json};

/// How many arrays and objects may lie within each other.
pub(super) const LEVELS: usize = 128;

/// `None` if the text is no JSON, or has too many levels.
pub(super) fn parse(text: &[u8]) -> Option<Json> {
    let mut reader = Reader(str::from_utf8(text).ok()?);
    reader.tree(LEVELS).filter(|_| reader.0.trim_ascii().is_empty())
}

/// The levels of a tree. A scalar has none.
pub(super) fn levels(tree: &Json) -> usize {
    match tree {
        Json::Array(elements) => 1 + elements.iter().map(levels).max().unwrap_or(0),
        Json::Object(members) => 1 + members.values().map(levels).max().unwrap_or(0),
        _ => 0,
    }
}

/// The rest of a text or of a path.
pub(super) struct Reader<'a>(pub(super) &'a str);

impl Reader<'_> {
    pub(super) fn take(&mut self, start: &str) -> bool {
        self.0.trim_ascii_start().strip_prefix(start).map(|rest| self.0 = rest).is_some()
    }

    /// One item or more.
    pub(super) fn list<T>(
        &mut self,
        between: &str,
        item: impl Fn(&mut Self) -> Option<T>,
    ) -> Option<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.take(between) {
            items.push(item(self)?);
        }
        Some(items)
    }

    /// `serde_json` cannot read all of it, because it stops at 127 levels.
    fn tree(&mut self, levels: usize) -> Option<Json> {
        if self.take("[") {
            let levels = levels.checked_sub(1)?;
            self.items("]", |it| it.tree(levels)).map(Json::Array)
        } else if self.take("{") {
            let levels = levels.checked_sub(1)?;
            let members = self.items("}", |it| {
                let name = it.scalar(it.0.len())?.as_str().filter(|_| it.take(":"))?.to_owned();
                Some((name, it.tree(levels)?))
            });
            Some(Map::from_iter(members?).into())
        } else {
            self.scalar(self.0.len())
        }
    }

    fn items<T>(&mut self, end: &str, item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        if self.take(end) {
            return Some(Vec::new());
        }
        self.list(",", item).filter(|_| self.take(end))
    }

    /// A value within the next `max` bytes.
    pub(super) fn scalar(&mut self, max: usize) -> Option<Json> {
        let mut values = Deserializer::from_str(&self.0[..max]).into_iter::<Json>();
        let value = values.next()?.ok()?;
        let (text, rest) = self.0.split_at(values.byte_offset());
        self.0 = rest;
        // `serde_json` may get the last bit of a float wrong.
        if value.is_f64() { text.trim().parse::<f64>().ok().map(Json::from) } else { Some(value) }
    }
}

/// The options of JSON.GET. Without any, a text has no white space.
#[derive(Default)]
pub(super) struct Layout {
    pub(super) indent: String,
    pub(super) newline: String,
    pub(super) space: String,
}

pub(super) fn compact(tree: &Json) -> String {
    Layout::default().print(tree, 0)
}

impl Layout {
    pub(super) fn print(&self, tree: &Json, depth: usize) -> String {
        let member = |(name, it): (&String, _)| {
            format!("{}:{}{}", Json::from(&**name), self.space, self.print(it, depth + 1))
        };
        let (open, parts, close): (_, Vec<_>, _) = match tree {
            Json::Array(all) => {
                ('[', all.iter().map(|it| self.print(it, depth + 1)).collect(), ']')
            }
            Json::Object(all) => ('{', all.iter().map(member).collect(), '}'),
            Json::Number(number) if number.is_f64() => return float(number.as_f64()),
            _ => return tree.to_string(),
        };
        if parts.is_empty() {
            return format!("{open}{close}");
        }
        let [outer, inner] =
            [depth, depth + 1].map(|it| self.newline.clone() + &self.indent.repeat(it));
        format!("{open}{inner}{}{outer}{close}", parts.join(&format!(",{inner}")))
    }
}

/// The fewest digits that tell a float from all others, with a point or an exponent.
fn float(number: Option<f64>) -> String {
    let number = number.expect("it is a float");
    let has_exponent = number != 0.0 && !(1e-5..1e16).contains(&number.abs());
    if !has_exponent && number.fract() == 0.0 {
        return format!("{number}.0");
    }
    let shortest = if has_exponent { format!("{number:e}") } else { number.to_string() };
    // Of two texts that are equally near, Redis prints the even one. So does Rust, but only with a
    // given precision.
    let fraction = shortest.chars().skip_while(|it| *it != '.').skip(1);
    let places = fraction.take_while(char::is_ascii_digit).count();
    let even =
        if has_exponent { format!("{number:.places$e}") } else { format!("{number:.places$}") };
    if even.parse() == Ok(number) { even } else { shortest }
}
