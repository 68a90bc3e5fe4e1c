//! The trips experiment: counts the round trips between nodes that a request waits for, the log
//! entries that reads append, and the work of lone commands and of requests that cross partitions.
//!
//! Links are slow, and all else is quick. So the time of a request tells its round trips.

use driftless_core::budget::Budget;
use driftless_core::resp::{Value, decode};
use driftless_core::{NodeId, PartitionId, Role, Span};

use super::fleet::{Fleet, Node, Work};
use crate::hardware::queue::{MS, SECOND, Time};

const ROUND_TRIP: Time = 100 * MS;
/// How often a connection sends each request.
const TRIES: usize = 5;
/// The same for counts of work. Each try has other keys.
const WORK_TRIES: u64 = 20;
/// The same for lone commands, so that the first ones hardly count.
const LONE_TRIES: u64 = 200;
/// The pause in which the work that follows a reply ends.
const REST: Time = 350 * MS;
/// The limit of every wait.
const TIMEOUT: Time = 30 * SECOND;
const INCR_ALL: &str = "for\t_,key\tin\tipairs(KEYS)do\tredis.call('INCR',key)end";

/// Commands that a client sends at once, after a pause.
#[derive(Clone)]
struct Request {
    name: &'static str,
    pause: Time,
    commands: Vec<String>,
}

/// Runs the experiment, and returns its tables. `Err` says what has failed.
pub fn measure() -> Result<String, String> {
    let mut lines =
        vec![format!("Round trips at the first of {TRIES} tries on a connection, and at the last")];

    let mut fleet = start(3, 1)?;
    let leader = fleet.nodes[0].engine.leader_of(PartitionId(1)).ok_or("no node leads")?;
    let columns = [("leader", leader), ("follower", NodeId(leader.0 % 3 + 1))];
    lines.extend(table("3 nodes, 1 partition", &mut fleet, columns, &on_one_partition())?);

    for nodes in [3, 5] {
        let title = format!("{nodes} nodes, 16 partitions");
        let columns = [("node 1", NodeId(1)), ("node 2", NodeId(2))];
        lines.extend(table(&title, &mut start(nodes, 16)?, columns, &across_partitions())?);
    }

    let entries = entries_of_sparse_reads(&mut start(3, 16)?)?;
    lines.push(format!(
        "\nSynced log entries for 500 GETs, 20 ms apart, on 16 partitions: {entries}"
    ));

    lines.push(format!("\nWork of all nodes for one request, as the mean of {WORK_TRIES}"));
    lines.extend(lone_table(&mut start(3, 1)?)?);
    lines.extend(work_table("3 nodes, 1 partition", &mut start(3, 1)?)?);
    lines.extend(work_table("5 nodes, 16 partitions", &mut start(5, 16)?)?);
    Ok(lines.join("\n"))
}

fn on_one_partition() -> Vec<Request> {
    vec![
        request("SET", REST, ["SET a 1"]),
        request("GET, once in 0.5 s", 500 * MS, ["GET a"]),
        request("GET", 0, ["GET a"]),
        request("SET and GET, pipelined", 0, ["SET a 1", "GET a"]),
        request("10 x (GET, SET), pipelined", 0, ["GET a", "SET a 1"].repeat(10)),
        request("1,000 GETs, pipelined", 0, (0..1000).map(|key| format!("GET {key}"))),
        request("1,000 SETs, pipelined", REST, (0..1000).map(|key| format!("SET {key} 1"))),
        request("100 scripts, pipelined", REST, vec![format!("EVAL {INCR_ALL} 1 c"); 100]),
        request("script that only reads", REST, ["EVAL return(redis.call('GET',KEYS[1])) 1 a"]),
        request("MULTI", REST, ["MULTI", "INCR a", "INCR b", "EXEC"]),
        request("WATCH, GET, MULTI", 0, ["WATCH a", "GET a", "MULTI", "INCR a", "EXEC"]),
        request("PUBLISH", REST, ["PUBLISH news 1"]),
    ]
}

