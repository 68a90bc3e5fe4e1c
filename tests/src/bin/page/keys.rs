//! Checks the list of keys on the status page.

use std::collections::BTreeSet;
use std::path::Path;

use driftless_tests::cluster::{Cluster, until};
use redis::{Connection, cmd};
use serde_json::json;

use crate::browser::{Browser, RETURN, TAB};

/// Checks the tab of a cluster that has the keys of `tabs::fill`.
pub(crate) fn check(browser: &Browser, _: &Cluster) {
    browser.until_text("#types", |text| text == "string: 41 · hash: 1 · stream: 1");
    browser.until_text("#searched", |text| text == "43 keys.");
    assert_eq!(browser.count("#found button"), 43, "the tab opens with its first page");
    the_keyboard_is_enough(browser);
    a_pattern_selects_keys(browser);
    a_stream_is_a_table(browser);
}

/// Types a text into the field, and presses the button.
pub(crate) fn search(browser: &Browser, text: &str) {
    browser.run(&format!("document.querySelector('#pattern').value = {}", json!(text)));
    browser.click("#search button");
}

/// Fills keyspace 4 with more keys than one request looks at, and searches it.
pub(crate) fn many_come_in_pages(browser: &Browser, client: &mut Connection) {
    let pairs: Vec<_> = (0..12_000).map(|number| (format!("item:{number}"), "v")).collect();
    cmd("SELECT").arg(4).exec(client).expect("the keyspace exists");
    cmd("MSET").arg(pairs).exec(client).expect("the node has room");
    cmd("SELECT").arg(0).exec(client).expect("the keyspace exists");
    browser.run("document.querySelector('#search select').value = 4");
    let listed = || {
        browser.until_text("#searched", |text| text.ends_with("so far, in no order."));
        browser.count("#found button")
    };
    search(browser, "");
    let first = listed();
    assert!((50..200).contains(&first), "{first}");
    browser.click("#more");
    assert!(listed() >= first + 50);
    search(browser, "*:?777");
    browser.until_text("#searched", |text| text == "9 keys.");
    assert_eq!(browser.count("#more[hidden]"), 1);
}

/// Fills keyspace 5 with names that have the characters of patterns.
pub(crate) fn names_and_values_are_taken_as_they_are(
    browser: &Browser,
    client: &mut Connection,
    pictures: &Path,
) {
    const VALUE: &str = "  two   words ";
    let names: [&[u8]; 6] =
        [br"App\Models\User:1", b"cart[7]:a", b"cart7", b"/page?id=1", b"raw:\xff:1", b"a  b"];
    cmd("SELECT").arg(5).exec(client).expect("the keyspace exists");
    for name in names {
        cmd("HSET").arg(name).arg("field").arg(VALUE).exec(client).expect("the node has room");
    }
    cmd("SELECT").arg(0).exec(client).expect("the keyspace exists");
    browser.run("document.querySelector('#search select').value = 5");
    for (text, expected) in [
        (r"App\Models\User:1", &[r"App\Models\User:1"][..]),
        (r"App\", &[r"App\Models\User:1"]),
        (r"App\Models\*", &[r"App\Models\User:1"]),
        ("cart[", &["cart[7]:a"]),
        ("cart[7]", &["cart7", "cart[7]:a"]),
        (r"cart\[7*", &["cart[7]:a"]),
        ("/page?id", &["/page?id=1"]),
        ("/page?id=1", &["/page?id=1"]),
        (r"raw:\xff", &[r"raw:\xff:1"]),
        ("a  ", &["a  b"]),
    ] {
        search(browser, text);
        browser.until_text("#searched", |text| text != "Searching…");
        let found = browser.text("#found");
        let mut found: Vec<_> = found.lines().collect();
        found.sort_unstable();
        assert_eq!(found, expected, "{text}");
    }
    browser.click("#found button");
    browser.until_text("#value > b", |text| text == "a  b");
    assert_eq!(browser.text("#value td:last-child"), VALUE);
    crate::tabs::pictures_in_both_widths(browser, pictures, "spaces");
}

fn a_pattern_selects_keys(browser: &Browser) {
    search(browser, "*:[12]7");
    browser.until_text("#searched", |text| text == "2 keys.");
    let found = browser.text("#found");
    assert_eq!(found.lines().collect::<BTreeSet<_>>(), BTreeSet::from(["user:17", "user:27"]));
    search(browser, "*<img*");
    browser.until_text("#found", |text| text == crate::tabs::LARGEST);
    search(browser, "<img src=x>&count=?");
    browser.until_text("#searched", |text| text == "No key matches <img src=x>&count=?");
    assert_eq!(browser.count("img"), 0, "names and patterns stay text");
}

/// Uses the key browser without a mouse: Tab to the field, a prefix, Return; Tab to a key, Return;
/// then its value.
fn the_keyboard_is_enough(browser: &Browser) {
    let focus = "return document.activeElement.id || document.activeElement.innerText";
    until("the field has the focus", || {
        browser.press(TAB);
        (browser.run(focus) == "pattern").then_some(())
    });
    browser.press(&format!("user:1{RETURN}"));
    browser.until_text("#found", |text| text.lines().count() == 10);
    // The keyspace and the button of the form come first.
    browser.press(&TAB.repeat(3));
    let key = browser.run(focus);
    let key = key.as_str().expect("a key has a name").to_owned();
    assert!(key.starts_with("user:1"), "{key}");
    browser.press(RETURN);
    let value = browser.until_text("#value", |text| text.contains("number"));
    assert!(
        value.starts_with(&key) && value.contains("led by") && value.contains(", on "),
        "{value}"
    );
}

fn a_stream_is_a_table(browser: &Browser) {
    search(browser, "orders");
    browser.until_text("#found", |text| text == "orders");
    browser.click("#found button");
    let shown = browser.until_text("#value table", |text| !text.is_empty());
    assert_eq!(shown, "id\tfields\n2-1\titem plum\n1-1\titem pear count 2");
}
