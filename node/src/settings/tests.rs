use std::ffi::OsStr;
use std::path::Path;

use clap::{Args as _, Command, FromArgMatches as _};

use super::*;

/// The error about settings with one change.
fn complaint(change: impl FnOnce(&mut Flags)) -> String {
    let mut flags = Flags { node_num: Some(2), total_nodes: Some(3), ..Flags::default() };
    change(&mut flags);
    match Settings::check(&flags) {
        Ok(_) => "none".to_owned(),
        Err(error) => error.to_string(),
    }
}

fn certificate(flags: &mut Flags) {
    flags.tls_cert = Some("c".into());
    flags.tls_key = Some("k".into());
}

#[test]
fn defaults_follow_the_number_of_the_node() {
    let settings =
        Settings::check(&Flags { node_num: Some(2), total_nodes: Some(5), ..Flags::default() })
            .unwrap();
    assert_eq!(settings.clients_at.to_string(), "127.0.0.1:6380");
    assert_eq!(settings.nodes_at.to_string(), "127.0.0.1:16380");
    assert_eq!((settings.own.grpc_port, settings.own.http_port), (50_052, 8_002));
    assert_eq!(settings.own.data_dir, PathBuf::from("data/node2"));
    assert_eq!(settings.shared.replication_factor, 3);
    assert_eq!(settings.own.peers.len(), 4);
    assert!(!settings.own.peers.contains(&"127.0.0.1:16380".to_owned()));
}

#[test]
fn a_cluster_has_one_partition_unless_it_has_more_nodes_than_copies() {
    let cases = [(1, None, 1), (3, None, 1), (3, Some(2), 16), (5, None, 16), (5, Some(5), 1)];
    for (total, factor, partitions) in cases {
        let flags =
            Flags { total_nodes: Some(total), replication_factor: factor, ..Flags::default() };
        let shared = Settings::check(&flags).unwrap().shared;
        assert_eq!(shared.partitions, partitions, "{total} nodes, {factor:?} copies");
    }
}

#[test]
fn a_wrong_setting_is_named() {
    type Change = fn(&mut Flags);
    let cases: [(&str, Change); 23] = [
        ("setting log-level: \"loud\" is not error", |f| f.log_level = Some("loud".to_owned())),
        ("setting node-id: \"../a\" is not a name", |f| f.node_id = Some("../a".to_owned())),
        ("setting primary: a node in a zone", |f| {
            f.primary = Some(true);
            f.zone = Some("east".to_owned());
        }),
        ("setting replication-factor: 4 copies", |f| f.replication_factor = Some(4)),
        ("setting node-num: 4 is more than total-nodes", |f| f.node_num = Some(4)),
        ("setting bind: other machines can reach 0.0.0.0", |f| {
            f.bind = Some("0.0.0.0".parse().unwrap());
        }),
        ("setting advertise: other nodes", |f| {
            f.bind = Some("0.0.0.0".parse().unwrap());
            f.password = Some("x".to_owned());
        }),
        ("setting peers: \"a\" is not host:port", |f| f.peers = Some(vec!["a".to_owned()])),
        ("setting zones: 2 zones", |f| f.zones = Some(vec!["a".to_owned(), "b".to_owned()])),
        ("setting engines: 2 engines need as many", |f| f.engines = Some(2)),
        ("setting log-level: ", |f| f.log_level = Some("a=b=c".to_owned())),
        ("setting heartbeat-ms: 300 ms", |f| f.heartbeat_ms = Some(300)),
        ("setting lease-ms: it is longer", |f| f.lease_ms = Some(500)),
        ("setting gossip-port: 6380 is the value of port too", |f| f.gossip_port = Some(6_380)),
        ("setting cluster-port: 7380 is the value of port too", |f| f.port = Some(7_380)),
        ("setting grpc-port: 8002 is the value of http-port too", |f| f.grpc_port = Some(8_002)),
        ("setting total-nodes: set the number of nodes: db:1", |f| {
            f.total_nodes = None;
            f.peers = Some(vec!["db:1".to_owned()]);
        }),
        ("setting tls-doors: it needs tls-cert", |f| f.tls_doors = Some(true)),
        ("setting tls-key: tls-cert needs it", |f| f.tls_cert = Some("c".into())),
        ("setting tls-cert: tls-ca needs it", |f| f.tls_ca = Some("a".into())),
        ("setting tls-cert: nothing uses it", |f| certificate(f)),
        ("setting tls-nodes: it needs tls-ca", |f| {
            certificate(f);
            f.tls_nodes = Some(true);
            f.tls_doors = Some(true);
        }),
        ("setting tls-clients: it needs tls-doors", |f| {
            certificate(f);
            f.tls_ca = Some("a".into());
            f.tls_nodes = Some(true);
            f.tls_clients = Some(ClientCertificates::Require);
        }),
    ];
    for (begins, change) in cases {
        let line = complaint(change);
        assert!(line.starts_with(begins), "{line} should begin with {begins}");
        assert!(!line.contains('\n'), "{line} is one line");
    }
    assert_eq!(complaint(|_| ()), "none");
}

