//! Checks the web page of a cluster in a real browser, in each of its states, and the page of a
//! simulated run. `tests/page.sh` finds the browser.

mod browser;
mod trace;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use clap::Parser;
use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::request;

use browser::{Browser, RETURN, TAB};

/// Checks the web page of a cluster in a real browser.
#[derive(Parser, Debug)]
#[command(version)]
struct Arguments {
    /// Directory for screenshots of the page
    #[arg(long, default_value = "target/page")]
    pictures: PathBuf,
}

/// The exit code if the browser does not run.
const NO_BROWSER: u8 = 3;
/// Window sizes of a screen and of a telephone.
const SCREEN: (u32, u32) = (1400, 1000);
const TELEPHONE: (u32, u32) = (390, 844);
/// The text on the page for partitions without a leader.
const LEADERLESS: &str = "partitions without a leader";

fn main() -> ExitCode {
    let pictures = Arguments::parse().pictures;
    let Some(browser) = Browser::start() else { return ExitCode::from(NO_BROWSER) };
    browser.resize(SCREEN.0, SCREEN.1);
    trace::check(&browser, &pictures);
    empty_then_healthy_then_broken(&browser, &pictures);
    the_last_backup(&browser, &pictures);
    whoever_has_no_password(&browser, &pictures);
    println!("the page is as it should be; pictures are in {}", pictures.display());
    ExitCode::SUCCESS
}

fn state(name: &str) {
    println!("looks at it: {name}");
}

fn empty_then_healthy_then_broken(browser: &Browser, pictures: &Path) {
    let limits = ["--maxmemory", "256mb", "--max-disk", "1gb", "--slowlog-log-slower-than=0"];
    let mut cluster = Cluster::start(3, &[&["--partitions", "16"], &limits[..]].concat());
    state("empty");
    browser.open(&format!("http://{}/", cluster.http_address(0)));
    browser.until_text("#state", |text| text == "healthy");
    browser.run("document.querySelector('#search button').click()");
    browser.until_text("#found", |text| text == "No such key.");
    browser.picture(pictures, "empty");

    state("healthy");
    fill(&cluster);
    until("all keys are counted", || (browser.text("[data-number=keys] b") == "42").then_some(()));
    browser.until_text("#types", |text| text == "string: 40 · hash: 1 · stream: 1");
    assert_eq!(count(browser, "#ring path"), 16, "an arc for each partition");
    let nodes = browser.text("#nodes");
    assert_eq!(nodes.matches("alive").count(), 3, "a row for each node: {nodes}");
    for column in ["version", "leads", "commands/s", "keys held", "lag", "memory", "disk", "log"] {
        assert_eq!(nodes.matches(column).count(), 1, "{column}: {nodes}");
    }
    until("the past is drawn", || (count(browser, "#traffic path") > 0).then_some(()));
    browser.until_text("#log", |text| text.contains("this node leads"));
    each_node_shows_its_keys_and_limits(browser);
    tiles_and_legends_agree(browser, &cluster);
    operators_see_what_goes_on(browser, &cluster);
    keys_by_keyboard(browser);
    a_stream_is_a_table(browser);
    browser.picture(pictures, "healthy");
    accessible(browser);
    browser.prefer("dark");
    let ground = "return getComputedStyle(document.body).backgroundColor";
    until("it is dark", || (browser.run(ground) == "rgb(20, 23, 28)").then_some(()));
    browser.picture(pictures, "dark");
    browser.prefer("light");
    browser.resize(TELEPHONE.0, TELEPHONE.1);
    let wide = "return document.documentElement.scrollWidth > window.innerWidth";
    assert_eq!(browser.run(wide), false, "nothing sticks out on a telephone");
    browser.picture(pictures, "telephone");
    browser.resize(SCREEN.0, SCREEN.1);
    nothing_from_elsewhere(browser);
    broken_then_healed(browser, &mut cluster, pictures);
}

