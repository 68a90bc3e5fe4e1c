//! Takes the picture of the README: the overview of three nodes under the load of a small shop.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use redis::{Pipeline, cmd};

use crate::browser::Browser;

const WIDTH: u32 = 1200;
const CLIENTS: u64 = 12;
/// The time between two requests to the shop, for each client.
const PACE: Duration = Duration::from_millis(40);
/// The samples of this time nearly fill the charts, which span two minutes.
const WARM_UP: Duration = Duration::from_secs(95);
/// The page needs two readings of the commands, which come every ten seconds.
const WATCH: Duration = Duration::from_secs(22);
const USERS: u64 = 20_000;

/// Writes `status.png`.
pub(crate) fn take(browser: &Browser, program: &Path, pictures: &Path) {
    let folder = std::env::temp_dir().join(format!("driftless-portrait-{}", std::process::id()));
    let flags = ["--maxmemory=1gb", "--backup-dir", &folder.to_string_lossy()];
    let cluster = Cluster::start_program(program, 3, &flags);
    let client = &mut connect(&cluster.url(0)).expect("the node runs");
    until("the cluster serves", || cmd("SET").arg("config").arg("{}").exec(client).ok());
    // The deadline ends the clients even if this thread panics.
    let (deadline, done) = (Instant::now() + 2 * (WARM_UP + WATCH), &AtomicBool::new(false));
    thread::scope(|scope| {
        for number in 0..CLIENTS {
            let url = cluster.url(number as usize % cluster.len());
            let goes_on = move || !done.load(Ordering::Relaxed) && Instant::now() < deadline;
            scope.spawn(move || shop(&url, number, goes_on));
        }
        pass(WARM_UP / 2);
        cmd("BGSAVE").exec(client).expect("the node has a folder");
        pass(WARM_UP / 2);
        browser.resize(WIDTH, 600);
        browser.open(&format!("http://{}/", cluster.http_address(0)));
        for _ in 0..4 {
            cmd("LPUSH").arg("config").arg(1).exec(client).expect_err("it is a string");
            pass(WATCH / 4);
        }
        browser.until_text("#state", |text| text == "Healthy");
        browser.whole_picture(pictures, "status", WIDTH);
        done.store(true, Ordering::Relaxed);
    });
    drop(cluster);
    std::fs::remove_dir_all(folder).expect("the node has made the folder");
}

fn pass(time: Duration) {
    let end = Instant::now() + time;
    while let Some(left) = end.checked_duration_since(Instant::now()) {
        thread::park_timeout(left);
    }
}

fn shop(url: &str, client: u64, goes_on: impl Fn() -> bool) {
    let connection = &mut connect(url).expect("the node runs");
    for round in (0..).take_while(|_| goes_on()) {
        let begun = Instant::now();
        let (reads, writes) = requests(round * CLIENTS + client);
        reads.exec(connection).and_then(|()| writes.exec(connection)).expect("the cluster serves");
        pass(PACE.saturating_sub(begun.elapsed()));
    }
}

/// The reads and the writes of one visit. Most reads are for keys of earlier visits.
fn requests(visit: u64) -> (Pipeline, Pipeline) {
    let (mut reads, mut writes) = (redis::pipe(), redis::pipe());
    let earlier = |step: u64| (visit + step) * 7_919 % (visit + visit / 12 + 1) % USERS;
    for step in 0..4 {
        reads.cmd("GET").arg(format!("cache:{}", earlier(step)));
    }
    reads.cmd("HGETALL").arg(format!("user:{}", earlier(4)));
    let user = visit % USERS;
    writes.cmd("SET").arg(format!("cache:{user}")).arg("x".repeat(1_500)).arg("EX").arg(600);
    writes.cmd("HSET").arg(format!("user:{user}")).arg("cart").arg("x".repeat(300));
    match visit % 3 {
        0 => writes.cmd("SET").arg(format!("session:{visit}")).arg("x".repeat(700)),
        1 => writes.cmd("LPUSH").arg(format!("jobs:{}", visit % 16)).arg("x".repeat(200)),
        _ => writes.cmd("ZADD").arg(format!("scores:{}", visit % 100)).arg(visit).arg(user),
    };
    (reads, writes)
}
