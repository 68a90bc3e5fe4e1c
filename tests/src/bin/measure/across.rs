//! `measure hot-keys`, `many-partitions` and `ordered-pipelines`: what atomicity and order cost
//! across partitions.

use std::path::PathBuf;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, SEVERAL, binary, until};
use driftless_tests::info::connect;
use driftless_tests::process::processor_time;
use driftless_tests::ring::settled;
use redis::{Commands as _, Connection, RedisResult, cmd, pipe};

use crate::Failure;
use crate::loads::JOB;
use crate::table::{Table, goal};

const NODES: usize = 3;
/// Commands in a pipeline.
const DEPTH: usize = 16;
/// Jobs that a client adds in one pipeline.
const BULK: usize = 100;

#[derive(clap::Args, Debug)]
pub(crate) struct Across {
    /// The node's program [default: a build of this checkout]
    #[arg(long)]
    pub(crate) program: Option<PathBuf>,
    /// Number of clients
    #[arg(long, default_value_t = 50)]
    clients: usize,
    /// Duration of each load
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
}

/// All clients use the same two keys, with a common tag and without one. One more client writes
/// other keys meanwhile.
pub(crate) fn hot_keys(arguments: &Across) -> Result<(), Failure> {
    let cluster = &arguments.start(SEVERAL);
    let table = Table::new(&["request", "partitions", "per second", "p99 of other keys"], 4);
    let mut results = Vec::new();
    for (name, tag) in [("MULTI", "{a}"), ("MULTI", ""), ("LMOVE", "{b}"), ("LMOVE", "")] {
        // The slots of these names lie in different sixteenths of the range.
        let keys = ["a", "b"].map(|key| format!("{tag}{key}"));
        let mut connection = connect(&cluster.url(0))?;
        for key in keys.iter().filter(|_| name == "LMOVE") {
            pipe().del(key).rpush(key, vec![0; arguments.clients]).exec(&mut connection)?;
        }
        let request = |connection: &mut Connection, count: usize| {
            let from = &keys[count % 2];
            let to = &keys[1 - count % 2];
            match name {
                "MULTI" => pipe().atomic().incr(from, 1).incr(to, 1).exec(connection),
                _ => cmd(name).arg(from).arg(to).arg(&["LEFT", "RIGHT"]).exec(connection),
            }
        };
        let other = |connection: &mut Connection, count| connection.set(format!("key:{count}"), 1);
        let (hot, others) = std::thread::scope(|scope| {
            let others = scope.spawn(|| arguments.load(cluster, 1, &other));
            (arguments.load(cluster, arguments.clients, &request), others.join())
        });
        let count = hot?.len();
        let p99 = p99_ms(others.expect("no client panics")?);
        if name == "MULTI" && connection.mget::<_, Vec<usize>>(&keys)? != [count; 2] {
            return Err(format!("the counters differ from the {count} transactions").into());
        }
        let rate = count as f64 / arguments.seconds as f64;
        let partitions = if tag.is_empty() { "2" } else { "1" };
        table.row(&[name, partitions, &format!("{rate:.0}"), &format!("{p99:.1} ms")]);
        table.step();
        results.push((rate, p99));
    }
    drop(table);
    let rate = results[1].0 / results[0].0;
    let p99 = results[1].1 / results[0].1;
    println!(
        "MULTI across partitions: {rate:.2} times the rate; goal {}",
        goal(0.25, rate >= 0.25)
    );
    println!("other keys meanwhile: {p99:.2} times the p99; goal {}", goal(2, p99 <= 2.0));
    Ok(())
}

/// Requests on several random keys without tags, on one partition and on 16.
pub(crate) fn many_partitions(arguments: &Across) -> Result<(), Failure> {
    const TEN_CALLS: &str = "for i = 1, 10 do redis.call('INCR', KEYS[i % 2 + 1]) end";
    const SETS: usize = 1_000;
    let loads = [("SINTER", 0.4), ("MSETNX", 0.5), ("script", 0.5), ("MULTI of 10 GETs", 0.7)];
    let clusters = [&["--partitions", "1"], SEVERAL].map(|flags| arguments.start(flags));
    for cluster in &clusters {
        let mut fill = pipe();
        for at in 0..SETS {
            fill.sadd(format!("set:{at}"), &[1, 2, at]).set(format!("text:{at}"), at);
        }
        fill.exec(&mut connect(&cluster.url(0))?)?;
    }
    let table = Table::new(&["request, per second", "1 partition", "16", "share", "goal"], 4);
    let next = AtomicUsize::new(0);
    let key = |kind: &str, of: usize| format!("{kind}:{}", next.fetch_add(1, Relaxed) % of);
    for (name, share) in loads {
        let request = |connection: &mut Connection, _| match name {
            "SINTER" => cmd(name).arg(key("set", SETS)).arg(key("set", SETS)).exec(connection),
            "MSETNX" => cmd(name).arg(&[(); 2].map(|()| (key("new", !0), 1))).exec(connection),
            "script" => {
                let keys = [(); 2].map(|()| key("count", SETS));
                cmd("EVAL").arg(TEN_CALLS).arg(2).arg(&keys).exec(connection)
            }
            _ => (0..10).fold(pipe().atomic(), |it, _| it.get(key("text", SETS))).exec(connection),
        };
        let mut rates = [0; 2];
        for (rate, cluster) in rates.iter_mut().zip(&clusters) {
            let count = arguments.load(cluster, arguments.clients, &request)?.len();
            *rate = count as u64 / arguments.seconds;
        }
        let [one, many] = rates.map(|it| it.to_string());
        let got = rates[1] as f64 / rates[0] as f64;
        table.row(&[name, &one, &many, &format!("{got:.2}"), &goal(share, got >= share)]);
        table.step();
    }
    drop(table);
    let one = cost_of_job(arguments, &clusters[0])?;
    let many = cost_of_job(arguments, &clusters[1])?;
    let table = Table::new(&["CPU time of a job, us", "1 partition", "      16", "ratio"], 0);
    let [one, many, ratio] = [one, many, many / one].map(|it| format!("{it:.2}"));
    table.row(&[format!("pipelines of {BULK}"), one, many, ratio]);
    Ok(())
}

