//! Settings, variables and requests, as editors and shells save them.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::{get, request};
use serde_json::json;

use crate::as_written::{Folder, assert_has, run, say, utf16};

#[test]
fn a_file_of_settings_is_read_or_its_fault_is_named() {
    let folder = Folder::new("settings");
    let at_home = format!("data-dir = {}/data\n", folder.0.display());
    let cases: [(&[u8], &str); 14] = [
        (&utf16("port = 6400 # größer\r\n"), "\nport = 6400\n"),
        (b"data-dir = \"~/data\"", &at_home),
        (b"client-output-bytes = \"100mb\"", "client-output-bytes = 104857600\n"),
        (b"maxmemory = \"100mb\"", "maxmemory = 104857600\n"),
        (b"grace-s = \"2min\"", "grace-s = 120\n"),
        (b"eventual = [0, 8]", "eventual = 0,8\n"),
        (
            b"port 6400\nappendonly yes\n",
            "line 1: this looks like a file of Redis, but settings are TOML",
        ),
        (b"port: 6400\n", "this looks like YAML"),
        (b"DATA_DIR=here\n", "this looks like a file of variables"),
        (b"[server]\nport = 6400\n", "line 1: the file has no sections"),
        (b"maxmemory = 100mb", "maxmemory: put the value in double quotes"),
        (b"requirepass = \"x\"", "did you mean password?"),
        (b"hash-max-ziplist-entries = 5", "see `driftless config list`"),
        (b"port = 1\nzone = \"K\xf6ln\"", "line 2: the text is not UTF-8"),
    ];
    for (text, expected) in cases {
        fs::write(folder.0.join("f"), text).unwrap();
        assert_has(&run(&mut folder.command("config check f"), b""), expected);
    }
}

#[test]
fn data_in_a_folder_named_tilde_stays_in_use() {
    let folder = Folder::new("tilde");
    fs::create_dir_all(folder.0.join("~/data")).unwrap();
    let said = run(&mut folder.command("serve --check --data-dir=~/data"), b"");
    assert_has(&said, "data-dir = ~/data\n");
}

#[test]
fn variables_work_with_the_prefix_and_unknown_ones_get_a_warning() {
    let folder = Folder::new("variables");
    let check = |variables: &[(&str, &str)]| {
        run(folder.command("serve --check").envs(variables.iter().copied()), b"")
    };
    let said = check(&[
        ("DRIFTLESS_DATA_DIR", "elsewhere"),
        ("DRIFTLESS_PEERS", "127.0.0.1:16380"),
        ("DRIFTLESS_NODE_NUM", "2\r"),
        ("NODE_NUM", "1"),
    ]);
    for part in ["data-dir = elsewhere\n", "peers = 127.0.0.1:16380\n", "node-num = 2\n"] {
        assert_has(&said, part);
    }
    let said = check(&[("PEERS", "127.0.0.1:16380 127.0.0.1:16381"), ("TOTAL_NODES", "3")]);
    assert_has(&said, "peers = 127.0.0.1:16380,127.0.0.1:16381\n");
    let said = check(&[("DRIFTLESS_PASWORD", "secret")]);
    assert_has(&said, "unknown variable DRIFTLESS_PASWORD: did you mean DRIFTLESS_PASSWORD?");
    let of_a_service = [
        ("DRIFTLESS_PORT", "tcp://192.0.2.1:6379"),
        ("DRIFTLESS_PORT_6379_TCP_ADDR", "192.0.2.1"),
        ("DRIFTLESS_SERVICE_HOST", "192.0.2.1"),
        ("DRIFTLESS_SERVICE_PORT_REDIS", "6379"),
    ];
    assert_eq!(check(&of_a_service), check(&[]));
    let said = run(folder.command("serve --check").env("PEERS", OsStr::from_bytes(b"\xff")), b"");
    assert_has(&said, "the variable PEERS is not UTF-8");
}

#[test]
fn the_level_warning_logs_warnings() {
    let mut cluster = Cluster::start(2, &["--log-level", "warning"]);
    until("the nodes serve", || {
        (get(cluster.http_address(0), "/health").status == 200).then_some(())
    });
    cluster.kill(1);
    until("the death is logged", || cluster.log(0).contains("WARN").then_some(()));
    assert!(!cluster.log(0).contains("INFO"));
}

#[test]
fn values_arrive_as_they_were_written() {
    let cluster = Cluster::start(1, &[]);
    let folder = Folder::new("values");
    let http = cluster.http_address(0);
    let lines = cluster.lines_address(0);
    let post = |path, body: &[u8]| {
        request(http, "POST", path, &[("content-type", "application/json")], body).json()
    };
    let command = |body: &str| post("/command", body.as_bytes())["answer"].clone();
    assert_eq!(command(r#"["MSET","price",1.10,"id",12345678901234567890123]"#), "OK");
    assert_eq!(command(r#"["MGET","price","id"]"#), json!(["1.10", "12345678901234567890123"]));
    post("/put", b"\xef\xbb\xbf{\"key\":\"a\",\"value\":\"b\"}\r\n");
    post("/put", &utf16(r#"{"key":"c","value":"ö"}"#));
    assert_eq!(command(r#"["MGET","a","c"]"#), json!(["b", "ö"]));

    // As the manual says: a number counts, and a string of digits stays a string.
    post("/put", br#"{"key":"n","value":"123"}"#);
    assert_eq!(command(r#"["GET","n"]"#), "\"123\"");
    post("/put", br#"{"key":"n","value":123}"#);
    assert_eq!(command(r#"["INCR","n"]"#), 124);

    say(lines, "\u{feff}# a comment\nSET session abc EX 60").unwrap();
    assert_eq!(command(r#"["GET","session"]"#), "abc EX 60");
    say(lines, r#"{"command":"SET","key":"j","value":{"a b": [1.10, "\u00f6 "]}}"#).unwrap();
    assert_eq!(command(r#"["GET","j"]"#), r#"{"a b":[1.10,"ö "]}"#);

    let cli = || folder.command(&format!("cli -p {}", cluster.address(0).port()));
    assert_eq!(
        run(cli().args([&b"SET"[..], b"\xfe", b"\xff"].map(OsStr::from_bytes)), b""),
        "OK\n"
    );
    assert_eq!(command(r#"["GET",{"percent":"%FE"}]"#), json!({"percent": "%FF"}));
    assert_eq!(get(http, "/keys?prefix=%FE").json()["keys"], json!([{"percent": "%FE"}]));
    assert_eq!(run(&mut cli(), b"# a comment\nSET k \xff\nSTRLEN k\n"), "OK\n1\n");
    assert_eq!(run(&mut cli(), &utf16("GET c\r\n")), "ö\n");

    let servers = run(&mut folder.command(&format!("cli --servers {lines}")), b"servers\n");
    assert_has(&servers, "Sharding: Disabled");
}
