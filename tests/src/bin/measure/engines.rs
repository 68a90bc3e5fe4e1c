//! `measure engines`: how the work of a node divides among its engines.

use driftless_tests::cluster::Cluster;
use driftless_tests::info::leader;

use crate::Failure;
use crate::costs::{ThreadMeter, speed_of};
use crate::redis_server::version_of;
use crate::table::Table;

/// The commands, and how many are in flight.
const LOADS: [(&str, u64); 4] = [("set", 16), ("get", 16), ("set", 1), ("get", 1)];

#[derive(clap::Args, Debug)]
pub(crate) struct Engines {
    /// Number of commands in a measurement with 16 in flight; a fifth of that with one in flight
    #[arg(long, default_value_t = 2_000_000)]
    requests: u64,
}

pub(crate) fn run(arguments: &Engines) -> Result<(), Failure> {
    version_of("redis-benchmark")?;
    println!(
        "one node with 16 partitions and --fsync never; redis-benchmark -c 50 -d 64 -r 100000"
    );
    println!("microseconds of processor time for a command, and thousands of commands a second");
    let headings = ["engines", "command  ", "all threads", "busiest thread", "commands"];
    let table = Table::new(&headings, 2 * LOADS.len() as u64);
    for engines in ["1", "2"] {
        let node =
            Cluster::start(1, &["--fsync", "never", "--partitions", "16", "--engines", engines]);
        leader(&node);
        for (command, pipeline) in LOADS {
            let requests = arguments.requests / if pipeline == 1 { 5 } else { 1 };
            let options = format!("-d 64 -r 100000 -t {command} -P {pipeline}");
            let options: Vec<&str> = options.split(' ').collect();
            let meter = ThreadMeter::start(node.process(0));
            let speed = speed_of(node.address(0).port(), requests, &options)?;
            let costs = meter.costs(requests);
            table.row(&[
                engines.to_owned(),
                format!("{command} -P {pipeline}"),
                format!("{:.2}", costs.all),
                format!("{:.2}", costs.busiest),
                format!("{:.0}", speed.per_second / 1000.0),
            ]);
            table.step();
        }
    }
    Ok(())
}
