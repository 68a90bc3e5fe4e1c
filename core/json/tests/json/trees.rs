//! Random edits of documents in trees with tiny runs, compared with those of their plain texts.

use driftless_json::{
    Bin, Checksum, Cutting, Document, Edit, Kind, Limit, Matches, Path, Place, Rules, Steps, Tree,
    Value,
};
use serde_json::{Value as Json, json};

use crate::properties::{Dice, merged};

const SEEDS: u64 = 300;
const EDITS: usize = 40;

/// Few enough names for paths to hit them.
fn name(dice: &mut Dice) -> String {
    let max = [3, 12, 80][dice.below(3)];
    format!("{}{}", ["k", "k", "k", "\"],"][dice.below(4)], dice.below(max))
}

fn value(dice: &mut Dice, levels: usize) -> Json {
    let width = [3, 6, 12 * levels + 1][dice.below(3)];
    match dice.below(if levels == 0 { 4 } else { 10 }) {
        0 => json!("long,]\\".repeat(dice.below(30))),
        1..4 => dice.value(0),
        4..7 => (0..dice.below(width)).map(|_| value(dice, levels - 1)).collect(),
        _ => (0..dice.below(width)).map(|_| (name(dice), value(dice, levels - 1))).collect(),
    }
}

/// A path that mostly follows what the document has.
fn path(dice: &mut Dice, mut json: &Json) -> String {
    let mut path = String::from("$");
    for _ in 0..dice.below(4) {
        let [first, second] = [(); 2].map(|()| dice.below(30).cast_signed() - 10);
        let segment = match (dice.below(14), json) {
            (0, _) => "[*]".into(),
            (1, _) => format!("..{}", json!([name(dice)])),
            (2, _) => format!("[{first}:{second}]"),
            (3, _) => format!("[{first},{second}]"),
            (4, _) => json!([name(dice), name(dice)]).to_string(),
            (5, _) => ["[?(@>900)]", "[?(@.k1)]", "[?(@==$.k1)]"][dice.below(3)].into(),
            (7.., Json::Array(all)) if !all.is_empty() => {
                let index = dice.below(all.len());
                json = &all[index];
                format!("[{}]", index.cast_signed() - (dice.below(2) * all.len()).cast_signed())
            }
            (8.., Json::Object(all)) if !all.is_empty() => {
                let (name, member) = all.iter().nth(dice.below(all.len())).unwrap();
                json = member;
                json!([name]).to_string()
            }
            _ => json!([name(dice)]).to_string(),
        };
        path += &segment;
    }
    path
}

fn document(json: &Json) -> Document {
    Document::parse(json.to_string().as_bytes()).unwrap()
}

/// One write, as a command makes it.
struct Write {
    path: Path,
    kind: usize,
    places: [usize; 2],
    new: Document,
    elements: Document,
    suffix: Document,
}

impl Write {
    const MERGE: usize = 0;

    /// The edit, and the texts of the matches.
    fn draft(&self, root: Value<'_>, steps: &mut Steps) -> Result<(Edit<'_>, Vec<Vec<u8>>), Limit> {
        let matches = self.path.select(root, steps)?;
        let texts = matches.values().map(|value| value.text().into_owned()).collect();
        let mut edit = Edit::default();
        match (self.kind, self.path.place()) {
            (_, Place::Member { parent, name }) if matches.is_empty() => {
                let parent = parent.select(root, steps)?.first();
                if let Some(object) = parent.filter(|it| it.kind() == Kind::Object) {
                    edit.add(object, name, &self.new)?;
                }
            }
            (Self::MERGE, _) => edit.merge(matches, &self.new, steps)?,
            (1 | 2, _) if self.path.is_root() => {}
            (1, _) => _ = edit.remove(matches),
            (2, _) => matches.values().try_for_each(|old| edit.set(old, &self.new))?,
            _ => matches.values().try_for_each(|old| self.update(old, &mut edit, steps))?,
        }
        Ok((edit, texts))
    }

    fn update<'a>(
        &'a self,
        old: Value<'_>,
        edit: &mut Edit<'a>,
        steps: &mut Steps,
    ) -> Result<(), Limit> {
        let len = old.count(steps)?;
        let [first, second] = self.places.map(|place| place % (len + 1));
        let child = old.child(first, steps)?;
        match (self.kind, old.kind()) {
            (3, Kind::Array) => edit.insert(old, None, &self.elements)?,
            (4, Kind::Array) => edit.insert(old, child, &self.elements)?,
            (5, Kind::Array) => edit.keep(old, first.min(second)..first.max(second), steps)?,
            (6, Kind::Array | Kind::Object) => _ = edit.remove(Matches::within(old, child)),
            (5.., Kind::String) => edit.append(old, &self.suffix),
            (_, Kind::Number) => edit.replace(old, b"123456"),
            _ => {}
        }
        Ok(())
    }
}

