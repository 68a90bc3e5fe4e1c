//! Rules for the source: imports, banned calls and banned words.

use driftless_tests::source::{ALL, Source, sources};

/// The layers of the core, from the bottom up, and the modules in each. A module may import only
/// lower layers. The two lowest layers are vocabulary, so their modules may import each other.
const LAYERS: [(&str, &[&str]); 6] = [
    (
        "leaf",
        &[
            "reply_budget",
            "budget",
            "bytes",
            "rope",
            "config",
            "effort",
            "event",
            "ids",
            "latency",
            "outputs",
            "rng",
            "headroom",
            "time",
        ],
    ),
    (
        "data",
        &[
            "dots",
            "entry",
            "message",
            "peers",
            "placement",
            "quorum",
            "lineage",
            "rdb",
            "resp",
            "ring",
        ],
    ),
    ("machine", &["command", "crdt", "raft", "store", "swim", "wal"]),
    ("surroundings", &["context", "session"]),
    ("composition", &["cluster", "eventual", "replica", "start"]),
    ("boundary", &["engine", "offline"]),
];

/// Other imports within a layer, each with its reason.
const NEIGHBOURS: [(&str, &str, &str); 6] = [
    ("config", "placement", "a setting names a set of keyspaces"),
    ("event", "ring", "an event names a feature level"),
    ("command", "store", "commands are functions on the store"),
    ("crdt", "command", "a replicated type runs the commands of its type"),
    ("crdt", "store", "replicated types are values in the store"),
    ("context", "session", "a partition answers waiting clients through their sessions"),
];

/// The layers of the node. Its program, in `app`, uses the node as any other crate does.
const NODE_LAYERS: [(&str, &[&str]); 11] = [
    ("system", &["system"]),
    (
        "leaf",
        &[
            "calendar",
            "crypto",
            "error",
            "log_end",
            "net",
            "proto",
            "reply",
            "standalone",
            "unicode",
        ],
    ),
    ("data", &["documents", "indexes", "log", "s3", "status"]),
    ("memory", &["memory"]),
    ("inbox", &["inbox"]),
    ("settings", &["settings"]),
    ("service", &["admission", "bounds", "capacity", "disk", "long_commands", "passwords", "tls"]),
    ("connection", &["backup", "events", "link", "local_client", "recording", "runtime_settings"]),
    ("task", &["engine", "gossip", "protocols", "saves"]),
    ("boundary", &["node"]),
    ("tool", &["offline"]),
];

/// The layers of the simulated world. The first one has the modules that all of its parts use.
const SIM_LAYERS: [(&str, &[&str]); 6] = [
    (
        "shared",
        &[
            "check", "coverage", "draw", "fault", "generate", "hardware", "hash", "options",
            "planted", "pool", "settings", "trace",
        ],
    ),
    ("machines", &["machines"]),
    ("connections", &["connections"]),
    ("workload", &["workload"]),
    ("nemesis", &["nemesis"]),
    ("world", &["run", "world"]),
];

/// The rule about imports in one crate.
struct ImportRule {
    /// The folder of the crate's source.
    folder: &'static str,
    layers: &'static [(&'static str, &'static [&'static str])],
    /// Number of the lowest layers whose modules may import each other.
    vocabulary: usize,
    neighbours: &'static [(&'static str, &'static str, &'static str)],
    /// Files and folders outside the rule.
    except: &'static [&'static str],
}

const CORE: ImportRule = ImportRule {
    folder: "core/src",
    layers: &LAYERS,
    vocabulary: 2,
    neighbours: &NEIGHBOURS,
    except: &["lib"],
};

const NODE: ImportRule = ImportRule {
    folder: "node/src",
    layers: &NODE_LAYERS,
    vocabulary: 0,
    neighbours: &[],
    except: &["app", "lib", "main"],
};

/// The tools that play a world are outside the rule. So is `draw`, which reads a constant of a
/// workload.
const SIM: ImportRule = ImportRule {
    folder: "sim/src",
    layers: &SIM_LAYERS,
    vocabulary: 1,
    neighbours: &[
        ("run", "world", "a run plays a world"),
        ("world", "run", "the last dump of a run catches panics"),
    ],
    except: &[
        "cli",
        "draw",
        "experiment",
        "lib",
        "main",
        "memory",
        "recording",
        "scenario",
        "shrink",
        "small",
        "starts",
        "swarm",
        "testing",
        "unfair",
    ],
};

impl ImportRule {
    fn layer_of(&self, module: &str) -> Option<usize> {
        self.layers.iter().position(|(_, modules)| modules.contains(&module))
    }

