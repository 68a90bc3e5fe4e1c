//! `driftless redis-cli`: a client with the flags, the output and the exit codes of `redis-cli`.
//!
//! Scripts parse that output and its messages, so both are the same byte for byte. The connection,
//! TLS and the prompt are those of `driftless cli`.

mod format;
mod line;
mod lines;
mod options;
mod pipe;
mod refused;
mod scan;
mod session;
mod stop;
mod wire;

use std::ffi::OsString;
use std::fs;
use std::io::{self, Read as _};
use std::path::Path;
use std::process::ExitCode;

use driftless_core::command::connection::VERSION;

use crate::app::connect::resp::Words;
use crate::app::shell::cli::reply_to_help;
use options::{Input, Mode, Options};
use session::Session;
use stop::{Stop, reason};

pub(crate) const USAGE: &str = "\
Send commands with the flags, the output and the exit codes of redis-cli

Usage: redis-cli [OPTIONS] [COMMAND [ARGUMENT ...]]

Without a command, it runs the lines of the standard input, or shows a prompt.

Server:
  -h HOST, -p PORT      Address [default: 127.0.0.1, 6379]
  -s FILE               Unix socket
  -u URL                redis://USER:PASSWORD@HOST:PORT/NUMBER, or rediss:// for TLS
  -t SECONDS            Time limit for connecting
  -a, --pass PASSWORD   Password [variable: REDISCLI_AUTH or VALKEYCLI_AUTH]
  --no-auth-warning     Do not warn of a password on the command line
  --user NAME           User of the password
  -n NUMBER             Keyspace
  --name NAME           Name of the connection
  -2, -3                Speak RESP2 or RESP3
  -c                    Follow MOVED and ASK errors
  --tls                 Use TLS, with --cacert FILE, --cert FILE, --key FILE, --sni NAME, --insecure

Command:
  -r COUNT, -i SECONDS  Repeat it, with pauses; -1 repeats it without end
  -x, -X WORD           Read the last argument, or this one, from the standard input
  --quoted-input        Undo quotes and escapes in the arguments
  -e                    Exit with 1 if the reply is an error

Output:
  --raw, --no-raw       Without or with types [default: with types only on a terminal]
  --csv, --json         As CSV or JSON
  -d TEXT, -D TEXT      In raw output: what stands between elements, and behind a reply

Other modes:
  --scan                List keys, with --pattern PATTERN, --quoted-pattern PATTERN, --count COUNT
  --eval FILE           Run a Lua script; the arguments are KEY ... , ARGUMENT ...
  --pipe                Send the standard input as it is, with --pipe-timeout SECONDS [default: 30]
  -v, --version         Show the version
";

/// Runs the client with the arguments behind the name of the program.
pub(crate) fn run(words: &[OsString]) -> ExitCode {
    match Options::read(words).map_err(Stop::Failed).and_then(|it| run_with(&it)) {
        Ok(()) | Err(Stop::Unread) => ExitCode::SUCCESS,
        Err(Stop::Reported) => ExitCode::FAILURE,
        Err(Stop::Failed(message)) => {
            eprintln!("{message}");
            ExitCode::FAILURE
        }
    }
}

fn run_with(options: &Options) -> Result<(), Stop> {
    if options.warns_of_password {
        eprintln!(
            "Warning: Using a password with '-a' or '-u' option on the command line interface may \
             not be safe."
        );
    }
    match &options.mode {
        Mode::Help => format::print(USAGE.as_bytes()),
        Mode::Version => {
            let name = options::program();
            let own = driftless_core::VERSION;
            format::print(format!("{name} {VERSION} (driftless {own})\n").as_bytes())
        }
        Mode::Scan => scan::run(options.target.connect()?.if_greeted()?, options),
        Mode::Pipe => pipe::run(options.target.connect()?.if_greeted()?, options.pipe_timeout),
        Mode::Eval(file) => {
            let wire = options.target.connect()?.if_greeted()?;
            let command = eval_command(file, &options.command)?;
            Session::over(wire, options).repeat(&command, options.repeat)
        }
        Mode::Commands if options.command.is_empty() => lines::run(options),
        Mode::Commands => match reply_to_help(&options.command) {
            Some(_) => Ok(()),
            None => Session::new(options).repeat(&whole_command(options)?, options.repeat),
        },
    }
}

/// The command of the command line, without quotes and with the standard input.
fn whole_command(options: &Options) -> Result<Words, Stop> {
    let mut command = options.command.clone();
    for word in command.iter_mut().filter(|_| options.is_quoted) {
        let Some(unquoted) = line::unquote(word) else {
            say!("Invalid quoted string");
            return Err(Stop::Reported);
        };
        *word = unquoted;
    }
    match &options.input {
        Input::Unused => (),
        Input::Last => command.push(read_input()?),
        Input::InPlaceOf(tag) => {
            let word = command.iter_mut().find(|word| *word == tag);
            *word.ok_or_else(|| Stop::failed("Using -X option but stdin tag not match."))? =
                read_input()?;
        }
    }
    Ok(command)
}

fn read_input() -> Result<Vec<u8>, Stop> {
    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes).map_err(|error| Stop::unreadable_input(&error))?;
    Ok(bytes)
}

/// The first comma among the words parts the keys from the other arguments.
fn eval_command(file: &Path, words: &[Vec<u8>]) -> Result<Words, Stop> {
    let script = fs::read(file).map_err(|error| {
        Stop::Failed(format!("Can't open file '{}': {}", file.display(), reason(&error)))
    })?;
    let mut parts = words.splitn(2, |word| word == b",");
    let keys = parts.next().unwrap_or_default();
    let arguments = parts.next().unwrap_or_default();
    let head = [b"EVAL".to_vec(), script, keys.len().to_string().into_bytes()];
    Ok([&head, keys, arguments].concat())
}