#[test]
fn a_tree_has_the_matches_the_results_and_the_steps_of_its_text() {
    let mut changes = 0;
    let mut large_merges = 0;
    for seed in 0..SEEDS {
        let dice = &mut Dice(seed);
        let cutting = Cutting { run_bytes: [1, 6, 20, 60, 512][dice.below(5)], seed };
        let start: Json = (0..dice.below(40)).map(|_| (name(dice), value(dice, 2))).collect();
        let mut text = document(&start).into_text();
        let mut tree = Tree::new(&text, cutting);
        let mut versions = Vec::new();
        for _ in 0..EDITS {
            let old: Json = serde_json::from_slice(&text).unwrap();
            let path = path(dice, &old);
            let kind = dice.below(8);
            let new = if kind == Write::MERGE { patch(dice, &old) } else { value(dice, 2) };
            let write = Write {
                path: Path::parse(path.as_bytes()).unwrap(),
                kind,
                places: [(); 2].map(|()| dice.below(1000)),
                new: document(&new),
                elements: document(&(0..=dice.below(3)).map(|_| value(dice, 1)).collect()),
                suffix: document(&json!("more\"".repeat(dice.below(9)))),
            };
            let rules = [Rules::Earlier, Rules::Current, Rules::Current][dice.below(3)];
            let case = format!("seed {seed}: write {kind} at {path}");
            let [plain, cut] = &mut [(); 2].map(|()| Steps::new(u64::MAX).by(rules));
            let (mut of_text, wanted) = write.draft(Value::root(&text), plain).unwrap();
            let (of_tree, found) = write.draft(tree.root(), cut).unwrap();
            assert_eq!(found, wanted, "{case}");
            changes += usize::from(of_text.count() > 0);
            let is_large = text.len() > 4096 && rules == Rules::Current;
            let edited = of_tree.apply_to_tree(&tree, cut).unwrap();
            let result = of_text.apply(&text, plain).unwrap();
            assert_eq!(cut.taken(), plain.taken(), "{case}");
            assert!(edited.root().text() == result, "{case}");
            assert_eq!(edited.checksum(), Checksum::of(&result), "{case}");
            if kind == Write::MERGE && path == "$" {
                assert!(result == merged(old, &new).to_string().as_bytes(), "{case}");
                large_merges += usize::from(is_large);
            }
            check_names(edited.root());
            check_unchanged(dice, [tree.root(), edited.root()]);
            versions.push((tree, text));
            tree = edited;
            text = result;
            if dice.below(8) == 0 {
                versions.clear();
                tree.relocate(0..text.len());
            }
            if text.len() > 50_000 {
                break;
            }
        }
        let mut bin = Bin::default();
        for (tree, text) in versions {
            assert!(tree.root().text() == text, "seed {seed}: a copy sees no later write");
            bin.add(tree);
            bin.free(5);
        }
    }
    assert!(changes > SEEDS as usize * EDITS / 5, "only {changes} writes have changed something");
    assert!(large_merges > 50, "only {large_merges} merges had a large target");
}

/// A patch that mostly names members which exist.
fn patch(dice: &mut Dice, target: &Json) -> Json {
    let Some(members) = target.as_object().filter(|it| !it.is_empty()) else {
        return value(dice, 1);
    };
    let change = |dice: &mut Dice| {
        let (known, old) = members.iter().nth(dice.below(members.len())).unwrap();
        match dice.below(4) {
            0 => (name(dice), value(dice, 1)),
            1 => (known.clone(), Json::Null),
            _ => (known.clone(), patch(dice, old)),
        }
    };
    (0..dice.below(4)).map(|_| change(dice)).collect()
}

/// Each member of the root and of its children is found by its name.
fn check_names(root: Value<'_>) {
    let steps = &mut Steps::new(u64::MAX);
    for parents in ["$", "$.*"] {
        let parents = Path::parse(parents.as_bytes()).unwrap().select(root, steps).unwrap();
        for parent in parents.values().filter(|it| it.kind() == Kind::Object) {
            let mut members = parent.children();
            while let Some(member) = members.next(steps).unwrap() {
                let path = format!("${}", json!([str::from_utf8(&member.name()).unwrap()]));
                let found = Path::parse(path.as_bytes()).unwrap().select(parent, steps).unwrap();
                assert!(found.first().unwrap().is_unchanged_from(member), "{path}");
            }
        }
    }
}