    fn may_import(&self, from: &str, to: &str) -> bool {
        let (Some(from_layer), Some(to_layer)) = (self.layer_of(from), self.layer_of(to)) else {
            return false;
        };
        let neighbours = self.neighbours.iter().any(|&(a, b, _)| (a, b) == (from, to));
        let vocabulary = from_layer == to_layer && from_layer < self.vocabulary;
        from == to || to_layer < from_layer || vocabulary || neighbours
    }

    /// The module that a file belongs to; `None` for files outside the rule.
    fn module_of(&self, source: &Source) -> Option<String> {
        let path = source.path.strip_prefix(self.folder).ok()?;
        let first = path.components().next()?.as_os_str().to_str()?;
        let module = first.strip_suffix(".rs").unwrap_or(first);
        (!self.except.contains(&module)).then(|| module.to_owned())
    }

    /// All imports that break the rule.
    fn violations(&self) -> Vec<String> {
        let mut wrong = Vec::new();
        for source in sources(&[self.folder]) {
            let Some(module) = self.module_of(source) else { continue };
            let path = source.path.display();
            if self.layer_of(&module).is_none() {
                wrong.push(format!("{path}: `{module}` has no layer"));
            }
            for (line, to) in source.crate_paths() {
                if !self.may_import(&module, &to) {
                    wrong.push(format!("{path}:{line}: `{module}` may not import `{to}`"));
                }
            }
            // In a file of the top level, `super` means the root of the crate.
            let top = source.path.components().count() == 3;
            for (line, _) in source.shipped_uses("super::").iter().filter(|_| top) {
                wrong.push(format!("{path}:{line}: say `crate::`"));
            }
        }
        wrong
    }
}

fn report(what: &str, found: &[String]) {
    assert!(found.is_empty(), "{what}:\n{}", found.join("\n"));
}

#[test]
fn modules_import_only_lower_layers() {
    report("layers of the core (see LAYERS in this test)", &CORE.violations());
    report("layers of the node (see NODE_LAYERS in this test)", &NODE.violations());
    report("layers of the simulator (see SIM_LAYERS in this test)", &SIM.violations());
}

#[test]
fn shared_parts_of_the_program_import_no_subcommand() {
    let mut wrong = Vec::new();
    for source in sources(&["node/src"]) {
        let path = source.path.display().to_string();
        if !path.starts_with("node/src/app/connect") && !path.starts_with("node/src/app/process") {
            continue;
        }
        for (line, text) in source.shipped_uses("crate::app::") {
            if !text.starts_with("crate::app::connect") && !text.starts_with("crate::app::process")
            {
                wrong.push(format!("{path}:{line}: {text}"));
            }
        }
    }
    report("imports of subcommands", &wrong);
}

#[test]
fn the_layer_rule_can_fail() {
    assert!(CORE.may_import("raft", "ids") && CORE.may_import("engine", "raft"));
    assert!(CORE.may_import("command", "store") && !CORE.may_import("store", "command"));
    assert!(!CORE.may_import("raft", "wal") && !CORE.may_import("ids", "resp"));
    assert!(!CORE.may_import("unheard_of", "ids"));
    assert!(NODE.may_import("engine", "inbox") && !NODE.may_import("inbox", "engine"));
    assert!(!NODE.may_import("error", "disk") && !NODE.may_import("crypto", "net"));
    let upside_down = ImportRule { layers: &[("leaf", &["status"]), ("top", &["system"])], ..NODE };
    let violations = upside_down.violations().join("\n");
    assert!(violations.contains("`status` may not import `system`"), "{violations}");
    assert!(violations.contains("`engine` has no layer"), "{violations}");
}

/// Banned words in shipped code: the folders, the word, the reason, and the exceptions.
type Ban = (&'static [&'static str], &'static str, &'static str, &'static [&'static str]);

/// The crates without a standard library.
const CORES: &[&str] =
    &["core/src", "core/json/src", "core/keys/src", "core/lua/src", "core/search/src"];
/// The crates that must be deterministic.
const PURE: &[&str] = &[
    "core/src",
    "core/json/src",
    "core/keys/src",
    "core/lua/src",
    "core/recording/src",
    "core/search/src",
    "sim/src",
];

/// The checks of commands, and the owners of parked ones.
const CLIENT_PARTS: &[&str] = &["core/src/engine/clients/admit", "core/src/engine/clients/parked"];

/// The parts of the core that run commands for clients.
const ENGINE: &[&str] =
    &["core/src/context", "core/src/engine", "core/src/eventual", "core/src/replica"];

