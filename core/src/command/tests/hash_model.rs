//! Random commands on hashes, against plain maps.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::command::tests::model::{bulk, play};
use crate::rng::Rng;

/// The effect of commands, in the simplest code.
#[derive(Default)]
struct Model {
    hashes: BTreeMap<String, Hash>,
    now: u64,
}

#[derive(Clone, Default)]
struct Hash {
    /// The value and the deadline of each field.
    fields: BTreeMap<String, (String, Option<u64>)>,
    ends: Option<u64>,
}

impl Model {
    fn tick(&mut self, now: u64) {
        self.now = now;
        let lives = |ends: Option<u64>| ends.is_none_or(|at| at > now);
        self.hashes.retain(|_, hash| {
            hash.fields.retain(|_, (_, ends)| lives(*ends));
            lives(hash.ends) && !hash.fields.is_empty()
        });
    }

    fn run(&mut self, words: &[&str]) -> String {
        let key = words[1].to_string();
        let old = self.hashes.get(&key).cloned();
        let reply = match words[0] {
            "COPY" => {
                let copies = old.is_some();
                old.map(|hash| self.hashes.insert(words[2].to_string(), hash));
                format!(":{}", i32::from(copies))
            }
            "DEL" => format!(":{}", i32::from(self.hashes.remove(&key).is_some())),
            "EXISTS" => format!(":{}", i32::from(old.is_some())),
            "DBSIZE" => format!(":{}", self.hashes.len()),
            _ => self.hashes.entry(key).or_default().run(words, self.now),
        };
        self.hashes.retain(|_, hash| !hash.fields.is_empty());
        reply
    }
}

impl Hash {
    fn run(&mut self, words: &[&str], now: u64) -> String {
        let number = |at: usize| words[at].parse::<i64>().expect("the test writes numbers");
        let name = words.last().expect("there are arguments").to_string();
        match words[0] {
            "HSET" => {
                let value = (words[3].to_string(), None);
                format!(":{}", i32::from(self.fields.insert(words[2].to_string(), value).is_none()))
            }
            "HINCRBY" => {
                let field = self.fields.entry(words[2].to_string()).or_default();
                let sum = number(3) + field.0.parse::<i64>().unwrap_or(0);
                field.0 = sum.to_string();
                format!(":{sum}")
            }
            "HDEL" => format!(":{}", i32::from(self.fields.remove(&name).is_some())),
            "HGET" => bulk(self.fields.get(&name).map(|(value, _)| value.as_str())),
            "HLEN" => format!(":{}", self.fields.len()),
            "HPEXPIRE" => match self.fields.get_mut(&name) {
                None => "*1 :-2".to_string(),
                Some(_) if number(2) == 0 => {
                    self.fields.remove(&name);
                    "*1 :2".to_string()
                }
                Some((_, ends)) => {
                    *ends = Some(now + number(2).cast_unsigned());
                    "*1 :1".to_string()
                }
            },
            "HPTTL" => match self.fields.get(&name) {
                None => "*1 :-2".to_string(),
                Some((_, None)) => "*1 :-1".to_string(),
                Some((_, Some(at))) => format!("*1 :{}", at - now),
            },
            "HPERSIST" => match self.fields.get_mut(&name).map(|(_, ends)| ends.take()) {
                None => "*1 :-2".to_string(),
                Some(None) => "*1 :-1".to_string(),
                Some(Some(_)) => "*1 :1".to_string(),
            },
            "PEXPIRE" => {
                self.ends = Some(now + number(2).cast_unsigned());
                format!(":{}", i32::from(!self.fields.is_empty()))
            }
            name => panic!("the model does not know {name}"),
        }
    }
}

fn command(rng: &mut Rng) -> Vec<String> {
    let key = format!("k{}", rng.up_to(3));
    let other = format!("k{}", rng.up_to(3));
    let field = format!("field{}", rng.up_to(99));
    let number = rng.up_to(1 << 40).to_string();
    let span = rng.up_to(400).to_string();
    let line = match rng.up_to(60) {
        0..=24 => format!("HSET {key} {field} {number}"),
        25..=29 => format!("HINCRBY {key} {field} {number}"),
        30..=32 => format!("HDEL {key} {field}"),
        33..=36 => format!("HGET {key} {field}"),
        37..=39 => format!("HLEN {key}"),
        40..=50 => format!("HPEXPIRE {key} {span} FIELDS 1 {field}"),
        51..=53 => format!("HPTTL {key} FIELDS 1 {field}"),
        54..=55 => format!("HPERSIST {key} FIELDS 1 {field}"),
        56 => format!("EXISTS {key}"),
        57 => "DBSIZE ".to_string(),
        58 if rng.chance(1, 3) => format!("PEXPIRE {key} 1{span}"),
        59 if rng.chance(1, 5) && key != other => format!("COPY {key} {other} REPLACE"),
        60 if rng.chance(1, 5) => format!("DEL {key}"),
        _ => format!("HLEN {other}"),
    };
    line.split(' ').map(ToString::to_string).collect()
}

#[test]
fn random_commands_on_hashes_do_what_the_model_does() {
    for seed in 1..=3 {
        let mut model = Model::default();
        play(seed, |rng, now| {
            model.tick(now);
            let words = command(rng);
            let expected = model.run(&words.iter().map(String::as_str).collect::<Vec<_>>());
            (words, expected)
        });
    }
}
