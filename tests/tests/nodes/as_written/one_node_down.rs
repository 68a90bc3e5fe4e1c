//! A new cluster that has lost a node before its first command replies as a whole one does. Both
//! get each row of the command table, with arguments from the grammar of the simulator, and the
//! commands of operators. Below full volume, each of the five clusters gets a fifth of the rows.

use std::net::SocketAddr;

use driftless_core::command::spec::flag;
use driftless_core::rng::{Rng, Seed};
use driftless_sim::generate::grammar::{GRAMMAR, Sender};
use driftless_sim::generate::{Command, Generator, spec_of};
use driftless_sim::testing::is_full_volume;
use driftless_tests::cluster::{TIMEOUT, until};
use driftless_tests::info::connect;
use redis::{Connection, Value};
use serde_json::json;

use crate::as_written::recipes::{Nodes, lines_of};

/// The commands that may differ with a node down, and why.
const EXCEPTIONS: [(&str, &str); 3] = [
    ("SET acked-by-all", "it asks for all replicas"),
    ("status", "its exit code reports the dead node"),
    ("ring set kind.9", "the first eventual partitions begin once all their replicas have met"),
];

/// The rows without arguments in the grammar. Each line is one connection.
const CONVERSATIONS: [&str; 14] = [
    "WATCH k; MULTI; INCR k; EXEC; MULTI; DISCARD",
    "EVAL return(1) 1 k; EVAL_RO return(1) 1 k; EVAL return(redis.call('INCR',KEYS[1])) 1 k",
    "SCRIPT LOAD return(2); EVALSHA 572625a1039fb30b308c236ab7091a2bd7724d22 1 k",
    "EVALSHA_RO 572625a1039fb30b308c236ab7091a2bd7724d22 1 k",
    "FUNCTION LOAD REPLACE #!lua\tname=l\nredis.register_function('f',function()return(3)end)",
    "FCALL f 1 k; FCALL_RO f 1 k",
    "HELLO 3; CLIENT TRACKING ON OPTIN; CLIENT CACHING YES; GET k",
    "ACL SETUSER ann on >pw ~* +@all; AUTH ann pw; GET k; AUTH default any; ACL DELUSER ann",
    "BACKUP BEGIN; BACKUP NEXT; CHANGES 1 $; CONFIG SET notify-keyspace-events KEA",
    "FT.CREATE i PREFIX 1 doc: SCHEMA t TAG; HSET doc:1 t a; FT._LIST; FT.SEARCH i @t:{a}",
    "FT.ALIASADD a i; FT.ALIASUPDATE a i; FT.ALTER a SCHEMA ADD n NUMERIC; FT.TAGVALS a t",
    "FT.AGGREGATE a * GROUPBY 1 @t; FT.ALIASDEL a; FT.CURSOR READ i 0; FT.CURSOR DEL i 0",
    "FT.DROPINDEX i DD; FT.INFO i",
    "CLIENT ACK ALL; SET acked-by-all 1",
];

/// Arguments of the program. Those that move partitions come last.
const OPERATOR: [&str; 17] = [
    "status",
    "cli --save backup.resp",
    "cli --save backup.rdb",
    "cli --load backup.resp",
    "ring status",
    "ring nodes",
    "ring upgrade",
    "ring set grace-s 900",
    "ring set move-mb 64",
    "ring set ack.4 local",
    "ring set leaders-zone any",
    "ring set third-replica on",
    "ring set kind.9 eventual",
    "ring drain 1",
    "ring undrain 1",
    "ring set factor 3",
    "ring set partitions 4",
];

/// Reads whose reply depends on chance, the clock, or the secret of the hashes.
const VARYING: [&str; 9] =
    ["rand", "spop", "scan", "dump", "debug", "memory", "xinfo", "xadd", "object"];
/// The generator takes this for the present, so that no Unix time of its commands has passed.
const YEAR_2100: u64 = 4_102_444_800_000;

/// The part of the table that a cluster gets: the rows with this remainder.
#[derive(Clone, Copy)]
struct Share(usize);

impl Share {
    const COUNT: usize = 5;

    fn has(self, row: usize) -> bool {
        is_full_volume() || row % Self::COUNT == self.0
    }
}

#[test]
fn the_default_cluster() {
    let line = |node| format!("serve --node-num {node} --total-nodes 3");
    compare(&[1, 2, 3].map(line), (6_380, 8_002), &[0], Share(0));
}