const BANS: &[Ban] = &[
    (CORES, "std::", "the core has no std", &[]),
    (CORES, "extern crate std", "the core has no std", &[]),
    (PURE, "SystemTime", "time is an argument", &[]),
    (PURE, "std::time", "time is an argument", SIM_TOOL),
    (PURE, "Instant::now", "time is an argument", SIM_TOOL),
    (PURE, "thread_rng", "randomness is an argument", &[]),
    (PURE, "rand::rng", "randomness is an argument", &[]),
    (PURE, "getrandom", "randomness is an argument", &[]),
    (PURE, "RandomState", "no order that differs from run to run", &[]),
    (PURE, ".unwrap()", "`expect` says why it holds", &[]),
    (PURE, "tokio", "nothing here does I/O", &[]),
    (PURE, "TcpStream", "nothing here opens a socket", &[]),
    (PURE, "UdpSocket", "nothing here opens a socket", &[]),
    (&["sim/src/world/faults"], "impl World", "a fault generator is a function", SIM_EFFECTS),
    (CLIENT_PARTS, "impl Clients", "a part owns its fields, and borrows what else it needs", &[]),
    (ENGINE, "command::apply", "the engine bounds each reply: use `apply_within`", &[]),
    (ENGINE, "command::read", "the engine bounds each reply: use `read_within`", &[]),
    (CORES, "println!", "the core does no I/O", &[]),
    (CORES, "eprintln!", "the core does no I/O", &[]),
    (&["core", "node", "sim"], "dbg!", "left over", &[]),
    (&["core", "node", "sim"], "todo!", "unfinished", &[]),
    (&["core", "node", "sim"], "unimplemented!", "unfinished", &[]),
];

/// These files carry out the faults that others have chosen.
const SIM_EFFECTS: &[&str] = &[
    "sim/src/world/faults/apply.rs",
    "sim/src/world/faults/damage.rs",
    "sim/src/world/faults/effects.rs",
    "sim/src/world/faults/unmounted.rs",
];

/// The command line of the simulator measures its speed, but the simulated world has no such clock.
const SIM_TOOL: &[&str] = &["sim/src/main.rs", "sim/src/bin/"];

#[test]
fn banned_words_are_absent() {
    let mut wrong = Vec::new();
    for &(members, word, why, except) in BANS {
        for source in sources(members) {
            let path = source.path.display().to_string();
            if except.iter().any(|start| path.starts_with(start)) {
                continue;
            }
            for (line, _) in source.shipped_uses(word) {
                wrong.push(format!("{path}:{line}: `{word}`: {why}"));
            }
        }
    }
    report("banned", &wrong);
}

/// Where a level below the lowest one may be named: stored data is read or replayed there.
const READERS_OF_OLD_DATA: &[&str] = &[
    "core/src/command/",
    "core/src/offline/",
    "core/src/ring/",
    "node/src/disk/",
    "node/src/offline/",
];

/// These files recognise a peer that is too old, in order to refuse it.
const HANDSHAKES: &[&str] = &["node/src/gossip.rs", "node/src/link/"];

#[test]
fn only_readers_of_old_data_name_an_old_level() {
    const CURRENT: [&str; 4] = ["::LOWEST", "::SPOKEN", "::RELEASE_0_7", "::RELEASE_0_8"];
    const OF_LOGS: [&str; 5] = ["::TRACE", "::DEBUG", "::INFO", "::WARN", "::ERROR"];
    let mut wrong = Vec::new();
    for source in sources(&["core/src", "node/src"]) {
        let path = source.path.display().to_string();
        let is_in = |places: &[&str]| places.iter().any(|start| path.starts_with(start));
        for (line, text) in source.shipped_uses("Level") {
            let name = &text["Level".len()..];
            let is_constant =
                name.strip_prefix("::").is_some_and(|it| it.starts_with(char::is_uppercase));
            let is_allowed = is_in(READERS_OF_OLD_DATA)
                || CURRENT.iter().chain(&OF_LOGS).any(|it| name.starts_with(it))
                || is_in(HANDSHAKES) && name.starts_with("::FIRST");
            if is_constant && !is_allowed {
                wrong.push(format!("{path}:{line}: {text}"));
            }
        }
    }
    report("levels that no running cluster has", &wrong);
}

