//! Greedy behaviours that no single command shows. Each holder of memory has at least one row.
//!
//! In a request, `#` is a unique name, `%` one that recurs, `<n>` is n KB of filler, `@n` are n
//! keys of the ballast, `n*word` is a word n times, and `;` separates commands.

use driftless_sim::generate::Command;
use redis::{Cmd, cmd};

use super::load::{Listener, Load, RECURRING, UNIQUE};

/// One way to make a node hold memory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Behaviour {
    pub(crate) name: &'static str,
    listener: Listener,
    /// What each client sends first.
    opening: &'static str,
    /// What the clients then repeat without waiting for replies, and how often in all.
    request: &'static str,
    times: usize,
    reads: bool,
    /// Commands that one further client repeats meanwhile.
    feed: &'static str,
    /// Whether it leaves the nodes full.
    pub(crate) fills: bool,
}

const fn row(
    name: &'static str,
    listener: Listener,
    request: &'static str,
    times: usize,
) -> Behaviour {
    Behaviour { name, listener, opening: "", request, times, reads: true, feed: "", fills: false }
}

const fn redis(name: &'static str, request: &'static str, times: usize) -> Behaviour {
    row(name, Listener::Redis, request, times)
}

impl Behaviour {
    /// The loads of its clients.
    pub(super) fn loads(self, clients: usize) -> Vec<Load> {
        let commands = |text: &str| {
            let text = text.replace('%', RECURRING).replace('#', UNIQUE);
            let text = text.replace('<', "«").replace('>', "»");
            if self.listener.is_raw() {
                vec![vec![text.into()]]
            } else {
                text.split_terminator(';').map(with_ballast).collect()
            }
        };
        let opening = commands(self.opening);
        let request = commands(self.request);
        let times = self.times.div_ceil(clients);
        let load = Load { listener: self.listener, opening, request, times, reads: self.reads };
        let feeder = (!self.feed.is_empty()).then(|| redis(self.name, self.feed, 5_000).loads(1));
        [vec![load; clients], feeder.unwrap_or_default()].concat()
    }

    /// Whether it needs the ballast, and clients at all nodes.
    pub(crate) fn is_at_limits(&self) -> bool {
        AT_LIMITS.into_iter().flatten().any(|it| it.name == self.name)
    }

    const fn after(self, opening: &'static str) -> Self {
        Self { opening, ..self }
    }

    const fn unread(self) -> Self {
        Self { reads: false, ..self }
    }

    const fn fed_by(self, feed: &'static str) -> Self {
        Self { feed, ..self.unread() }
    }

    const fn filling(self) -> Self {
        Self { fills: true, ..self }
    }
}

/// The words of a command, with keys in place of `@n`, and with repeats in place of `n*word`.
fn with_ballast(text: &str) -> Command {
    let expand = |word: &str| {
        if let Some(count) = word.strip_prefix('@').and_then(|count| count.parse().ok()) {
            return (0..count).map(|at| ballast_key(at).into()).collect();
        }
        let repeated = word.split_once('*').and_then(|(n, word)| Some((n.parse().ok()?, word)));
        let (count, word) = repeated.unwrap_or((1, word));
        vec![word.into(); count]
    };
    text.split(' ').flat_map(expand).collect()
}

/// None of 16 partitions has more than five, so each alone could return its own three times.
fn ballast_key(number: usize) -> String {
    format!("ballast:{number}")
}

/// Makes values of 1 MB in all partitions. They leave the keys room for one of the largest size.
pub(super) fn ballast() -> impl Iterator<Item = Cmd> {
    (0..64).map(|at| cmd("SET").arg(ballast_key(at)).arg("x".repeat(1 << 20)).clone())
}

/// Keyspace 0 has either kind, and this one always uses consensus.
const CONSENSUS: &str = "SELECT 2";

const COPYING_SCRIPT: &str =
    "EVAL redis.call('SET',KEYS[2],redis.call('GET',KEYS[1]),'EX',900) 2 page {page}#";
const HUNGRY_SCRIPT: &str =
    "EVAL local\tt={}for\ti=1,50\tdo\tt[i]=redis.sha1hex(i):rep(25000)end 1 #";
const CHANGING_VALUES: &str = "SET % <1> EX 900;APPEND % <9>;SET % <100> EX 900;SET % x EX 900";
const WIDE_SCRIPT: &str = "EVAL return\tredis.call('MGET',unpack(KEYS)) 192 @64 @64 @64";
const RETURNING_SCRIPT: &str =
    "EVAL redis.call('INCR',KEYS[2])return\tredis.call('GET',KEYS[1]) 2 model {model}n";
