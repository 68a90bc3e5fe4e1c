//! Reads the command line as `redis-cli` does: each flag is a word of its own, the last of two
//! wins, and the first other word begins the command.

use std::env;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use driftless::tls::Pem;

use super::format::{Format, Style};
use super::wire::Target;
use super::{line, refused};
use crate::app::connect::resp::Words;
use crate::app::connect::uri::{USUAL_PORT, Uri};

const VALKEY: &str = "valkey-cli";
/// The variables of `valkey-cli`, and the flags whose defaults they are.
const VALKEY_VARIABLES: [(&str, &str); 3] =
    [("VALKEYCLI_HOST", "-h"), ("VALKEYCLI_PORT", "-p"), ("VALKEYCLI_USER", "--user")];
const EXCLUSIVE: [[&str; 2]; 3] = [["-c", "-s"], ["-2", "-3"], ["-x", "-X"]];

#[derive(Debug)]
pub(super) struct Options {
    pub(super) mode: Mode,
    pub(super) target: Target,
    pub(super) format: Format,
    pub(super) command: Words,
    pub(super) input: Input,
    /// Whether the words of the command have quotes and escapes.
    pub(super) is_quoted: bool,
    /// Negative: without end.
    pub(super) repeat: i64,
    pub(super) interval: Duration,
    pub(super) follows_redirects: bool,
    /// Whether an error reply ends the program.
    pub(super) fails_on_error: bool,
    pub(super) warns_of_password: bool,
    pub(super) pattern: Vec<u8>,
    pub(super) count: i64,
    pub(super) pipe_timeout: Option<Duration>,
}

#[derive(Debug)]
pub(super) enum Mode {
    Commands,
    Scan,
    Pipe,
    Eval(PathBuf),
    Help,
    Version,
}

/// The place of the standard input in the command.
#[derive(Debug)]
pub(super) enum Input {
    Unused,
    Last,
    InPlaceOf(Vec<u8>),
}

/// The name under which this client runs.
pub(super) fn program() -> &'static str {
    let is_valkey = env::args_os().next().is_some_and(|it| Path::new(&it).ends_with(VALKEY));
    if is_valkey { VALKEY } else { "redis-cli" }
}

impl Options {
    pub(super) fn read(mut words: &[OsString]) -> Result<Self, String> {
        let mut options = Self::of_variables()?;
        let mut given = Vec::new();
        while let [flag, rest @ ..] = words
            && flag.as_bytes().starts_with(b"-")
        {
            let flag = flag.to_string_lossy();
            words = match rest {
                _ if options.take_switch(&flag) => rest,
                [value, rest @ ..] => options.take_value(&flag, value).map(|()| rest)?,
                [] if flag == "-h" => return Ok(Self { mode: Mode::Help, ..options }),
                [] => return Err(refused::error(&flag)),
            };
            if matches!(options.mode, Mode::Help | Mode::Version) {
                return Ok(options);
            }
            given.push(flag);
        }
        options.command = words.iter().map(|word| word.as_bytes().to_vec()).collect();
        options.settle(|flag| given.iter().any(|it| it == flag))
    }

    /// The defaults, with what the environment changes.
    fn of_variables() -> Result<Self, String> {
        let mut options = Self {
            mode: Mode::Commands,
            target: Target::default(),
            format: Format::default(),
            command: Vec::new(),
            input: Input::Unused,
            is_quoted: false,
            repeat: 1,
            interval: Duration::ZERO,
            follows_redirects: false,
            fails_on_error: false,
            warns_of_password: false,
            pattern: b"*".to_vec(),
            count: 10,
            pipe_timeout: Some(Duration::from_secs(30)),
        };
        for (variable, flag) in VALKEY_VARIABLES.iter().filter(|_| program() == VALKEY) {
            if let Some(value) = env::var_os(variable) {
                options.take_value(flag, &value).map_err(|it| format!("{variable}: {it}"))?;
            }
        }
        Ok(options)
    }

    /// Takes a flag without a value. Returns whether it is one.
    fn take_switch(&mut self, flag: &str) -> bool {
        match flag {
            "--help" => self.mode = Mode::Help,
            "-v" | "--version" => self.mode = Mode::Version,
            "--scan" => self.mode = Mode::Scan,
            "--pipe" => self.mode = Mode::Pipe,
            "--raw" => self.format.style = Style::Raw,
            "--no-raw" => self.format.style = Style::Typed,
            "--csv" => self.format.style = Style::Csv,
            "--json" => self.format.style = Style::Json,
            "--tls" => self.target.secure.tls = true,
            "--insecure" => self.target.secure.insecure = true,
            "--quoted-input" => self.is_quoted = true,
            "-x" => self.input = Input::Last,
            "-c" => self.follows_redirects = true,
            "-e" => self.fails_on_error = true,
            // These count in `settle`, where all flags are known.
            // The last concerns only --cluster.
            "-2" | "-3" | "--no-auth-warning" | "--verbose" => (),
            _ => return false,
        }
        true
    }

