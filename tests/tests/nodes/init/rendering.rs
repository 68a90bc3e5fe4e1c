//! The files that follow from an edited `init.toml`. `apply --render` needs no machine.

use std::fs;

use driftless_tests::cargo::root;

use super::{Operator, assert_has, assert_settings, mode, pairs};

#[test]
fn all_files_follow_from_one() {
    let operator = Operator::new("render");
    operator.run("init 192.0.2.1 192.0.2.2 192.0.2.3");
    let own = "[nodes.settings] # the large one\nmaxmemory = \"2gb\"\nbackup-dir = \"\"";
    operator.edit(
        "init.toml",
        "\"192.0.2.3\"",
        &format!("\"192.0.2.3\"\n{own}\n[[nodes]]\nhost = \"192.0.2.4\""),
    );
    operator.edit(
        "init.toml",
        "[settings]\n",
        "[variables]\nA = \"$b 'c'\"\n[settings]\nmaxmemory = \"1gb\"\n",
    );
    let before = operator.files();
    assert_has(&operator.run("apply --render --dry-run"), "192.0.2.4/node.pem");
    assert_eq!(operator.files(), before);
    operator.run("apply --render");
    assert_settings(&operator.settings("192.0.2.3"), "maxmemory=2147483648 backup-dir=(none)");
    assert_settings(&operator.settings("192.0.2.4"), "maxmemory=1073741824 node-num=4");
    assert_has(&operator.read("192.0.2.1/driftless.env"), "\nA=\"\\$b 'c'\"\n");
    assert_has(&operator.read("init.toml"), own);
    assert_has(&operator.read("haproxy.cfg"), "192.0.2.4:6379");
    assert_eq!(operator.read("192.0.2.1/node.pem"), before["192.0.2.1/node.pem"]);
    assert_has(&operator.run("apply --render"), "Nothing to do");
}

#[test]
fn a_certificate_is_renewed_only_for_a_reason() {
    let operator = Operator::new("reasons");
    operator.run("init db1 --days 20");
    let is_renewed = |line: &str| {
        let before = operator.read("db1/node.pem");
        operator.run(line);
        operator.read("db1/node.pem") != before
    };
    assert!(!is_renewed("apply --render"));
    // By the new lifetime, 20 days are the end.
    operator.edit("init.toml", "certificate-days = 20", "");
    assert!(is_renewed("apply --render"));
    operator.edit("init.toml", "proxies = []", "proxies = [\"lb\"]");
    assert!(is_renewed("apply --render"));
    assert!(!is_renewed("apply --render --new-authority"));
    assert!(is_renewed("apply --render --renew"));
    fs::remove_file(operator.path("db1/node.key")).unwrap();
    assert!(is_renewed("apply --render"));
    fs::remove_file(operator.path("ca.key")).unwrap();
    assert!(!is_renewed("apply --render"));
    operator.refuses("apply --render --renew", "--new-authority");
}

/// A folder as 0.7.0 leaves it after later steps of `init`: stale files have the plain names.
fn numbered_folder(name: &str) -> Operator {
    let operator = Operator::new(name);
    operator.run("init db1 db2 db3");
    operator.edit("haproxy.cfg", "ca-file ca.pem", "ca-file ca.2.pem");
    for (plain, newest) in [
        ("init.toml", "init.3.toml"),
        ("ca.key", "ca.2.key"),
        ("ca.pem", "ca.2.pem"),
        ("haproxy.cfg", "haproxy.10.cfg"),
        ("connection.toml", "connection.4.toml"),
        ("db2/node.pem", "db2/node.2.pem"),
    ] {
        fs::copy(operator.path(plain), operator.path(newest)).unwrap();
        fs::write(operator.path(plain), format!("the first {plain}")).unwrap();
    }
    fs::write(operator.path("haproxy.9.cfg"), "the ninth").unwrap();
    operator
}

#[test]
fn the_newest_versions_get_the_plain_names_and_no_file_is_lost() {
    for line in ["apply --render", "init --add db4", "init --remove db1"] {
        let operator = numbered_folder("plain");
        let before = operator.files();
        operator.refuses("init --add db2", "has db2 already");
        operator.run(line);
        let after = operator.files();
        assert_eq!(after["ca.key"], before["ca.2.key"], "{line}");
        assert_eq!(after["db2/node.pem"], before["db2/node.2.pem"], "{line}");
        assert_has(&after["haproxy.cfg"], "ca-file ca.pem");
        for (name, text) in &before {
            assert!(after.values().any(|it| it == text), "{line} has lost {name}");
        }
        let mut numbered = after.keys().filter(|name| name.matches('.').count() > 1);
        assert!(numbered.all(|name| name.starts_with("archive/")), "{line}: {after:?}");
        assert_eq!(mode(&operator.path("archive")), 0o700);
    }
}

#[test]
fn apply_names_each_edit_that_it_replaces_but_no_secret() {
    let operator = numbered_folder("edits");
    operator.edit("haproxy.10.cfg", "retries 3", "retries 7");
    operator.edit("connection.4.toml", "password = \"", "password = \"by-hand");
    let said = operator.run("apply --render");
    assert_has(&said, "haproxy.cfg loses: retries 7");
    assert_has(&said, "connection.toml loses: password =");
    assert!(!said.contains("by-hand"), "{said}");

    operator.run("init --remove db1");
    operator.run("apply --render");
    assert!(!operator.path("db1").exists(), "the folder of a former machine is in the archive");
}

