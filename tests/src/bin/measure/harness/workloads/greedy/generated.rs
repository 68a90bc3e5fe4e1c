//! Makes up greedy loads: a row of the command table, in a wrapping, with large words or many
//! repeats. The grammar of the simulator gives the arguments.
//!
//! The key `{a}h0` is a large hash, and so on for each type. Reads name these keys, and writes name
//! copies of them.

use clap::ValueEnum;
use driftless_core::command::may_join;
use driftless_core::command::spec::flag;
use driftless_core::rng::Rng;
use driftless_sim::generate::grammar::{GRAMMAR, Row, Sender};
use driftless_sim::generate::{Command, Generator};
use redis::{Cmd, cmd};

use super::load::{Listener, Load, UNIQUE, filler};
use super::pick;

/// The rows are dealt out to this many waves of each wrapping.
pub(crate) const HANDS: usize = 10;
/// The hash tags of the large keys. Only [`Wrapping::Across`] needs the second one.
const TAGS: [&str; 2] = ["{a}", "{b}"];
/// The bytes of a large key.
const LARGE: usize = 512 << 10;
/// Sizes of words are chosen so that a request stays below this, which nodes accept.
const REQUEST_KB: usize = 12 << 10;
/// How often a client repeats its request, unless the wave ends first.
const TIMES: usize = 5_000;
/// Runs the command in its arguments as often as the first one says, and returns all replies.
const SCRIPT: &str = "local all = {} for at = 1, tonumber(ARGV[1]) do \
                      all[at] = redis.pcall(unpack(ARGV, 2)) end return all";

/// A way for a command to arrive.
#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wrapping {
    /// By itself, at the leader of its keys
    Alone,
    /// By itself, at another node
    Forwarded,
    /// In a transaction
    Multi,
    /// In a script
    Script,
    /// By HTTP, by gRPC or in cluster mode
    Protocol,
    /// With keys of two partitions
    Across,
}

impl Wrapping {
    /// The rows that it can carry. FLUSHALL would delete the keys of modest clients.
    pub(crate) fn rows(self) -> impl Iterator<Item = &'static Row> {
        GRAMMAR.rows.values().filter(move |Row { spec, sender, .. }| {
            let is_carried = match self {
                Self::Alone | Self::Forwarded | Self::Protocol => true,
                Self::Multi => !spec.has(flag::NO_MULTI),
                Self::Script => !spec.has(flag::NOSCRIPT),
                Self::Across => may_join(spec),
            };
            let has_arguments = matches!(sender, Sender::Any | Sender::Fails | Sender::Last);
            is_carried && has_arguments && spec.name != "flushall"
        })
    }

    /// The keyspace of its large keys. Keyspace 0 has either kind, and 2 always uses consensus.
    pub(super) fn keyspace(self, rng: &mut Rng) -> u8 {
        match self {
            Self::Protocol => 0,
            Self::Script | Self::Across => 2,
            Self::Alone | Self::Forwarded | Self::Multi => pick(&[0, 2], rng),
        }
    }

    /// The commands that make its large keys: few long elements, or so many that reads run long.
    pub(super) fn stock(self, rng: &mut Rng) -> Vec<Cmd> {
        let count = pick(&[32, 32, 21_000], rng);
        let name = |at: usize| format!("{at:x<0$}", if at < 4 { 0 } else { LARGE / count });
        let names = (0..count).map(name).collect::<Vec<_>>();
        let long = "x".repeat(LARGE / 32);
        let values: Vec<_> = (0..count).map(|at| (at, &long[..LARGE / count])).collect();
        let scores: Vec<_> = names.iter().enumerate().collect();
        let ties: Vec<_> = names.iter().map(|name| (0, name)).collect();
        let places: Vec<_> = scores.iter().map(|(at, name)| (13, 36 + at % 3, name)).collect();
        let mut all = Vec::new();
        for tag in &TAGS[..=usize::from(self == Self::Across)] {
            let on = |name: &str, letter: char| cmd(name).arg(format!("{tag}{letter}0")).clone();
            all.extend([
                on("SET", 's').arg(long.repeat(32)).clone(),
                on("PFADD", 'p').arg((0..3_000).collect::<Vec<_>>()).clone(),
                on("HSET", 'h').arg(&values).clone(),
                on("RPUSH", 'l').arg(&names).clone(),
                on("SADD", 'm').arg(&names).clone(),
                on("ZADD", 'z').arg(&scores).clone(),
                on("ZADD", 'n').arg(&ties).clone(),
                on("GEOADD", 'g').arg(&places).clone(),
                on("XADD", 'x').arg("1-0").arg(&values).clone(),
                cmd("XGROUP").arg(&["CREATE", &format!("{tag}x0"), "g", "0"]).clone(),
            ]);
        }
        all
    }

    /// The load of one client. `payload` is the DUMP of a large key.
    pub(super) fn load(
        self,
        row: &'static Row,
        (keyspace, payload): (u8, &[u8]),
        rng: &mut Rng,
    ) -> Load {
        let copies = match self {
            Self::Multi | Self::Script | Self::Across => pick(&[1, 2, 2, 40], rng),
            Self::Alone | Self::Forwarded | Self::Protocol => 1,
        };
        let command = inflated(row, copies, payload, rng);
        let keys = Keys {
            writes: row.spec.has(flag::WRITE),
            crosses: self == Self::Across,
            fresh: pick(&[None, None, None, Some(0), Some(1)], rng),
        };
        let mut refill = Vec::new();
        let listener = self.listener(rng);
        let mut named = |turn| keys.rename(&command, turn, &mut refill);
        let mut request = match self {
            Self::Alone | Self::Forwarded | Self::Protocol => vec![named(0)],
            Self::Across if copies == 1 => vec![named(0)],
            Self::Multi | Self::Across => {
                [vec![words("MULTI")], (0..copies).map(named).collect(), vec![words("EXEC")]]
                    .concat()
            }
            Self::Script => {
                let head = ["EVAL", SCRIPT, "1", "{a}s0", &copies.to_string()].map(Vec::from);
                vec![[head.to_vec(), named(0)].concat()]
            }
        };
        // A write may use its key up.
        if rng.chance(1, 2) {
            request.splice(..0, refill.clone());
        }
        // FLUSHDB would leave nothing large for the other clients.
        let keyspace = if row.spec.name == "flushdb" { 6 } else { keyspace };
        let select = (keyspace > 0).then(|| words(&format!("SELECT {keyspace}")));
        let opening = select.into_iter().chain(refill).collect();
        // A client of gRPC makes all its calls at once.
        let times = if listener == Listener::Grpc { 3 } else { TIMES };
        Load { listener, opening, request, times, reads: rng.chance(2, 3) }
    }

    fn listener(self, rng: &mut Rng) -> Listener {
        match self {
            Self::Protocol => {
                pick(&[Listener::HttpCommand, Listener::Grpc, Listener::ClusterMode], rng)
            }
            _ => Listener::Redis,
        }
    }
}

