//! What a line at the prompt asks for. A few commands have forms of their own, and all others come
//! from the command table.

use std::fmt::Write as _;

use driftless::backup;
use driftless::local_client::check_fits;
use driftless::reply::bytes_to_json;
use driftless_core::command::spec::flag::{BLOCKING, READONLY};
use driftless_core::command::{self, Spec, Unresolved, may_join, resolve};
use driftless_core::resp::ArgsBuffer;
use serde_json::{Value, json};

use crate::app::shell::help;
use crate::app::shell::prompt::Word;

/// Keys that `range` lists without a limit.
const RANGE_LIMIT: usize = 100;

/// A command with a form of its own.
struct Form {
    name: &'static str,
    usage: &'static str,
    summary: &'static str,
}

const FORMS: [Form; 12] = [
    Form::new("set", "key value", "Sets a key to the rest of the line."),
    Form::new("get", "key", "Shows the value of a key of any type, and its TTL."),
    Form::new("mget", "key [key ...]", "Gets each key from its server."),
    Form::new("mset", "key value [key value ...]", "Sets each key at its server."),
    Form::new("del", "key [key ...]", "Deletes keys."),
    Form::new("expire", "key seconds", "Sets the TTL of a key."),
    Form::new("range", "from to [limit]", "Lists the keys between two names, both included."),
    Form::new("keys", "[server]", "Lists the keys of each server, or of one."),
    Form::new("stats", "[server]", "Counts the requests and keys of each server, or of one."),
    Form::new("servers", "", "Lists the servers of the cluster."),
    Form::new("help", "[command|@category]", "Explains commands."),
    Form::new("exit", "", "Leaves the prompt."),
];

/// The meaning of a line.
pub(super) enum Line {
    Empty,
    Exit,
    Help(String),
    Servers,
    /// KEYS or STATS, for the server with this number or for each.
    Report {
        command: String,
        server: Option<u64>,
    },
    Requests(Vec<Request>),
    /// A request for a page of at most `limit` keys.
    Range {
        request: Request,
        limit: usize,
    },
}

/// A request of the JSON protocol.
pub(super) struct Request {
    pub(super) json: Value,
    /// The key whose server gets it; empty if it has none.
    pub(super) key: String,
    /// Whether it may be sent again after its reply was lost.
    pub(super) is_idempotent: bool,
}

impl Line {
    /// Reads a line. The error is a text for the user.
    pub(super) fn parse(line: &str) -> Result<Self, String> {
        let words = plain_words(line);
        let Some((name, arguments)) = words.split_first() else { return Ok(Self::Empty) };
        let get = |key: &&str| Request::on_key(key, json!({"command": "GET", "key": key}));
        let set = |pair: &[&str]| {
            Request::on_key(pair[0], json!({"command": "SET", "key": pair[0], "value": pair[1]}))
        };
        let report = |server| Self::Report { command: name.to_ascii_uppercase(), server };
        let one = |request| Self::Requests(vec![request]);
        Ok(match (name.to_ascii_lowercase().as_str(), arguments) {
            ("exit" | "quit", []) => Self::Exit,
            ("help" | "?", topic) => Self::Help(help_on(topic)?),
            ("servers", []) => Self::Servers,
            ("keys" | "stats", []) => report(None),
            ("keys" | "stats", [server]) => {
                report(Some(server.parse().map_err(|_| format!("There is no server {server}"))?))
            }
            ("get", [_]) | ("mget", [_, ..]) => Self::Requests(arguments.iter().map(get).collect()),
            ("set" | "mset", [_, ..]) if arguments.len().is_multiple_of(2) => {
                Self::Requests(arguments.chunks(2).map(set).collect())
            }
            ("del", [key]) => one(Request::on_key(key, json!({"command": "DELETE", "key": key}))),
            ("del", [_, ..]) => one(Request::from_table(&quoted_words(line)?)?),
            ("expire", [key, seconds]) => {
                let wrong = |_| format!("{seconds:?} is not a number of seconds");
                let ttl: f64 = seconds.parse().map_err(wrong)?;
                one(Request::on_key(key, json!({"command": "EXPIRE", "key": key, "ttl": ttl})))
            }
            ("range", _) => Self::range(&quoted_words(line)?)?,
            (name, _) => match Form::named(name) {
                Some(form) => return Err(form.misused()),
                None => one(Request::from_table(&quoted_words(line)?)?),
            },
        })
    }

    fn range(words: &[Vec<u8>]) -> Result<Self, String> {
        let ([_, from, to] | [_, from, to, _]) = words else {
            return Err(Form::named("range").expect("it has a form").misused());
        };
        let limit = words.get(3).map_or(Ok(RANGE_LIMIT), |word| {
            let word = String::from_utf8_lossy(word);
            word.parse().map_err(|_| format!("{word:?} is not a number of keys"))
        })?;
        let [from, to] = [from, to].map(|name| bytes_to_json(&[b"[", name.as_slice()].concat()));
        let json = json!({"command": "KEYRANGE", "args": [from, to, "LIMIT", limit]});
        Ok(Self::Range { request: Request::on_key("", json), limit })
    }
}