/// It makes no call, so nothing shows its size beforehand.
const BUILDING_SCRIPT: &str = "EVAL_RO return\tstring.rep('x',15728640) 1 #";
/// The replies to these calls just fit into the heap of a script, and exceed it.
const LARGEST_CALLS: &str = "EVAL redis.call('MGET',unpack(KEYS)) 30 @30;\
                             EVAL redis.call('MGET',unpack(KEYS)) 60 @60";
/// The same in single partitions, which together have all engines.
const LOCAL_CALLS: &str = "EVAL redis.call('MGET',unpack(KEYS)) 30 30*ballast:0;\
                           EVAL redis.call('MGET',unpack(KEYS)) 30 30*ballast:1;\
                           EVAL redis.call('MGET',unpack(KEYS)) 30 30*ballast:2;\
                           EVAL redis.call('MGET',unpack(KEYS)) 30 30*ballast:3;\
                           EVAL redis.call('MGET',unpack(KEYS)) 30 30*ballast:4;\
                           EVAL redis.call('MGET',unpack(KEYS)) 30 30*ballast:5";
/// These four send the largest size that fits beside the ballast, and the largest of a request.
const LARGEST_SCRIPT: &str = "EVAL redis.call('SET',KEYS[1],ARGV[1],'PX',1) 1 # <11264>;\
                              EVAL redis.call('SET',KEYS[1],ARGV[1],'PX',1) 1 # <15360>";
const LARGEST_ACROSS: &str = "EVAL redis.call('SET',KEYS[1],ARGV[1],'PX',1) 2 # # <7168>;\
                              EVAL redis.call('SET',KEYS[1],ARGV[1],'PX',1) 2 # # <15360>";
const LARGEST_TRANSACTION: &str = "MULTI;SET # x PX 1;SET # <9216> PX 1;EXEC;\
                                   MULTI;SET # <12288> PX 1;EXEC;MULTI;SET # <15360> PX 1;EXEC";
const LARGEST_FIELD: &str = "HSET fields-3 f <12288>;DEL fields-3;HSET fields-3 f <15360>";
/// Each command has one partition, and together they have all engines.
const LARGEST_READS: &str = "MGET 15*ballast:0;MGET 15*ballast:1;MGET 15*ballast:2;\
                             MGET 15*ballast:3;MGET 15*ballast:4;MGET 15*ballast:5";
const HTTP_GET: &str = "GET /get/page HTTP/1.1\r\nhost: localhost\r\n\r\n";
const HTTP_LIVE: &str = "GET /live HTTP/1.1\r\nhost: localhost\r\n\r\n";
const HTTP_PUT: &str = "POST /put HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n\
                        content-length: 2097174\r\n\r\n{\"key\":\"k\",\"value\":\"<2048>\"}";
const HTTP_HALF: &str = HTTP_PUT.split_at(HTTP_PUT.len() - 1).0;

/// Makes a string `page` of 1 MB, and a hash `fields` that takes a long command to read.
pub(super) fn stock() -> [Cmd; 2] {
    let page = "x".repeat(1 << 20);
    let fields: Vec<_> = (0..21_000).map(|field| (field, &page[..40])).collect();
    [cmd("SET").arg("page").arg(&page).clone(), cmd("HSET").arg("fields").arg(&fields).clone()]
}

