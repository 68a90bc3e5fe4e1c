//! Reads the arguments and variables of the process, in the same way for all commands.

use std::collections::BTreeSet;
use std::env;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use clap::builder::ValueParser;
use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command, Parser};
use driftless::settings::{self, Value};

use super::title;

const PREFIX: &str = "DRIFTLESS_";
/// The variable of the prompt, which has no flag.
pub(crate) const HISTORY: &str = "DRIFTLESS_HISTORY";
/// Variables of the project's tests begin with this.
const OF_TESTS: &str = "DRIFTLESS_TEST_";
/// A file of Windows may put this before the name of its first variable.
const BYTE_ORDER_MARK: &str = "\u{feff}";
/// Subcommands that people try for a backup.
const BACKUP_WORDS: [&str; 6] = ["backup", "backups", "bgsave", "dump", "save", "snapshot"];
const BACKUP_TIPS: &str =
    "  tip: `driftless cli --save FILE` writes a backup, and `driftless cli --load FILE` loads it
  tip: `driftless serve --backup-dir DIR` lets a node write backups by itself";

/// Whether a name is that of a directive of Redis.
type IsDirective = fn(&str) -> bool;

/// Parses the command line, or ends the process with an error.
pub(crate) fn parse<T: Parser>(is_directive: IsDirective) -> T {
    let mut command = prepare(T::command());
    let words =
        with_host_name(with_subcommand(with_serve(&command, title::arguments(), is_directive)));
    let matches = command.try_get_matches_from_mut(&words);
    let parsed = matches.and_then(|matches| T::from_arg_matches(&matches));
    parsed.unwrap_or_else(|error| match not_utf8(&command) {
        Some(text) if error.kind() == ErrorKind::InvalidUtf8 => {
            command.error(error.kind(), format!("{text} is not UTF-8")).exit()
        }
        _ if repeats_url(&error) => {
            let text = "a URL is not expected here: name a cluster with -u URL";
            command.error(error.kind(), text).exit()
        }
        _ if asks_for_backup(&words, &error) => {
            let name = words[1].display();
            let text = format!("unrecognized subcommand '{name}'\n\n{BACKUP_TIPS}");
            command.error(error.kind(), text).exit()
        }
        _ => match meant_for_redis(&words, &error, is_directive) {
            Some(text) => command.error(error.kind(), text).exit(),
            None => error.exit(),
        },
    })
}

/// Whether the unknown subcommand is a word for a backup.
fn asks_for_backup(words: &[OsString], error: &clap::Error) -> bool {
    let is_for_backup = |word: &OsString| BACKUP_WORDS.iter().any(|it| word == it);
    error.kind() == ErrorKind::InvalidSubcommand && words.get(1).is_some_and(is_for_backup)
}

/// The error for `serve` with a directive or a file of Redis.
fn meant_for_redis(
    words: &[OsString],
    error: &clap::Error,
    is_directive: IsDirective,
) -> Option<String> {
    words.get(1).filter(|word| *word == "serve")?;
    let shown = |kind| error.get(kind).map(ToString::to_string);
    let (word, kind) = if error.kind() == ErrorKind::UnknownArgument {
        let is_directive = |flag: &String| flag.strip_prefix("--").is_some_and(is_directive);
        (shown(ContextKind::InvalidArg).filter(is_directive)?, "a directive")
    } else {
        let is_file = |word: &String| Path::new(word).extension().is_some_and(|it| it == "conf");
        (shown(ContextKind::InvalidValue).filter(is_file)?, "a file")
    };
    let own = match word.strip_prefix("--").map(settings::in_place_of) {
        Some(Some(name)) => format!("; the setting of `serve` is --{name}"),
        Some(None) => String::new(),
        None => "; `driftless config translate` turns it into a file for `serve --config`".into(),
    };
    Some(format!(
        "unexpected argument '{word}' found: it is {kind} of Redis, and `driftless redis-server` \
         takes the command line of Redis{own}"
    ))
}

/// Whether an error would show a URL that has a login.
fn repeats_url(error: &clap::Error) -> bool {
    let kinds =
        [ContextKind::InvalidArg, ContextKind::InvalidValue, ContextKind::InvalidSubcommand];
    let mut shown = kinds.into_iter().filter_map(|kind| error.get(kind)).map(ToString::to_string);
    shown.any(|word| word.starts_with("redis") && word.contains('@'))
}

/// The variable that gives a value: the one with the prefix, or else the one without. `None` if
/// neither does.
pub(crate) fn variable_in_use(variable: &str) -> Option<String> {
    let is_set = |name: &String| env::var_os(name).is_some_and(|value| !is_link(name, &value));
    let spellings = |name: String| [format!("{BYTE_ORDER_MARK}{name}"), name];
    [prefixed(variable), variable.to_owned()].into_iter().flat_map(spellings).find(is_set)
}

/// The value of a variable that no flag stands for. `None` if it is missing or wrong.
pub(crate) fn variable<T: Value>(variable: &str) -> Option<T> {
    T::read(&env::var(variable_in_use(variable)?).ok()?).ok()
}

/// A warning for each variable that has the prefix, and that no command reads.
pub(crate) fn unknown_variables<T: Parser>() -> Vec<String> {
    let known: BTreeSet<_> = variables(&T::command()).iter().map(|name| prefixed(name)).collect();
    let warning = |(name, value): (OsString, OsString)| {
        let name = name.to_string_lossy();
        let rest = name.strip_prefix(PREFIX)?;
        if known.contains(&*name) || name == HISTORY || name.starts_with(OF_TESTS) {
            return None;
        }
        let advice = match settings::nearest(rest) {
            Some(setting) => {
                format!("did you mean {}?", prefixed(settings::find(setting).variable))
            }
            None => "see `driftless config list`".to_owned(),
        };
        (!is_link(&name, &value)).then(|| format!("ignores the unknown variable {name}: {advice}"))
    };
    env::vars_os().filter_map(warning).collect()
}