#[test]
fn the_number_of_nodes_follows_from_the_peers() {
    let total = |peers: &[&str]| {
        let peers = Some(peers.iter().map(|peer| (*peer).to_owned()).collect());
        let flags = Flags { node_num: Some(1), grpc_port: Some(50_051), peers, ..Flags::default() };
        Settings::check(&flags).map(|settings| settings.shared.total_nodes)
    };
    assert_eq!(total(&["127.0.0.1:50052", "127.0.0.1:50053"]).unwrap(), 3);
    // The same list at every node names this one as well.
    assert_eq!(total(&["localhost:50051", "localhost:50052", "localhost:50053"]).unwrap(), 3);
    assert_eq!(total(&[]).unwrap(), 1);
    assert!(total(&["127.0.0.1"]).is_err());
}

#[test]
fn a_difference_between_clusters_is_named() {
    let ours = Settings::check(&Flags { total_nodes: Some(3), ..Flags::default() }).unwrap().shared;
    let mut theirs = ours.clone();
    assert_eq!(ours.difference(&theirs), None);
    assert_eq!(ours.fingerprint(), theirs.fingerprint());
    theirs.replication_factor = 2;
    assert_eq!(
        ours.difference(&theirs),
        Some(("replication-factor", "3".to_owned(), "2".to_owned()))
    );
    assert_ne!(ours.fingerprint(), theirs.fingerprint());
}

/// A text that stands for a value of the setting, and not for its default.
fn sample(row: &Row) -> String {
    if let Some(range) = &row.range {
        return range.end().to_string();
    }
    let texts = [
        "127.0.0.2",
        "never",
        "reject",
        "json",
        "require",
        "store",
        "true",
        "2-3,9",
        "a,b",
        "4096",
        "allkeys-lru",
        "explicit",
        "own",
        "7000:6379",
    ];
    let fits = |text: &&str| Flags::default().put(row.name, text) == Ok(true);
    texts.into_iter().find(fits).expect("one of them fits each type").to_owned()
}

#[test]
fn each_setting_is_a_flag_a_variable_and_a_key_of_a_file() {
    let command = Flags::augment_args(Command::new("driftless"));
    for row in ROWS.iter() {
        let name = row.name;
        let value = sample(row);
        let words = ["driftless", &format!("--{name}"), &value];
        let matches = command.clone().try_get_matches_from(words).unwrap();
        let flags = Flags::from_arg_matches(&matches).unwrap();
        assert_eq!(flags.given(name), Some(value.clone()), "--{name}");

        let argument = command.get_arguments().find(|argument| argument.get_id() == name).unwrap();
        assert_eq!(argument.get_env(), Some(OsStr::new(row.variable)));

        if name != "config" {
            let text = format!("{name} = {value:?}");
            let flags = Flags::from_toml(Path::new("f"), &text).unwrap();
            assert_eq!(flags.given(name), Some(value), "{text}");
        }
    }
}

