//! Checks each tab of the status page of a healthy cluster.

use std::path::Path;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::request;
use serde_json::json;

use crate::browser::Browser;
use crate::{SCREEN, TELEPHONE, keys};

/// The name of the largest key as the page must show it. It is markup, and not UTF-8.
pub(crate) const LARGEST: &str = r"blob:<img src=x>\xff";

/// Writes a hash, a stream, a large string, and small ones, a quarter of them with a time to live.
pub(crate) fn fill(cluster: &Cluster) {
    let post = |path, body: &str| {
        let kind = [("content-type", "application/json")];
        let send = || request(cluster.http_address(0), "POST", path, &kind, body.as_bytes());
        until("it is written", || (send().status == 200).then_some(()));
    };
    post("/command", r#"["HSET", "cart", "apples", 3]"#);
    post("/command", r#"["XADD", "orders", "1-1", "item", "pear", "count", 2]"#);
    post("/command", r#"["XADD", "orders", "2-1", "item", "plum"]"#);
    let large = json!(["SET", {"percent": "blob:<img src=x>%FF"}, "x".repeat(100_000)]);
    post("/command", &large.to_string());
    for number in 0..40 {
        let ends = if number % 4 == 0 { ",\"ttl\":3600" } else { "" };
        let body =
            format!("{{\"key\":\"user:{number:02}\",\"value\":{{\"number\":{number}}}{ends}}}");
        post("/put", &body);
    }
}

/// Clicks on a tab, and waits until it is shown.
pub(crate) fn open(browser: &Browser, tab: &str) {
    browser.click(&format!("nav [href=\"#{tab}\"]"));
    let shown = format!("[data-tab={tab}]:not([hidden])");
    until("the tab is shown", || (browser.count(&shown) == 1).then_some(()));
    assert_eq!(browser.count("[data-tab]:not([hidden])"), 1, "the other tabs are hidden");
}

/// Checks the tabs of a cluster that has the keys of [`fill`].
pub(crate) fn check(browser: &Browser, cluster: &Cluster, pictures: &Path) {
    type Check = fn(&Browser, &Cluster);
    let tabs: [(&str, Check); 5] = [
        ("memory", memory),
        ("overview", overview),
        ("commands", commands),
        ("keys", keys::check),
        ("cluster", nodes_and_partitions),
    ];
    for (name, check) in tabs {
        open(browser, name);
        check(browser, cluster);
        pictures_in_both_widths(browser, pictures, name);
    }
}

/// Takes pictures on a screen and on a telephone, and checks that the page fits their widths.
pub(crate) fn pictures_in_both_widths(browser: &Browser, pictures: &Path, name: &str) {
    for ((width, height), suffix) in [(SCREEN, ""), (TELEPHONE, "-telephone")] {
        browser.resize(width, height);
        browser.whole_picture(pictures, &format!("{name}{suffix}"), width);
        // A page that grows after its picture gets a scroll bar, which takes a part of the width.
        let needed = "const page = document.documentElement;
            return page.scrollWidth + window.innerWidth - page.clientWidth";
        assert_eq!(browser.run(needed), width, "nothing sticks out of {name}{suffix}");
        let cut = "const nodes = document.querySelector('#nodes');
            return nodes.scrollWidth - nodes.clientWidth";
        assert_eq!(browser.run(cut), 0, "the table of nodes is whole in {name}{suffix}");
    }
    browser.resize(SCREEN.0, SCREEN.1);
}

fn memory(browser: &Browser, _: &Cluster) {
    browser.click("#sample button");
    browser.until_text("#sampled", |text| text.contains(": 43 keys with "));
    assert_eq!(browser.text("#largest td"), LARGEST);
    assert_eq!(browser.count("img"), 0, "a name stays text");
    browser.click("#prefixes tr:nth-child(2) button");
    browser.until_text("#sampled", |text| text.contains(": 40 keys with "));
    assert!(browser.text("#largest td").starts_with("user:"), "a prefix narrows the sample");
    for chart in ["#memory-chart", "#disk-chart"] {
        let lines = format!("{chart} path[d^=M]");
        until("each node has a line", || (browser.count(&lines) == 3).then_some(()));
    }
    browser.until_text("#holders", |text| text.contains("keys") && text.contains("node-3"));
}

fn overview(browser: &Browser, cluster: &Cluster) {
    browser.until_text("[data-number=keys] b", |text| text == "43");
    browser.until_text("#fullest", |text| text.ends_with("of 256 MiB"));
    browser.until_text("#top-prefixes td", |text| text == "blob:");
    browser.until_text("#members", |text| {
        let led = text.lines().filter_map(|line| line.split_once(" leads ")?.1.parse::<u32>().ok());
        led.sum::<u32>() == 16
    });
    // The tile and the legend are read at one moment, while a client reads.
    let read = "return ['[data-number=reads] b', '#latency b']
        .map((query) => document.querySelector(query).innerText)";
    let shown = until("the reads are shown", || {
        request(cluster.http_address(0), "GET", "/get/user:01", &[], b"");
        Some(browser.run(read)).filter(|shown| shown[0] != "–")
    });
    assert_eq!(shown[0], shown[1], "the tile and the legend agree");
    browser.until_text("#slowest", |text| text.contains("GETTTL"));
    let fits = "return document.documentElement.scrollHeight
        - document.querySelector('#newest-errors').offsetHeight <= innerHeight";
    assert_eq!(browser.run(fits), true, "the overview fits on a screen");
    let percentile =
        "return import('./page/measures.js').then((it) => it.percentile([0, 0, 3], .5))";
    assert_eq!(browser.run(percentile), 3, "the middle of the bucket from 2 to 4");
}

fn commands(browser: &Browser, cluster: &Cluster) {
    until("the past is drawn", || (browser.count("#traffic path[d^=M]") == 2).then_some(()));
    browser.run(
        "const period = document.querySelector('#period'); period.value = 'all'; period.onchange()",
    );
    browser.until_text("#by-command", |text| text.contains("\nXADD\t2\t"));
    // The page is that of the first node. Each command counts as slow in this cluster.
    until("the slow log has the commands of the other nodes", || {
        for at in [1, 2] {
            request(cluster.http_address(at), "GET", "/get/%3Cimg%3E", &[], b"");
        }
        let rows = browser.text("#slow-log tbody");
        let has =
            |node| rows.lines().any(|row| row.contains(" <img>\t127.") && row.ends_with(node));
        (has("node-2") && has("node-3")).then_some(())
    });
}

fn nodes_and_partitions(browser: &Browser, cluster: &Cluster) {
    for at in 0..3 {
        let address = cluster.address(at).to_string();
        let parts = ["alive", &address, "%", "\t43\t", " of 256 MiB", " of 1 GiB"];
        let row = format!("#nodes tbody tr:nth-child({})", at + 1);
        browser.until_text(&row, |text| parts.iter().all(|part| text.contains(part)));
    }
    assert_eq!(browser.count("#nodes .bar"), 6, "a bar for each limit");
    assert_eq!(browser.count("#ring circle"), 16 + 16, "an arc for each partition");
    browser.until_text("#eventual .lead", |text| text.contains("16 of 16 partitions are served"));
    browser.until_text("#backup-folders", |text| text.starts_with("No node writes backups."));
    browser.until_text("#events", |text| text.contains("this node leads"));
}
