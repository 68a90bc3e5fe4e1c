//! `serve --interactive`: asks for the settings that every node of a cluster needs.

use std::io::{self, BufRead, Write};

use driftless::NodeError;
use driftless::settings::{EventualKeyspaces, Flags, Settings};
use driftless_core::placement::KeyspaceSet;

/// Asks until the answers fit together. An empty answer keeps the value in brackets.
pub(crate) fn ask(
    flags: Flags,
    input: &mut impl BufRead,
    output: &mut impl Write,
) -> io::Result<Flags> {
    let mut flags = flags;
    loop {
        let total = flags.total_nodes.unwrap_or(3);
        let node = number("Node number", flags.node_num.unwrap_or(1), input, output)?;
        let total = number("Total nodes", total, input, output)?;
        let factor = flags.replication_factor.unwrap_or_else(|| total.min(3));
        let factor = number("Replication factor", factor, input, output)?;
        flags.node_num = Some(node);
        flags.total_nodes = Some(total);
        flags.replication_factor = Some(factor);
        match Settings::check(&flags) {
            Err(NodeError::Setting { name, problem }) if ASKED.contains(&name) => {
                writeln!(output, "{name}: {problem}")?;
            }
            // These questions cannot correct other settings.
            _ => return Ok(flags),
        }
    }
}

/// Asks a person whether keyspace 0 is eventual, unless that is set or makes no difference.
/// Scripts that pipe their answers expect three questions, so they do not get this one.
pub(crate) fn ask_for_kind(
    flags: Flags,
    input: &mut impl BufRead,
    output: &mut impl Write,
) -> io::Result<Flags> {
    if flags.eventual.is_some() || flags.replication_factor == Some(1) {
        return Ok(flags);
    }
    writeln!(
        output,
        "By default, a write needs a majority of its copies. With a single copy, the last write \
         wins,\nand lists, locks and scripts are refused. Give each node the same answer."
    )?;
    loop {
        let question = "Keep keys writable with a single copy? [y/N]";
        match answer(question, "single copy", input, output)?.to_lowercase().as_str() {
            "" | "n" | "no" => return Ok(flags),
            "y" | "yes" => {
                return Ok(Flags { eventual: Some(EventualKeyspaces(KeyspaceSet(1))), ..flags });
            }
            text => writeln!(output, "{text:?} is neither yes nor no")?,
        }
    }
}

/// The settings that are asked for.
const ASKED: [&str; 3] = ["node-num", "total-nodes", "replication-factor"];

fn number(
    what: &str,
    usual: u32,
    input: &mut impl BufRead,
    output: &mut impl Write,
) -> io::Result<u32> {
    loop {
        match answer(&format!("{what} [{usual}]"), &what.to_lowercase(), input, output)?.as_str() {
            "" => return Ok(usual),
            text => match text.parse() {
                Ok(number) => return Ok(number),
                Err(_) => writeln!(output, "{text:?} is not a number")?,
            },
        }
    }
}

fn answer(
    question: &str,
    topic: &str,
    input: &mut impl BufRead,
    output: &mut impl Write,
) -> io::Result<String> {
    write!(output, "{question}: ")?;
    output.flush()?;
    let mut line = String::new();
    if input.read_line(&mut line)? == 0 {
        let problem = format!("the input ended before the question for the {topic}");
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, problem));
    }
    Ok(line.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answered(lines: &str) -> (io::Result<Flags>, String) {
        let mut said = Vec::new();
        let flags = ask(Flags::default(), &mut lines.as_bytes(), &mut said);
        (flags, String::from_utf8(said).unwrap())
    }

    #[test]
    fn answers_become_settings() {
        let (flags, said) = answered("2\n5\n\n");
        let flags = flags.unwrap();
        let told = (flags.node_num, flags.total_nodes, flags.replication_factor);
        assert_eq!(told, (Some(2), Some(5), Some(3)));
        assert_eq!(said, "Node number [1]: Total nodes [3]: Replication factor [3]: ");
    }

    #[test]
    fn wrong_replies_are_explained_and_asked_again() {
        let (flags, said) = answered("one\n1\n2\n3\n1\n2\n2\n");
        assert_eq!(flags.unwrap().replication_factor, Some(2));
        assert!(said.contains("\"one\" is not a number"), "{said}");
        assert!(said.contains("replication-factor: 3 copies do not fit on 2 nodes"), "{said}");
    }

    #[test]
    fn only_a_yes_makes_keyspace_0_eventual() {
        for (lines, keyspaces) in [("\n", None), ("no\n", None), ("maybe\nY\n", Some(1))] {
            let flags = ask_for_kind(Flags::default(), &mut lines.as_bytes(), &mut Vec::new());
            assert_eq!(flags.unwrap().eventual.map(|it| it.0.0), keyspaces, "{lines:?}");
        }
    }

    #[test]
    fn an_input_that_ends_is_an_error() {
        let (flags, _) = answered("1\n");
        assert!(flags.unwrap_err().to_string().contains("total nodes"));
    }
}
