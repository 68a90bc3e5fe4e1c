//! The requests with the largest results, made from the arguments that a row of the command table
//! documents. Whatever may repeat does so, and names the one large value of its key.

use driftless_core::command::Spec;
use driftless_core::command::spec::Argument;

/// The keys of each type. All lie in one partition.
pub(crate) const STRING: &str = "{t}string";
pub(crate) const LIST: &str = "{t}list";
pub(crate) const SET: &str = "{t}set";
pub(crate) const HASH: &str = "{t}hash";
pub(crate) const SORTED_SET: &str = "{t}sorted";
pub(crate) const STREAM: &str = "{t}stream";
pub(crate) const DOCUMENT: &str = "{t}document";
/// Stands for a new key, which differs for each command of a transaction.
pub(crate) const NEW: &str = "{t}new";

/// Rows with arguments of their own: the documented ones would be wrong, or stop the node.
const OWN: &[(&str, &str)] = &[
    ("shutdown", "ABORT"),
    ("debug|sleep", "0"),
    ("changes", "1 $ COUNT 1000000"),
    ("keyrange", "- + LIMIT 10000"),
    ("xgroup|create", "{t}stream new 0"),
    ("xtrim", "{t}stream MAXLEN 0"),
    ("zrangestore", "{t}new {t}sorted 0 -1"),
];

/// The key that a command works on.
pub(crate) fn key_of(spec: &Spec) -> &'static str {
    match spec.docs.group {
        _ if spec.name.starts_with("sort") => LIST,
        "string" | "hash" if spec.name.contains("incr") || spec.name.contains("decr") => NEW,
        "hyperloglog" => NEW,
        "json" => DOCUMENT,
        "list" => LIST,
        "set" => SET,
        "hash" => HASH,
        "stream" => STREAM,
        "geo" | "sorted-set" => SORTED_SET,
        _ => STRING,
    }
}

/// The requests of a row: without options, with each alone, and with all. Each count is tried as a
/// large number of either sign. Arguments repeat `repeats` times.
pub(crate) fn of(spec: &Spec, repeats: usize) -> Vec<Vec<String>> {
    let name: Vec<String> = spec.name.split('|').map(String::from).collect();
    if let Some((_, own)) = OWN.iter().find(|(name, _)| *name == spec.name) {
        return vec![name.into_iter().chain(own.split(' ').map(String::from)).collect()];
    }
    let arguments = spec.docs.arguments;
    let options = (0..arguments.len()).filter(|at| arguments[*at].optional);
    let choices = [0, u64::MAX].into_iter().chain(options.map(|at| 1 << at));
    let mut requests = Vec::new();
    for (chosen, count) in choices.flat_map(|chosen| [(chosen, "1000000"), (chosen, "-1000000")]) {
        let mut request = Request { spec, repeats, count, words: name.clone() };
        let given =
            |(at, argument): &(usize, &Argument)| !argument.optional || chosen >> at & 1 == 1;
        arguments.iter().enumerate().filter(given).for_each(|(_, it)| request.add(it));
        if !requests.contains(&request.words) {
            requests.push(request.words);
        }
    }
    requests
}

struct Request<'a> {
    spec: &'a Spec,
    repeats: usize,
    count: &'static str,
    words: Vec<String>,
}

impl Request<'_> {
    fn add(&mut self, argument: &Argument) {
        for time in 0..if argument.multiple { self.repeats } else { 1 } {
            // SORT repeats the word GET, other commands only what follows their word.
            let token = argument.token.filter(|token| time == 0 || *token == "GET");
            self.words.extend(token.map(String::from));
            match argument.kind {
                "pure-token" => {}
                "oneof" => self.add(&argument.arguments[0]),
                "block" => argument.arguments.iter().for_each(|inner| self.add(inner)),
                _ => self.words.push(self.word(argument)),
            }
        }
    }

    fn word(&self, argument: &Argument) -> String {
        let group = self.spec.docs.group;
        let by_name = self.spec.name.contains("lex");
        let word = match (argument.name, argument.kind) {
            ("numkeys" | "numfields" | "numids", _) => return self.repeats.to_string(),
            ("by-pattern" | "get-pattern", _) => return format!("{STRING}*"),
            ("destination" | "destkey" | "dst" | "newkey", _) if group != "list" => NEW,
            (_, "key") => key_of(self.spec),
            ("path", _) if group == "json" => return format!("$[{}0]", "0,".repeat(self.repeats)),
            ("value", _) if self.spec.name == "json.strappend" => "\"1\"",
            ("count" | "num-matches", _) => self.count,
            ("offset", _) if group == "string" => "500000000",
            ("id", _) if self.spec.name.starts_with("xread") => "0",
            ("end", _) if group == "stream" => "+",
            ("milliseconds", _) if group == "stream" => "1",
            ("offset", _) if group == "bitmap" => "4000000000",
            ("encoding", _) => "i64",
            ("min", _) => {
                if by_name {
                    "-"
                } else {
                    "-inf"
                }
            }
            ("max", _) => {
                if by_name {
                    "+"
                } else {
                    "+inf"
                }
            }
            ("end" | "stop", _) => "-1",
            ("cursor" | "index" | "min-idle-time" | "offset" | "start", _) => "0",
            ("command", _) => "mget",
            ("command-name", _) => "client",
            ("node", _) => "9999",
            ("seconds" | "milliseconds", _) => "1000000",
            ("timeout", "double") => "0.01",
            (_, "unix-time") => "4000000000",
            (_, "pattern") => "*",
            _ => "1",
        };
        word.to_owned()
    }
}
