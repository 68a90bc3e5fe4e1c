//! Clusters with a node of each earlier release.

use std::fmt::Write as _;

use driftless_core::command;
use driftless_sim::scenario::replay;

/// `OlderNodeReads` fails if a rule on a later command enters the log.
#[test]
fn no_acl_rule_names_a_command_that_an_older_node_lacks() {
    // These seeds choose the releases 0.1.0 to 0.7.0.
    for seed in [1, 5, 3, 4, 8, 9, 10] {
        let mut text = format!("cluster nodes=3 founders=3 older_node=on seed={seed}\nrun 2s\n");
        for spec in command::every() {
            _ = writeln!(text, "client c1 at n1: ACL SETUSER ann reset +{}", spec.name);
        }
        text += "client c1: ACL SETUSER ann +set +ring|set +client|tracking\nexpect c1 says OK\n";
        assert_eq!(replay(&text).expect("it parses").failed, None, "seed {seed}");
    }
}
