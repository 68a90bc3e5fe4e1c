//! `measure power-cuts`: real nodes on a real ext4 volume that loses power. All nodes lose it at
//! the same moment.
//!
//! The volume is a file behind a loop device. `mount -o remount,abort` stops the file system at
//! once: data that is only in memory no longer reaches the file. After the next mount, its state is
//! that after a power cut.
//!
//! Every other cut hits short values, which replace zeros ahead of the log. Long ones append to it.
//! No node may take what a cut leaves for damage.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use driftless_core::rng::{Rng, Seed};
use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use redis::{Commands as _, Connection};

use crate::Failure;
use crate::table::{Table, goal, pause};

/// Each setting of `--fsync`, and the age at which an acknowledged write is safe. `None`: it never
/// is. An age above zero is a goal, because it includes the time that the disk needs for a sync.
const PROMISES: [(&str, Option<Duration>); 3] =
    [("always", Some(Duration::ZERO)), ("interval", Some(Duration::from_secs(1))), ("never", None)];
/// The power cut comes at a random moment of this span.
const MOMENTS: Duration = Duration::from_secs(3);

#[derive(clap::Args, Debug)]
pub(crate) struct PowerCuts {
    /// Number of power cuts with each setting
    #[arg(long, default_value_t = 10)]
    tries: u32,
    /// Number of nodes, all on the same volume
    #[arg(long, default_value_t = 3)]
    nodes: usize,
    /// Number of clients that write, each with one command at a time
    #[arg(long, default_value_t = 4)]
    writers: usize,
    /// Length of each value in bytes; every other try has a hundredth of it
    #[arg(long, default_value_t = 10_000)]
    value_bytes: usize,
    /// Seed of the random moments
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// An ext4 volume in a file.
struct Volume {
    file: PathBuf,
    at: PathBuf,
}

impl Volume {
    fn new() -> Result<Self, Failure> {
        let name = format!("driftless-volume-{}", std::process::id());
        let at = std::env::temp_dir().join(name);
        let volume = Self { file: at.with_extension("img"), at };
        fs::create_dir_all(&volume.at)?;
        fs::File::create(&volume.file)?.set_len(8 << 30)?;
        call(Command::new("mkfs.ext4").args(["-q", "-F"]).arg(&volume.file))?;
        volume.mount()?;
        Ok(volume)
    }

    fn mount(&self) -> Result<(), Failure> {
        call(Command::new("mount").args(["-o", "loop"]).arg(&self.file).arg(&self.at))
    }

    fn lose_power(&self) -> Result<(), Failure> {
        call(Command::new("mount").args(["-o", "remount,abort"]).arg(&self.at))
    }