fn broken_then_healed(browser: &Browser, cluster: &mut Cluster, pictures: &Path) {
    state("one node dead");
    cluster.kill(2);
    browser.until_text("#state", |text| text.contains("serving") && text.contains("is dead"));
    browser.until_text("#way-out", |text| text.contains("under-replicated: start node 3 again"));
    browser.until_text("#changes", |text| text.contains("node-3 → node-"));
    // The activity of a dead node is unknown, so the page must not show 0.
    browser.until_text("#nodes tbody", |text| {
        text.lines().any(|row| row.contains("dead") && row.split('\t').skip(3).all(|it| it == "–"))
    });
    let grounds = "return new Set([...document.querySelectorAll('#nodes tbody tr')]
        .map((row) => getComputedStyle(row).backgroundColor)).size";
    assert_eq!(browser.run(grounds), 2, "the row of a dead node stands out");
    browser.picture(pictures, "one-dead");
    browser.prefer("dark");
    browser.picture(pictures, "one-dead-dark");
    browser.prefer("light");

    state("election under way");
    cluster.kill(1);
    browser.until_text("#state", |text| text.contains(LEADERLESS));
    browser.until_text("#ring svg", |text| text.contains("without leader"));
    browser.until_text("#way-out", |text| text.contains("--accept-loss"));
    browser.picture(pictures, "no-leaders");

    state("healed");
    cluster.restart(1);
    cluster.restart(2);
    browser.until_text("#state", |text| text == "healthy");

    state("connection lost");
    assert_eq!(complaints(browser), Vec::<String>::new());
    cluster.kill(0);
    browser.until_text("#state", |text| text.contains("connection lost"));
    browser.picture(pictures, "connection-lost");
    cluster.restart(0);
    browser.until_text("#state", |text| text == "healthy");
}

