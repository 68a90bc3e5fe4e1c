//! Turns the code blocks of a page into the steps of a reader.

use super::{FENCE, Shown};

/// One thing that a reader does.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Save { name: String, text: String },
    Run { command: String, shown: Option<Shown> },
}

/// The steps of a page, without the sections that have the headings in `left_out`.
pub(super) fn steps(page: &str, left_out: &[&str]) -> Vec<Step> {
    for heading in left_out {
        assert!(page.contains(&format!("\n## {heading}\n")), "there is no section `{heading}`");
    }
    let parts: Vec<&str> = page.split(FENCE).collect();
    let mut steps = Vec::new();
    let mut heading = "";
    for [prose, block] in parts.as_chunks().0 {
        heading = prose.lines().rev().find_map(|it| it.strip_prefix("## ")).unwrap_or(heading);
        if left_out.contains(&heading) {
            continue;
        }
        let (language, body) = block.split_once('\n').expect("a block has several lines");
        match language {
            "sh" => steps.extend(shell_commands(body)),
            "console" => steps.extend(console_commands(body)),
            "text" if body.starts_with("> ") => steps.push(session(body)),
            "text" => add_excerpt(&mut steps, body),
            _ => steps.push(Step::Save { name: file_name(prose), text: body.to_owned() }),
        }
    }
    steps
}

/// Each line is a command, and a backslash continues it.
fn shell_commands(body: &str) -> Vec<Step> {
    let step = |line: &str| Step::Run { command: line.to_owned(), shown: None };
    body.replace("\\\n", "").lines().filter(|line| !line.is_empty()).map(step).collect()
}

/// Each command follows a `$`, and all its output follows the command.
fn console_commands(body: &str) -> Vec<Step> {
    let body = body.strip_prefix("$ ").expect("a console block begins with a command");
    let step = |part: &str| {
        let (command, output) = part.split_once('\n').unwrap_or((part, ""));
        Step::Run { command: command.to_owned(), shown: Some(Shown::whole(output)) }
    };
    body.split("\n$ ").map(step).collect()
}

/// Redis commands on one connection. Each follows a `>`, and its reply follows the command.
fn session(body: &str) -> Step {
    let (typed, replies): (Vec<_>, Vec<_>) = body.lines().partition(|it| it.starts_with("> "));
    let typed: Vec<_> = typed.iter().map(|line| &line[2..]).collect();
    let command = format!("driftless cli <<'END'\n{}\nEND", typed.join("\n"));
    Step::Run { command, shown: Some(Shown::whole(&replies.join("\n"))) }
}

/// Some lines of the output of the last command.
fn add_excerpt(steps: &mut [Step], body: &str) {
    match steps.last_mut() {
        Some(Step::Run { shown: shown @ None, .. }) => *shown = Some(Shown::excerpt(body)),
        _ => panic!("this output follows no `sh` block:\n{body}"),
    }
}

/// The text before a program ends with the name of its file, and a colon.
fn file_name(prose: &str) -> String {
    let name = prose.trim_end().strip_suffix("`:").and_then(|it| it.rsplit('`').next());
    name.unwrap_or_else(|| panic!("this text names no file for its block:\n{prose}")).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_block_becomes_steps() {
        let page = "Save `a.py`:\n~~~python\npass\n~~~\n~~~sh\none \\\n1\ntwo\n~~~\n\
                    ~~~text\n2\n~~~\n## Go\n~~~sh\ngo\n~~~\n\
                    ## More\n~~~console\n$ three\n3\n$ four\n~~~\n~~~text\n> PING\nPONG\n~~~\n";
        let run = |command: &str, shown| Step::Run { command: command.to_owned(), shown };
        let expected = [
            Step::Save { name: "a.py".to_owned(), text: "pass\n".to_owned() },
            run("one 1", None),
            run("two", Some(Shown::excerpt("2\n"))),
            run("three", Some(Shown::whole("3"))),
            run("four", Some(Shown::whole(""))),
            run("driftless cli <<'END'\nPING\nEND", Some(Shown::whole("PONG"))),
        ];
        assert_eq!(steps(&page.replace("~~~", FENCE), &["Go"]), expected);
    }
}