#[test]
fn no_test_is_skipped_or_sleeps() {
    // These are split so that this file does not match itself.
    let words = [concat!("#[ign", "ore"), concat!("thread::", "sleep"), concat!("time::", "sleep")];
    let mut wrong = Vec::new();
    for source in sources(&ALL) {
        let shipped: Vec<&str> = source.shipped.lines().collect();
        for (at, line) in source.code.lines().enumerate() {
            let is_test = shipped.get(at).is_none_or(|kept| kept.trim().is_empty());
            for word in words.iter().filter(|word| is_test && line.contains(**word)) {
                wrong.push(format!("{}:{}: `{word}`", source.path.display(), at + 1));
            }
        }
    }
    report("tests that are skipped or sleep", &wrong);
}

/// A test that needs more of a machine than a compiler is a command of this crate.
#[test]
fn no_test_returns_early() {
    let mut wrong = Vec::new();
    for source in sources(&ALL) {
        // The last line of the present test.
        let mut end: Option<String> = None;
        for (at, line) in source.code.lines().enumerate() {
            let (indent, text) = line.split_at(line.len() - line.trim_start().len());
            if text.starts_with("#[") && text.ends_with("test]") {
                end = Some(format!("{indent}}}"));
            } else if end.take_if(|end| end == line).is_none()
                && end.is_some()
                && ["return;", "return }", "return,"].iter().any(|word| text.contains(word))
            {
                wrong.push(format!("{}:{}", source.path.display(), at + 1));
            }
        }
    }
    report("tests that may pass without their checks", &wrong);
}

#[test]
fn comments_end_at_column_100() {
    let mut wrong = Vec::new();
    for source in sources(&ALL) {
        for (at, line) in source.text.lines().enumerate() {
            let is_table = line.contains("//! |") || line.contains("/// |");
            if line.trim_start().starts_with("//") && line.chars().count() > 100 && !is_table {
                wrong.push(format!("{}:{}", source.path.display(), at + 1));
            }
        }
    }
    report("comments beyond column 100", &wrong);
}

/// Former names in this project: the old word, its replacement, and the files where the old word
/// has another meaning.
const OLD_WORDS: &[(&str, &str, &[&str])] = &[
    ("ballot", "vote", &[]),
    ("beat", "heartbeat", &["tests/tests/repository/packaging/", "node/"]),
    ("birth", "bootstrap", &[]),
    ("board", "status", &[]),
    ("desk", "context", &[]),
    ("gate", "local client", &[]),
    (
        "group",
        "partition or replica",
        &[
            "core/json/src/pattern.rs",
            "core/search/src/aggregate/",
            "core/search/src/index/rows.rs",
            "core/search/tests/search/aggregates.rs",
            "core/src/command/",
            "core/src/rdb/",
            "core/src/replica/blocking/idle.rs",
            "core/src/store/mod.rs",
            "core/src/store/stream/",
            "node/client/src/route/",
            "node/src/app/data/reader/",
            "node/src/app/stand_in/redis_server/directives.rs",
            "node/src/backup/script/stream.rs",
            "node/src/backup/stream_parts.rs",
            "sim/src/check/replies/as_modelled/stored.rs",
            "sim/src/check/model/notifications.rs",
            "sim/src/check/model/search/pipeline.rs",
            "sim/src/check/replies/delivered.rs",
            "sim/src/check/model/database/",
            "sim/src/generate/",
            "sim/src/workload/queues/streams.rs",
            "sim/src/world/final_checks/streams.rs",
            "tests/src/bin/measure/dump_restore.rs",
            "tests/src/bin/measure/harness/workloads/streams.rs",
            "tests/src/bin/measure/same_as_redis/",
            "tests/src/bin/measure/types/time.rs",
            "tests/tests/nodes/bounds/",
            "tests/tests/nodes/load/gentle.rs",
            "tests/tests/nodes/cli.rs",
            "tests/tests/nodes/clients.rs",
            "tests/tests/nodes/redis_server/lines.rs",
            "tests/tests/nodes/releases/contents.rs",
            "tests/tests/repository/manual.rs",
            "tests/tests/nodes/load/large.rs",
            "tests/tests/nodes/redis_server/streams.rs",
        ],
    ),
    ("house", "context", &[]),
    ("image", "snapshot", &["tests/src/bin/page/trace.rs", "tests/tests/repository/packaging/"]),
    ("intake", "receiver", &[]),
    ("lane", "engine or buffer", &[]),
    ("personality", "draw", &[]),
    ("pulse", "peers", &[]),
    ("reign", "term", &[]),
    ("seldom", "throttle", &[]),
    ("takeover", "transfer", &[]),
    ("vault", "passwords", &[]),
];

/// Former names of types, which are common words elsewhere.
const OLD_TYPES: &[&str] = &[
    "Appended", "Behind", "Books", "Chance", "Door", "Group", "Io", "Lanes", "Life", "Met",
    "Piece", "Room", "TakeOver", "Vote",
];

