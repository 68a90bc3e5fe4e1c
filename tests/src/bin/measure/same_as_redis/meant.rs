//! Commands that are not compared, and intended differences, each with its reason.

use driftless_core::command::Spec;
use driftless_core::command::spec::flag;

/// Commands that are not compared. A container stands for all its subcommands.
const LEFT_OUT: [(&str, &str); 23] = [
    ("acl", "the permissions of users have their own tests"),
    ("asking", "one node of Redis is no cluster"),
    ("auth", "the servers have no passwords"),
    ("client", "connections have other ids and addresses"),
    ("cluster", "one node of Redis is no cluster"),
    ("command", "the tables have other commands"),
    ("command|count", "the tables have other commands"),
    ("command|docs", "the texts are our own"),
    ("command|list", "the tables have other commands"),
    ("function", "libraries need code, so they are compared in series of their own"),
    ("hello", "it shows the version"),
    ("info", "it shows internals of a server"),
    ("lastsave", "nodes save every write"),
    ("lolwut", "it shows the version"),
    ("memory", "it shows internals of a server"),
    ("quit", "it ends the connection"),
    ("readonly", "one node of Redis is no cluster"),
    ("readwrite", "one node of Redis is no cluster"),
    ("reset", "it returns to RESP2"),
    ("role", "one node of Redis is no cluster"),
    ("scan", "the cursors differ"),
    ("script", "scripts need code, so they are compared in series of their own"),
    ("wait", "one node of Redis is no cluster"),
];

/// Cases that the random commands avoid, each with its reason.
pub(super) const AVOIDED: [(&str, &str); 11] = [
    ("trimming with = and LIMIT", "Redis propagates it, but refuses it from clients"),
    ("LTRIM between WATCH and EXEC", "Redis alone counts a key as changed if nothing is removed"),
    ("groups and XSETID between WATCH and EXEC", "Driftless alone counts them as changes"),
    ("the fields of XINFO on radix trees, IDMP and XNACK", "Driftless has none of these"),
    ("the bytes of a key after PFCOUNT", "Redis alone stores the count in them"),
    ("SET with GET and a digest of a wrong length", "Redis sends two answers"),
    ("malformed HEXPIRE and its relatives", "Redis 8 reads their arguments in another order"),
    ("cursors that are empty, negative or padded", "Redis 8 reads them otherwise than Redis 7.0"),
    ("SORT of an empty string as a number", "Redis 8 refuses it, and Redis 7.0 does not"),
    ("the flags of PFCOUNT's keys", "Redis alone writes them"),
    ("SORT by equal texts, or of sets without order", "Redis leaves the order open"),
];

/// Why a command is not compared.
pub(super) fn left_out(spec: &Spec) -> Option<&'static str> {
    let (container, _) = spec.name.split_once('|').unwrap_or((spec.name, ""));
    let named = |name: &str| name == spec.name || name == container && name != "command";
    let listed = LEFT_OUT.iter().find(|(name, _)| named(name)).map(|(_, why)| *why);
    let help = spec.name.ends_with("|help").then_some("the texts are our own");
    let channels = spec.has(flag::PUBSUB).then_some("they answer once for each channel");
    // These commands would wait for another client.
    let waits = spec.has(flag::BLOCKING).then_some("they wait, so they are compared apart");
    listed
        .or(help)
        .or(channels)
        .or(waits)
        .or(spec.has(flag::ADMIN).then_some("it is for operators"))
}

/// An intended difference.
pub(super) struct Meant {
    /// The command, or the first letters of several commands.
    command: &'static str,
    /// Whether the replies of redis-server and Driftless differ in this way.
    fits: fn(&str, &str) -> bool,
    /// The reason.
    pub(super) why: &'static str,
}

