//! `measure job-queues`: busy workers of Celery, RQ, `BullMQ` and Sidekiq sit at the leader, which
//! is cut off again and again. Nodes and libraries have their default timeouts.

use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use driftless_tests::cargo::root;
use driftless_tests::cluster::until;

use crate::Failure;
use crate::harness::{Event, Launch, Program};
use crate::table::Table;

const LIBRARIES: [&str; 4] = ["celery", "rq", "bullmq", "sidekiq"];

#[derive(clap::Args, Debug)]
pub(crate) struct JobQueues {
    #[command(flatten)]
    program: Program,
    /// Number of cuts, each of 2 s
    #[arg(long, default_value_t = 10)]
    cuts: u64,
    /// The libraries, which run at once
    #[arg(long, value_delimiter = ',', default_values = LIBRARIES, value_parser = LIBRARIES)]
    libraries: Vec<String>,
    /// Where `tests/ordinary_clients.sh --install` has put them [default: target/clients]
    #[arg(long, env = "CLIENTS", value_name = "FOLDER")]
    installed: Option<PathBuf>,
}

pub(crate) fn run(arguments: &JobQueues) -> Result<(), Failure> {
    let installed = arguments.installed.clone().unwrap_or_else(|| root().join("target/clients"));
    let installed = std::path::absolute(installed)?;
    // The first node is the preferred leader, so it leads again soon after each cut.
    let launch = Launch::new(&arguments.program, 3, "--rebalance-ms 1s");
    let nodes = Launch { events: vec![Event::Cut], ..launch }.start()?;
    let mut all = Vec::new();
    for (keyspace, name) in arguments.libraries.iter().enumerate() {
        all.push(Application::start(name, &installed, &format!("{}{keyspace}", nodes.url(0)))?);
    }
    let headings: Vec<_> = arguments.libraries.iter().map(|name| format!("{name:>7}")).collect();
    let headings = ["jobs complete"].into_iter().chain(headings.iter().map(String::as_str));
    let table = Table::new(&headings.collect::<Vec<_>>(), arguments.cuts);
    let mut row = |when: String, request: &str| {
        let counts = all.iter_mut().map(|it| it.ask(request));
        let cells: Result<Vec<_>, _> = [Ok(when)].into_iter().chain(counts).collect();
        cells.map(|cells| table.row(&cells))
    };
    for cut in 1..=arguments.cuts {
        row(format!("before cut {cut}"), "progress")?;
        until("the workers' node leads", || (nodes.led_by(0) > 0).then_some(()));
        nodes.cut(0);
        table.step();
    }
    row("after all".to_owned(), "progress")?;
    row("at the end".to_owned(), "finish")?;
    println!("no worker has ended, and all jobs are complete");
    Ok(())
}

/// A producer with its workers: see `tests/ordinary_clients/busy.py`.
struct Application {
    name: String,
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Application {
    fn start(name: &str, installed: &Path, url: &str) -> Result<Self, Failure> {
        let mut process = Command::new(installed.join("python/bin/python"))
            .arg(root().join("tests/ordinary_clients/busy.py"))
            .args([name, url])
            .env("NODE_PATH", installed.join("node_modules"))
            .env("PYTHONPYCACHEPREFIX", installed.join("bytecode"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(|error| format!("run `tests/ordinary_clients.sh --install` first: {error}"))?;
        let lines = BufReader::new(process.stdout.take().expect("it is piped")).lines();
        Ok(Self { name: name.to_owned(), process, lines })
    }

    /// Returns the number of complete jobs.
    fn ask(&mut self, request: &str) -> Result<String, Failure> {
        let input = self.process.stdin.as_mut().expect("it is piped");
        let sent = input.write_all(format!("{request}\n").as_bytes());
        let reply = sent.ok().and_then(|()| self.lines.next()?.ok());
        Ok(reply.ok_or_else(|| format!("{} has not completed its jobs", self.name))?)
    }
}

impl Drop for Application {
    fn drop(&mut self) {
        // This closes its input, upon which it stops its workers.
        _ = self.process.wait();
    }
}
