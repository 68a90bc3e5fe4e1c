//! `driftless help`, and `help` at the prompts. The tables of commands and settings have the texts.

use std::fmt::Write as _;

use driftless::settings::{self, Row};
use driftless_core::command::spec::{Argument, category};
use driftless_core::command::{self, Spec};

use crate::app::process::Failure;

/// Prints the help of a subcommand of `program`, or else of a Redis command or a setting.
pub(crate) fn print(program: clap::Command, topic: &[String]) -> Result<(), Failure> {
    let topic: Vec<&str> = topic.iter().map(String::as_str).collect();
    if topic.iter().try_fold(&program, |above, name| above.find_subcommand(name)).is_some() {
        // This prints the help and ends the process.
        program.get_matches_from([&["driftless"], &topic[..], &["--help"]].concat());
        return Ok(());
    }
    let setting = || settings::ROWS.iter().find(|row| topic == [row.name]).map(of_setting);
    let text = of_commands(&topic).ok().or_else(setting).ok_or_else(|| {
        let topic = topic.join(" ");
        let hint = "`help ring set` lists those of the ring";
        format!("{topic:?} is no subcommand, Redis command or setting of a node; {hint}")
    })?;
    say!("{}", text.trim_end());
    Ok(())
}

/// The help for a command, or for a category such as `@list`. Without a topic, how to name one.
pub(crate) fn of_commands(topic: &[&str]) -> Result<String, String> {
    if topic.is_empty() {
        return Ok(topics());
    }
    let name = topic.join("|").to_ascii_lowercase();
    if let Some(spec) = command::every().find(|spec| spec.name == name) {
        return Ok(match spec.subcommands() {
            [] => format!("{}  Complexity: {}\n", entry(spec), spec.docs.complexity),
            subcommands => subcommands.iter().map(entry).collect(),
        });
    }
    let bit = category::NAMES.iter().position(|known| *known == name || known[1..] == name);
    let bit = bit.ok_or_else(|| format!("Unknown command or category: {}", topic.join(" ")))?;
    let is_member = |spec: &&Spec| spec.all_categories() & (1 << bit) != 0;
    Ok(command::every().filter(is_member).map(entry).collect())
}

/// The arguments of a command, such as `key [key ...]`.
pub(crate) fn usage(spec: &Spec) -> String {
    spec.docs.arguments.iter().map(Argument::usage).collect::<Vec<_>>().join(" ")
}

fn topics() -> String {
    let mut text =
        "`help COMMAND` explains a command, and `help @CATEGORY` lists those of a category:\n"
            .to_owned();
    for names in category::NAMES.chunks(7) {
        let _ = writeln!(text, "  {}", names.join(" "));
    }
    text
}

fn entry(spec: &Spec) -> String {
    let syntax = format!("{} {}", spec.name.replace('|', " ").to_uppercase(), usage(spec));
    format!("{}\n  {}\n", syntax.trim_end(), spec.docs.summary)
}

fn of_setting(row: &Row) -> String {
    format!("--{} <{}>\n  {}\n  Variable: {}\n", row.name, row.value, row.help(), row.variable)
}