/// A path that counts as unchanged has the same matches.
fn check_unchanged(dice: &mut Dice, roots: [Value<'_>; 2]) {
    let text = path(dice, &serde_json::from_slice(&roots[0].text()).unwrap());
    let path = Path::parse(text.as_bytes()).unwrap();
    let steps = &mut Steps::new(u64::MAX);
    if path.is_unchanged(roots, steps).unwrap() {
        let [old, new] = roots.map(|root| path.select(root, steps).unwrap());
        assert!(old.values().map(Value::text).eq(new.values().map(Value::text)), "{text}");
    }
}

#[test]
fn a_merge_may_replace_all_members_of_a_large_object() {
    let text = json!({"a": "x".repeat(3000), "b": "y".repeat(3000)}).to_string();
    let tree = Tree::new(text.as_bytes(), Cutting { run_bytes: 64, seed: 1 });
    for (patch, wanted) in [
        (json!({"a": null, "c": 1, "b": null, "d": 2}), r#"{"c":1,"d":2}"#),
        (json!({"a": null, "b": null}), "{}"),
        (json!({}), &text),
    ] {
        let patch = document(&patch);
        let steps = &mut Steps::new(u64::MAX);
        let mut edit = Edit::default();
        edit.merge(Matches::within(tree.root(), [tree.root()]), &patch, steps).unwrap();
        assert!(edit.count() > 0, "each merge is a write");
        assert!(edit.apply_to_tree(&tree, steps).unwrap().root().text() == wanted.as_bytes());
    }
}

#[test]
fn a_text_that_is_no_json_stays_as_it_is() {
    let path = Path::parse(b"$..*").unwrap();
    for seed in 0..10 * SEEDS {
        let dice = &mut Dice(seed);
        let mut text = value(dice, 2).to_string().into_bytes();
        for _ in 0..=dice.below(2) {
            let at = dice.below(text.len());
            text[at] = b"[]{},:\"\\x"[dice.below(9)];
        }
        let tree = Tree::new(&text, Cutting { run_bytes: 2, seed });
        assert!(tree.root().text() == text, "seed {seed}");
        let steps = &mut Steps::new(u64::MAX);
        let [plain, cut] = [Value::root(&text), tree.root()].map(|it| path.select(it, steps));
        let [plain, cut] = [plain.unwrap(), cut.unwrap()];
        assert!(plain.values().map(Value::text).eq(cut.values().map(Value::text)), "seed {seed}");
    }
}

#[test]
fn memory_follows_the_text_however_a_list_has_grown_or_shrunk() {
    let element = document(&json!([12345]));
    let steps = &mut Steps::new(u64::MAX);
    steps.allow(1 << 30);
    for place in [0, 1, 2] {
        let mut tree = Tree::new(b"[]", Cutting { run_bytes: 512, seed: 1 });
        for len in 0..5_000 {
            let mut edit = Edit::default();
            let before = tree.root().child(len * place / 2, steps).unwrap();
            edit.insert(tree.root(), before, &element).unwrap();
            tree = edit.apply_to_tree(&tree, steps).unwrap();
        }
        assert!(tree.memory() < tree.root().size() * 7 / 4, "{}", tree.memory());
        for _ in 0..3 {
            let mut edit = Edit::default();
            edit.remove(Path::parse(b"$[::2]").unwrap().select(tree.root(), steps).unwrap());
            tree = edit.apply_to_tree(&tree, steps).unwrap();
        }
        assert!(tree.memory() < tree.root().size() * 2, "{}", tree.memory());
    }
}

/// A document of 63 MB can have about this many runs at each level.
#[test]
fn the_deepest_tree_needs_a_small_part_of_a_stack() {
    let levels = 127;
    let text = format!("[{}", "0,".repeat(1_000)).repeat(levels) + "0" + &"]".repeat(levels);
    let path = Path::parse(format!("${}", "[-1]".repeat(levels)).as_bytes()).unwrap();
    let write = || {
        let steps = &mut Steps::new(u64::MAX);
        let tree = Tree::new(text.as_bytes(), Cutting { run_bytes: 1, seed: 1 });
        let mut edit = Edit::default();
        edit.replace(path.select(tree.root(), steps).unwrap().first().unwrap(), b"1");
        edit.apply_to_tree(&tree, steps).unwrap().root().text().into_owned()
    };
    let result = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(768 << 10);
        thread.spawn_scoped(scope, write).unwrap().join().unwrap()
    });
    assert!(result == text.replace("0]", "1]").as_bytes());
}