/// A command of a row, with the words that make it costly. A request has `copies` of it.
fn inflated(row: &'static Row, copies: usize, payload: &[u8], rng: &mut Rng) -> Command {
    let repeats = pick(&[1, 2, 20, 300], rng);
    let size = filler(pick(&[1, 64, 512, 4_096], rng).min(REQUEST_KB / 2 / repeats / copies));
    let mut generator = Generator::new(rng, |_| true).with_repeats(repeats as u64);
    let member = format!("{UNIQUE}{size}");
    let kinds: [&[&str]; 3] = [&["0", "1", "4"], &[UNIQUE], &[&member]];
    let members = pick(&kinds, rng);
    for (name, choices) in [
        ("value", &[size.as_str()][..]),
        ("member", members),
        ("count", &["20000"]),
        ("signed", &[pick(&["20000", "-300", "-20000"], rng)]),
        ("index", &["0", "-1"]),
        ("small", &["2000000"]),
        ("bit", &["16000000"]),
        ("pattern", &["*"]),
        ("low", &["-inf"]),
        ("high", &["+inf"]),
        ("first", &["-"]),
        ("last", &["+"]),
        ("start", &["-"]),
        ("end", &["+"]),
        ("heard_id", &["1-0"]),
    ] {
        generator = generator.with_words(name, choices.iter().map(|it| (*it).into()).collect());
    }
    // Deadlines lie far ahead.
    generator.with_words("payload", vec![payload.into()]).of_row(row, rng, 4_000_000_000_000)
}

/// How a load names its keys.
struct Keys {
    writes: bool,
    crosses: bool,
    /// The place among its keys at which a write always names a new one.
    fresh: Option<usize>,
}

impl Keys {
    /// Replaces the keys of the grammar. `refill` gets the commands that make them large.
    fn rename(&self, command: &Command, turn: usize, refill: &mut Vec<Command>) -> Command {
        let mut places = 0..;
        let rename = |word: &Vec<u8>| {
            let [b'{', _, b'}', letter, b'0'..=b'9'] = word[..] else { return word.clone() };
            let place = places.next().expect("it has no end");
            let letter = char::from(letter);
            let stem = format!("{}{letter}", TAGS[usize::from(self.crosses) * (turn + place) % 2]);
            if !self.writes {
                return format!("{stem}0").into();
            } else if self.fresh == Some(place) {
                return format!("{stem}{UNIQUE}").into();
            }
            let key = format!("{stem}{}", 1 + place % 2);
            let copy = words(&format!("COPY {stem}0 {key} REPLACE"));
            if !refill.contains(&copy) {
                refill.push(copy);
            }
            key.into()
        };
        command.iter().map(rename).collect()
    }
}

pub(super) fn words(text: &str) -> Command {
    text.split(' ').map(Vec::from).collect()
}

#[cfg(test)]
mod tests {
    use driftless_core::rng::Seed;
    use driftless_sim::generate::spec_of;

    use super::*;

    #[test]
    fn each_load_sends_its_row_with_a_right_number_of_arguments() {
        let rng = &mut Rng::new(Seed::from_number(1), 0);
        for wrapping in Wrapping::value_variants() {
            assert!(wrapping.rows().count() > 150, "{wrapping:?}");
            for row in wrapping.rows() {
                let request = wrapping.load(row, (0, b"payload"), rng).request;
                let skipped = if *wrapping == Wrapping::Script { 5 } else { 0 };
                let mut sent = request.iter().filter_map(|it| spec_of(it.get(skipped..)?));
                assert!(sent.any(|spec| spec.name == row.spec.name), "{}", row.spec.name);
            }
        }
    }
}