fn across_partitions() -> Vec<Request> {
    let keys: Vec<String> = (0..100).map(|number| format!("k{number}")).collect();
    let multi = |name: &str| {
        let queued = keys.iter().map(|key| format!("{name} {key}")).collect();
        [vec!["MULTI".to_owned()], queued, vec!["EXEC".to_owned()]].concat()
    };
    vec![
        request("MSET of 100", REST, [format!("MSET {} 1", keys.join(" 1 "))]),
        request("MGET of 100", 0, [format!("MGET {}", keys.join(" "))]),
        request("MULTI of 100 INCRs", REST, multi("INCR")),
        request("MULTI of 100 GETs", 0, multi("GET")),
        request(
            "script on 20 keys",
            REST,
            [format!("EVAL {INCR_ALL} 20 {}", keys[..20].join(" "))],
        ),
    ]
}

/// Requests on several keys without a hash tag. The first is one of a file system.
fn ordinary_requests(number: u64) -> [Request; 3] {
    let keys: Vec<_> = (0..10).map(|key| format!("k{number}:{key}")).collect();
    let create = [
        format!("WATCH inode{number} dir{number}"),
        format!("GET inode{number}"),
        format!("HGET dir{number} name"),
        "MULTI".into(),
        format!("HSET dir{number} name file"),
        format!("SET inode{number} 1"),
        format!("SET file{number} 1"),
        "INCRBY space 4096".into(),
        "INCR inodes".into(),
        "EXEC".into(),
    ];
    [
        request("WATCH, 2 reads, 5 writes", 0, create),
        request("atomic MSET of 10", 0, [format!("MSET {} 1", keys.join(" 1 "))]),
        request("atomic MGET of 10", 0, [format!("MGET {}", keys.join(" "))]),
    ]
}

fn request(
    name: &'static str,
    pause: Time,
    commands: impl IntoIterator<Item: Into<String>>,
) -> Request {
    Request { name, pause, commands: commands.into_iter().map(Into::into).collect() }
}

/// Starts a cluster with the settings of real nodes.
fn start(nodes: u32, partitions: u32) -> Result<Fleet, String> {
    let (mut fleet, _) = Fleet::new(nodes, partitions, |config| {
        config.budget = Budget::of_process(4 << 30);
        config.shortest_lease = Some(Span::millis(100));
    });
    let founded = |node: &Node| node.engine.ring().is_settled();
    fleet.run(TIMEOUT, |all| all.iter().all(founded)).ok_or("the cluster is not founded")?;
    // Leaderships go to the preferred nodes.
    fleet.run(7 * SECOND, |_| false);
    Ok(fleet)
}

/// The lines of a table with a row for each request, and a column for each named node.
fn table(
    title: &str,
    fleet: &mut Fleet,
    columns: [(&str, NodeId); 2],
    requests: &[Request],
) -> Result<Vec<String>, String> {
    fleet.link_delay = ROUND_TRIP / 2;
    let [left, right] = columns.map(|(name, _)| name);
    let mut lines = vec![format!("\n{title:<30}{left:>14}{right:>14}")];
    for request in requests {
        let [left, right] = columns.map(|(_, node)| cell(fleet, node, request));
        lines.push(format!("  {:<28}{:>14}{:>14}", request.name, left?, right?));
    }
    Ok(lines)
}

/// The round trips of the first and the last try. The first one finds no lease.
fn cell(fleet: &mut Fleet, node: NodeId, request: &Request) -> Result<String, String> {
    fleet.reconnect(node);
    fleet.run(SECOND, |_| false);
    let mut trips = [0.0; TRIES];
    for count in &mut trips {
        *count = send(fleet, node, request)? as f64 / ROUND_TRIP as f64;
    }
    let [first, .., last] = trips;
    Ok(format!("{first:.1} {last:>4.1}"))
}

