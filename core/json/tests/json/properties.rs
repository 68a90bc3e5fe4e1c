//! Random documents and paths, compared with a tree of `serde_json`.

use driftless_json::{Document, Edit, Path, Steps};
use serde_json::{Map, Value, json};

use crate::{canonical, select};

const SEEDS: u64 = 5_000;
const NAMES: [&str; 4] = ["a", "b", "c,]", "\"}\\"];

/// A linear congruential generator.
pub(crate) struct Dice(pub(crate) u64);

impl Dice {
    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % end
    }

    fn name(&mut self) -> &'static str {
        NAMES[self.below(NAMES.len())]
    }

    pub(crate) fn value(&mut self, levels: usize) -> Value {
        match self.below(if levels == 0 { 4 } else { 12 }) {
            0 => Value::Null,
            1 => json!(self.below(2) == 0),
            2 => json!(self.below(2000)),
            3 => json!(self.name()),
            4..8 => (0..self.below(5)).map(|_| self.value(levels - 1)).collect(),
            _ => (0..self.below(5)).map(|_| (self.name(), self.value(levels - 1))).collect(),
        }
    }

    /// A path, and its matches in a tree, as JSON pointers.
    fn path(&mut self, tree: &Value) -> (String, Vec<String>) {
        let mut path = String::from("$");
        let mut matches = vec![String::new()];
        for _ in 0..=self.below(3) {
            if self.below(3) == 0 {
                path += "..";
                matches = matches.iter().flat_map(|at| with_descendants(tree, at)).collect();
            }
            let (name, index) = (self.name(), self.below(3));
            let (selector, keys) = match self.below(4) {
                0 => (json!([name]).to_string(), Some(vec![name.into()])),
                1 => (format!("[{index},0]"), Some(vec![index.to_string(), "0".into()])),
                2 => (format!("[{index}:3]"), Some((index..3).map(|it| it.to_string()).collect())),
                _ => ("[*]".into(), None),
            };
            path += &selector;
            let chosen = |at: &String| match &keys {
                Some(keys) => keys.iter().map(|key| format!("{at}/{key}")).collect(),
                None => children(tree, at),
            };
            let exists = |at: &String| tree.pointer(at).is_some();
            matches = matches.iter().flat_map(chosen).filter(exists).collect();
        }
        (path, matches)
    }
}

fn children(tree: &Value, at: &str) -> Vec<String> {
    match tree.pointer(at).unwrap() {
        Value::Array(all) => (0..all.len()).map(|index| format!("{at}/{index}")).collect(),
        Value::Object(all) => all.keys().map(|name| format!("{at}/{name}")).collect(),
        _ => Vec::new(),
    }
}

fn with_descendants(tree: &Value, at: &str) -> Vec<String> {
    let below = children(tree, at).into_iter().flat_map(|child| with_descendants(tree, &child));
    [at.to_owned()].into_iter().chain(below).collect()
}

/// Changes or removes the matches within a value, the inner ones first.
fn changed(
    value: &Value,
    at: &str,
    matches: &[String],
    change: &dyn Fn(Value) -> Option<Value>,
) -> Option<Value> {
    let inner = |key: &str, child| changed(child, &format!("{at}/{key}"), matches, change);
    let value = match value {
        Value::Array(all) => {
            all.iter().enumerate().filter_map(|(index, it)| inner(&index.to_string(), it)).collect()
        }
        Value::Object(all) => {
            all.iter().filter_map(|(name, it)| Some((name, inner(name, it)?))).collect()
        }
        scalar => scalar.clone(),
    };
    if matches.iter().any(|it| it == at) { change(value) } else { Some(value) }
}

pub(crate) fn merged(target: Value, patch: &Value) -> Value {
    let Value::Object(patch) = patch else { return patch.clone() };
    let mut members = if let Value::Object(members) = target { members } else { Map::new() };
    for (name, change) in patch {
        if change.is_null() {
            members.shift_remove(name);
        } else {
            let old = members.get(name).cloned().unwrap_or_default();
            members.insert(name.clone(), merged(old, change));
        }
    }
    members.into()
}