/// At most 30: a longer list would no longer be "the same as Redis".
const MEANT: [Meant; 13] = [
    Meant {
        command: "hgetex",
        fits: |redis, own| {
            redis == "-ERR invalid number of fields\r\n"
                && own == "-ERR wrong number of arguments\r\n"
        },
        why: "HGETEX that ends in a malformed count: another error. A script can store that text, \
              so old logs would replay to other keys if it changed",
    },
    Meant {
        command: "lcs",
        fits: |redis, own| {
            let last = own.rfind("$3\r\nlen\r\n").unwrap_or_default();
            let (Some(head), Some(matches)) = (own.get(..4), own.get(4..last)) else {
                return false;
            };
            redis == [head, &own[last..], matches].concat()
        },
        why: "a map that a script returns: Lua leaves the order of its entries open",
    },
    Meant {
        command: "geo",
        fits: |redis, own| numbers(redis).eq(numbers(own)),
        why: "coordinates: the same numbers, but Redis does not always print the fewest digits",
    },
    Meant {
        command: "command|info",
        fits: |redis, _| OWN_KEYS.iter().any(|row| redis.contains(row)),
        why: "COMMAND INFO: PFCOUNT only reads its keys, GEORADIUS names only the key that it \
              stores, and the note on BITFIELD is our own",
    },
    Meant {
        command: "geosearch",
        fits: |redis, own| redis.starts_with("-ERR exactly one") && redis.eq_ignore_ascii_case(own),
        why: "GEOSEARCH: an error names the command in capitals, not as the client wrote it",
    },
    Meant {
        command: "command|info",
        fits: |redis, _| OTHER_ROWS.iter().any(|row| redis.contains(row)),
        why: "COMMAND INFO: Redis 7.0 has other hints about MSETNX and RANDOMKEY, and other \
              numbers of arguments for ZRANK and COMMAND GETKEYS; the notes on SORT and scripts \
              are our own",
    },
    Meant {
        command: "command|getkeys",
        fits: |_, own| own.starts_with("-ERR Invalid arguments specified"),
        why: "COMMAND GETKEYS: Redis accepts 01 as the number of keys, but its commands refuse it",
    },
    Meant {
        command: "exec",
        fits: |redis, own| redis.starts_with("-EXECABORT") && own.starts_with("-ERR wrong number"),
        why: "EXEC with arguments, but without MULTI: there is no transaction to abort",
    },
    Meant {
        command: "incrbyfloat",
        fits: is_same_sum,
        why: "INCRBYFLOAT: Redis has the digits and the range of its processor's long double; \
              here 0.1 + 0.2 is 0.3, numbers end at 1.8e308, and 0x10 is none",
    },
    Meant { command: "hincrbyfloat", fits: is_same_sum, why: "HINCRBYFLOAT: the same" },
    Meant {
        command: "object|encoding",
        fits: |redis, own| {
            let is_one_of = |reply: &str, all: &[&str]| all.iter().any(|one| reply.contains(one));
            is_one_of(redis, &LARGE) && is_one_of(own, &["intset", "listpack"])
                || redis.ends_with("listpackex\r\n") && own.ends_with("listpack\r\n")
                || is_one_of(redis, &STRINGS) && is_one_of(own, &STRINGS)
        },
        why: "OBJECT ENCODING: the value alone decides, not the commands before; Redis 7.0 has no \
              listpacks for sets and lists",
    },
    Meant {
        command: "zscan",
        fits: |redis, own| {
            let [mut redis, mut own] = [redis, own].map(|text| numbers(text).collect::<Vec<_>>());
            redis.sort();
            own.sort();
            redis == own
        },
        why: "scores of ZSCAN: the same, in any order",
    },
    Meant {
        command: "z",
        fits: |redis, own| numbers(redis).eq(numbers(own)),
        why: "scores: Redis 7.0 prints 0.1 as 0.10000000000000001, 7.2 does not; zero has no sign \
              here",
    },
];
const _: () = assert!(MEANT.len() <= 30, "differences are the exception");

/// Names in the reply of `COMMAND INFO`.
const OTHER_ROWS: [&str; 9] = [
    "\neval",
    "\nfcall",
    "\ncommand|getkeys",
    "\nmsetnx\r",
    "\nrandomkey\r",
    "\nsort\r",
    "\nsort_ro\r",
    "\nzrank\r",
    "\nzrevrank\r",
];
/// More of them.
const OWN_KEYS: [&str; 4] =
    ["\nbitfield\r", "\ngeoradius\r", "\ngeoradiusbymember\r", "\npfcount\r"];
/// The encodings of large collections in Redis. A collection that shrinks may keep its encoding.
const LARGE: [&str; 3] = ["hashtable", "quicklist", "skiplist"];
/// The encodings of strings in Redis.
const STRINGS: [&str; 3] = ["int\r\n", "embstr", "raw"];

/// Whether two sums differ only in their last digits, or exceed the range of Driftless.
fn is_same_sum(redis: &str, own: &str) -> bool {
    match (number(redis), number(own)) {
        (Some(redis), Some(own)) => (redis - own).abs() <= redis.abs() * 1e-12,
        (Some(redis), None) => redis.is_infinite(),
        _ => false,
    }
}

/// The number in a bulk string.
fn number(reply: &str) -> Option<f64> {
    reply.strip_prefix('$')?.lines().nth(1)?.parse().ok()
}

/// The lines of a reply, without lengths, and each number in the same form.
fn numbers(reply: &str) -> impl Iterator<Item = String> {
    let lines = reply.lines().filter(|line| !line.starts_with('$'));
    lines.map(|line| {
        let number = line.trim_start_matches(',').parse::<f64>();
        // Adding 0.0 removes the sign of a negative zero.
        number.map_or_else(|_| line.to_owned(), |number| (number + 0.0).to_string())
    })
}

/// The entry of a difference, if the difference is intended.
pub(super) fn meant(spec: &Spec, redis: &[u8], own: &[u8]) -> Option<&'static Meant> {
    let redis = String::from_utf8_lossy(redis);
    let own = String::from_utf8_lossy(own);
    let fits = |meant: &&Meant| spec.name.starts_with(meant.command) && (meant.fits)(&redis, &own);
    MEANT.iter().find(fits)
}