/// The lines of a table with the work of a client that sends one command at a time.
fn lone_table(fleet: &mut Fleet) -> Result<Vec<String>, String> {
    let leader = fleet.nodes[0].engine.leader_of(PartitionId(1)).ok_or("no node leads")?;
    let mut lines = vec![work_heads(&format!("3 nodes, {LONE_TRIES} lone commands"))];
    for (name, pause, command) in
        [("SET", 0, "SET a 1"), ("rare SET", 50 * MS, "SET a 1"), ("GET", 0, "GET a")]
    {
        let tries: Vec<_> = (0..LONE_TRIES).map(|_| request(name, pause, [command])).collect();
        for (place, node) in [("the leader", leader), ("a follower", NodeId(leader.0 % 3 + 1))] {
            let title = format!("{name} at {place}");
            lines.push(work_row(&title, fleet, node, &tries)?);
        }
    }
    Ok(lines)
}

/// The lines of a table with the work of ordinary requests.
fn work_table(title: &str, fleet: &mut Fleet) -> Result<Vec<String>, String> {
    let mut lines = vec![work_heads(title)];
    for (row, Request { name, .. }) in ordinary_requests(0).iter().enumerate() {
        let nth = |number| ordinary_requests(number)[row].clone();
        let tries: Vec<_> = (0..WORK_TRIES).map(nth).collect();
        lines.push(work_row(name, fleet, NodeId(1), &tries)?);
    }
    Ok(lines)
}

fn work_heads(title: &str) -> String {
    let heads = ["messages", "packets", "entries", "syncs"].map(|it| format!("{it:>10}"));
    format!("\n{title:<30}{}", heads.concat())
}

/// The mean work of requests to a node, also that after their replies.
fn work_row(
    title: &str,
    fleet: &mut Fleet,
    node: NodeId,
    tries: &[Request],
) -> Result<String, String> {
    fleet.run(SECOND, |_| false);
    let before = work_of(fleet);
    for request in tries {
        send(fleet, node, request)?;
    }
    fleet.run(REST, |_| false);
    let counts = work_of(fleet).into_iter().zip(before).map(|(now, before)| now - before);
    let means = counts.map(|count| format!("{:>10.1}", count as f64 / tries.len() as f64));
    Ok(format!("  {title:<28}{}", means.collect::<Vec<_>>().concat()))
}

/// The messages, packets, entries and syncs so far. An entry counts once for all its replicas.
fn work_of(fleet: &Fleet) -> [u64; 4] {
    let engines = fleet.nodes.iter().map(|node| &node.engine);
    let views = engines.flat_map(|it| it.partitions().filter_map(|id| it.view(id)));
    let entries = views.filter(|view| view.role == Role::Leader).map(|view| view.last.0).sum();
    let Work { messages, packets, syncs } = fleet.work;
    [messages, packets, entries, syncs]
}

fn entries_of_sparse_reads(fleet: &mut Fleet) -> Result<u64, String> {
    let entries = |fleet: &Fleet| -> u64 {
        let engine = &fleet.nodes[0].engine;
        engine.known_partitions().filter_map(|id| engine.view(id)).map(|it| it.durable.0).sum()
    };
    let before = entries(fleet);
    for key in 0..500 {
        send(fleet, NodeId(1), &request("sparse GET", 20 * MS, [format!("GET {key}")]))?;
    }
    Ok(entries(fleet) - before)
}

/// Sends a request, and returns the time until its last reply.
fn send(fleet: &mut Fleet, node: NodeId, request: &Request) -> Result<Time, String> {
    let Request { name, pause, commands } = request;
    let at = node.0 as usize - 1;
    fleet.run(*pause, |_| false);
    fleet.nodes[at].replies.clear();
    for command in commands {
        fleet.command(node, command.clone());
    }
    let begun = fleet.now;
    let mut read = 0;
    for _ in commands {
        let has_reply = |all: &[Node]| all[at].replies.len() > read;
        if !has_reply(&fleet.nodes) {
            fleet.run(TIMEOUT, has_reply);
        }
        match decode(&fleet.nodes[at].replies[read..]) {
            Ok(Some((Value::Error(text), _))) => {
                return Err(format!("{name}: {}", text.escape_ascii()));
            }
            Ok(Some((_, length))) => read += length,
            Ok(None) | Err(_) => return Err(format!("{name}: a reply is missing")),
        }
    }
    Ok(fleet.now - begun)
}
