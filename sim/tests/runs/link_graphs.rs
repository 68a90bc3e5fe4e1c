//! Five nodes, with permanently broken links between them: at full volume every possible set.

use driftless_core::PartitionId;
use driftless_sim::hardware::network::Links;
use driftless_sim::hardware::queue::{MS, SECOND, Time};
use driftless_sim::options::{Elastic, Options};
use driftless_sim::testing::{by_volume, on_all_cores};
use driftless_sim::world::World;

const NODES: usize = 5;
const RING: PartitionId = PartitionId(0);
const PARTITION: PartitionId = PartitionId(1);
/// Two election timeouts with their spread.
const ELECTION: Time = 2 * (450 + 250) * MS;

/// Undirected links: bit `n` of entry `m` says whether nodes `m` and `n` are connected.
type Graph = [u8; NODES];

fn graph(number: u16) -> Graph {
    let mut graph = [0; NODES];
    let mut bits = number;
    for one in 0..NODES {
        graph[one] |= 1 << one;
        for other in one + 1..NODES {
            if bits & 1 == 1 {
                graph[one] |= 1 << other;
                graph[other] |= 1 << one;
            }
            bits >>= 1;
        }
    }
    graph
}

/// Whether a client of `node` reaches `leader`, directly or through one more node.
fn reaches(graph: Graph, node: usize, leader: usize) -> bool {
    graph[node] & graph[leader] != 0
}

/// Plays a run with only the links of `graph`. Returns what goes wrong, if anything.
fn play(number: u16) -> Option<String> {
    let graph = graph(number);
    let elastic = Elastic { factor: Some(NODES), ..Elastic::default() };
    let options = Options { factor: NODES, elastic, ..Options::quiet(number.into(), NODES) };
    let mut world = World::new(options);
    world.start_all();
    let are_led = |world: &World| [RING, PARTITION].iter().all(|id| world.leader(*id).is_some());
    if !world.run_while(5 * SECOND, are_led) {
        return Some("no leader before any link is broken".into());
    }
    // The founding needs all nodes.
    world.run_until(world.now() + 500 * MS);
    let mut broken = Links::all(NODES);
    for (one, links) in graph.iter().enumerate() {
        for other in (0..NODES).filter(|other| links >> other & 1 == 1) {
            broken.remove(Links::both(one, other));
        }
    }
    world.cut(broken);
    world.run_until(world.now() + ELECTION);
    let Some(leader) = world.leader(PARTITION) else { return Some("no leader".into()) };
    let clients: Vec<_> = (0..NODES)
        .filter(|&node| reaches(graph, node, leader))
        .map(|node| {
            let client = world.named_client(&format!("c{node}"));
            assert!(world.connect(client, node), "all nodes are up");
            world.send_words(client, &["SET", &format!("k{node}"), "v"]);
            (node, client)
        })
        .collect();
    world.run_until(world.now() + SECOND);
    if let Some(found) = world.violation() {
        return Some(found.to_string());
    }
    clients.into_iter().find_map(|(node, client)| {
        let reply = world.last_reply(client);
        let wrong = reply.as_deref() != Some("OK");
        wrong.then(|| format!("n{} leads, a client of n{} got {reply:?}", leader + 1, node + 1))
    })
}

#[test]
fn if_any_node_reaches_a_majority_there_is_a_leader_that_serves_all_nodes_near_it() {
    let reaches_majority = |links: &u8| links.count_ones() as usize > NODES / 2;
    let numbers = (0..1 << 10).step_by(by_volume(7, 1));
    let live: Vec<u16> = numbers.filter(|it| graph(*it).iter().any(reaches_majority)).collect();
    let results = on_all_cores(&live, |&number| Some(format!("{number}: {}", play(number)?)));
    let wrong: Vec<String> = results.into_iter().flatten().collect();
    assert!(
        wrong.is_empty(),
        "{} graphs, such as {:#?}",
        wrong.len(),
        &wrong[..wrong.len().min(9)]
    );
}
