//! The lines that begin with the name of an open connection.

use driftless_core::command::connection::{Measured, Saves};
use driftless_core::{Span, WallTime};

use crate::hardware::queue::Time;
use crate::machines::reports::Report;
use crate::scenario::parse::{Parsed, command_words, number, span};

/// What a connection does or expects.
#[derive(Clone, Debug)]
pub(in crate::scenario) enum Step {
    Send(Vec<String>),
    /// Sends a command, whose reply must fit a pattern.
    Ask(Vec<String>, String),
    /// Repeats commands, until the last one has had several different replies.
    Varies(Vec<Vec<String>>),
    /// Repeats commands, whose last one must get this many different replies about equally often.
    Draws(Vec<Vec<String>>, usize),
    /// Takes steps of a scan. With a number, it goes to the end, and must have that many names.
    Scans(Vec<Vec<String>>, Option<usize>),
    /// The next reply or message must fit a pattern.
    Gets(String),
    GetsNothing,
    IsClosed,
    HangsUp,
    /// The driver reports the bytes of a command too.
    SendReported(Vec<String>),
    Report(Report),
}

/// Parses what follows the name. Also returns the limit of time, if the line has one.
pub(in crate::scenario) fn parse(text: &str) -> Parsed<(Step, Option<Time>)> {
    let text = text.trim().replace("\\n", "\n").replace("\\r", "\r");
    let Some(rest) = text.strip_prefix("within ") else { return Ok((step(&text)?, None)) };
    let (limit, rest) = rest.split_at(rest.find([' ', ':']).unwrap_or(rest.len()));
    Ok((step(rest.trim_start())?, Some(span(limit)?)))
}

fn step(text: &str) -> Parsed<Step> {
    Ok(match text.split_once(' ').unwrap_or((text, "")) {
        (":", rest) => match rest.rsplit_once(" -> ") {
            Some((command, pattern)) => Step::Ask(command_words(command)?, pattern.into()),
            None => Step::Send(command_words(rest)?),
        },
        ("varies:", all) => Step::Varies(commands(all)?),
        ("draws", rest) => {
            let (count, all) = rest.split_once(':').ok_or("`draws` needs a number and a colon")?;
            Step::Draws(commands(all)?, number(count)? as usize)
        }
        ("scans:", all) => Step::Scans(commands(all)?, None),
        ("scans", rest) => {
            let (count, all) = rest.split_once(':').ok_or("`scans` needs a colon")?;
            Step::Scans(commands(all)?, Some(number(count)? as usize))
        }
        ("gets", "nothing") => Step::GetsNothing,
        ("gets", pattern) => Step::Gets(pattern.into()),
        ("is", "closed") => Step::IsClosed,
        ("hangs", "up") => Step::HangsUp,
        ("reports:", command) => Step::SendReported(command_words(command)?),
        ("reports", what) => Step::Report(report(what)?),
        _ => return Err(format!("unknown action `{text}` of a connection")),
    })
}

fn commands(text: &str) -> Parsed<Vec<Vec<String>>> {
    text.split(';').map(command_words).collect()
}

fn report(text: &str) -> Parsed<Report> {
    Ok(match text.split_whitespace().collect::<Vec<_>>()[..] {
        ["address", address] => Report::Address(address.into()),
        ["end"] => Report::Ended,
        ["busy", busy, "input", input, "output", output] => Report::Measured(Measured {
            busy: Span(span(busy)?),
            input_bytes: number(input)?,
            output_bytes: number(output)?,
            ..Measured::default()
        }),
        ["saves", "begun", begun, "ended", ended, ref error @ ..] => Report::Saves(Saves {
            begun: number(begun)?,
            ended: number(ended)?,
            error: (!error.is_empty()).then(|| error.join(" ")),
            last_at: Some(WallTime(number(ended)?.saturating_mul(1_000))),
            ..Saves::default()
        }),
        _ => return Err(format!("unknown report `{text}`")),
    })
}
