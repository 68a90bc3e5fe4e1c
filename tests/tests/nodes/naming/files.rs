//! Connection files and URLs, as people write them.

use driftless_tests::cluster::Cluster;

use super::{AGREES, Fakes, run, write};

#[test]
fn a_connection_file_is_read_as_editors_save_it() {
    let fakes = Fakes::default();
    let place = Cluster::empty(None);
    let a = fakes.start("a", AGREES);
    let text = format!("# Köln\r\naddresses = [\" {a} \"]\r\nuser = ''\r\npassword = 'ö \"#'\r\n");
    let utf16 = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let single = format!("addresses = \"{a},{a}\"\npassword = 'ö \"#'\ntls = false");
    for bytes in [format!("\u{feff}{text}").into_bytes(), utf16, single.into_bytes()] {
        let ended = run(&format!("cli -u {} PING", write(&place, "file", bytes)), "");
        assert_eq!(fakes.heard(), "a AUTH default ö \"#, a PING", "{ended:?}");
    }
}

#[test]
fn a_fault_is_named_in_one_line_without_the_password() {
    let fakes = Fakes::default();
    let place = Cluster::empty(None);
    let a = fakes.start("a", AGREES);
    let check = |line: &str, code, text: &str| {
        let ended = run(line, "");
        assert!(ended.errors.lines().next().unwrap().contains(text), "{line}: {ended:?}");
        assert!(code == 2 || ended.errors.lines().count() == 1, "{line}: {ended:?}");
        assert!(!ended.errors.contains("4711471147"), "{line}: {ended:?}");
        assert_eq!((ended.code, &*fakes.heard()), (Some(code), ""), "{line}");
    };
    for (text, problem) in [
        ("", "it lists no address"),
        ("addresses = []", "it lists no address"),
        ("addresses = [6379]", "line 1: addresses must be text"),
        ("addresses = [\"redis://:4711471147@db\"]", "a host is neither a name nor"),
        ("redis://:4711471147@db", "line 1: "),
        ("$pasword = \"4711471147\"", "line 2: unknown key \"pasword\": the keys are"),
        ("$password = 471147114747114711474711471147", "line 2: password must be text"),
        ("$password = x4711471147", "line 2: "),
        ("$password = \"4711471147", "line 2: "),
        ("$password = \"a\"\npassword = \"4711471147\"", "line 3: duplicate key"),
        ("$[cluster]\npassword = \"4711471147\"", "line 2: the file has no sections"),
        ("$password = “4711471147”", "line 2: use plain spaces and quotes"),
        ("$tls = \"yes\"", "tls must be true or false"),
        ("$tls = false\nsni = \"db\"", "need tls = true"),
        ("$key = \"4711471147\"", "cert and key need each other"),
        (&*format!("$cacert = '{}'", "4711471147".repeat(7)), "it contains no certificate"),
        ("$cacert = \"ca.pem\"", "/ca.pem: No such file"),
        ("$cacert = \"-----BEGIN CERTIFICATE----- 4711471147\"", "BEGIN and END need a line"),
    ] {
        let file = write(&place, "file", text.replace('$', &format!("addresses = [\"{a}\"]\n")));
        check(&format!("status -u {file}"), 1, problem);
    }
    let folder = place.log_path(0).with_file_name("").display().to_string();
    for (given, problem) in [
        (folder.clone(), "is a directory"),
        (format!("{folder}gone"), "gone: No such file"),
        (String::new(), "neither a connection file nor redis://"),
        (format!("ann:4711471147@{a}"), "neither a connection file nor redis://"),
        (format!("http://ann:4711471147@{a}"), "neither redis:// nor rediss://"),
        ("redis://ann:4711471147".to_owned(), "a port is not a number"),
        ("redis://ann:4711471147@".to_owned(), "a host is missing"),
        (format!("redis://{a}?password=4711471147"), "options"),
        (format!("redis://{a}/4711471147"), "the keyspace is not a number"),
        (format!("redis://4711471147@{a},redis://4711471147@{a}"), "several URLs"),
    ] {
        check(&format!("cli -u {given} PING"), 1, problem);
    }
    check(&format!("DRIFTLESS_URL={folder}gone ring status"), 1, "DRIFTLESS_URL: connection file");
    check(&format!("status redis://4711471147@{a}"), 2, "-u URL");
    check(&format!("cli redis://4711471147@{a} PING"), 1, "-u URL");
    let help = run(&format!("DRIFTLESS_URL=redis://4711471147@{a} status --help"), "");
    assert!(help.output.contains("DRIFTLESS_URL") && !help.output.contains("4711471147"));
}
