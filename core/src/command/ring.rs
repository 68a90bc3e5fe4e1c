//! RING: shows and changes the members of the cluster.
//!
//! Partition 0 stores the ring as one string. Changes are writes of that partition, and answer with
//! the new epoch. STATUS and NODES show the copy of one engine, so they need no majority.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::command::connection::{Caller, OPERATOR, container, help};
use crate::command::import::import;
use crate::command::run::{Apply, Done, Keys, Run, Stop};
use crate::command::scope::Scope;
use crate::command::spec::category::CONNECTION;
use crate::command::spec::flag::{ADMIN, NO_MULTI, NOSCRIPT};
use crate::command::spec::{Argument, Spec};
use crate::command::table::CommandId;
use crate::ids::{Key, Keyspace, NodeId, PartitionId};
use crate::resp::{Args, Reply};
use crate::ring::{
    Ack, Change, Kind, Level, MIGRATION, Migration, Ring, Setting, State, VIRTUAL_NODES,
};
use crate::store::Store;

/// The command by which the leader of partition 0 changes the ring. Nobody else may send it.
pub(crate) const RING_APPLY: CommandId = CommandId::named("ring|apply");

const SET: CommandId = CommandId::named("ring|set");
const KEY: Key<'_> = Key { keyspace: Keyspace(0), name: b"ring" };
const NODE: &[Argument] = &[Argument::integer("node")];
const COST: &str = "O(N) where N is the number of partitions.";
const NO_RING: &str = "TRYAGAIN the cluster is still being founded";
const MALFORMED: &str = "ERR malformed change of the ring";

const fn write(name: &'static str, arity: i8, run: Run, summary: &'static str) -> Spec {
    let row = Spec::new(name, arity, run, NOSCRIPT | ADMIN | NO_MULTI);
    row.scope(Scope::WriteRing).docs("cluster", "0.1.0", summary, COST)
}

const fn read(name: &'static str, run: Run, summary: &'static str) -> Spec {
    Spec::new(name, 2, run, OPERATOR).docs("cluster", "0.1.0", summary, COST)
}

/// The rows, by name.
pub(super) const ROWS: &[Spec] = &[
    Spec::new("client|ack", 3, Run::Reply(ack), NOSCRIPT | NO_MULTI)
        .categories(CONNECTION)
        .docs("connection", "0.1.0", "Sets when the writes of the connection are answered.", "O(1)")
        .arguments(&[Argument::one_of(
            "level",
            &[
                Argument::word("local", "LOCAL"),
                Argument::word("majority", "MAJORITY"),
                Argument::word("all", "ALL"),
                Argument::word("default", "DEFAULT"),
            ],
        )]),
    container("ring").docs(
        "cluster",
        "0.1.0",
        "A container for commands on the members of the cluster.",
        "Depends on subcommand.",
    ),
    write("ring|apply", 4, Run::Write(apply), "An internal command for changes of the ring.")
        .arguments(&[Argument::string("ring"), Argument::string("changes")]),
    write(
        "ring|drain",
        3,
        Run::Write(|args, apply, reply| set_state(State::Draining, args, apply, reply)),
        "Moves all replicas away from a node.",
    )
    .arguments(NODE),
    help("ring|help", "cluster", "0.1.0"),
    write("ring|import", 4, Run::Write(import), "An internal command that fills a new partition.")
        .arguments(&[Argument::string("import"), Argument::string("records")]),
    read("ring|nodes", Run::Reply(nodes), "Lists the members of the cluster."),
    write(
        "ring|remove",
        3,
        Run::Write(|args, apply, reply| set_state(State::Out, args, apply, reply)),
        "Removes a node that has stopped for good.",
    )
    .arguments(NODE),
    write("ring|set", 4, Run::Write(set), "Changes a setting of the cluster.")
        .level(Level::EVENTUAL)
        .arguments(&[Argument::string("name"), Argument::string("value")]),
    read("ring|status", Run::Reply(status), "Shows the settings and moves of the cluster."),
    write(
        "ring|undrain",
        3,
        Run::Write(|args, apply, reply| set_state(State::In, args, apply, reply)),
        "Gives a drained node its share of replicas again.",
    )
    .arguments(NODE),
    // The engine holds it until the level has risen. Its row has the level that knows its name.
    Spec::new("ring|upgrade", 2, Run::Reply(|_, _, reply| reply.ok()), OPERATOR | NO_MULTI)
        .level(Level::RELEASE_0_3)
        .docs(
            "cluster",
            "0.3.0",
            "Finishes an upgrade: turns on all features of this release.",
            "O(1)",
        ),
];