/// Writes a hash, a stream and strings, a quarter of them with a time to live.
fn fill(cluster: &Cluster) {
    let post = |path, body: &str| {
        let kind = [("content-type", "application/json")];
        let send = || request(cluster.http_address(0), "POST", path, &kind, body.as_bytes());
        until("it is written", || (send().status == 200).then_some(()));
    };
    post("/command", r#"["HSET", "cart", "apples", 3]"#);
    post("/command", r#"["XADD", "orders", "1-1", "item", "pear", "count", 2]"#);
    post("/command", r#"["XADD", "orders", "2-1", "item", "plum"]"#);
    for number in 0..40 {
        let ends = if number % 4 == 0 { ",\"ttl\":3600" } else { "" };
        let body =
            format!("{{\"key\":\"user:{number:02}\",\"value\":{{\"number\":{number}}}{ends}}}");
        post("/put", &body);
    }
}

fn each_node_shows_its_keys_and_limits(browser: &Browser) {
    let is_right = |row: &str| {
        row.split('\t').any(|cell| cell == "42")
            && row.contains(" of 256.0 MiB")
            && row.contains(" of 1.0 GiB")
    };
    for row in 1..=3 {
        browser.until_text(&format!("#nodes tbody tr:nth-child({row})"), is_right);
    }
    assert_eq!(count(browser, "#nodes meter"), 6, "a bar for each limit");
}

fn operators_see_what_goes_on(browser: &Browser, cluster: &Cluster) {
    let address = cluster.address(1).to_string();
    browser.until_text("#nodes", |text| text.contains(&address) && text.contains(" %"));
    browser.until_text("#memory", |text| text.contains("snapshots") && text.contains("node-3"));
    browser.until_text("#slow tbody", |text| text.contains("127.0.0.1:"));
    assert_eq!(browser.run("return percentile([0, 4], null, [100, 200], .25)"), 120);
    let fits = "number('p99', '888 ms / 888 ms'); const tile = $('[data-number=p99] b');
        return tile.scrollWidth <= tile.clientWidth && tile.clientHeight < 40";
    for (width, height) in [TELEPHONE, (950, 700), SCREEN] {
        browser.resize(width, height);
        assert_eq!(browser.run(fits), true, "the p99 tile has one line at {width} pixels");
    }
}

/// Reads the tiles and the legends at one moment, while a client reads.
fn tiles_and_legends_agree(browser: &Browser, cluster: &Cluster) {
    let read =
        "const texts = (query) => [...document.querySelectorAll(query)].map((e) => e.innerText);
        return [texts('.number b'), texts('.chart h2 span')]";
    let (tiles, legends) = until("the reads are shown", || {
        request(cluster.http_address(0), "GET", "/get/user:01", &[], b"");
        let shown: (Vec<String>, Vec<String>) = serde_json::from_value(browser.run(read)).ok()?;
        (shown.0[0] != "0" && !shown.0[1].starts_with('–')).then_some(shown)
    });
    let (reads, writes) = tiles[1].split_once(" / ").expect("the tile has two times");
    let named = [
        ("commands/s", &*tiles[0]),
        ("errors/s", &tiles[2]),
        ("reads p99", reads),
        ("writes p99", writes),
    ];
    for (name, value) in named {
        assert!(legends.contains(&format!("{name} {value}")), "{name}: {tiles:?} {legends:?}");
    }
}

fn a_stream_is_a_table(browser: &Browser) {
    browser.run("look('orders')");
    let shown = browser.until_text("#value table", |text| !text.is_empty());
    assert_eq!(shown, "id\tfields of 2 entries\n2-1\titem plum\n1-1\titem pear count 2");
}

fn count(browser: &Browser, selector: &str) -> u64 {
    let script = format!("return document.querySelectorAll('{selector}').length");
    browser.run(&script).as_u64().expect("a number")
}

/// Uses the key browser without a mouse: Tab to the field, a prefix, Return; Tab to a key, Return;
/// then its value.
fn keys_by_keyboard(browser: &Browser) {
    browser.run("document.activeElement.blur(); window.scrollTo(0, 0)");
    let focus = "return document.activeElement.id || document.activeElement.innerText";
    until("the field has the focus", || {
        browser.press(TAB);
        (browser.run(focus) == "prefix").then_some(())
    });
    browser.press(&format!("user:1{RETURN}"));
    browser.until_text("#found", |text| text.lines().count() == 10);
    browser.press(TAB);
    browser.press(TAB);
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

/// Checks what screen readers need: names for all controls, a language, a title, and live regions.
fn accessible(browser: &Browser) {
    let nameless = "return [...document.querySelectorAll('button, input, svg[role=img], section')]
        .filter((e) => !(e.innerText || e.ariaLabel || e.labels?.length || e.getAttribute('aria-labelledby')))
        .map((e) => e.outerHTML.slice(0, 80))";
    assert_eq!(browser.run(nameless), serde_json::json!([]), "all have names");
    let frame = "return [document.documentElement.lang, document.title,
        document.querySelector('#state').getAttribute('role'),
        document.querySelector('#log').getAttribute('aria-live'), document.querySelectorAll('h1').length]";
    assert_eq!(browser.run(frame), serde_json::json!(["en", "Driftless", "status", "polite", 1]));
}

fn nothing_from_elsewhere(browser: &Browser) {
    let elsewhere = "return performance.getEntriesByType('resource').map((entry) => entry.name)
        .filter((name) => !name.startsWith(location.origin))";
    assert_eq!(browser.run(elsewhere), serde_json::json!([]), "nothing comes from elsewhere");
}

/// Errors in the page's console, except for the missing icon that browsers request.
fn complaints(browser: &Browser) -> Vec<String> {
    let mut complaints = browser.complaints();
    complaints.retain(|what| !what.contains("favicon.ico"));
    complaints
}

fn the_last_backup(browser: &Browser, pictures: &Path) {
    state("with a backup");
    let folder = std::env::temp_dir().join(format!("driftless-page-{}", std::process::id()));
    let cluster = Cluster::start(1, &["--backup-dir", &folder.to_string_lossy()]);
    fill(&cluster);
    browser.open(&format!("http://{}/", cluster.http_address(0)));
    browser.until_text("[data-number=backup] b", |text| text == "none yet");
    browser.until_text("#ring text:nth-of-type(2)", |text| text == "partition");
    let client = redis::Client::open(cluster.url(0)).expect("it is an address");
    let mut connection = client.get_connection().expect("the node runs");
    redis::cmd("BGSAVE").exec(&mut connection).expect("the node has a folder");
    browser.until_text("[data-number=backup]", |text| {
        text.contains(" s ago") && text.ends_with("B at node-1")
    });
    a_stream_is_a_table(browser);
    browser.resize(SCREEN.0, SCREEN.1 * 3 / 2);
    browser.picture(pictures, "backup");
    browser.resize(SCREEN.0, SCREEN.1);
    drop(cluster);
    std::fs::remove_dir_all(folder).expect("the node has made the folder");
}

fn whoever_has_no_password(browser: &Browser, pictures: &Path) {
    state("unauthenticated");
    let cluster = Cluster::start(1, &["--password", "secret"]);
    let at = cluster.http_address(0);
    // Browsers ask for a password in a window of their own, which a headless one lacks. Without a
    // password, the user sees this page.
    let turned_away = request(at, "GET", "/", &[], b"");
    assert_eq!(turned_away.status, 401);
    assert!(turned_away.header("www-authenticate").is_some_and(|how| how.starts_with("Basic")));
    browser.open(&format!("data:text/html;base64,{}", BASE64_STANDARD.encode(turned_away.body)));
    let shown = browser.text("body");
    assert!(shown.contains("Unauthorized") && shown.contains("user and a password"), "{shown}");
    browser.picture(pictures, "unauthenticated");
    browser.open(&format!("http://default:secret@{at}/"));
    browser.until_text("#state", |text| text == "healthy");
    browser.picture(pictures, "authenticated");
}
