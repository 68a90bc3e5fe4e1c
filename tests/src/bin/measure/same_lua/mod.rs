//! `measure same-lua`: written and generated programs, run by our Lua and by redis-server. Their
//! results and their errors must be the same, except for the listed differences.

#[path = "../../../../../core/lua/tests/lua/judge.rs"]
mod judge;
mod programs;

use std::collections::BTreeMap;
use std::fs;

use driftless_tests::cargo::root;
use redis::{Client, Connection};

use self::judge::{JUDGE, Judge, REPLY, written};
use self::programs::Grammar;
use crate::Failure;
use crate::redis_server::{RedisServer, version_of};
use crate::table::Table;

/// The number of differences that are printed.
const MAX_SHOWN: u64 = 20;

#[derive(clap::Args, Debug)]
pub(crate) struct SameLua {
    /// Number of generated programs
    #[arg(long, default_value_t = 20_000)]
    programs: u64,
    /// Seed of the first generated program; the next has the next seed
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Write the answers of Redis into the files of the written programs
    #[arg(long)]
    record: bool,
}

pub(crate) fn run(arguments: &SameLua) -> Result<(), Failure> {
    println!("beside {}", version_of("redis-server")?);
    let server = RedisServer::start()?;
    let redis = Client::open(format!("redis://{}", server.address()))?.get_connection()?;
    let mut comparison = Comparison { redis, judge: Judge::new(), counts: BTreeMap::new() };
    comparison.written(arguments.record)?;
    let headings = ["family    ", "programs", "errors", "explained", "different"];
    let grammar = Grammar::new();
    let table = Table::new(&headings, arguments.programs);
    for seed in (arguments.seed..).take(arguments.programs as usize) {
        let (family, source) = grammar.program(seed);
        comparison.compare(family, &source, None)?;
        table.step();
    }
    for (family, Counts { programs, errors, explained, different }) in &comparison.counts {
        let cells = [programs, errors, explained, different].map(u64::to_string);
        table.row(&[&[(*family).to_owned()], &cells[..]].concat());
    }
    match comparison.differences() {
        0 => Ok(()),
        count => Err(format!("{count} programs have answers that differ").into()),
    }
}

struct Comparison {
    redis: Connection,
    judge: Judge,
    counts: BTreeMap<&'static str, Counts>,
}

#[derive(Default)]
struct Counts {
    programs: u64,
    /// Programs that end with an error in Redis.
    errors: u64,
    explained: u64,
    different: u64,
}

impl Comparison {
    fn written(&mut self, records: bool) -> Result<(), Failure> {
        for (path, programs) in written(&root().join("core/lua/tests/lua/programs")) {
            let mut recorded = Vec::new();
            for program in &programs {
                let source = &program.source;
                let intended = program.intended_difference();
                if let Some(reason) = intended.and(source.lines().next()) {
                    println!("meant: {}", reason.trim_start_matches("-- "));
                }
                let reply = self.compare("written", source, intended)?;
                if !records && reply != program.in_redis {
                    println!("another Redis gave the recorded answer to:\n{source}");
                }
                recorded.push(format!("{source}\n{REPLY} {reply}\n"));
            }
            if records {
                fs::write(path, recorded.join("\n"))?;
            }
        }
        Ok(())
    }

    /// Returns the answer of Redis.
    fn compare(
        &mut self,
        family: &'static str,
        source: &str,
        intended: Option<&str>,
    ) -> Result<String, Failure> {
        let theirs: String =
            redis::cmd("EVAL").arg(JUDGE).arg(0).arg(source).query(&mut self.redis)?;
        let (ours, ..) = self.judge.reply(source, u64::MAX);
        let is_shown = self.differences() < MAX_SHOWN;
        let counts = self.counts.entry(family).or_default();
        counts.programs += 1;
        counts.errors += u64::from(!theirs.starts_with("returns"));
        if ours == theirs {
            return Ok(theirs);
        }
        if intended == Some(&ours) || without_signs_of_nan(&ours) == without_signs_of_nan(&theirs) {
            counts.explained += 1;
        } else {
            counts.different += 1;
            if is_shown {
                println!("{source}\n  Redis: {theirs}\n  ours:  {ours}");
            }
        }
        Ok(theirs)
    }

    fn differences(&self) -> u64 {
        self.counts.values().map(|counts| counts.different).sum()
    }
}

/// We have one NaN, and Redis has two. Generated programs cannot avoid that listed difference.
fn without_signs_of_nan(reply: &str) -> String {
    reply.replace("-nan", "nan").replace("-NAN", "NAN")
}