#[test]
fn numbers_out_of_range_are_refused_by_name() {
    for row in ROWS.iter() {
        let Some(range) = &row.range else { continue };
        let wrong = [range.start().checked_sub(1), range.end().checked_add(1)];
        for number in wrong.into_iter().flatten() {
            let text = format!("{} = {number}", row.name);
            let checked = Flags::from_toml(Path::new("f"), &text).and_then(|flags| flags.resolve());
            let error = checked.expect_err(&text).to_string();
            assert!(error.contains(&format!("{}: ", row.name)), "{error}");
        }
    }
}

/// The number that a formula like `6378 + node-num` or `8/9 of election-timeout-ms` comes to.
fn compute(formula: &str, values: &[(&str, String)]) -> Option<u64> {
    let value = |name: &str| {
        let (_, value) = values.iter().find(|(other, _)| *other == name)?;
        value.parse::<u64>().ok()
    };
    if let Some((number, name)) = formula.split_once(" + ") {
        return Some(number.parse::<u64>().ok()? + value(name)?);
    }
    let (fraction, name) = formula.split_once(" of ")?;
    let (above, below) = fraction.split_once('/')?;
    Some(value(name)? * above.parse::<u64>().ok()? / below.parse::<u64>().ok()?)
}

#[test]
fn the_shown_default_is_the_one_in_use() {
    let settings = Settings::check(&Flags::default()).unwrap();
    let values = settings.listed();
    let names: Vec<_> = values.iter().map(|(name, _)| *name).collect();
    assert_eq!(names, ROWS.iter().map(|row| row.name).collect::<Vec<_>>());
    let mut formulas = 0;
    for (row, (name, value)) in ROWS.iter().zip(&values) {
        if let Some(number) = compute(&row.default, &values) {
            assert_eq!(*value, number.to_string(), "{name}: {}", row.default);
            formulas += 1;
        } else if row.default == "none" {
            assert!(value.is_empty() || value == "none", "{name}: {value}");
        } else if !row.default.contains(' ') && *name != "data-dir" {
            assert_eq!(*value, row.default, "{name}");
        }
        assert!(
            row.default.is_empty() || row.help().ends_with(&format!("[default: {}]", row.default))
        );
    }
    assert_eq!(formulas, 8, "six ports and two timeouts");
    assert_eq!(format!("{:?}", settings.timing), format!("{:?}", Timing::default()));
    assert_eq!(format!("{:?}", settings.gossip), format!("{:?}", GossipTiming::default()));
}

#[test]
fn secrets_are_not_shown() {
    let password = Some("swordfish".to_owned());
    let cluster_secret = password.clone();
    let accepted_secret = password.clone();
    let flags = Flags { password, cluster_secret, accepted_secret, ..Flags::default() };
    let shown = Settings::check(&flags).unwrap().describe();
    assert!(shown.contains("\npassword = (set)\nmetrics-token = (none)\n"));
    assert!(!shown.contains("swordfish"));
}

#[test]
fn eventual_keyspaces_include_the_first() {
    assert_eq!(EventualKeyspaces::read("9,0,8-15").unwrap().show(), "0,8-15");
    for wrong in ["16", "8-5", "x", ""] {
        let expected = format!("{wrong:?} is not a range of keyspaces from 0 to 15");
        assert_eq!(EventualKeyspaces::read(wrong), Err(expected));
    }
}

#[test]
fn without_eventual_keyspaces_the_shared_settings_are_those_of_the_first_release() {
    let shared = Settings::check(&Flags::default()).unwrap().shared;
    let released = [
        ("cluster", "driftless"),
        ("total-nodes", "1"),
        ("replication-factor", "1"),
        ("partitions", "1"),
        ("whole-keyspaces", "1-15"),
        ("engines", "1"),
        ("zones", ""),
        ("grace-s", "300"),
    ];
    assert_eq!(shared.fingerprint(), xxh3_64(format!("{released:?}").as_bytes()));
    let text = toml::to_string(&shared).unwrap();
    assert!(text.ends_with("grace-s = 300\n") && text.lines().count() == released.len(), "{text}");
    let eventual = Shared { eventual: EventualKeyspaces::read("0").unwrap(), ..shared.clone() };
    assert_ne!(eventual.fingerprint(), shared.fingerprint());
}