#[test]
fn white_space_does_not_change_the_text() {
    for seed in 0..SEEDS {
        let tree = Dice(seed).value(4);
        assert_eq!(canonical(&format!("{tree:#}")), tree.to_string(), "seed {seed}");
    }
}

#[test]
fn a_float_keeps_its_bits_and_has_one_text() {
    let mut dice = Dice(1);
    for _ in 0..20 * SEEDS {
        let digits = (dice.below(1 << 30) * dice.below(1 << 30)) >> dice.below(60);
        let digits = format!("{digits:0width$}", width = 2 + dice.below(20));
        let (whole, fraction) = digits.split_at(1 + dice.below(digits.len() - 1));
        let text = format!("{}.{fraction}", whole.parse::<u64>().unwrap());
        let float: f64 = text.parse().unwrap();
        assert_eq!(canonical(&text), canonical(&format!("{float:e}")), "{text}");
        assert_eq!(canonical(&text).parse::<f64>().unwrap().to_bits(), float.to_bits(), "{text}");
    }
}

#[test]
fn paths_read_and_change_the_same_values_as_in_a_tree() {
    let mut matched = 0;
    for seed in 0..SEEDS {
        let mut dice = Dice(seed);
        let tree = dice.value(4);
        let new = dice.value(2);
        let (path, pointers) = dice.path(&tree);
        let text = tree.to_string();
        let case = format!("seed {seed}: {path} in {text}, with {new}");
        let wanted: Vec<_> =
            pointers.iter().map(|at| tree.pointer(at).unwrap().to_string()).collect();
        assert_eq!(select(&path, &text).unwrap().0, wanted, "{case}");
        matched += u64::from(pointers.len() > 1);

        let steps = &mut Steps::new(u64::MAX);
        let root = driftless_json::Value::root(text.as_bytes());
        let matches = Path::parse(path.as_bytes()).unwrap().select(root, steps).unwrap();
        let document = Document::parse(new.to_string().as_bytes()).unwrap();
        let [mut set, mut merge, mut remove]: [Edit<'_>; 3] = Default::default();
        matches.values().try_for_each(|value| set.set(value, &document)).unwrap();
        merge.merge(matches.clone(), &document, steps).unwrap();
        remove.remove(matches);
        let mut check = |edit: Edit<'_>, change: &dyn Fn(Value) -> Option<Value>| {
            let found = String::from_utf8(edit.apply(text.as_bytes(), steps).unwrap()).unwrap();
            assert_eq!(found, changed(&tree, "", &pointers, change).unwrap().to_string(), "{case}");
        };
        check(set, &|_| Some(new.clone()));
        check(merge, &|old| Some(merged(old, &new)));
        check(remove, &|_| None);
    }
    assert!(matched > SEEDS / 10, "only {matched} paths have several matches");
}

/// Many patterns take turns, so a search cannot keep all of them.
#[test]
fn a_pattern_of_letters_finds_what_a_string_contains() {
    for seed in 0..SEEDS / 10 {
        let dice = &mut Dice(seed);
        let mut word = |max| -> String {
            (0..dice.below(max)).map(|_| ['a', 'é', '"'][dice.below(3)]).collect()
        };
        let pairs: Vec<[String; 2]> = (0..30).map(|_| [word(8), word(4)]).collect();
        let fitting = pairs.iter().filter(|[text, pattern]| text.contains(pattern));
        let expected: Vec<String> = fitting.map(|pair| json!(pair).to_string()).collect();
        let (found, _) = select("$[?(@[0] =~ @[1])]", &json!(pairs).to_string()).unwrap();
        assert_eq!(found, expected, "seed {seed}");
    }
}
