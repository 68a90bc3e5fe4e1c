//! Measurements of real processes that take too long for a test: see `docs/measured.md`.
#![allow(clippy::cast_precision_loss, reason = "times and counts stay far below 2^52")]

mod across;
mod beside_redis;
mod big_key;
mod copies;
mod costs;
mod drift;
mod dump_restore;
mod elastic;
mod engines;
mod eviction;
mod examples;
mod families;
mod first_load;
mod follow;
mod harness;
mod hollow;
mod idle;
mod instructions;
mod job_queues;
mod key_range;
mod loads;
mod machine;
mod power_cuts;
mod protocols;
mod proxied;
mod publish_cost;
mod rdb_files;
mod recording;
mod redis_server;
mod restart;
mod s3;
mod same_as_redis;
mod same_lua;
mod slips;
mod table;
mod traces;
mod types;
mod undo;
mod upgrade;
mod vectors;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use driftless_tests::cluster::binary;

use harness::{catch_up, gateway, presets, regions, routine, versus};

/// Measures real nodes of Driftless on this machine. A command fails on a wrong answer or count.
/// It prints times beside their goals.
#[derive(Parser, Debug)]
#[command(version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Runs every workload under every routine event, in every configuration. No client of a
    /// running node may get an error or lose a key. A clock step needs libfaketime.
    Routine(routine::Routine),
    /// Restarts and wipes nodes with gigabytes, on slow disks and links. Each must catch up while
    /// the writes go on, with no error and no needless copy.
    CatchUp(catch_up::CatchUp),
    /// Measures the latency of reads and writes between zones and regions, at each ack level.
    Regions(regions::Regions),
    /// Kills and cuts off the primary of Driftless, and that of Redis with Sentinel, under the same
    /// writers. Compares lost writes and outages. It needs redis-server 7 or later.
    VersusSentinel(versus::VersusSentinel),
    /// Cuts the leader off while the workers of four job queues use it. All jobs must complete.
    JobQueues(job_queues::JobQueues),
    /// Kills nodes under load, first the one with the most leaderships, then all at once, and
    /// counts lost writes.
    Crashes(presets::Crashes),
    /// Kills the leading store while clients write through a gateway. No connection may break.
    Gateway(gateway::Gateway),
    /// Clients add to one key by transactions while its leaders are killed. The sum must be exact.
    Counters(presets::Counters),
    /// Moves money across partitions during kills, pauses, moves and reshardings. Each transaction
    /// and each backup must show the right sum.
    Transfers(presets::Transfers),
    /// Compares transactions on two hot keys in one partition and in two.
    HotKeys(across::Across),
    /// Compares the rate of requests on several keys with one partition and with 16.
    ManyPartitions(across::Across),
    /// Measures pipelines with and without `--ordered-pipelines`.
    OrderedPipelines(across::Across),
    /// Nodes join, are drained and die while clients count. Planned changes may cause no error.
    Elastic(elastic::Elastic),
    /// Replaces three nodes of the last release one by one. Writers may get no error.
    Upgrade(upgrade::Upgrade),
    /// Compares the traces of all scenarios with those of another commit.
    Traces(traces::Traces),
    /// Publishes to many subscribers, also while a leader dies. Each message must arrive once.
    Channels(presets::Channels),
    /// Cuts the power of a volume while nodes write to it, and checks the promise of each `--fsync`
    /// setting. It needs `mkfs.ext4`, and the permission to mount a volume.
    PowerCuts(power_cuts::PowerCuts),
    /// Takes files, rights, volumes and networks from stopped and running nodes. No key may be
    /// lost. It needs `ip`, and the permission to make namespaces.
    Slips(slips::Slips),
    /// A cell of `slips`, in a process of its own.
    #[command(hide = true)]
    OneSlip(slips::OneSlip),
    /// Starts two nodes with addresses of IPv6. The machine needs the address `::1`.
    Ipv6,
    /// Makes the certificates of the manual, and checks them strictly. It needs `openssl`.
    Certificates,
    /// Follows the tutorial and the connection examples of the manual, and compares their output.
    /// It needs `openssl`, Python and Node.js, and installs their Redis libraries.
    Examples(examples::Examples),
    /// Changes the password, a user, the cluster secret and the certificates under load. No client
    /// of a running node may get an error. It needs `openssl`.
    Rotation(harness::rotation::Rotation),
    /// Compares the processor time of a node that records with that of one that does not.
    Recording(recording::Recording),
    /// Compares processor time, throughput and latency with those of redis-server and its like,
    /// or of etcd.
    BesideRedis(beside_redis::BesideRedis),
    /// Times each family of commands at two sizes, beside redis-server, and through each protocol
    /// and client. It needs Python with urllib3.
    Families(families::Families),
    /// Measures commands through TLS, a password and the proxy of `init`. It needs `haproxy`.
    Proxied(proxied::Proxied),
    /// Counts the instructions of the main loads against a baseline. It needs `valgrind`.
    Instructions(instructions::Instructions),
    /// Counts how often a value of 4 KB is copied, and written to disk. It needs `valgrind`.
    Copies(copies::Copies),
    /// Compares the processor time of a restart with that of redis-server.
    Restart(restart::Restart),
    /// Compares the processor time of loading a dump with that of redis-server.
    FirstLoad(first_load::FirstLoad),
    /// Flushes three busy nodes. One command must bring back every acknowledged key.
    Undo(undo::Undo),
    /// Measures the threads of a node with one engine, and with two.
    Engines(engines::Engines),
    /// Uses three nodes as a cache: measures their memory, and compares the hit rate with Redis.
    Eviction(eviction::Eviction),
    /// Gives a cache and a store, on three nodes of 512 MB each, values whose sizes drift.
    Drift(drift::Drift),
    /// Sends greedy clients to three nodes with 256 MB each. No node may end, pass its limit, stop
    /// serving a modest client, lose a write or fail to restart.
    Greedy(harness::greedy::Greedy),
    /// Carries values of each type to redis-server and back, by DUMP and RESTORE.
    DumpRestore(dump_restore::DumpRestore),
    /// Carries keys of all types from redis-server into three nodes and back, by RDB files.
    RdbFiles(rdb_files::RdbFiles),
    /// Saves backups to a real S3 server and loads them, also while it fails. It needs `weed`.
    S3(s3::S3),
    /// Follows redis-server under load, through failures. Both sides must end up equal.
    Follow(follow::Follow),
    /// Migrates a nearly full and busy redis-server, by PSYNC and by SCAN. It may evict no key.
    FullSource(presets::FullSource),
    /// Works on a set of millions of members, and measures how long other clients wait.
    BigKey(big_key::BigKey),
    /// Measures a page of KEYRANGE among many keys, and the slowest PING meanwhile.
    KeyRange(key_range::KeyRange),
    /// Measures a KNN query beside the speed of memory, and the slowest PING meanwhile.
    Vectors(vectors::Vectors),
    /// Uses lists and sorted sets as queues while leaders are killed: every element is taken once.
    Queue(presets::Queue),
    /// Compares the memory and the processor time of collections with those of redis-server.
    Types(types::Types),
    /// Sends random commands to a node and to redis-server, and compares the answers.
    SameAsRedis(same_as_redis::SameAsRedis),
    /// Runs the same programs in our Lua and in redis-server, and compares the answers.
    SameLua(same_lua::SameLua),
    /// Measures the processor time of a request by each protocol.
    #[command(name = "doors")]
    Protocols(protocols::Protocols),
    /// Servers without a store: a part of `doors`, in a process of its own.
    #[command(hide = true)]
    Hollow(hollow::Hollow),
    /// Measures three idle nodes with many partitions and many connections.
    Idle(idle::Idle),
    /// Holds connections open until its input ends: a part of `idle`, in a process of its own.
    #[command(hide = true)]
    Hold(idle::Hold),
}

