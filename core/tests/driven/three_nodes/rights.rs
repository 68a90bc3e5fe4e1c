//! No command that Driftless adds to those of Redis opens a way around a rule.

use driftless_core::command::spec::flag::ADMIN;
use driftless_core::command::{Spec, every};

use crate::three_nodes::three::{MS, Three};

/// The commands of Driftless that are meant for clients.
const PUBLIC: &str = "backup|begin changes client|ack getttl keyrange ring|drain ring|nodes \
                      ring|remove ring|set ring|status ring|undrain ring|upgrade";
/// All others, each with the command that it serves.
const INTERNAL: [(&str, &str); 7] = [
    ("backup|next", "backup|begin"),
    ("config|getshared", "config|get"),
    ("config|setlocal", "config|set"),
    ("config|setshared", "config|set"),
    ("ring|apply", "ring|set"),
    ("ring|import", "ring|set"),
    ("script|cache", "eval"),
];

fn rows() -> impl Iterator<Item = &'static Spec> {
    every().filter(|spec| spec.subcommands().is_empty() && !spec.name.ends_with("|help"))
}

/// Whether a user with all keys and these rules gets NOPERM.
fn is_refused(spec: &Spec, rules: &[&str]) -> bool {
    let mut three = Three::new(1);
    three.run(3_000 * MS);
    assert_eq!(three.ask(0, &[&["ACL", "SETUSER", "default"], rules].concat()), "+OK\r\n");
    let mut words: Vec<&str> = spec.name.split('|').collect();
    words.resize(spec.arity.unsigned_abs().into(), "1");
    three.ask(0, &words).starts_with("-NOPERM")
}

#[test]
fn each_internal_command_needs_the_rights_of_the_command_that_it_serves() {
    let own = rows().filter(|spec| spec.docs.since.starts_with("0."));
    let internal: Vec<_> =
        own.filter(|it| !PUBLIC.split(' ').any(|name| name == it.name)).collect();
    let names: Vec<_> = internal.iter().map(|spec| spec.name).collect();
    assert_eq!(names, INTERNAL.map(|(name, _)| name), "each command is public or internal");
    for (spec, (name, served)) in internal.into_iter().zip(INTERNAL) {
        assert!(is_refused(spec, &[&format!("-{served}")]), "{name}");
        assert!(!is_refused(spec, &["-get"]), "{name}");
    }
}

#[test]
fn the_rights_to_read_and_write_allow_no_command_of_operators() {
    for spec in rows().filter(|spec| spec.has(ADMIN)) {
        assert!(is_refused(spec, &["-@all", "+@read", "+@write"]), "{}", spec.name);
    }
}