    fn unmount(&self) -> Result<(), Failure> {
        call(Command::new("umount").arg(&self.at))
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        // It may not be mounted, and there is no way to report an error here.
        let _ = self.unmount();
        let _ = fs::remove_file(&self.file);
        let _ = fs::remove_dir(&self.at);
    }
}

/// Runs a program of the system. Returns its error output if it fails.
fn call(command: &mut Command) -> Result<(), Failure> {
    let output = command.output().map_err(|error| format!("{command:?}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let words = String::from_utf8_lossy(&output.stderr);
    Err(format!("{command:?}: {}", words.trim()).into())
}

pub(crate) fn run(arguments: &PowerCuts) -> Result<(), Failure> {
    if let Err(problem) = Volume::new() {
        let needs = "install e2fsprogs, and run it as root on a machine with loop devices";
        return Err(format!("no ext4 can be mounted here: {needs}: {problem}").into());
    }
    let PowerCuts { tries, nodes, writers, value_bytes, seed } = *arguments;
    println!("{nodes} nodes on one volume, {writers} writers, values of {value_bytes} bytes");
    let headings = [
        "--fsync ",
        "try",
        "acknowledged",
        "lost",
        "oldest of them",
        "goal ...",
        "serves again",
        "keys",
    ];
    let table = Table::new(&headings, u64::from(tries) * PROMISES.len() as u64);
    let mut rng = Rng::new(Seed::from_number(seed), 0);
    for (fsync, keeps) in PROMISES {
        let volume = Volume::new()?;
        let mut cluster = Cluster::start_on(Some(&volume.at), nodes, &["--fsync", fsync]);
        let mut ledger = Ledger::default();
        for number in 1..=tries {
            table.doing("under load");
            let load = Load::start(arguments, &cluster, number);
            pause(Duration::from_nanos(rng.up_to(MOMENTS.as_nanos() as u64)));
            let cut = Instant::now();
            volume.lose_power()?;
            (0..nodes).for_each(|at| cluster.kill(at));
            let told = load.stop();
            volume.unmount()?;
            volume.mount()?;
            table.doing("comparing");
            let begun = Instant::now();
            (0..nodes).for_each(|at| cluster.restart(at));
            let found = read(&cluster, ledger.0.keys().chain(told.keys()));
            let back = begun.elapsed();
            let lost = ledger.compare(&told, &found, cut)?;
            table.row(&[
                fsync.to_owned(),
                number.to_string(),
                told.values().map(Vec::len).sum::<usize>().to_string(),
                lost.count.to_string(),
                format!("{} ms", lost.oldest.as_millis()),
                keeps.map_or_default(|age| {
                    goal(format!("{} ms", age.as_millis()), lost.oldest <= age)
                }),
                format!("{} ms", back.as_millis()),
                found.len().to_string(),
            ]);
            if keeps == Some(Duration::ZERO) && lost.count > 0 {
                return Err(format!("--fsync {fsync} must lose nothing").into());
            }
            if let Some(at) = (0..nodes).find(|at| cluster.log(*at).contains("damage found")) {
                return Err(format!("node {} takes the power cut for damage", at + 1).into());
            }
            table.step();
        }
    }
    Ok(())
}

/// Running writers, each with a key of its own.
struct Load {
    done: Arc<AtomicBool>,
    writers: Vec<(String, JoinHandle<Vec<Instant>>)>,
}

/// When each value of a key was acknowledged; the values are 1, 2 and so on.
type Told = BTreeMap<String, Vec<Instant>>;

impl Load {
    fn start(arguments: &PowerCuts, cluster: &Cluster, number: u32) -> Self {
        let done = Arc::new(AtomicBool::new(false));
        let writer = |writer: usize| {
            let key = format!("try{number}:w{writer}");
            // The power cut may come before the first write, but not before the connection.
            let url = cluster.url(writer % cluster.len());
            let connection = until("the node takes connections", || connect(&url).ok());
            let name = key.clone();
            let done = done.clone();
            let divisor = if number.is_multiple_of(2) { 100 } else { 1 };
            let padding = " ".repeat(arguments.value_bytes / divisor);
            (key, std::thread::spawn(move || write(connection, &name, &padding, &done)))
        };
        Self { writers: (0..arguments.writers).map(writer).collect(), done }
    }

    fn stop(self) -> Told {
        self.done.store(true, Ordering::Release);
        let ended = |(key, writer): (String, JoinHandle<_>)| {
            (key, writer.join().expect("no writer panics"))
        };
        self.writers.into_iter().map(ended).collect()
    }
}

/// Writes until the power cut.
fn write(mut connection: Connection, key: &str, padding: &str, done: &AtomicBool) -> Vec<Instant> {
    let mut told = Vec::new();
    while !done.load(Ordering::Acquire) {
        let value = format!("{}{padding}", told.len() + 1);
        if connection.set::<_, _, ()>(key, value).is_err() {
            return told;
        }
        told.push(Instant::now());
    }
    told
}

/// The value of each key, 0 if there is none. Panics if the store does not answer.
fn read<'k>(cluster: &Cluster, keys: impl Iterator<Item = &'k String>) -> BTreeMap<String, usize> {
    let mut connection = until("a node takes connections", || connect(&cluster.url(0)).ok());
    let mut read = |key: &String| {
        let value: Option<String> =
            until("a key is served", || connection.getrange(key, 0, 20).map(Some).ok());
        let number = value.as_deref().unwrap_or_default().trim();
        (key.clone(), if number.is_empty() { 0 } else { number.parse().expect("it was written") })
    };
    keys.map(&mut read).collect()
}

/// Values that were read after earlier power cuts. They came from the disk, so they must stay.
#[derive(Default)]
struct Ledger(BTreeMap<String, usize>);

/// Acknowledged writes that were lost.
struct Lost {
    count: usize,
    /// Time between the acknowledgement of the oldest lost write and the power cut.
    oldest: Duration,
}

impl Ledger {
    fn compare(
        &mut self,
        told: &Told,
        found: &BTreeMap<String, usize>,
        cut: Instant,
    ) -> Result<Lost, Failure> {
        for (key, value) in &self.0 {
            if found[key] != *value {
                return Err(format!("{key} was {value}, and is {}", found[key]).into());
            }
        }
        let mut lost = Lost { count: 0, oldest: Duration::ZERO };
        for (key, acknowledged) in told {
            // Acknowledgements after the power cut do not count.
            let before = acknowledged.iter().take_while(|at| **at <= cut);
            for at in before.skip(found[key]) {
                lost.count += 1;
                lost.oldest = lost.oldest.max(cut - *at);
            }
        }
        self.0.clone_from(found);
        Ok(lost)
    }
}
