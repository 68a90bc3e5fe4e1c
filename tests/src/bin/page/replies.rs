//! Checks the parts of the status page that quote users: errors, clients, large keys and flushes.

use std::io::Write as _;
use std::net::TcpStream;
use std::path::Path;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use redis::{Connection, cmd};

use crate::browser::Browser;
use crate::keys;
use crate::tabs::{open, pictures_in_both_widths};

/// Markup, an override of the direction, and a control character.
const HOSTILE: &str = "<img src=x>\u{202e}\u{1b}";
const ESCAPED: &str = r"<img src=x>\xe2\x80\xae\x1b";
/// More than the page lists.
const WORKERS: usize = 60;

pub(crate) fn check(browser: &Browser, pictures: &Path) {
    let cluster = Cluster::start(3, &["--maxmemory=256mb", "--patience-ms=30s"]);
    let client = &mut connect(&cluster.url(1)).expect("the node runs");
    until("the cluster serves", || cmd("SET").arg("text").arg("x").exec(client).ok());
    browser.open(&format!("http://{}/", cluster.http_address(0)));
    browser.until_text("#state", |text| text == "Healthy");
    the_page_is_no_client(browser);
    errors(browser, client, pictures);
    hits(browser, client, pictures);
    let _workers = clients(browser, &cluster, pictures);
    large_keys(browser, client, pictures);
    keys::many_come_in_pages(browser, client);
    keys::names_and_values_are_taken_as_they_are(browser, client, pictures);
    flush(browser, &cluster, client, pictures);
    assert_eq!(browser.count("img"), 0, "users' text stays text");
    without_rights(browser, &cluster, client, pictures);
}

fn run(client: &mut Connection, words: &[&str]) {
    cmd(words[0]).arg(&words[1..]).exec(client).expect("the command is valid");
}

fn fail(client: &mut Connection, words: &[&str]) {
    cmd(words[0]).arg(&words[1..]).exec(client).expect_err("the command is wrong");
}

/// The test has one connection.
fn the_page_is_no_client(browser: &Browser) {
    browser.until_text("[data-number=clients] b", |text| text == "1");
    open(browser, "clients");
    browser.until_text("#client-totals", |text| text.starts_with("1 client,"));
    open(browser, "overview");
}

fn errors(browser: &Browser, client: &mut Connection, pictures: &Path) {
    fail(client, &["INCR", "text"]);
    fail(client, &["LLEN", "text"]);
    let text = format!("JOB {HOSTILE}{}", "x".repeat(1_000));
    fail(client, &["EVAL", "return {err=ARGV[1]}", "0", &text]);
    browser.until_text("#newest-errors", |text| text.contains(ESCAPED));
    pictures_in_both_widths(browser, pictures, "errors-overview");
    open(browser, "commands");
    browser.until_text("#errors", |text| {
        text.contains("\tINCR\tERR value is not an integer or out of range\t1\tnode-2")
    });
    pictures_in_both_widths(browser, pictures, "errors");
}

fn hits(browser: &Browser, client: &mut Connection, pictures: &Path) {
    run(client, &["CONFIG", "RESETSTAT"]);
    open(browser, "overview");
    until("the hit rate is shown", || {
        run(client, &["MGET", "text", "text", "text", "missing"]);
        (browser.text("[data-number=hits] b") == "75%").then_some(())
    });
    assert_eq!(browser.text("[data-number=evictions] b"), "0");
    open(browser, "memory");
    browser.until_text("#cache", |text| text.contains("\t75%\t"));
    pictures_in_both_widths(browser, pictures, "hits");
}

fn clients(browser: &Browser, cluster: &Cluster, pictures: &Path) -> Vec<TcpStream> {
    let start = |at: usize, name: &str, library: &str, command: &str| {
        let mut stream = TcpStream::connect(cluster.address(at % 3)).expect("the node runs");
        let lines = format!(
            "CLIENT SETNAME {name}\r\nCLIENT SETINFO LIB-NAME {library}\r\n\
             CLIENT SETINFO LIB-VER 5.4.1\r\n{command}\r\n"
        );
        stream.write_all(lines.as_bytes()).expect("the node reads");
        stream
    };
    let mut streams = vec![start(2, &"<img/src=x>".repeat(500), "<img/src=x>", "BLPOP mail 0")];
    streams.extend((0..9).map(|at| start(at, "checkout", "go-redis", "SUBSCRIBE prices")));
    let worker = |at| start(at, &format!("worker-{at}"), "ioredis", "BZPOPMIN jobs 0");
    streams.extend((0..WORKERS).map(worker));
    open(browser, "clients");
    browser.until_text("#client-totals", |text| text.contains("61 blocked and 9 subscribed"));
    assert!(browser.text("#libraries").contains("\nioredis 5.4.1\t60\t60\t"));
    let names = browser.text("#client-names");
    assert!(names.contains("\ncheckout\tgo-redis 5.4.1\tdefault\t127.0.0.1\t9\t"), "{names}");
    assert!(names.contains("<img/src=x>") && names.ends_with("with other names."), "{names}");
    assert!(browser.text("#blocked").ends_with("longest waits of 61."));
    pictures_in_both_widths(browser, pictures, "clients");
    streams
}