impl Command {
    /// Whether it reports speed or memory. The others check results, with any build.
    fn measures(&self) -> bool {
        match self {
            Self::HotKeys(it) | Self::ManyPartitions(it) | Self::OrderedPipelines(it) => {
                it.program.is_none()
            }
            Self::Crashes(presets::Crashes { program, .. })
            | Self::Gateway(gateway::Gateway { program, .. })
            | Self::Counters(presets::Counters { program, .. })
            | Self::Queue(presets::Queue { program, .. })
            | Self::Channels(presets::Channels { program, .. })
            | Self::CatchUp(catch_up::CatchUp { program, .. })
            | Self::Regions(regions::Regions { program, .. })
            | Self::VersusSentinel(versus::VersusSentinel { program, .. })
            | Self::BesideRedis(beside_redis::BesideRedis { program, .. })
            | Self::Families(families::Families { program, .. })
            | Self::FirstLoad(first_load::FirstLoad { program, .. })
            | Self::Proxied(proxied::Proxied { program, .. })
            | Self::Instructions(instructions::Instructions { program, .. })
            | Self::KeyRange(key_range::KeyRange { program, .. })
            | Self::Vectors(vectors::Vectors { program, .. })
            | Self::Undo(undo::Undo { program, .. })
            | Self::Drift(drift::Drift { program, .. })
            | Self::Elastic(elastic::Elastic { program, .. })
            | Self::Eviction(eviction::Eviction { program, .. }) => program.given.is_none(),
            Self::Routine(_)
            | Self::JobQueues(_)
            | Self::Upgrade(_)
            | Self::Traces(_)
            | Self::Transfers(_)
            | Self::PowerCuts(_)
            | Self::Slips(_)
            | Self::OneSlip(_)
            | Self::Ipv6
            | Self::Certificates
            | Self::Examples(_)
            | Self::DumpRestore(_)
            | Self::S3(_)
            | Self::Follow(_)
            | Self::FullSource(_)
            | Self::SameAsRedis(_)
            | Self::SameLua(_)
            | Self::Hold(_)
            | Self::Greedy(_)
            | Self::Hollow(_)
            | Self::Rotation(_) => false,
            _ => true,
        }
    }
}

