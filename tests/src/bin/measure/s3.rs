//! `measure s3`: backups go to a real S3 server, and from there into a new cluster.

mod seaweed;

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use driftless::system::memory_of;
use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::http::get;
use driftless_tests::info::connect;
use redis::{Commands as _, Connection, cmd};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::Failure;
use seaweed::{BUCKET, Seaweed};

#[derive(clap::Args, Debug)]
pub(crate) struct S3 {
    /// Megabytes of the large backup
    #[arg(long, default_value_t = 1_000)]
    large_mb: u64,
    /// Megabytes of the small backup, whose transfer is to take as much memory
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(40..))]
    small_mb: u64,
    /// The program of the server
    #[arg(long, default_value = "weed")]
    weed: PathBuf,
}

/// Values cannot be compressed, so a backup has the size of its keys.
const VALUE_BYTES: u64 = 10_000;
/// Keys in one command.
const BATCH: u64 = 100;
/// By this much, the client's memory may differ between the two sizes: half a part of an upload.
const GROWTH_BYTES: u64 = 8 << 20;
const NODE: [&str; 4] =
    ["--fsync=never", "--partitions=4", "--backup-keep=1", "--backup-every-s=0"];

pub(crate) fn run(arguments: &S3) -> Result<(), Failure> {
    let mut source = Cluster::empty(None);
    let mut server = Seaweed::start(&arguments.weed, &source.log_path(0).with_file_name("s3"))?;
    source.reserve();
    source.set_arguments(0, &NODE);
    source.set_variable(0, "DRIFTLESS_BACKUP_DIR", &format!("s3://{BUCKET}/scheduled"));
    for (name, value) in server.variables() {
        source.set_variable(0, name, &value);
    }
    source.restart(0);

    let small = round_trip(&server, &source, arguments.small_mb)?;
    bad_requests(&server, &source)?;
    scheduled(&mut server, &source)?;
    let large = round_trip(&server, &source, arguments.large_mb)?;
    if small.iter().zip(large).any(|(small, large)| large > small + GROWTH_BYTES) {
        return Err("the memory of the client grows with the backup".into());
    }
    Ok(())
}

/// Saves keys of this size, and loads them into a new cluster. Returns the peak memory of both.
fn round_trip(server: &Seaweed, source: &Cluster, megabytes: u64) -> Result<[u64; 2], Failure> {
    let keys = megabytes * 1_000_000 / VALUE_BYTES;
    let mut writer = serving(source);
    let batches = || (0..keys / BATCH).map(|batch| batch * BATCH..(batch + 1) * BATCH);
    for batch in batches() {
        writer.mset::<_, _, ()>(&batch.map(|key| (key, value(key))).collect::<Vec<_>>())?;
    }
    let address = format!("s3://{BUCKET}/{megabytes} MB.resp");
    let target = Cluster::start(1, &NODE[..2]);
    let mut reader = serving(&target);
    let mut peaks = [0; 2];
    for (peak, (cluster, flag)) in peaks.iter_mut().zip([(source, "--save"), (&target, "--load")]) {
        let begun = Instant::now();
        *peak = finish(&mut client(server, cluster, [flag, &address]))??;
        let seconds = begun.elapsed().as_secs_f64();
        println!(
            "{flag} of {megabytes} MB: {seconds:.1} s, {:.1} MB of memory",
            *peak as f64 / 1e6
        );
    }
    for batch in batches() {
        let found: Vec<Vec<u8>> = reader.mget(batch.clone().collect::<Vec<_>>())?;
        if !batch.clone().map(value).eq(found) {
            return Err(format!("the keys {batch:?} differ in the new cluster").into());
        }
    }
    Ok(peaks)
}

