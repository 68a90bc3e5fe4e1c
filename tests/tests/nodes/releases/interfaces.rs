//! The flags, variables, routes, metrics and fields of the last release exist today. Their list is
//! `tests/releases/interfaces.txt`: each line has a topic, a colon and names.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::http::{get, request};
use driftless_tests::info::{Info, connect};
use redis::cmd;

const RELEASED: &str = include_str!("../../../releases/interfaces.txt");

/// Names by their topic, such as `flags serve` or `info memory`.
type Names = BTreeMap<String, BTreeSet<String>>;

#[test]
fn the_names_of_the_last_release_exist() {
    let cluster = node_with_a_key(&[]);
    let released = released();
    assert!(released.values().flatten().count() > 400, "the list was read");
    let mut missing = Names::new();
    for (topic, mut names) in released {
        let present = present(&cluster, &topic, &names);
        names.retain(|name| !present.contains(name));
        missing.extend((!names.is_empty()).then_some((topic, names)));
    }
    assert!(missing.is_empty(), "these names are gone: {missing:?}");
}

#[test]
fn released_fields_have_true_values() {
    let cluster = node_with_a_key(&["--partitions", "4", "--engines", "2"]);
    let mut node = connect(&cluster.url(0)).unwrap();
    let info = || Info::ask(&cluster.url(0)).unwrap();
    until("the node leads all", || (info().number("driftless_groups_led") == 4).then_some(()));
    assert_eq!(info().number("driftless_groups"), 4);
    assert!(info().number("total_system_memory") > info().number("used_memory_rss"));

    cmd("SET").arg("large").arg(vec![b'x'; 1 << 20]).exec(&mut node).unwrap();
    until("the key counts", || (info().number("driftless_data_bytes") > 1 << 20).then_some(()));
    let report: String = cmd("MEMORY").arg("DOCTOR").query(&mut node).unwrap();
    assert!(report.starts_with("The data takes "), "{report}");
    cmd("MEMORY").arg("PURGE").exec(&mut node).unwrap();
    cmd("DEL").arg("large").exec(&mut node).unwrap();
    let freed = |info: Info| info.number("used_memory_peak") - info.number("used_memory");
    until("the peak stays above the memory", || (freed(info()) > 1 << 19).then_some(()));

    let setting = |address: String, name: &str| {
        let get = cmd("CONFIG").arg("GET").arg(name).query(&mut connect(&address).unwrap());
        get.map(|(_, value): (String, String)| value).unwrap()
    };
    assert_eq!(setting(cluster.url(0), "dir"), cluster.data_dir(0).display().to_string());
    assert_eq!(setting(cluster.url(0), "io-threads"), "2");
    assert_eq!(setting(cluster.url(0), "cluster-enabled"), "no");
    let in_cluster_mode = format!("redis://{}", cluster.cluster_address(0));
    assert_eq!(setting(in_cluster_mode, "cluster-enabled"), "yes");

    let short = get(cluster.http_address(0), "/metrics?partitions=false").body;
    assert!(!String::from_utf8(short).unwrap().contains("driftless_partition_"));
}

fn node_with_a_key(arguments: &[&str]) -> Cluster {
    let cluster = Cluster::start(1, arguments);
    let set = || cmd("SET").arg("k").arg("v").exec(&mut connect(&cluster.url(0))?);
    until("the node takes a write", || set().ok());
    cluster
}

fn released() -> Names {
    let mut all = Names::new();
    for line in RELEASED.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (topic, names) = line.split_once(": ").expect("a topic and names");
        all.entry(topic.to_owned()).or_default().extend(names.split(' ').map(str::to_owned));
    }
    all
}

/// The names of a topic today. Routes cannot be listed, so the `wanted` ones are tried.
fn present(cluster: &Cluster, topic: &str, wanted: &BTreeSet<String>) -> BTreeSet<String> {
    let mut node = connect(&cluster.url(0)).expect("the node takes connections");
    match topic.split_once(' ').unwrap_or((topic, "")) {
        ("flags", command) => {
            let help = help(command);
            let words = help.lines().flat_map(|line| {
                line.split([' ', ',', '[']).filter(|word| !word.is_empty()).take_while(is_flag)
            });
            words.map(str::to_owned).collect()
        }
        ("variables", command) => {
            let name = |rest: &str| rest.split(['=', ']']).next().map(str::to_owned);
            help(command).split("[env: ").skip(1).filter_map(name).collect()
        }
        ("routes", method) => {
            wanted.iter().filter(|path| has_route(cluster, method, path)).cloned().collect()
        }
        ("metrics", kind) => {
            let page = String::from_utf8(get(cluster.http_address(0), "/metrics").body).unwrap();
            let types = page.lines().filter_map(|line| line.strip_prefix("# TYPE "));
            types.filter_map(|line| Some(line.strip_suffix(kind)?.trim().to_owned())).collect()
        }
        ("info", section) => fields(&cmd("INFO").arg(section).query::<String>(&mut node).unwrap()),
        ("commands", "") => cmd("COMMAND").arg("LIST").query(&mut node).unwrap(),
        ("config", "") => {
            let all = cmd("CONFIG").arg("GET").arg("*").query(&mut node);
            all.map(BTreeMap::<String, String>::into_keys).unwrap().collect()
        }
        _ => panic!("unknown topic: {topic}"),
    }
}

fn is_flag(word: &&str) -> bool {
    word.starts_with('-')
}

fn help(command: &str) -> String {
    let output = Command::new(binary()).args(command.split(' ')).arg("--help").output().unwrap();
    assert!(output.status.success(), "there is no `driftless {command}`");
    String::from_utf8(output.stdout).expect("help is text")
}

/// Asks with a method that no route has, so nothing runs. The refusal lists the right methods.
fn has_route(cluster: &Cluster, method: &str, path: &str) -> bool {
    let path = path.replace("{*key}", "k").replace("{node}", "1");
    let response = request(cluster.http_address(0), "PATCH", &path, &[], b"");
    response.status == 405 && response.header("allow").is_some_and(|all| all.contains(method))
}

/// The fields of INFO. Those within a line are named like `db0.keys`.
fn fields(info: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (name, value) in info.lines().filter_map(|line| line.split_once(':')) {
        let within = value.split(',').filter_map(|figure| figure.split_once('='));
        names.extend(within.map(|(figure, _)| format!("{name}.{figure}")));
        names.insert(name.to_owned());
    }
    names
}
