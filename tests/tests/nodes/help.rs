//! The help of the command line and of its prompts.

use std::process::Command;

use driftless::settings::ROWS;
use driftless_tests::cluster::{Cluster, binary};

use crate::cli::session;

/// The output of the program, or its complaint.
fn run(line: &str) -> Result<String, String> {
    let output = Command::new(binary()).args(line.split(' ')).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

fn count_settings(help: &str) -> usize {
    ROWS.iter().filter(|row| help.contains(&format!("\n      --{} ", row.name))).count()
}

#[test]
fn serve_shows_a_dozen_settings_or_all_under_headings() {
    assert_eq!(count_settings(&run("serve -h").unwrap()), 12);
    let long = run("serve --help").unwrap();
    let (_, below_headings) = long.split_once("\nFounding a cluster:").unwrap();
    assert_eq!(count_settings(below_headings), ROWS.iter().count());
    let mut above = long.split_once("--tls-node-names").unwrap().0.lines();
    assert_eq!(above.rfind(|line| line.starts_with(char::is_uppercase)), Some("Security:"));
}

#[test]
fn help_explains_subcommands_commands_and_settings() {
    assert_eq!(run("help").unwrap(), run("--help").unwrap());
    assert_eq!(run("help cluster start").unwrap(), run("cluster start --help").unwrap());
    for (line, part) in [
        ("help cli", "Usage: driftless cli "),
        ("help set", "SET key value ["),
        ("help config get", "CONFIG GET parameter"),
        ("help CLIENT", "\nCLIENT LIST"),
        ("help @list", "\nRPUSH key element"),
        ("help fsync", "Variable: DRIFTLESS_FSYNC"),
        ("cli help restore", "RESTORE key ttl"),
    ] {
        let said = run(line).unwrap();
        assert!(said.contains(part), "{line}: {said}");
    }
    let complaint = "driftless: \"fly\" is no subcommand, Redis command or setting of a node; \
        `help ring set` lists those of the ring\n";
    assert_eq!(run("help fly").unwrap_err(), complaint);
}

#[test]
fn a_guess_at_a_command_for_backups_gets_the_real_one() {
    for line in ["backup", "backup keys.rdb", "save --help"] {
        let complaint = run(line).unwrap_err();
        assert!(complaint.contains("`driftless cli --save FILE` writes a backup"), "{complaint}");
    }
    assert!(!run("fly").unwrap_err().contains("--save"));
}

#[test]
fn config_setshared_says_what_it_takes() {
    assert!(run("help config setshared").unwrap().contains("Sets `notify-keyspace-events` "));
    let cluster = Cluster::start(1, &[]);
    let port = cluster.address(0).port().to_string();
    for (line, reply) in [
        ("config setshared maxmemory 1gb", "SETSHARED takes only notify-keyspace-events"),
        ("config setshared NOTIFY-keyspace-events KEA", "OK"),
        ("config set timeout 5 notify-keyspace-events KEA", "set it by itself"),
    ] {
        let (said, _) = session(&["-p", &port], line);
        assert!(said.contains(reply), "{line}: {said}");
    }
}

#[test]
fn both_prompts_reply_to_help() {
    let cluster = Cluster::start(1, &[]);
    let port = cluster.address(0).port().to_string();
    let lines = cluster.lines_address(0).to_string();
    for arguments in [["-p", &port], ["--servers", &lines]] {
        let (said, well) = session(&arguments, "help\nhelp set\nHELP hget\n");
        for part in ["@hash", "set key value", "hget key field\n"] {
            assert!(well && said.to_lowercase().contains(part), "{said}");
        }
        let (said, well) = session(&arguments, "help fly\n");
        assert_eq!((said.trim_end(), well), ("Unknown command or category: fly", false));
    }
    assert!(session(&["--servers", &lines], "help").0.contains("  range from to [limit]\n"));
}