#[test]
fn the_always_writable_store() {
    compare(&lines_of("An always-writable store"), (6_380, 8_002), &[0], Share(1));
}

#[test]
fn the_primary_with_two_secondaries() {
    compare(&lines_of("A primary with two secondaries"), (6_380, 8_002), &[0], Share(2));
}

#[test]
fn the_sharded_cache() {
    compare(&lines_of("A sharded cache"), (6_380, 8_002), &[0], Share(3));
}

#[test]
fn the_gateways_before_stores() {
    compare(&lines_of("Gateways before stores"), (8_001, 8_001), &[0, 4], Share(4));
}

#[test]
fn the_walk_has_each_row_that_clients_send() {
    let shares = (0..Share::COUNT).map(Share);
    let sent: Vec<Command> = shares.flat_map(conversations).flatten().collect();
    let is_sent = |name: &str| {
        sent.iter().any(|command| spec_of(command).is_some_and(|spec| spec.name == name))
            || OPERATOR.iter().any(|line| line.starts_with(&name.replace('|', " ")))
    };
    let rows = GRAMMAR.rows.iter().filter(|(_, row)| row.sender != Sender::Internal);
    let missing: Vec<_> = rows.map(|(name, _)| *name).filter(|name| !is_sent(name)).collect();
    assert_eq!(missing, ["ring|remove", "shutdown"], "these need a dead node, or make one");
}

/// `ports`: those of one surviving node, for Redis clients and for HTTP.
fn compare(lines: &[String], ports: (u16, u16), victims: &[usize], share: Share) {
    let [whole, broken] = std::thread::scope(|scope| {
        let walks = [&[][..], victims]
            .map(|victims| scope.spawn(move || walk(lines, ports, victims, share)));
        walks.map(|walk| walk.join().unwrap())
    });
    let errors = whole.iter().filter(|(_, reply)| reply.starts_with('-')).count();
    assert!(errors < whole.len() / 3, "most commands succeed: {whole:#?}");
    let is_excepted =
        |command: &str| EXCEPTIONS.iter().any(|(start, _)| command.starts_with(start));
    let pairs = whole.iter().zip(&broken);
    let differing: Vec<_> =
        pairs.filter(|(one, other)| one != other && !is_excepted(&one.0)).collect();
    assert!(differing.is_empty(), "with all nodes, and without one: {differing:#?}");
}

/// Founds a cluster, kills some nodes, and returns each command with its reply.
fn walk(
    lines: &[String],
    (port, http): (u16, u16),
    victims: &[usize],
    share: Share,
) -> Vec<(String, String)> {
    // Up to twelve nodes share the machine. Only the killed ones may count as failed.
    let variables = &[
        ("DRIFTLESS_GRACE_S", "600"),
        ("DRIFTLESS_FSYNC", "never"),
        ("DRIFTLESS_DISK_STALL_MS", "30000"),
        // After two silent heartbeats a link counts as broken, and the eventual writes that were
        // forwarded over it get UNKNOWN.
        ("DRIFTLESS_HEARTBEAT_MS", "1000"),
        ("DRIFTLESS_ELECTION_TIMEOUT_MS", "2500"),
        ("DRIFTLESS_REPLICATION_TIMEOUT_MS", "1000"),
    ];
    let mut nodes = Nodes::start_lines(lines.to_vec(), variables);
    nodes.until(http, "GET /ring/status", |it| {
        it["state"] == "settled" && it["total_nodes"] == lines.len()
    });
    nodes.until(http, "GET /status", |all| all["problems"] == json!([]));
    for at in victims {
        nodes.kill(*at);
    }
    if !victims.is_empty() {
        await_verdict(&mut nodes, http);
    }
    let address = nodes.at(port);
    let mut replies = Vec::new();
    // In three recipes, these keyspaces are of different kinds.
    for keyspace in [0, 1] {
        for conversation in conversations(share) {
            replies.extend(talk(address, keyspace, &conversation));
        }
    }
    for line in OPERATOR {
        let at = format!("{line} -h {} -p {}", address.ip(), address.port());
        let output = nodes.folder.command(&at).output().expect("the program starts");
        let error = format!("-{}", String::from_utf8_lossy(&output.stderr));
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() || !victims.is_empty(), "{line}: {said}{error}");
        replies.push((line.into(), if output.status.success() { "done".into() } else { error }));
    }
    replies
}

