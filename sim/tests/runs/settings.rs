//! Seeds vary each setting of the core. The fields come from `Debug`, so a new one is covered too.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::ring::Ack;
use driftless_sim::draw::draw;
use driftless_sim::world::World;

/// The fields that no seed varies, each with the reason.
const FIXED: [(&str, &str); 5] = [
    ("EngineConfig.cluster", "it is a name"),
    ("EngineConfig.salvages", "it follows a file that only a real node keeps"),
    ("EngineConfig.secret", "it only seeds hashes"),
    ("EngineConfig.server", "it describes the real process, and its password"),
    ("EngineConfig.synced_end", "each start reads it from the disk"),
];
/// Some seed must set each limit to this or less: a run writes about as many bytes.
const SMALL: u64 = 128 << 10;

/// The values that each field has had, by its path.
#[derive(Default)]
struct Values(BTreeMap<String, BTreeSet<String>>);

impl Values {
    fn add(&mut self, text: &str) {
        let mut path = Vec::new();
        let mut fields = BTreeMap::<String, String>::new();
        for line in text.lines() {
            let rest = line.trim_start();
            let depth = line.len() - line.trim_start().len();
            let name = rest.split_once(if depth == 0 { " " } else { ": " });
            if let Some((name, _)) = name {
                path.retain(|(outer, _)| *outer < depth);
                path.push((depth, name));
            }
            if !rest.contains(['{', '}']) {
                let names: Vec<_> = path.iter().map(|(_, name)| *name).collect();
                *fields.entry(names.join(".")).or_default() += name.map_or(rest, |it| it.1);
            }
        }
        for (path, value) in fields {
            self.0.entry(path).or_default().insert(value);
        }
    }

    fn never_drawn(&self) -> Vec<&str> {
        let is_fixed = |path: &str| {
            FIXED.iter().any(|(own, _)| path == *own || path.starts_with(&format!("{own}.")))
        };
        let constant = self.0.iter().filter(|(path, values)| values.len() == 1 && !is_fixed(path));
        constant.map(|(path, _)| path.as_str()).collect()
    }
}

#[test]
fn seeds_draw_each_setting_and_scale_each_limit_down() {
    let seeds = (0..1_000).map(draw);
    let mut values = Values::default();
    seeds.clone().for_each(|options| values.add(&World::new(options).core_settings()));
    // The operator changes the settings of the ring during a run.
    let operated = seeds.filter(|options| {
        let has_operator = options.elastic.has_operator();
        has_operator && options.workload.ack == Ack::All
    });
    for options in operated {
        if values.never_drawn().is_empty() {
            break;
        }
        let mut world = World::new(options);
        world.play();
        values.add(&world.core_settings());
    }
    assert_eq!(values.never_drawn(), [""; 0], "draw these settings in src/draw/");
    let limits: Vec<_> = values.0.iter().filter(|(path, _)| path.contains(".limits.")).collect();
    assert!(limits.len() > 30, "the limits are among the fields");
    for (path, values) in limits {
        let min = values.iter().filter_map(|it| it.trim_end_matches(',').parse().ok()).min();
        assert!(min <= Some(SMALL), "no seed sets {path} below {min:?}");
    }
}

#[test]
fn a_field_with_one_value_is_found() {
    let mut values = Values::default();
    for drawn in [1, 2] {
        values.add(&format!("A {{\n  b: B {{\n    drawn: {drawn},\n    new: 1,\n  }},\n}}"));
    }
    assert_eq!(values.never_drawn(), ["A.b.new"]);
}
