//! The written programs, and how to get the reply to a program. `same-lua` shares this file.

use std::fs;
use std::path::{Path, PathBuf};

use driftless_lua::{Inputs, Library, Program, Run, Stop};

/// The script that turns the outcome of a program into one line.
pub(crate) const JUDGE: &str = include_str!("judge.lua");

/// Begins the line with the reply of Redis, which ends a program.
pub(crate) const REPLY: &str = "-->";
/// Begins a line before a program, with the reply that it has here on purpose.
const OURS: &str = "-- Here: ";

/// A program from a file in `programs`.
pub(crate) struct Written {
    /// The program, with the comments before it.
    pub(crate) source: String,
    pub(crate) in_redis: String,
}

impl Written {
    /// The reply that differs on purpose. The first line of the source gives the reason.
    pub(crate) fn intended_difference(&self) -> Option<&str> {
        self.source.lines().find_map(|line| line.strip_prefix(OURS))
    }
}

/// The files in `folder`, each with its programs.
pub(crate) fn written(folder: &Path) -> Vec<(PathBuf, Vec<Written>)> {
    let files = fs::read_dir(folder).expect("the folder of programs exists");
    let mut paths: Vec<_> = files.map(|file| file.expect("it can be listed").path()).collect();
    paths.sort();
    let read = |path: &Path| parse(&fs::read_to_string(path).expect("programs are UTF-8"));
    paths.iter().map(|path| (path.clone(), read(path))).collect()
}

fn parse(text: &str) -> Vec<Written> {
    let (mut programs, mut lines) = (Vec::new(), Vec::new());
    for line in text.lines().filter(|line| !line.is_empty()) {
        match line.strip_prefix(REPLY) {
            Some(reply) => {
                let source = std::mem::take(&mut lines).join("\n");
                programs.push(Written { source, in_redis: reply.trim().to_owned() });
            }
            None => lines.push(line),
        }
    }
    assert!(lines.is_empty(), "a program lacks its answer: {lines:?}");
    programs
}

/// Runs programs under `JUDGE`.
pub(crate) struct Judge {
    library: Library,
    program: Program,
}

impl Judge {
    pub(crate) fn new() -> Self {
        let program = Program::compile(JUDGE.as_bytes(), "@user_script").expect("it compiles");
        Self { library: Library::builder().build(), program }
    }

    /// The reply to `source`, the steps and the memory, after turns of `turn` steps.
    pub(crate) fn reply(&self, source: &str, turn: u64) -> (String, u64, u64) {
        let mut run = Run::new(&self.library, &self.program, Inputs::default());
        let source = run.string(source.as_bytes());
        let arguments = run.list(vec![source]);
        run.set_global("ARGV", arguments.into());
        let reply = loop {
            match run.resume(turn) {
                Stop::Paused => {}
                Stop::Returned => break run.display(run.results()[0]),
                Stop::Failed(failure) => break run.display(failure.value),
                stop => break format!("{stop:?}").into(),
            }
        };
        (String::from_utf8_lossy(&reply).into(), run.steps(), run.memory())
    }
}
