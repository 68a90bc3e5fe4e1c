//! The commands of the standard input, or of a prompt. As in `redis-cli`, none of their failures
//! ends the program or changes its exit code.

use driftless_core::command;

use super::format::print;
use super::line::{begins, number, split};
use super::options::Options;
use super::session::Session;
use super::stop::Stop;
use crate::app::shell::cli::{is_leave, reply_to_help};
use crate::app::shell::prompt::{Prompt, Word};

pub(super) fn run(options: &Options) -> Result<(), Stop> {
    let mut session = Session::new(options);
    report(session.connect().map(drop))?;
    let words = command::all().map(Word::of).collect();
    let mut prompt = Prompt::new(&session.prompt(), words, Box::new(|_| Vec::new()));
    while let Some(line) = prompt.line() {
        match split(&line) {
            None => print(b"Invalid argument(s)\n")?,
            Some(words) if words.is_empty() => (),
            Some(words) if is_leave(&words) => break,
            Some(words) => report(run_line(&mut session, &words))?,
        }
        prompt.set_text(session.prompt());
    }
    if prompt.has_failed() { Err(Stop::Reported) } else { Ok(()) }
}

fn run_line(session: &mut Session<'_>, words: &[Vec<u8>]) -> Result<(), Stop> {
    match words {
        _ if reply_to_help(words).is_some() => Ok(()),
        [_] if begins(words, "clear") => print(b"\x1b[H\x1b[2J"),
        [_, host, port] if begins(words, "connect") => {
            // The next commands must not reach the former server, and none listens on port 0.
            session.move_to(&String::from_utf8_lossy(host), number(port).unwrap_or(0))
        }
        [first, command @ ..] if !command.is_empty() => match number(first) {
            Some(..=0) => print(b"Invalid redis-cli repeat command option value.\n"),
            Some(count) => session.repeat(command, count),
            None => session.repeat(words, 1),
        },
        _ => session.repeat(words, 1),
    }
}

fn report(outcome: Result<(), Stop>) -> Result<(), Stop> {
    let Err(Stop::Failed(message)) = outcome else { return outcome };
    eprintln!("{message}");
    Ok(())
}