/// Why a measurement failed, in one line.
type Failure = Box<dyn std::error::Error>;

fn main() -> ExitCode {
    match run(Arguments::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("failed: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command) -> Result<(), Failure> {
    if command.measures() {
        refuse_test_build()?;
    }
    match command {
        Command::Routine(arguments) => routine::run(&arguments),
        Command::CatchUp(rows) => rows.run(),
        Command::Regions(distances) => distances.run(),
        Command::VersusSentinel(comparison) => comparison.run(),
        Command::JobQueues(arguments) => job_queues::run(&arguments),
        Command::Crashes(preset) => preset.run(),
        Command::Gateway(kills) => kills.run(),
        Command::Counters(preset) => preset.run(),
        Command::Transfers(preset) => preset.run(),
        Command::HotKeys(arguments) => across::hot_keys(&arguments),
        Command::ManyPartitions(arguments) => across::many_partitions(&arguments),
        Command::OrderedPipelines(arguments) => across::ordered_pipelines(&arguments),
        Command::Elastic(arguments) => elastic::run(&arguments),
        Command::Upgrade(arguments) => upgrade::run(&arguments),
        Command::Traces(arguments) => traces::run(&arguments),
        Command::Channels(preset) => preset.run(),
        Command::PowerCuts(arguments) => power_cuts::run(&arguments),
        Command::Slips(table) => table.run(),
        Command::OneSlip(cell) => cell.run(),
        Command::BesideRedis(arguments) => beside_redis::run(&arguments),
        Command::Families(loads) => loads.run(),
        Command::Proxied(arguments) => proxied::run(&arguments),
        Command::Instructions(arguments) => instructions::run(&arguments),
        Command::Copies(arguments) => copies::run(&arguments),
        Command::KeyRange(arguments) => key_range::run(&arguments),
        Command::Vectors(arguments) => vectors::run(&arguments),
        Command::Restart(arguments) => restart::run(&arguments),
        Command::FirstLoad(arguments) => first_load::run(&arguments),
        Command::Drift(sizes) => sizes.run(),
        Command::Undo(flush) => flush.run(),
        Command::Engines(arguments) => engines::run(&arguments),
        Command::Eviction(arguments) => eviction::run(&arguments),
        Command::Greedy(preset) => preset.run(),
        Command::DumpRestore(arguments) => dump_restore::run(&arguments),
        Command::RdbFiles(arguments) => rdb_files::run(&arguments),
        Command::S3(arguments) => s3::run(&arguments),
        Command::Follow(arguments) => follow::run(&arguments),
        Command::FullSource(preset) => preset.run(),
        Command::BigKey(arguments) => big_key::run(&arguments),
        Command::Ipv6 => machine::ipv6(),
        Command::Certificates => machine::certificates(),
        Command::Examples(examples) => examples.run(),
        Command::Rotation(secrets) => secrets.run(),
        Command::Recording(arguments) => recording::run(&arguments),
        Command::Queue(preset) => preset.run(),
        Command::Types(arguments) => types::run(&arguments),
        Command::SameAsRedis(arguments) => same_as_redis::run(&arguments),
        Command::SameLua(arguments) => same_lua::run(&arguments),
        Command::Protocols(arguments) => protocols::run(&arguments),
        Command::Hollow(arguments) => hollow::run(&arguments),
        Command::Idle(arguments) => idle::run(&arguments),
        Command::Hold(arguments) => idle::hold(&arguments),
    }
}

/// The simulator's probes in such a build cost time and memory.
fn refuse_test_build() -> Result<(), Failure> {
    let version = std::process::Command::new(binary()).arg("--version").output()?.stdout;
    if String::from_utf8_lossy(&version).contains("test build") {
        let advice = "measure with `cargo run --release -p driftless-tests`";
        return Err(format!("{} is a test build: {advice}", binary().display()).into());
    }
    Ok(())
}
