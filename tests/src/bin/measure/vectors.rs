//! `measure vectors`: the speed of a KNN query beside that of reading memory, and how long other
//! clients wait meanwhile.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::hint::black_box;
use std::thread;
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, TIMEOUT, until};
use driftless_tests::info::connect;
use redis::{Connection, RedisResult, cmd};

use crate::Failure;
use crate::harness::Program;
use crate::key_range::slowest_ping;
use crate::table::Table;

/// Writes in one pipeline.
const AT_ONCE: usize = 500;
const QUERIES: usize = 101;

#[derive(clap::Args, Debug)]
pub(crate) struct Vectors {
    /// Number of vectors
    #[arg(long, default_value_t = 100_000)]
    count: usize,
    /// Floats in each
    #[arg(long, default_value_t = 384)]
    dimensions: usize,
    #[command(flatten)]
    pub(crate) program: Program,
}

pub(crate) fn run(arguments: &Vectors) -> Result<(), Failure> {
    let Vectors { count, dimensions, program } = arguments;
    println!("One node with one engine; {count} vectors of {dimensions} floats.");
    let headings = ["median query", "GB/s of its scan", "GB/s of a plain read", "slowest PING"];
    let table = Table::new(&headings, 1);
    let node = Cluster::start_program(program.path(), 1, &["--engines", "1", "--fsync", "never"]);
    let mut reader = connect(&node.url(0))?;
    let mut pinger = connect(&node.url(0))?;
    arguments.fill(&mut reader)?;
    let (query, ping) = thread::scope(|scope| {
        let queries = scope.spawn(|| arguments.median_query(&mut reader));
        let ping = slowest_ping(&mut pinger, || queries.is_finished());
        (queries.join().expect("the reader does not panic"), ping)
    });
    let query = query?;
    let ping = ping?;
    // A scan reads one byte for each element.
    let bytes = count * dimensions;
    let rate = |time: Duration| format!("{:.1}", bytes as f64 / time.as_secs_f64() / 1e9);
    let read = rate(median_read(bytes));
    table.row(&[&format!("{query:.1?}"), &rate(query), &read, &format!("{ping:.1?}")]);
    table.step();
    Ok(())
}

impl Vectors {
    /// The bytes of a vector. It looks random, and depends only on its number.
    fn vector(&self, number: usize) -> Vec<u8> {
        let hash = |at| BuildHasherDefault::<DefaultHasher>::default().hash_one([number, at]);
        (0..self.dimensions).flat_map(|at| f32::from(hash(at) as i16).to_le_bytes()).collect()
    }

    fn fill(&self, connection: &mut Connection) -> RedisResult<()> {
        connection.set_read_timeout(Some(TIMEOUT))?;
        until("the node serves", || cmd("DBSIZE").exec(connection).ok());
        let dimensions = self.dimensions;
        let definition = format!(
            "index SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM {dimensions} DISTANCE_METRIC COSINE"
        );
        cmd("FT.CREATE").arg(definition.split(' ').collect::<Vec<_>>()).exec(connection)?;
        (0..self.count).step_by(AT_ONCE).try_for_each(|first| {
            let mut writes = redis::pipe();
            for number in (first..self.count).take(AT_ONCE) {
                writes.hset(number, "v", self.vector(number));
            }
            writes.exec(connection)
        })
    }

    /// Searches for stored vectors, and checks that each is its own nearest neighbour.
    fn median_query(&self, reader: &mut Connection) -> Result<Duration, String> {
        let mut times = Vec::new();
        for round in 0..QUERIES {
            let number = round * self.count / QUERIES;
            let mut query = cmd("FT.SEARCH");
            query.arg(&["index", "*=>[KNN 10 @v $v]", "NOCONTENT", "DIALECT", "2"]);
            query.arg(&["PARAMS", "2", "v"]).arg(self.vector(number));
            let begun = Instant::now();
            let reply: Vec<usize> = query.query(reader).map_err(|error| error.to_string())?;
            times.push(begun.elapsed());
            if reply.get(1) != Some(&number) {
                return Err(format!("the neighbours of vector {number} are wrong: {reply:?}"));
            }
        }
        Ok(median(times))
    }
}

/// How long one thread takes to read this many bytes. It compares their halves, which is as fast
/// in any profile.
fn median_read(bytes: usize) -> Duration {
    let halves = [(); 2].map(|()| vec![1_u8; bytes / 2]);
    let read = |_| {
        let begun = Instant::now();
        black_box(black_box(&halves[0]) == black_box(&halves[1]));
        begun.elapsed()
    };
    median((0..QUERIES).map(read).collect())
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times[times.len() / 2]
}