/// The ring in a replica of partition 0.
pub(crate) fn stored_ring(store: &Store) -> Option<Ring> {
    Ring::decode(&store.get(KEY)?.text().ok()?.to_vec()).ok()
}

/// The node that DRAIN, UNDRAIN or REMOVE names.
pub(crate) fn named_node(args: &Args<'_>) -> Option<NodeId> {
    core::str::from_utf8(args.at(2)).ok()?.parse().ok().map(NodeId)
}

/// Whether a command is a RING SET that closes a keyspace.
pub(crate) fn closes_keyspace(spec: &Spec, args: &Args<'_>, ring: &Ring) -> bool {
    let closes = |[name, value]: [String; 2]| match Setting::parse(&name, &value) {
        Ok(Setting::Kind(keyspace, Kind::Eventual)) => ring.would_close(keyspace) == Ok(true),
        _ => false,
    };
    spec.id == SET && closes(setting(args))
}

/// RING APPLY ring changes. A ring is given if none is stored, or if damage has left an older one.
fn apply<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    let changes = Change::decode(args.at(3)).map_err(|_| MALFORMED)?;
    let rings = Ring::decode(args.at(2)).into_iter().chain(stored_ring(keys.store));
    let mut ring = rings.max_by_key(Ring::epoch).ok_or(NO_RING)?;
    for change in &changes {
        ring.apply(change);
    }
    store(&ring, &mut keys, reply);
    Ok(())
}

fn set_state<'a>(
    state: State,
    args: &Args<'a>,
    apply: Apply<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    let node = named_node(args).ok_or(Stop::ErrorAt("ERR there is no node ", args.at(2)))?;
    change(apply, reply, |ring| ring.set_state(node, state))
}

/// RING SET name value.
fn set<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let [name, value] = setting(args);
    change(apply, reply, |ring| ring.set_by_name(&name, &value))
}

fn setting(args: &Args<'_>) -> [String; 2] {
    let [name, value] = [2, 3].map(|at| String::from_utf8_lossy(args.at(at)));
    [name.to_ascii_lowercase(), value.into()]
}

fn change(
    apply: Apply<'_>,
    reply: &mut Reply<'_>,
    edit: impl FnOnce(&mut Ring) -> Result<(), String>,
) -> Done<'static> {
    let mut keys = apply.keys()?;
    let mut ring = stored_ring(keys.store).ok_or(NO_RING)?;
    let before = ring.epoch();
    match edit(&mut ring) {
        Ok(()) if ring.epoch() == before => reply.count(before.0),
        Ok(()) => store(&ring, &mut keys, reply),
        Err(why) => reply.error_bytes(&[b"ERR ", why.as_bytes()]),
    }
    Ok(())
}

fn store(ring: &Ring, keys: &mut Keys<'_>, reply: &mut Reply<'_>) {
    keys.store.set(KEY, &ring.encode(), None, keys.applying.version);
    reply.count(ring.epoch().0);
}

/// CLIENT ACK level: overrides the setting `ack` of the ring.
fn ack(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let level = Ack::parse(args.at(2));
    if level.is_none() && !args.at(2).eq_ignore_ascii_case(b"default") {
        return reply.error("ERR the level must be local, reachable, majority, all or default");
    }
    caller.connection.ack = level;
    reply.ok();
}