/// Waits until `/health` and `/status` report the same under-replicated partitions.
fn await_verdict(nodes: &mut Nodes, http: u16) {
    let problem = until("health and status agree", || {
        let health = nodes.until(http, "GET /health", |it| it["problem"].is_string());
        let status = nodes.until(http, "GET /status", |_| true);
        let count = health["partitions_under_replicated"].as_array()?.len();
        let agrees = status["partitions_under_replicated"] == count
            && status["problems"].as_array()?.last() == Some(&health["problem"]);
        agrees.then(|| health["problem"].to_string())
    });
    assert!(problem.contains("under-replicated: start node"), "{problem}");
}

fn conversations(share: Share) -> Vec<Vec<Command>> {
    let rng = &mut Rng::new(Seed::from_number(1), 0);
    let generator = Generator::new(rng, |_| true);
    let rows = GRAMMAR.rows.values();
    let rows = rows.filter(|row| matches!(row.sender, Sender::Any | Sender::Fails | Sender::Last));
    let generated = rows.map(|row| among_keys(generator.of_row(row, rng, YEAR_2100)));
    let generated = generated.enumerate().filter_map(|(row, it)| share.has(row).then_some(it));
    generated.chain(CONVERSATIONS.map(|line| line.split("; ").map(words).collect())).collect()
}

/// Creates the keys of a command before it, and deletes them afterwards. Their names tell their
/// types.
fn among_keys(mut command: Command) -> Vec<Command> {
    // The timeouts of the grammar suit virtual time, not a busy machine.
    if spec_of(&command).is_some_and(|spec| spec.has(flag::BLOCKING)) {
        command
            .iter_mut()
            .filter(|word| word.starts_with(b"0.0"))
            .for_each(|word| *word = "9".into());
    }
    let mut before = Vec::new();
    let mut after = Vec::new();
    for word in &command {
        let [b'{', _, b'}', letter, b'0'..=b'9'] = word[..] else { continue };
        let key = String::from_utf8_lossy(word);
        before.push(words(&match letter {
            b'p' => format!("PFADD {key} 0 1"),
            b'h' => format!("HSET {key} 0 1 1 2"),
            b'l' => format!("RPUSH {key} 0 1 2"),
            b'm' => format!("SADD {key} 1"),
            b'z' | b'n' | b'g' => format!("ZADD {key} 0 0 0 1 0 2"),
            b'x' => format!("XADD {key} 1-1 a 1"),
            b'j' => {
                format!(r#"JSON.SET {key} $ {{"n":1,"s":"a","on":true,"row":[0,1],"in":{{}}}}"#)
            }
            _ => format!("SET {key} 7"),
        }));
        after.push(words(&format!("UNLINK {key}")));
    }
    [before, vec![command], after].concat()
}

fn words(line: &str) -> Command {
    line.split(' ').map(|word| word.replace('\t', " ").into()).collect()
}

fn talk(address: SocketAddr, keyspace: u8, commands: &[Command]) -> Vec<(String, String)> {
    let mut connection = connect(&format!("redis://{address}/{keyspace}")).expect("the node runs");
    connection.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
    let shown = |command: &Command| command.join(&b' ').escape_ascii().to_string();
    commands.iter().map(|command| (shown(command), reply(&mut connection, command))).collect()
}

/// What two clusters must have in common in their replies to a command.
fn reply(connection: &mut Connection, command: &Command) -> String {
    let spec = spec_of(command).unwrap_or_else(|| panic!("{command:?} is no command"));
    let packed = redis::Cmd::new().arg(command).get_packed_command();
    let reply = connection.send_packed_command(&packed).and_then(|()| connection.recv_response());
    // A short TTL may have ended before the last step of a conversation.
    let varies = spec.name == "unlink" || VARYING.iter().any(|part| spec.name.contains(part));
    match reply.and_then(Value::extract_error) {
        Err(error) => format!("-{error}"),
        Ok(_) if spec.keys.is_empty() || varies => "done".into(),
        Ok(Value::Array(items)) => {
            let mut items: Vec<_> = items.iter().map(|item| format!("{item:?}")).collect();
            items.sort();
            items.join(", ")
        }
        Ok(value) => format!("{value:?}"),
    }
}