/// One client adds jobs in bulk to a queue whose keys have no tag and no colocated prefix. Returns
/// the CPU time of all nodes for a job, in microseconds.
fn cost_of_job(arguments: &Across, cluster: &Cluster) -> Result<f64, Failure> {
    let keys = ["mail:id", "mail:job", "mail:waiting", "mail:events"];
    let mut connection = connect(&cluster.url(0))?;
    let sha: String = cmd("SCRIPT").arg("LOAD").arg(JOB).query(&mut connection)?;
    let mut bulk = pipe();
    for _ in 0..BULK {
        bulk.cmd("EVALSHA").arg(&sha).arg(keys.len()).arg(&keys).arg("x".repeat(64));
    }
    let request = |connection: &mut Connection, _: usize| bulk.exec(connection);
    let used = || (0..NODES).map(|at| processor_time(cluster.process(at))).sum::<Duration>();
    let before = used();
    let jobs = arguments.load(cluster, 1, &request)?.len() * BULK;
    let time = used().checked_sub(before).ok_or("a thread has ended")?;
    if connection.llen::<_, usize>(keys[2])? != jobs {
        return Err(format!("the queue differs from the {jobs} jobs that were added").into());
    }
    Ok(time.as_secs_f64() * 1e6 / jobs as f64)
}

/// Clients send pipelines with `ordered-pipelines` off and on.
pub(crate) fn ordered_pipelines(arguments: &Across) -> Result<(), Failure> {
    let cluster = &arguments.start(SEVERAL);
    println!("{} clients, pipelines of {DEPTH}, commands per second", arguments.clients);
    let table = Table::new(&["command", "partitions", " unordered", "by default"], 6);
    for (name, tag, partitions) in [("SET", "{a}", "1"), ("SET", "", "16"), ("GET", "", "16")] {
        let request = |connection: &mut Connection, count: usize| {
            let mut pipeline = pipe();
            for number in count * DEPTH..(count + 1) * DEPTH {
                pipeline
                    .cmd(name)
                    .arg(format!("{tag}key:{number}"))
                    .arg((name == "SET").then_some(1));
            }
            pipeline.exec(connection)
        };
        let mut row = vec![name.to_owned(), partitions.to_owned()];
        for value in ["no", "yes"] {
            for at in 0..NODES {
                let words = ["SET", "ordered-pipelines", value];
                cmd("CONFIG").arg(&words).exec(&mut connect(&cluster.url(at))?)?;
            }
            let commands = arguments.load(cluster, arguments.clients, &request)?.len() * DEPTH;
            row.push((commands as u64 / arguments.seconds).to_string());
            table.step();
        }
        table.row(&row);
    }
    Ok(())
}

impl Across {
    fn start(&self, flags: &[&str]) -> Cluster {
        let program = self.program.as_deref().unwrap_or_else(|| binary());
        let cluster = Cluster::start_program(program, NODES, flags);
        settled(&cluster, 0);
        until("all partitions serve", || {
            cmd("FLUSHALL").exec(&mut connect(&cluster.url(0)).ok()?).ok()
        });
        cluster
    }

    /// Clients at all nodes repeat a request, which gets its number. Returns all latencies.
    fn load(
        &self,
        cluster: &Cluster,
        clients: usize,
        request: &(impl Fn(&mut Connection, usize) -> RedisResult<()> + Sync),
    ) -> RedisResult<Vec<Duration>> {
        let end = Instant::now() + Duration::from_secs(self.seconds);
        let run = |client: usize| {
            let mut connection = connect(&cluster.url(client % NODES))?;
            let mut times = Vec::new();
            while times.is_empty() || Instant::now() < end {
                let sent = Instant::now();
                request(&mut connection, times.len())?;
                times.push(sent.elapsed());
            }
            Ok(times)
        };
        std::thread::scope(|scope| {
            let threads: Vec<_> = (0..clients).map(|at| scope.spawn(move || run(at))).collect();
            let times = threads.into_iter().map(|thread| thread.join().expect("no client panics"));
            Ok(times.collect::<RedisResult<Vec<_>>>()?.concat())
        })
    }
}

fn p99_ms(mut times: Vec<Duration>) -> f64 {
    times.sort_unstable();
    times[times.len() * 99 / 100].as_secs_f64() * 1e3
}