/// The words of a line. `GroupId` has the words `Group` and `Id`.
fn words(line: &str) -> Vec<&str> {
    let bytes = line.as_bytes();
    let mut words = Vec::new();
    let mut start = 0;
    for at in 0..=bytes.len() {
        let next = match if at < bytes.len() { bytes[at] } else { b' ' } {
            b'A'..=b'Z' if at > 0 && bytes[at - 1].is_ascii_lowercase() => at,
            b'A'..=b'Z' | b'a'..=b'z' => continue,
            _ => at + 1,
        };
        if start < at {
            words.push(&line[start..at]);
        }
        start = next;
    }
    words
}

#[test]
fn names_are_split_into_words() {
    assert_eq!(words("  GroupId::OLD_lane2é x"), ["Group", "Id", "OLD", "lane", "x"]);
}

#[test]
fn old_words_are_gone() {
    assert!(OLD_WORDS.is_sorted(), "OLD_WORDS is in alphabetical order");
    let mut wrong = Vec::new();
    for source in sources(&ALL) {
        let path = source.path.display().to_string();
        if path.ends_with("repository/tidy.rs") {
            continue;
        }
        // Released names keep their words.
        if path.ends_with("releases/interfaces.rs") {
            continue;
        }
        for (at, line) in source.text.lines().enumerate() {
            for word in words(line) {
                let word = word.to_ascii_lowercase();
                let word = word.strip_suffix('s').unwrap_or(&word);
                let old =
                    OLD_WORDS.binary_search_by_key(&word, |row| row.0).map(|at| OLD_WORDS[at]);
                if let Ok((old, new, except)) = old
                    && !except.iter().any(|start| path.starts_with(start))
                {
                    wrong.push(format!("{path}:{}: `{old}`: say {new}", at + 1));
                }
            }
        }
        for kind in ["struct ", "enum ", "type "] {
            for rest in source.code.split(kind).skip(1) {
                let name = rest.split(|letter: char| !letter.is_alphanumeric()).next();
                if let Some(name) = name.filter(|name| OLD_TYPES.contains(name)) {
                    wrong.push(format!("{path}: `{kind}{name}`"));
                }
            }
        }
    }
    report("old words", &wrong);
}

#[test]
fn the_core_has_no_standard_library() {
    for folder in CORES {
        let root =
            sources(&[folder]).into_iter().find(|source| source.path.ends_with("src/lib.rs"));
        let root = root.expect("the crate has a root");
        assert!(root.code.contains("#![no_std]"), "{folder} cannot do I/O because it has no std");
    }
}

/// These files call C: the allocator, and the functions of macOS that rustix lacks. Of those of
/// the tests, one replaces functions of C, and the runtime of C calls the other.
const UNSAFE: [&str; 7] = [
    "node/src/app/process/allocator.rs",
    "node/src/app/process/allocator/fast.rs",
    "node/src/system/linux.rs",
    "node/src/system/macos.rs",
    "sim/src/memory.rs",
    "tests/src/bin/measure/harness/disk/preload.rs",
    "tests/tests/nodes/threads.rs",
];

#[test]
fn only_calls_of_c_need_unsafe_code() {
    let mut wrong = Vec::new();
    for source in sources(&ALL) {
        if !source.code.contains("unsafe") || UNSAFE.iter().any(|file| source.path.ends_with(file))
        {
            continue;
        }
        let path = source.path.display().to_string();
        for (at, line) in source.code.lines().enumerate() {
            let says =
                line.split(|c: char| !c.is_alphanumeric() && c != '_').any(|w| w == "unsafe");
            if says {
                wrong.push(format!("{path}:{}", at + 1));
            }
        }
    }
    report("unsafe", &wrong);
}

/// Cargo skips the kinds of tests that a crate has switched off, because it has none.
#[test]
fn no_test_is_in_a_target_without_tests() {
    for source in sources(&[
        "core/json/src",
        "core/lua/src",
        "core/recording/src",
        "core/search/src",
        "tests/src/bin/page",
    ]) {
        let path = source.path.display();
        assert!(!source.code.contains("#[test]"), "{path}: remove `test = false` from its crate");
    }
    for source in sources(&["core/src", "core/recording/src", "node/src", "sim/src", "tests/src"]) {
        let mut blocks = source.text.split("```").skip(1).step_by(2);
        let has_example = blocks.any(|block| !block.starts_with("text"));
        assert!(!has_example, "{}: remove `doctest = false` from its crate", source.path.display());
    }
}