fn bad_requests(server: &Seaweed, source: &Cluster) -> Result<(), Failure> {
    let good = format!("s3://{BUCKET}/refused");
    let missing = "s3://missing/refused";
    for (flag, address, variable, says) in [
        ("--save", &*good, Some("AWS_ACCESS_KEY_ID"), "InvalidAccessKeyId"),
        ("--save", &good, Some("AWS_SECRET_ACCESS_KEY"), "SignatureDoesNotMatch"),
        ("--save", missing, None, "NoSuchBucket"),
        ("--load", missing, None, "NoSuchBucket"),
        ("--load", &good, None, "NoSuchKey"),
    ] {
        let mut client = client(server, source, [flag, address]);
        expect_error(finish(client.envs(variable.map(|name| (name, "wrong"))))?, says)?;
    }
    Ok(())
}

/// The server dies amid a backup of the node, and amid one of the client.
fn scheduled(server: &mut Seaweed, source: &Cluster) -> Result<(), Failure> {
    let save = || cmd("SAVE").exec(&mut serving(source));
    save()?;
    let before = server.objects()?;
    let mut client = client(server, source, ["--save", &format!("s3://{BUCKET}/cut")]);
    let outcome = server.die_amid(|| finish(&mut client).map_err(|error| error.to_string()))?;
    expect_error(outcome?, "the connection to 127.0.0.1")?;
    let error = server.die_amid(save)?.err().ok_or("SAVE has succeeded without a server")?;
    println!("SAVE: {error}");
    let metrics = get(source.http_address(0), "/metrics").body;
    if !String::from_utf8_lossy(&metrics).contains("\ndriftless_backup_failed 1") {
        return Err("the failed backup fires no alert".into());
    } else if server.objects()? != before {
        return Err(format!("failed backups made {:?} of {before:?}", server.objects()?).into());
    }
    save()?;
    let after = server.objects()?;
    let uploads = server.uploads()?;
    if after.len() != before.len() || after == before || uploads != ["cut"] {
        return Err(format!("the next backup leaves {after:?}, and unfinished {uploads:?}").into());
    }
    println!("failed backups left no object and rotated nothing; the next one cleaned up");
    Ok(())
}

fn expect_error(outcome: Result<u64, String>, says: &str) -> Result<(), Failure> {
    let said = outcome.err().ok_or_else(|| format!("the client succeeded, instead of {says}"))?;
    let lines: Vec<_> = said.lines().filter(|line| !line.starts_with("Progress: ")).collect();
    if !matches!(lines[..], [line] if line.contains(says)) {
        return Err(format!("the client should say {says} in one line: {said}").into());
    }
    println!("{}", lines[0]);
    Ok(())
}

fn serving(cluster: &Cluster) -> Connection {
    let connection = until("the node serves", || {
        let mut connection = connect(&cluster.url(0)).ok()?;
        cmd("DBSIZE").exec(&mut connection).ok().map(|()| connection)
    });
    connection.set_read_timeout(None).expect("the socket is open");
    connection
}

fn value(key: u64) -> Vec<u8> {
    let word = |at: u64| xxh3_64_with_seed(&at.to_le_bytes(), key).to_le_bytes();
    (0..VALUE_BYTES / 8).map(word).collect::<Vec<_>>().into_flattened()
}

fn client(server: &Seaweed, cluster: &Cluster, words: [&str; 2]) -> Command {
    let mut client = Command::new(binary());
    client.args(["cli", "-p", &cluster.address(0).port().to_string()]).args(words);
    client.env_clear().envs(server.variables()).stdout(Stdio::null()).stderr(Stdio::piped());
    client
}

/// Runs the client. Returns its peak memory in bytes, or its errors.
fn finish(client: &mut Command) -> Result<Result<u64, String>, Failure> {
    let mut child = client.spawn()?;
    let mut peak = 0;
    while child.try_wait()?.is_none() {
        peak = memory_of(child.id()).map_or(peak, |memory| memory.peak);
        thread::park_timeout(Duration::from_millis(10));
    }
    let output = child.wait_with_output()?;
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    Ok(if output.status.success() { Ok(peak) } else { Err(said) })
}