/// RING STATUS.
fn status(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let Some((ring, silent)) = &caller.facts.ring else { return reply.error(NO_RING) };
    let settings = ring.settings();
    let rows = || ring.partitioning().each_partition().map(|id| ring.row(id));
    let heard = |nodes: &[NodeId]| nodes.iter().filter(|it| !silent.nodes.contains(it)).count();
    let numbers = [
        ("epoch", ring.epoch().0),
        ("nodes", ring.nodes().count() as u64),
        ("partitions", rows().count() as u64),
        ("factor", ring.factor() as u64),
        ("live-copies", rows().map(|row| heard(row.voters())).min().unwrap_or(0) as u64),
        ("moved", ring.moved()),
        ("grace-s", settings.grace_s.into()),
        ("move-mb", settings.move_mb.into()),
        ("level", ring.stored_level().0.into()),
        (VIRTUAL_NODES, ring.virtual_nodes().into()),
    ];
    let list = |nodes: &[NodeId]| {
        nodes.iter().map(|node| node.0.to_string()).collect::<Vec<_>>().join(",")
    };
    let moves = ring.rows().filter(|(_, row)| row.is_moving()).map(|(id, row)| {
        let kind = if ring.is_eventual(id) { "eventual " } else { "" };
        let source = if row.source.is_empty() { "none".into() } else { list(row.source) };
        format!("{kind}partition {} from {source} to {}", id.0, list(row.target))
    });
    let prefixes = ring.wanted_colocation().to_string();
    let mut texts = alloc::vec![
        ("state", if ring.is_settled() { "settled" } else { "changing" }),
        ("leaders-zone", settings.leaders_zone.as_deref().unwrap_or("any")),
    ];
    texts.extend((!ring.wanted_colocation().is_empty()).then_some(("colocate", &*prefixes)));
    texts.push(("atomic-multi-key", if ring.has_atomic_multi_key() { "yes" } else { "no" }));
    let migration = Some(ring.migration()).filter(|it| *it != Migration::None);
    texts.extend(migration.map(|it| (MIGRATION, it.name())));
    let unusual = settings.ack.iter().enumerate().filter(|(_, ack)| **ack != Ack::Majority);
    let acks = unusual.map(|(keyspace, ack)| format!("ack.{keyspace} {}", ack.name()));
    let kinds = ring.eventual_keyspaces().iter().map(|it| format!("kind.{} eventual", it.0));
    let eventual = ring.eventual_partitioning().map(|all| {
        let live = all.each_partition().map(|id| heard(ring.row(id).voters())).min().unwrap_or(0);
        format!("partitions {} to {}, live-copies {live}", all.first().0, all.end().0 - 1)
    });
    let lists = [
        ("moves", moves.collect()),
        ("ack", acks.collect()),
        ("kinds", kinds.collect()),
        ("eventual", eventual.into_iter().collect()),
        ("notes", [ring.notes(silent), caller.facts.space.notes(ring)].concat()),
    ];
    reply.map(numbers.len() + texts.len() + lists.len());
    put_fields(&numbers, &texts, reply);
    for (name, lines) in lists {
        reply.bulk(name.as_bytes());
        reply.array(lines.len());
        for line in lines {
            reply.bulk(line.as_bytes());
        }
    }
}

/// RING NODES.
fn nodes(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let Some((ring, silent)) = &caller.facts.ring else { return reply.error(NO_RING) };
    let mut replicas = alloc::vec![0; NodeId::MAX.0 as usize + 1];
    for node in ring.rows().skip(1).flat_map(|(_, row)| row.nodes()) {
        replicas[node.0 as usize] += 1;
    }
    let word = |holds| if holds { "yes" } else { "no" };
    reply.array(ring.members().len());
    for (member, state) in ring.members() {
        let node = member.node;
        let numbers = [
            ("node", node.0.into()),
            ("weight", member.weight.into()),
            ("replicas", replicas[node.0 as usize]),
        ];
        let texts = [
            ("zone", member.zone.as_str()),
            ("role", member.role.name()),
            ("state", state.name()),
            ("heard", word(!silent.nodes.contains(&node))),
            ("ring-voter", word(ring.holds(node, PartitionId::RING))),
        ];
        reply.map(numbers.len() + texts.len());
        put_fields(&numbers, &texts, reply);
    }
}

fn put_fields(numbers: &[(&str, u64)], texts: &[(&str, &str)], reply: &mut Reply<'_>) {
    for (name, number) in numbers {
        reply.bulk(name.as_bytes());
        reply.count(*number);
    }
    for (name, text) in texts {
        reply.bulk(name.as_bytes());
        reply.bulk(text.as_bytes());
    }
}