/// Lets a command read all its paths and variables as settings are read, and gives the prefix to
/// its variables.
fn prepare(command: Command) -> Command {
    let with_home = |argument: Arg| {
        let is_path = argument.get_value_parser().type_id() == ValueParser::path_buf().type_id();
        if is_path { argument.value_parser(PathBuf::parser()) } else { argument }
    };
    let with_prefix = |argument: Arg| {
        let Some(usual) = argument.get_env().and_then(OsStr::to_str) else { return argument };
        match variable_in_use(usual) {
            // The parser keeps its names for good.
            Some(variable) => as_setting(argument).env(&*variable.leak()),
            None if env::var_os(usual).is_some() => argument.env(None),
            None => argument,
        }
    };
    command
        .mut_args(with_home)
        .mut_args(with_prefix)
        .mut_args(with_host_variable)
        .mut_subcommands(prepare)
}

/// Reads text and switches as the table of settings does.
fn as_setting(argument: Arg) -> Arg {
    match argument.get_value_parser().type_id() {
        id if id == ValueParser::string().type_id() => argument.value_parser(String::parser()),
        id if id == ValueParser::bool().type_id() => argument.value_parser(bool::parser()),
        _ => argument,
    }
}

/// Gives a host name in the variable of `advertise` to `advertise-name`.
fn with_host_variable(argument: Arg) -> Arg {
    let has_name = |name: &String| env::var(name).is_ok_and(|it| settings::is_host_name(&it));
    let variable = || variable_in_use(settings::find("advertise").variable).filter(has_name);
    match argument.get_long() {
        Some("advertise") if variable().is_some() => argument.env(None),
        Some("advertise-name") if let Some(name) = variable() => argument.env(&*name.leak()),
        _ => argument,
    }
}

/// Puts `serve` before its flags, so that the command of a container needs only those.
fn with_serve(
    command: &Command,
    mut words: Vec<OsString>,
    is_directive: IsDirective,
) -> Vec<OsString> {
    let serve = command.find_subcommand("serve").expect("the program runs nodes");
    let flag = words.get(1).and_then(|word| word.to_str()?.strip_prefix("--")?.split('=').next());
    let is_of_serve = |name| serve.get_arguments().any(|it| it.get_long() == Some(name));
    if flag.is_some_and(|name| is_of_serve(name) || is_directive(name)) {
        words.insert(1, "serve".into());
    }
    words
}

/// Turns `serve --advertise NAME` into `serve --advertise-name NAME`.
fn with_host_name(mut words: Vec<OsString>) -> Vec<OsString> {
    if words.get(1).is_none_or(|word| word != "serve") {
        return words;
    }
    for at in 2..words.len() {
        let Some(rest) = words[at].to_str().and_then(|it| it.strip_prefix("--advertise")) else {
            continue;
        };
        let next = words.get(at + 1).and_then(|word| word.to_str()).filter(|_| rest.is_empty());
        if rest.strip_prefix('=').or(next).is_some_and(settings::is_host_name) {
            words[at] = format!("--advertise-name{rest}").into();
        }
    }
    words
}

/// Turns `cluster --action NAME` into `cluster NAME`. Such a cluster starts with a primary.
fn with_subcommand(mut words: Vec<OsString>) -> Vec<OsString> {
    if words.get(1).is_none_or(|word| word != "cluster") {
        return words;
    }
    let joined = |word: &OsString| Some(word.to_str()?.strip_prefix("--action=")?.into());
    let Some(at) = words.iter().position(|word| word == "--action" || joined(word).is_some())
    else {
        return words;
    };
    let action = joined(&words.remove(at)).or_else(|| (at < words.len()).then(|| words.remove(at)));
    let primary = action.as_ref().filter(|action| *action == "start").map(|_| "--primary".into());
    words.splice(2..2, action.into_iter().chain(primary));
    words
}

/// The last argument or variable that is not UTF-8, without its value, which may be a secret.
fn not_utf8(command: &Command) -> Option<String> {
    let argument = title::arguments().iter().rposition(|word| word.to_str().is_none());
    let is_wrong = |name: &String| matches!(env::var(name), Err(env::VarError::NotUnicode(_)));
    let variable = variables(command).into_iter().find(is_wrong);
    let argument = argument.map(|at| format!("argument {at}"));
    argument.or(variable.map(|name| format!("the variable {name}")))
}

/// The variables of a command and of its subcommands.
fn variables(command: &Command) -> Vec<String> {
    let own = command.get_arguments().filter_map(|it| Some(it.get_env()?.to_str()?.to_owned()));
    own.chain(command.get_subcommands().flat_map(variables)).collect()
}

pub(crate) fn prefixed(variable: &str) -> String {
    format!("{PREFIX}{}", variable.strip_prefix(PREFIX).unwrap_or(variable))
}

/// Whether Kubernetes has made a variable. For a service named `driftless`, each pod gets
/// `DRIFTLESS_PORT=tcp://..`, `DRIFTLESS_PORT_6379_TCP_ADDR`, `DRIFTLESS_SERVICE_HOST` and more.
fn is_link(name: &str, value: &OsStr) -> bool {
    let is_url = ["tcp://", "udp://"].iter().any(|it| value.to_string_lossy().starts_with(it));
    let is_of_port = name.contains("_PORT_") && (name.contains("_TCP") || name.contains("_UDP"));
    (name.ends_with("_PORT") && is_url)
        || is_of_port
        || name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
}
