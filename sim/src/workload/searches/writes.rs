//! Makes up the writes of keys that indexes cover. Some of their values fit no field.

use driftless_core::rng::Rng;

use super::{pick, vector, words};
use crate::check::model::database::indexes::SEARCHED;
use crate::check::model::search::vectors::{ELEMENTS, Shape};
use crate::generate::body::{BODIES, Ending};
use crate::generate::{Command, ballast, script};
use crate::machines::rngs::Indices as _;
use crate::options::Options;
use crate::workload::modelled::MAX_STEPS;

const HASH_TAGS: [&str; 4] = ["x", "y", "z", "w"];
const TEXTS: [&str; 6] = [
    "red",
    "Red rose",
    "rose, the red",
    "blue reed",
    "red blue rose",
    "rose rose roads, red roses",
];
const POINTS: [&str; 6] = ["0,0", "0,1", "1,1", "2,1", "2,3", "3,2"];
const NUMBERS: [&str; 8] = ["0", "1", "1", "2", "2", "3", "-1", "2.5"];

/// They shorten and grow the fields of a document, and take it across the size at which the core
/// indexes its text. `PAD` stands for an object of about that size.
const EDITS: &str = r#"MERGE $ PAD;MERGE $ PAD;MERGE $ PAD;MERGE $ PAD;DEL $.pad;ARRTRIM $.pad 2 -2;
    ARRPOP $.pad 0;DEL $.pad[?(@.n==1)];NUMINCRBY $..n 1;NUMMULTBY $.n 2;STRAPPEND $.w ",red";
    ARRAPPEND $.t "y";ARRINSERT $.g 0 "3,2";ARRPOP $.*;ARRTRIM $.t 1 1;DEL $.t[0];SET $.v[1] 3;
    SET $.t ["z","y"];MERGE $ {"t":null,"w":"reed"};CLEAR $['t','n']"#;

/// What the writes of a run may do.
#[derive(Clone, Copy, Debug)]
pub(super) struct Writer {
    /// Whether a script may loop until its limit, which undoes its writes.
    may_loop: bool,
    /// Whether no other client counts on the keys of keyspace 0.
    pub(super) may_flush: bool,
    pub(super) shape: Shape,
}

/// The keys of one command or transaction.
#[derive(Clone, Copy)]
struct Keys {
    /// Without one, each key draws its own.
    hash_tag: Option<&'static str>,
}

impl Writer {
    pub(super) fn new(options: &Options) -> Self {
        let may_loop = options.limits.script_steps <= MAX_STEPS;
        // An index keeps only a sketch of a vector with more than 32 elements.
        let dimensions = if (options.seed / 6).is_multiple_of(2) { 2 } else { 40 };
        let shape = Shape { element: ELEMENTS[(options.seed % 6) as usize], dimensions };
        Self { may_loop, may_flush: options.workload.mixed_commands, shape }
    }

    /// A write, a script or a transaction.
    pub(super) fn draw(self, rng: &mut Rng) -> Vec<Command> {
        let is_apart = rng.chance(1, 2);
        let keys = Keys { hash_tag: (!is_apart).then(|| pick(rng, &HASH_TAGS)) };
        let several = |rng: &mut Rng| -> Vec<_> {
            (0..rng.between(2, 4)).map(|_| self.write(keys, rng)).collect()
        };
        match rng.index(10) {
            0 | 1 => [vec![words("MULTI")], several(rng), vec![words("EXEC")]].concat(),
            2 => {
                let is_undone = self.may_loop && rng.chance(1, 2);
                let body =
                    BODIES.iter().find(|it| matches!(it.ending(), Ending::Never) == is_undone);
                let calls = several(rng);
                let key = keys.any(rng);
                vec![script::wrap("EVAL", body.expect("both exist"), key.as_bytes(), &calls)]
            }
            _ => vec![self.write(keys, rng)],
        }
    }