fn large_keys(browser: &Browser, client: &mut Connection, pictures: &Path) {
    run(client, &["SELECT", "3"]);
    let jobs: Vec<_> = (0..5_000).map(|at| (format!("job:{at}"), HOSTILE.repeat(20))).collect();
    cmd("HSET").arg(HOSTILE).arg(jobs).exec(client).expect("the node has room");
    run(client, &["SET", "page", &"<p>One line</p>\n".repeat(10_000)]);
    run(client, &["SELECT", "0"]);

    open(browser, "memory");
    browser.run("document.querySelector('#sample [name=keyspace]').value = 3");
    browser.click("#sample button");
    browser.until_text("#largest button", |text| text == ESCAPED);
    browser.click("#largest button");
    let value = browser.until_text("#value", |text| text.contains("hash of 5,000 fields"));
    assert!(value.starts_with(ESCAPED) && value.contains("keyspace 3"), "{value}");
    assert!(browser.count("#value tbody tr") <= 100, "only a page is read");
    pictures_in_both_widths(browser, pictures, "large-hash");
    browser.click("#value > button");
    until("it has more", || (browser.count("#value tbody tr") > 500).then_some(()));

    browser.run("document.querySelector('#search select').value = 3");
    keys::search(browser, "pa");
    browser.until_text("#found", |text| text == "page");
    browser.click("#found button");
    browser.until_text("#value", |text| text.contains("The first 25,600 of 160,000 bytes."));
    assert!(browser.text("#value pre").starts_with("<p>One line</p>\n<p>"));
    pictures_in_both_widths(browser, pictures, "large-string");
}

fn flush(browser: &Browser, cluster: &Cluster, client: &mut Connection, pictures: &Path) {
    open(browser, "overview");
    assert_eq!(browser.count("#flushes[hidden]"), 1);
    browser.until_text("#top-prefixes", |text| text.contains("from all 1 key."));
    run(client, &["FLUSHALL"]);
    browser.until_text("#top-prefixes", |text| text.ends_with("no such keys."));
    let port = cluster.address(0).port();
    let command = format!("driftless restore -h 127.0.0.1 -p {port} --last-flush");
    browser.until_text("#flushes pre", |text| text == command);
    assert!(browser.text("#flushes li").starts_with("FLUSHALL at "));
    pictures_in_both_widths(browser, pictures, "flushed");
    browser.click("#flushes button");
    assert_eq!(browser.count("#flushes[hidden]"), 1);
}

fn without_rights(browser: &Browser, cluster: &Cluster, client: &mut Connection, pictures: &Path) {
    run(client, &["ACL", "SETUSER", "ann", "on", ">a", "~*", "+@read", "-scan"]);
    run(client, &["ACL", "SETUSER", "default", "resetpass", ">secret"]);
    let client = &mut until("the password counts", || {
        connect(&format!("redis://default:secret@{}/", cluster.address(2))).ok()
    });
    browser.open(&format!("http://ann:a@{}/", cluster.http_address(2)));
    browser.until_text("#state", |text| text == "Healthy");
    until("the overview says why it has no text", || {
        fail(client, &["INCR"]);
        (browser.count("#newest-errors[hidden]") == 0).then_some(())
    });
    assert!(browser.text("#newest-errors").ends_with("This needs the permission +slowlog|get."));
    assert_eq!(browser.text("[data-number=hits] span"), "hit rate needs +info");
    pictures_in_both_widths(browser, pictures, "denied-overview");
    open(browser, "clients");
    browser.until_text("#blocked", |text| text == "This needs the permission +client|list.");
    pictures_in_both_widths(browser, pictures, "denied-clients");
    open(browser, "memory");
    assert_eq!(browser.text("#cache"), "This needs the permission +info.");
    browser.until_text("#holders", |text| text.contains("node-3"));
    open(browser, "commands");
    browser.until_text("#slow-log", |text| text == "This needs the permission +slowlog|get.");
    open(browser, "cluster");
    browser.until_text("#backup-folders", |text| text == "This needs the permission +lastsave.");
    run(client, &["SET", "hidden", "x"]);
    open(browser, "keys");
    browser.until_text("#searched", |text| text.contains("no permissions to run the 'scan'"));
    assert_eq!(browser.count("#found li"), 0);
}