#[test]
fn the_notice_is_for_two_copies_and_for_more_that_were_chosen() {
    let notice = |factor, eventual, chosen| {
        let eventual = EventualKeyspaces::read(eventual).unwrap().0;
        RingSummary { factor, eventual, ..RingSummary::default() }.consensus_notice(chosen)
    };
    assert!(notice(2, "1", false).is_some_and(|text| text.contains("needs 2 of its copies")));
    assert!(notice(5, "none", true).is_some_and(|text| text.contains("needs 3 of its 5 copies")));
    let silent = [notice(3, "none", false), notice(1, "none", true), notice(2, "0", true)];
    assert_eq!(silent, [None, None, None]);
}

#[test]
fn keyspaces_are_numbers_and_ranges() {
    for (text, shown) in [("1-15", "1-15"), ("3, 1,2,7", "1-3,7"), ("15", "15"), ("none", "none")] {
        assert_eq!(Keyspaces::read(text).unwrap().show(), shown);
    }
    for wrong in ["", "0", "0-3", "16", "1-", "all", "1,,2"] {
        assert!(Keyspaces::read(wrong).is_err(), "{wrong:?}");
    }
}

#[test]
fn a_founder_does_not_advertise_loopback_to_other_machines() {
    let founder = |peer: &'static str| {
        complaint(|flags| {
            flags.bind = Some(Ipv4Addr::UNSPECIFIED.into());
            flags.allow_open = Some(true);
            flags.advertise = Some(Ipv4Addr::new(127, 0, 1, 1).into());
            flags.peers = Some(vec![peer.to_owned()]);
        })
    };
    assert!(founder("203.0.113.77:16380").starts_with("setting advertise: this node has the loop"));
    assert_eq!(founder("localhost:16379"), "none");
}

#[test]
fn a_setting_without_effect_is_named() {
    let warnings = |line: &str| {
        let command = Flags::augment_args(Command::new("serve"));
        let matches = command.no_binary_name(true).get_matches_from(line.split_whitespace());
        let flags = Flags::from_arg_matches(&matches).unwrap().with_recipe().unwrap();
        let outcome = Settings::check(&flags).unwrap().check_effects();
        outcome.map_or_else(|error| error.to_string(), |warnings| warnings.join("\n"))
    };
    for line in
        ["", "--node-id node1", "--gateway a:1 --node-num 1 --total-nodes 1", "--raft-port 9"]
    {
        assert_eq!(warnings(line), "", "{line}");
    }
    for (line, begins) in [
        ("--backup-every-s 60", "ignores backup-every-s, because backup-dir is not set"),
        ("--backup-dir b --s3-endpoint http://localhost", "ignores s3-endpoint"),
        ("--backup-dir gs://b", "takes gs://b for a directory"),
        ("--backup-dir s3://b --s3-endpoint localhost", "setting backup-dir: the endpoint"),
        ("--record-bytes 1mb", "ignores record-bytes"),
        ("--http-port 0 --metrics-token t", "ignores metrics-token"),
        ("--lines-port 0 --followers reject", "ignores followers"),
        ("--role gateway --weight 5", "ignores weight"),
        ("--gateway a:1 --peers 127.0.0.1:1", "ignores gateway"),
        ("--raft-port 9 --gossip-port 10", "ignores raft-port"),
        ("--tls-doors --tls-cert c --tls-key k --tls-ca a", "ignores tls-ca"),
    ] {
        assert!(warnings(line).starts_with(begins), "{line}: {}", warnings(line));
    }
}