    fn write(self, keys: Keys, rng: &mut Rng) -> Command {
        let hash = keys.of_kind("h", rng);
        let tree = keys.of_kind("j", rng);
        let any = keys.any(rng);
        let field = pick(rng, &["t", "n", "w", "v"]);
        let ttl = pick(rng, &["1", "20", "100", "400", "3000"]);
        if rng.chance(1, 3) {
            let edit = pick(rng, &EDITS.split(';').collect::<Vec<_>>()).trim_start();
            let (name, arguments) = edit.split_once(' ').expect("it has a path");
            let large = format!(r#"{{"pad":[{}]}}"#, ballast(rng));
            return words(&format!("JSON.{name} {tree} {}", arguments.replace("PAD", &large)));
        }
        let line = match rng.index(40) {
            0..10 => return [words(&format!("HSET {hash}")), fields(self.shape, rng)].concat(),
            10..19 => {
                return [words(&format!("JSON.SET {tree} $")), vec![json(self.shape, rng)]]
                    .concat();
            }
            19 => format!("HDEL {hash} {field}"),
            20 | 21 => format!("HINCRBY {hash} n {}", pick(rng, &["1", "-1"])),
            22..25 => format!("HPEXPIRE {hash} {ttl} FIELDS 1 {field}"),
            25 => format!("JSON.DEL {tree} $.{field}"),
            26 | 27 => format!("JSON.SET {tree} $.n {}", pick(rng, &NUMBERS)),
            28..32 => format!("PEXPIRE {any} {ttl}"),
            32 => format!("PERSIST {any}"),
            33 => format!("SET {any} text PX {ttl}"),
            34 => format!("RENAME {any} {}", keys.any(rng)),
            35 => format!("COPY {hash} {} REPLACE", keys.of_kind("h", rng)),
            36 => format!("UNLINK {hash} {tree}"),
            37 if self.may_flush && rng.chance(1, 4) => "FLUSHDB".into(),
            _ => format!("DEL {any}"),
        };
        words(&line)
    }
}

impl Keys {
    /// A name that usually holds a hash, for `h`, or else a document.
    fn of_kind(self, kind: &str, rng: &mut Rng) -> String {
        let hash_tag = self.hash_tag.unwrap_or_else(|| pick(rng, &HASH_TAGS));
        // Writes meet on the first two, and the others make the index larger.
        let start = pick(rng, &["a", "b", "a", "b", "a", "b", "a1", "b1", "a2", "b2"]);
        format!("{SEARCHED}{start}{{{hash_tag}}}{kind}")
    }

    fn any(self, rng: &mut Rng) -> String {
        self.of_kind(pick(rng, &["h", "j"]), rng)
    }
}

/// A write to the strings of a document in which a regular expression finds a match.
pub(super) fn with_pattern(rng: &mut Rng) -> Command {
    let tree = Keys { hash_tag: None }.of_kind("j", rng);
    let pattern = pick(rng, &["^red", "rose$", "^red$", "oa|ee", "^x|z"]);
    let path = format!(r#"{}[?(@=~"{pattern}")]"#, pick(rng, &["$", "$", "$.t"]));
    if rng.chance(1, 2) {
        return words(&format!("JSON.DEL {tree} {path}"));
    }
    words(&format!(r#"JSON.SET {tree} {path} "blue""#))
}

/// Some fields of a hash with their values.
fn fields(shape: Shape, rng: &mut Rng) -> Command {
    let number = if rng.chance(1, 16) { "many" } else { pick(rng, &NUMBERS) };
    let vector = if rng.chance(1, 24) { "short".into() } else { shape.blob(vector(rng)) };
    let mut all: Vec<[Vec<u8>; 2]> = vec![
        ["t".into(), pick(rng, &["x", "y", "z", "X,y", "y, z", ""]).into()],
        ["n".into(), number.into()],
        ["w".into(), pick(rng, &TEXTS).into()],
        ["v".into(), vector],
        ["g".into(), pick(rng, &POINTS).into()],
    ];
    all.retain(|_| rng.chance(3, 4));
    all.push(["other".into(), "o".repeat(rng.index(80)).into()]);
    all.concat()
}

fn json(shape: Shape, rng: &mut Rng) -> Vec<u8> {
    let tags = pick(rng, &[r#""x""#, r#""Y""#, r#""x,y""#, r#"["x","z"]"#, "[]", "null"]);
    let number = if rng.chance(1, 16) { r#""many""# } else { pick(rng, &NUMBERS) };
    let pairs = shape.dimensions / 2 + usize::from(rng.chance(1, 24));
    let mut members = vec![
        format!(r#""t":{tags}"#),
        format!(r#""n":{number}"#),
        format!(r#""w":"{}""#, pick(rng, &TEXTS)),
        format!(r#""g":["{}","{}"]"#, pick(rng, &POINTS), pick(rng, &POINTS)),
        format!(r#""v":{:?}"#, vector(rng).repeat(pairs)),
    ];
    members.retain(|_| rng.chance(5, 6));
    format!("{{{}}}", members.join(",")).into()
}
