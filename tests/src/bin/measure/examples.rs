//! Follows the pages of the manual whose examples need client libraries. The commands of the pages
//! install those.

use std::process::Command;

use driftless_tests::rehearsal::{Rehearsal, blocks};

use crate::Failure;

/// The sections of `docs/connect.md` whose programs take long to compile.
const COMPILED: [&str; 2] = ["Go", "Rust"];

#[derive(clap::Args, Debug)]
pub(crate) struct Examples {
    /// Also run the programs in Go and Rust
    #[arg(long)]
    all: bool,
}

impl Examples {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        require("openssl", &["version"], "OpenSSL")?;
        require("python3", &["-c", "import ensurepip"], "Python 3 with venv")?;
        require("npm", &["--version"], "Node.js and npm")?;
        if self.all {
            require("go", &["version"], "Go")?;
        }
        let after_tutorial = follow("tutorial", &[]);
        run_program_of_readme(after_tutorial)?;
        follow("connect", if self.all { &[] } else { &COMPILED });
        Ok(())
    }
}

fn require(program: &str, arguments: &[&str], name: &str) -> Result<(), Failure> {
    match Command::new(program).args(arguments).output() {
        Ok(output) if output.status.success() => Ok(()),
        _ => Err(format!("the examples need {name}: install it").into()),
    }
}

fn follow(name: &str, left_out: &[&str]) -> Rehearsal {
    // Package managers need the variables of this machine, but the nodes must keep their defaults.
    let variables = std::env::vars_os();
    let variables = variables.filter(|(name, _)| !name.to_string_lossy().starts_with("DRIFTLESS_"));
    let page = format!("docs/{name}.md");
    let mut rehearsal = Rehearsal::begin_with(name, variables);
    rehearsal.follow(&page, left_out);
    println!("the examples of {page} print what it shows");
    rehearsal
}

/// The shell must have Python with redis-py.
fn run_program_of_readme(mut rehearsal: Rehearsal) -> Result<(), Failure> {
    let program = blocks("README.md", "python").pop().ok_or("the README shows no program")?;
    rehearsal.run("rm -r data && driftless cluster start --detach");
    let printed = rehearsal.run(&format!("python <<'END'\n{program}END"));
    if printed != "hello\n" {
        return Err(format!("the program of the README prints {printed:?}").into());
    }
    println!("the program of the README reads its key");
    Ok(())
}