    fn take_value(&mut self, flag: &str, value: &OsStr) -> Result<(), String> {
        let bytes = value.as_bytes();
        let text = || value.to_str().ok_or_else(|| format!("The value of {flag} is not UTF-8."));
        let number = || line::number(bytes).ok_or_else(|| format!("Invalid number for {flag}."));
        let seconds = || line::number(bytes).and_then(|it| Duration::try_from_secs_f64(it).ok());
        let limit = || seconds().map(|limit| Some(limit).filter(|it| !it.is_zero()));
        let pem = || Some(Pem::file(Path::new(value)));
        let target = &mut self.target;
        match flag {
            "-h" => target.host = text()?.into(),
            "-p" => target.port = line::number(bytes).ok_or("Invalid server port.")?,
            "-s" => target.socket = Some(value.into()),
            "-u" => take_url(target, text()?)?,
            "-t" => target.timeout = limit().ok_or("Invalid connection timeout for -t.")?,
            "-a" | "--pass" => target.password = Some(bytes.to_vec()),
            "--user" => target.user = Some(bytes.to_vec()),
            "--name" => target.name = Some(bytes.to_vec()),
            "-n" => target.keyspace = number()?,
            "--cacert" => target.secure.cacert = pem(),
            "--cert" => target.secure.cert = pem(),
            "--key" => target.secure.key = pem(),
            "--sni" => target.secure.sni = Some(text()?.to_owned()),
            "-r" => self.repeat = number()?,
            "-i" => self.interval = seconds().ok_or("Invalid interval for -i.")?,
            "-X" => self.input = Input::InPlaceOf(bytes.to_vec()),
            "-d" => self.format.between = bytes.to_vec(),
            "-D" => self.format.behind = bytes.to_vec(),
            "--eval" => self.mode = Mode::Eval(value.into()),
            "--count" => self.count = number()?,
            "--pattern" => self.pattern = bytes.to_vec(),
            "--quoted-pattern" => {
                let problem = "Invalid quoted string specified for --quoted-pattern.";
                self.pattern = line::unquote(bytes).ok_or(problem)?;
            }
            "--pipe-timeout" => {
                self.pipe_timeout = limit().ok_or("Invalid timeout for --pipe-timeout.")?;
            }
            _ => return Err(refused::error(flag)),
        }
        Ok(())
    }

    /// Applies the rules that concern several flags.
    fn settle(mut self, is_given: impl Fn(&str) -> bool) -> Result<Self, String> {
        if let Some([one, other]) = EXCLUSIVE.iter().find(|it| it.iter().all(|it| is_given(it))) {
            return Err(format!("Options {one} and {other} are mutually exclusive."));
        }
        let target = &mut self.target;
        if target.secure.tls && target.socket.is_some() {
            return Err("Driftless does not support --tls with -s: leave --tls out".to_owned());
        }
        if target.secure.tls && is_given("--cert") != is_given("--key") {
            return Err("Options --cert and --key need each other.".to_owned());
        }
        // `redis-cli` checks no name, so health checks use `localhost` with any certificate.
        target.secure.as_redis_cli = true;
        target.is_resp3 = is_given("-3") || is_given("--json") && !is_given("-2");
        self.warns_of_password = target.password.is_some() && !is_given("--no-auth-warning");
        target.password = target.password.take().or_else(password_of_variables);
        // As in `redis-cli`, -e leaves the commands of the standard input alone.
        self.fails_on_error &= !self.command.is_empty() || matches!(self.mode, Mode::Eval(_));
        Ok(self)
    }
}

/// The variable of the program's own name wins.
fn password_of_variables() -> Option<Vec<u8>> {
    let mut names = ["REDISCLI_AUTH", "VALKEYCLI_AUTH"];
    if program() == VALKEY {
        names.reverse();
    }
    names.into_iter().find_map(env::var_os).map(OsString::into_vec)
}

/// What the URL leaves out stays as earlier flags have set it.
fn take_url(target: &mut Target, url: &str) -> Result<(), String> {
    let url = url.strip_prefix("valkey").map_or(url.to_owned(), |rest| format!("redis{rest}"));
    let lower = url.to_ascii_lowercase();
    if !lower.starts_with("redis://") && !lower.starts_with("rediss://") {
        return Err("Invalid URI scheme".to_owned());
    }
    let Uri { secure, login, addresses, keyspace } =
        Uri::parse(&url).map_err(|problem| format!("Invalid URI: {problem}"))?;
    let [address] = &addresses[..] else {
        return Err("Invalid URI: it has several hosts, which `driftless cli -u` takes".to_owned());
    };
    let place = url.rsplit('@').next().unwrap_or_default();
    if address.port != USUAL_PORT || place.contains(&format!(":{USUAL_PORT}")) {
        target.port = address.port;
    }
    target.host.clone_from(&address.host);
    target.keyspace = keyspace.map_or(target.keyspace, i64::from);
    target.user = login.user.map(String::into_bytes).or(target.user.take());
    target.password = login.password.map(String::into_bytes).or(target.password.take());
    target.secure.tls |= secure.tls;
    target.secure.cacert = secure.cacert.or(target.secure.cacert.take());
    Ok(())
}