#[test]
fn a_folder_of_0_6_gets_no_new_choice() {
    let operator = Operator::new("released");
    operator.run("init 127.0.0.1 127.0.0.2 127.0.0.3");
    let sample = root().join("tests/releases/0.6.0/init");
    fs::copy(sample.join("init.toml"), operator.path("init.toml")).unwrap();
    operator.run("apply --render");
    let released = fs::read_to_string(sample.join("127.0.0.1/driftless.env")).unwrap();
    let mut released = pairs(&released, "=");
    assert_eq!(released.remove("DRIFTLESS_CLUSTER_PUBSUB").unwrap(), "own", "it is the default");
    assert_eq!(operator.variables("127.0.0.1"), released);
}

#[test]
fn a_folder_of_0_7_gives_a_machine_the_same_settings() {
    let operator = Operator::new("released-0.7");
    let sample = root().join("tests/releases/0.7.0/init");
    fs::create_dir_all(operator.path("127.0.0.1")).unwrap();
    for name in ["init.toml", "connection.toml", "127.0.0.1/driftless.env"] {
        fs::copy(sample.join(name), operator.path(name)).unwrap();
    }
    let connection = operator.read("connection.toml");
    fs::write(operator.path("ca.pem"), connection.split("\"\"\"").nth(1).unwrap()).unwrap();
    let mut released = operator.variables("127.0.0.1");
    assert_eq!(released.remove("DRIFTLESS_CLUSTER_PUBSUB").unwrap(), "own", "it is the default");
    operator.run("apply --render --new-authority");
    assert_eq!(operator.variables("127.0.0.1"), released);
    assert_eq!(operator.variables("127.0.0.2")["DRIFTLESS_MAXMEMORY_POLICY"], "allkeys-lru");
}

#[test]
fn without_apply_an_empty_machine_gets_the_present_secrets_and_the_backups() {
    let operator = Operator::new("present");
    operator.run("init db1 db2 db3");
    operator.edit("db2/driftless.env", "\n", "\nDRIFTLESS_MAXMEMORY=1gb\n");
    operator.run("init --add db4");
    assert!(!operator.variables("db4").contains_key("DRIFTLESS_BACKUP_DIR"));
    operator.run("init --remove db1");
    assert!(operator.variables("db4").contains_key("DRIFTLESS_BACKUP_DIR"));
    operator.edit("init.toml", "\npassword = \"", "\npassword = \"new-");
    operator.run("init --renew");
    let variables = operator.variables("db2");
    assert!(variables["DRIFTLESS_PASSWORD"].starts_with("new-"));
    assert_eq!(variables["DRIFTLESS_MAXMEMORY"], "1gb");
}

#[test]
fn secrets_may_lie_apart_or_come_from_variables() {
    let operator = Operator::new("sources");
    operator.run("init db1");
    operator.edit(
        "init.toml",
        "[settings]",
        "[variables]\nAWS_SECRET_ACCESS_KEY = \"hidden\"\n[settings]",
    );
    operator.run("apply --render");
    let before = operator.variables("db1");
    operator.run("apply --move-secrets");
    let text = operator.read("init.toml");
    assert!(!text.contains(&before["DRIFTLESS_PASSWORD"]) && !text.contains("hidden"), "{text}");
    assert_eq!(mode(&operator.path("secrets/password")), 0o600);
    assert_has(&operator.read(".gitignore"), "\n*\n!.gitignore\n!init.toml\n");
    assert_has(&operator.run("apply --render"), "Nothing to do");

    operator.edit("init.toml", "file = \"secrets/password\"", "env = \"SHOP_PASSWORD\"");
    operator.refuses("apply --render", "password: the variable SHOP_PASSWORD is not set");
    super::outcome(operator.command("apply --render").env("SHOP_PASSWORD", "from-outside"))
        .unwrap();
    assert_eq!(operator.variables("db1")["DRIFTLESS_PASSWORD"], "from-outside");
}

#[test]
fn a_demand_for_certificates_gives_all_clients_one() {
    let operator = Operator::new("mutual");
    operator.run("init db1");
    operator.edit("init.toml", "[settings]\n", "[settings]\ntls-clients = \"require\"\n");
    operator.run("apply --render");
    assert_eq!(mode(&operator.path("client.pem")), 0o600);
    assert_has(&operator.read("connection.toml"), "PRIVATE KEY");
    assert_has(&operator.read("haproxy.cfg"), " crt client.pem\n");
    assert_has(&operator.read("prometheus.yaml"), "key_file: client.pem\n");
}

#[test]
fn a_companys_certificate_must_fit_its_node() {
    let operator = Operator::new("company");
    operator.run("init db1 db2");
    operator.run("init db1 db2 --dir company");
    let issue = |from: &str, host: &str| {
        fs::create_dir_all(operator.path("issued")).unwrap();
        for kind in ["pem", "key"] {
            let issued = operator.path(&format!("issued/{host}.{kind}"));
            fs::copy(operator.0.join(format!("company/{from}/node.{kind}")), issued).unwrap();
        }
    };
    operator.edit("init.toml", "[settings]", "[tls]\ncertificates = \"issued\"\n[settings]");
    issue("db1", "db1");
    operator.refuses("apply --render", "the certificate of db1 is not valid");
    operator.edit("init.toml", "[tls]", "[tls]\nauthority = \"issued/db1.pem\"");
    operator.refuses("apply --render", "issued/db1.pem has a certificate that is no authority");
    operator.edit("init.toml", "issued/db1.pem", "../company/ca.pem");
    operator.refuses("apply --render", "issued/db2.pem");
    issue("db1", "db2");
    operator.refuses("apply --render", "not valid for the server db2");
    issue("db2", "db2");
    operator.run("apply --render");
    assert_eq!(operator.read("db2/node.key"), operator.read("issued/db2.key"));
    assert_has(&operator.run("apply --render"), "Nothing to do");
    operator.refuses("apply --render --renew", "put new ones there");
}