impl Request {
    fn on_key(key: &str, json: Value) -> Self {
        Self { json, key: key.to_owned(), is_idempotent: true }
    }

    fn from_table(words: &[Vec<u8>]) -> Result<Self, String> {
        let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, &words);
        let name = String::from_utf8_lossy(args.get(0).unwrap_or_default());
        let spec = resolve(&args).map_err(|unresolved| match unresolved {
            Unresolved::Unknown => format!("Unknown command: {name}"),
            Unresolved::Arity(spec) if spec.subcommands().is_empty() => {
                format!("Usage: {} {}", spec.name.replace('|', " "), help::usage(spec))
            }
            Unresolved::Arity(_) | Unresolved::Subcommand(_) => {
                format!("{name} needs a subcommand: see `help {name}`")
            }
        })?;
        check_fits(&words).map_err(|_| {
            format!("{name} needs a Redis connection: use `driftless cli` without --servers")
        })?;
        let key = spec.keys_in(&args).next().map_or_default(|(at, _)| words[at]);
        let arguments: Vec<_> = words[1..].iter().map(|word| bytes_to_json(word)).collect();
        Ok(Self {
            json: json!({"command": name, "args": arguments}),
            key: String::from_utf8_lossy(key).into_owned(),
            is_idempotent: spec.has(READONLY),
        })
    }
}

impl Form {
    const fn new(name: &'static str, usage: &'static str, summary: &'static str) -> Self {
        Self { name, usage, summary }
    }

    fn named(name: &str) -> Option<&'static Self> {
        FORMS.iter().find(|form| form.name.eq_ignore_ascii_case(name))
    }

    fn syntax(&self) -> String {
        format!("{} {}", self.name, self.usage).trim_end().to_owned()
    }

    fn misused(&self) -> String {
        format!("Usage: {}", self.syntax())
    }
}

/// The commands of the prompt, for completion and hints.
pub(super) fn completions() -> Vec<Word> {
    let own = FORMS.iter().map(|it| Word { name: it.name.to_owned(), usage: it.usage.to_owned() });
    let is_offered =
        |spec: &&Spec| may_join(spec) && !spec.has(BLOCKING) && Form::named(spec.name).is_none();
    own.chain(command::all().filter(is_offered).map(Word::of)).collect()
}

fn help_on(topic: &[&str]) -> Result<String, String> {
    if let Some(form) = Form::named(&topic.join(" ")) {
        return Ok(format!("{}\n  {}\n", form.syntax(), form.summary));
    }
    let mut text = String::new();
    if topic.is_empty() {
        text += "Commands:\n";
        for form in &FORMS {
            let _ = writeln!(text, "  {}", form.syntax());
        }
        text += "The other data commands of Redis work too, such as rpush, sadd and hset.\n";
    }
    Ok(text + &help::of_commands(topic)?)
}

/// The words of a line as `redis-cli` reads them, up to a lone `#` outside of quotes.
fn quoted_words(line: &str) -> Result<Vec<Vec<u8>>, String> {
    let comments = line.match_indices(" # ").map(|(at, _)| at);
    let words = comments.chain([line.len()]).find_map(|end| backup::split(&line.as_bytes()[..end]));
    words.ok_or_else(|| "Invalid argument(s): check the quotes".to_owned())
}

/// The words of a line, up to a comment. The value of `set` is the rest of its line.
fn plain_words(line: &str) -> Vec<&str> {
    let all: Vec<_> =
        std::iter::successors(first_word(line), |(_, rest)| first_word(rest)).collect();
    let words = all.iter().map(|(word, _)| *word).take_while(|it| !it.starts_with('#'));
    match all[..] {
        [(set, _), (key, value), _, ..] if set.eq_ignore_ascii_case("set") => {
            vec![set, key, value.trim()]
        }
        // A key may begin with `#`.
        [(command, _), (key, _)] if !command.starts_with('#') => vec![command, key],
        _ => words.collect(),
    }
}

/// The first word, and the rest. Quotes join several words. Those around one word are part of it,
/// as of a JSON string.
fn first_word(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start();
    let first = text.chars().next()?;
    let quoted = text.strip_prefix(['"', '\'']).and_then(|inside| inside.split_once(first));
    let joined = quoted.filter(|(word, rest)| {
        word.contains(char::is_whitespace) && rest.chars().next().is_none_or(char::is_whitespace)
    });
    Some(joined.or_else(|| text.split_once(char::is_whitespace)).unwrap_or((text, "")))
}