pub(crate) const ALL: &[Behaviour] = &[
    redis("writers", "SET k <4096>", 200),
    redis("small-writers", "SET k <1>", 500_000).unread(),
    redis("oversized", "SET k <8192><8192><8192>", 20),
    row("half-requests", Listener::RawRedis, "*2\r\n$4\r\nECHO\r\n$8000000\r\n<4096>", 1),
    row("many-arguments", Listener::RawRedis, "$1024\r\n<1>\r\n", 500_000).after("*900000\r\n"),
    redis("readers", "GET page", 3_000),
    redis("slow-readers", "GET page", 5_000).unread(),
    redis("sudden-readers", "GET #;GET #;GET #;MGET page page page page #", 2_000).unread(),
    redis("long-reads", "HGETALL fields", 2_000).after(CONSENSUS).unread(),
    redis("replies-of-writes", "GETEX page PERSIST", 2_000).after(CONSENSUS).unread(),
    redis("replies-of-scripts", "EVAL return\tredis.call('GETEX',KEYS[1]) 1 page", 2_000)
        .after(CONSENSUS)
        .unread(),
    redis("transactions", "SET k <256>", 4_000).after("SELECT 2;MULTI"),
    redis("watches", "WATCH {k}#<16>", 40_000).after(CONSENSUS),
    redis("blocked", "BLPOP #<512> 0", 1_000).after(CONSENSUS),
    redis("names", "CLIENT SETNAME <1024>", 1),
    redis("subscriptions", "SUBSCRIBE #<16>;PSUBSCRIBE #<16>", 20_000),
    redis("subscribers", "SUBSCRIBE news", 1).fed_by("PUBLISH news <128>"),
    redis("monitors", "MONITOR", 1).fed_by("EXISTS <128>"),
    redis("tracked-keys", "GET #<16>", 40_000).after("HELLO 3;SELECT 2;CLIENT TRACKING ON"),
    redis("invalidations", "HELLO 3;CLIENT TRACKING ON BCAST", 1).fed_by("SELECT 2;SET <32> #"),
    redis("script-texts", "EVAL return'#'--<64> 0;SCRIPT LOAD --#<64>", 2_000).after(CONSENSUS),
    redis("script-heaps", HUNGRY_SCRIPT, 50).after(CONSENSUS),
    redis("capped-stream", "XADD s MAXLEN ~ 3 * f <1024>", 400).after(CONSENSUS),
    row("cluster-writers", Listener::ClusterMode, "SET k <4096>", 200),
    row("cluster-readers", Listener::ClusterMode, "GET page", 5_000).after("READONLY").unread(),
    row("http-writers", Listener::Http, HTTP_PUT, 400),
    row("http-half-bodies", Listener::Http, HTTP_HALF, 1),
    row("http-half-heads", Listener::Http, "GET / HTTP/1.1\r\nx-long: <380>", 1),
    row("http-readers", Listener::Http, HTTP_GET, 5_000).unread(),
    row("http-dashboards", Listener::Http, HTTP_LIVE, 1).unread(),
    row("line-writers", Listener::Lines, "SET k <2048>\n", 400),
    row("half-lines", Listener::Lines, "SET k <2048>", 1),
    row("line-readers", Listener::Lines, "GET page\n", 5_000).unread(),
    row("grpc-writers", Listener::Grpc, "SET k <1024>", 300),
    row("grpc-readers", Listener::Grpc, "GET page", 1_000).unread(),
    row("grpc-watchers", Listener::Grpc, "WATCH", 1_000).fed_by("SET k <128>"),
    row("strangers", Listener::Peers, "<1024>", 1),
    redis("large-keys", "SET # <512> EX 900", 1_000).filling(),
    redis("small-keys", "SET # <2> EX 900", 200_000).filling(),
    redis("changing-values", CHANGING_VALUES, 20_000).filling(),
    redis("copies", "COPY page {page}#;SETRANGE # 1000000 x", 400).after(CONSENSUS).filling(),
    redis("copying-scripts", COPYING_SCRIPT, 600).after(CONSENSUS).filling(),
    redis("backups", "BACKUP BEGIN;BACKUP NEXT", 1).fed_by("SET # <128> EX 900").filling(),
];

/// Four waves for nodes that are nearly full: the largest values of one key, those of all
/// partitions, results around their limit, and scripts that write and return the largest value.
pub(crate) const AT_LIMITS: [&[Behaviour]; 4] = [
    &[redis("largest-values", "SET model <15360>;GET model", 100).after(CONSENSUS)],
    &[
        redis("largest-scripts", LARGEST_SCRIPT, 100).after(CONSENSUS),
        redis("largest-transactions", LARGEST_TRANSACTION, 100).after(CONSENSUS),
        redis("largest-across", LARGEST_ACROSS, 100).after(CONSENSUS),
        redis("largest-fields", LARGEST_FIELD, 100).after("SELECT 3"),
        redis("largest-reads", LARGEST_READS, 100).after(CONSENSUS),
        redis("largest-built", BUILDING_SCRIPT, 100).after(CONSENSUS),
        redis("largest-unread", LARGEST_READS, 100).after(CONSENSUS).unread(),
    ],
    &[
        redis("wide-reads", "MULTI;MGET @64 @64 @64;EXEC;MGET @64", 100).after(CONSENSUS),
        redis("wide-writes", "MULTI;INCR n;MGET @64 @64 @64;EXEC;BITOP OR all @64", 100)
            .after(CONSENSUS),
        redis("wide-scripts", WIDE_SCRIPT, 100).after(CONSENSUS),
        redis("largest-calls", LARGEST_CALLS, 100).after(CONSENSUS),
        redis("local-calls", LOCAL_CALLS, 2).after(CONSENSUS),
        redis("largest-results", "MULTI;INCR n;MGET @15;EXEC", 100).after(CONSENSUS),
    ],
    &[redis("largest-returns", RETURNING_SCRIPT, 40).after("SELECT 2;SET model <15360>")],
];
