//! Which address, login and keyspace count, if several are given.

use driftless_tests::cluster::{Cluster, until};

use super::{AGREES, Fakes, run, write};

#[test]
fn flags_win_over_a_url_or_file_which_wins_over_the_password_variable() {
    let fakes = Fakes::default();
    let place = Cluster::empty(None);
    let [a, b, c] = ["a", "b", "c"].map(|name| fakes.start(name, AGREES));
    let bare = format!("addresses = [\"{a}\", \"{b}\"]\n");
    let file = write(&place, "file", format!("{bare}password = \"filed\""));
    let names = [
        ("$URL", format!("redis://ann:hers@{a},{b}/3")),
        ("$FILE", file),
        ("$BARE", write(&place, "bare", bare)),
        ("$A", a.port().to_string()),
        ("$B", b.port().to_string()),
        ("$C", c.port().to_string()),
    ];
    let ignored = "driftless: ignores DRIFTLESS_URL: ";
    for (line, heard, errors) in [
        ("cli -u $URL", "a AUTH ann hers, a SELECT 3, a PING", ""),
        ("cli --url $FILE", "a AUTH default filed, a PING", ""),
        ("DRIFTLESS_URL=$URL cli", "a AUTH ann hers, a SELECT 3, a PING", ""),
        ("DRIFTLESS_URL=$FILE cli", "a AUTH default filed, a PING", ""),
        ("DRIFTLESS_URL=$URL cli -u $BARE", "a PING", ""),
        // Each flag replaces one field.
        ("cli -u $URL -a flag", "a AUTH ann flag, a SELECT 3, a PING", ""),
        ("cli -u $URL --user bob -n 0", "a AUTH bob hers, a PING", ""),
        ("cli -u $FILE -p $C", "c AUTH default filed, c PING", ""),
        ("cli -u redis://x@127.0.0.2:$B -h 127.0.0.1", "b AUTH x, b PING", ""),
        // The variable of the password fills a gap, or serves another user.
        ("DRIFTLESS_PASSWORD=set cli -u $FILE", "a AUTH default filed, a PING", ""),
        ("DRIFTLESS_PASSWORD=set cli -u $BARE", "a AUTH set, a PING", ""),
        ("DRIFTLESS_PASSWORD=set cli -u $FILE --user bob", "a AUTH bob set, a PING", ""),
        ("DRIFTLESS_PASSWORD=set cli -u $FILE -a flag", "a AUTH default flag, a PING", ""),
        // An address picks a node of the variable's cluster, or else means another server.
        ("DRIFTLESS_URL=$FILE cli -p $B", "b AUTH default filed, b PING", ""),
        ("DRIFTLESS_URL=$FILE cli -h localhost", "a AUTH default filed, a PING", ""),
        ("DRIFTLESS_URL=$URL cli -p $C", "c PING", ignored),
        ("DRIFTLESS_URL=redis://x@127.0.0.2:$A cli -p $A", "a PING", ignored),
        ("DRIFTLESS_URL=$FILE.gone cli -p $C", "c PING", ignored),
        ("DRIFTLESS_URL= cli -p $C", "c PING", ""),
    ] {
        let filled = names.iter().fold(line.to_owned(), |line, (name, it)| line.replace(name, it));
        let ended = run(&format!("{filled} PING"), "");
        assert_eq!((ended.code, &*fakes.heard()), (Some(0), heard), "{line}: {ended:?}");
        assert!(ended.errors.starts_with(errors), "{line}: {ended:?}");
        assert_eq!(ended.errors.is_empty(), errors.is_empty(), "{line}: {ended:?}");
    }
    let ended =
        run(&format!("DRIFTLESS_URL={} ring status -p {} -a flag", names[1].1, b.port()), "");
    assert!(fakes.heard().starts_with("b AUTH default flag, "), "{ended:?}");
    let ended = run(&format!("cli -u redis://{a} --insecure PING"), "");
    assert_eq!((ended.code, &*fakes.heard()), (Some(2), ""), "{ended:?}");
}

#[test]
fn a_node_and_its_health_check_take_no_notice_of_the_variable() {
    let fakes = Fakes::default();
    let cluster = Cluster::start(1, &[]);
    let variable = format!("DRIFTLESS_URL=redis://{}", fakes.start("a", AGREES));
    let checked = run(&format!("{variable} serve --check"), "");
    assert_eq!((checked.code, &*checked.errors), (Some(0), ""));
    let health = format!("{variable} health --port {}", cluster.address(0).port());
    let ended = until("it is healthy", || Some(run(&health, "")).filter(|it| it.code == Some(0)));
    assert_eq!((&*ended.errors, &*fakes.heard()), ("", ""));
}
