//! Checks the web page of a cluster in a real browser, in each of its states, and the page of a
//! simulated run. `tests/page.sh` finds the browser.

mod backups;
mod browser;
mod indexes;
mod keys;
mod outages;
mod portrait;
mod replies;
mod tabs;
mod tls;
mod trace;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use clap::Parser;
use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::{get, request};
use rustix::process::Signal;

use browser::Browser;

/// Checks the web page of a cluster in a real browser.
#[derive(Parser, Debug)]
#[command(version)]
struct Arguments {
    /// Directory for screenshots of the page
    #[arg(long, default_value = "target/page")]
    pictures: PathBuf,
    /// Check nothing, and take status.png for the README from a cluster of this program
    #[arg(long, value_name = "PROGRAM")]
    portrait: Option<PathBuf>,
    /// Run only these checks [default: all]
    #[arg(value_parser = CHECKS.map(|(name, _)| name))]
    checks: Vec<String>,
}

/// Takes the browser, and the directory for screenshots.
type Check = fn(&Browser, &Path);

const CHECKS: [(&str, Check); 7] = [
    ("trace", trace::check),
    ("outages", empty_then_healthy_then_broken),
    ("answers", replies::check),
    ("backups", backups::check),
    ("indexes", indexes::check),
    ("password", whoever_has_no_password),
    ("tls", tls::check),
];

/// The exit code if the browser does not run.
const NO_BROWSER: u8 = 3;
/// Window sizes of a screen and of a telephone.
const SCREEN: (u32, u32) = (1280, 900);
const TELEPHONE: (u32, u32) = (390, 844);

fn main() -> ExitCode {
    let Arguments { pictures, portrait, checks } = Arguments::parse();
    let Some(browser) = Browser::start() else { return ExitCode::from(NO_BROWSER) };
    if let Some(program) = portrait {
        portrait::take(&browser, &program, &pictures);
        return ExitCode::SUCCESS;
    }
    browser.resize(SCREEN.0, SCREEN.1);
    for (name, check) in CHECKS {
        if checks.is_empty() || checks.iter().any(|it| it == name) {
            println!("checks {name}");
            check(&browser, &pictures);
        }
    }
    println!("the page is as it should be; pictures are in {}", pictures.display());
    ExitCode::SUCCESS
}

fn state(name: &str) {
    println!("looks at it: {name}");
}

fn empty_then_healthy_then_broken(browser: &Browser, pictures: &Path) {
    let limits = ["--maxmemory", "256mb", "--max-disk", "1gb", "--slowlog-log-slower-than=0"];
    let layout = ["--partitions", "16", "--eventual", "8"];
    let mut cluster = Cluster::start(3, &[&layout, &limits[..]].concat());
    state("empty");
    until("the node serves", || {
        (get(cluster.http_address(0), "/keys").status == 200).then_some(())
    });
    browser.open(&format!("http://{}/#keys", cluster.http_address(0)));
    browser.until_text("#state", |text| text == "Healthy");
    browser.until_text("#searched", |text| text == "This keyspace has no keys.");
    tabs::open(browser, "overview");
    browser.picture(pictures, "empty");

    state("healthy");
    tabs::fill(&cluster);
    tabs::check(browser, &cluster, pictures);
    accessible(browser);
    browser.prefer("dark");
    let ground = "return getComputedStyle(document.body).backgroundColor";
    until("it is dark", || (browser.run(ground) == "rgb(20, 23, 28)").then_some(()));
    browser.picture(pictures, "dark");
    browser.prefer("light");
    nothing_from_elsewhere(browser);
    broken_then_healed(browser, &mut cluster, pictures);
    assert_eq!(browser.complaints(), Vec::<String>::new());
    without_its_own_node(browser, &mut cluster, pictures);
}

fn broken_then_healed(browser: &Browser, cluster: &mut Cluster, pictures: &Path) {
    state("one node dead");
    cluster.kill(2);
    browser.until_text("#state", |text| text == "Serving, but node-3 is dead");
    // The banner, the problem and the ring count the partitions in the same way.
    let partitions = "16 consensus and 16 eventual partitions";
    browser.until_text("#who", |text| text.contains(partitions));
    let problem = format!("{partitions} are under-replicated: start node 3 again");
    browser.until_text("#problems", |text| text.contains(&problem));
    browser.until_text("#ring svg", |text| text.ends_with("16consensusand 16 eventual"));
    browser.until_text("#changes", |text| text.contains("node-3 → node-"));
    // The activity of a dead node is unknown, so the page must not show 0.
    browser.until_text("#nodes tbody", |text| {
        text.lines().any(|row| row.contains("dead") && row.split('\t').skip(3).all(|it| it == "–"))
    });
    let grounds = "return new Set([...document.querySelectorAll('#nodes tbody tr')]
        .map((row) => getComputedStyle(row).backgroundColor)).size";
    assert_eq!(browser.run(grounds), 2, "the row of a dead node stands out");
    outages::a_dead_node_has_a_red_dot(browser);
    browser.until_text("#backup-folders", |text| text.ends_with("No data from node-3 (dead)."));
    tabs::pictures_in_both_widths(browser, pictures, "one-dead");
    browser.prefer("dark");
    browser.picture(pictures, "one-dead-dark");
    browser.prefer("light");

    state("without a majority");
    cluster.kill(1);
    let headline = "The cluster is down: no majority. Only eventual keys are served";
    browser.until_text("#state", |text| text == headline);
    browser.until_text("#leaders", |text| text.contains("without a leader"));
    browser.until_text("#problems", |text| text.contains("--accept-loss"));
    tabs::pictures_in_both_widths(browser, pictures, "no-majority");
    outages::each_has_its_headline(browser);
    outages::problems_have_binary_units(browser);

    state("healed");
    cluster.restart(1);
    cluster.restart(2);
    browser.until_text("#state", |text| text == "Healthy");
}

fn without_its_own_node(browser: &Browser, cluster: &mut Cluster, pictures: &Path) {
    state("its node frozen");
    cluster.signal(0, Signal::STOP);
    browser.until_text("#state", |text| text == "No connection to node-1");
    cluster.signal(0, Signal::CONT);
    browser.until_text("#state", |text| text == "Healthy");

    state("its node dead");
    cluster.kill(0);
    browser.until_text("#state", |text| text == "No connection to node-1");
    browser.picture(pictures, "connection-lost");
    assert_eq!(browser.count("#problems a"), 2, "a link to each other node");
    browser.click("#problems a");
    browser.until_text("#who", |text| text.contains("seen from node-2"));
    assert_eq!(browser.text("nav [aria-current]"), "Cluster", "the link keeps the tab");
    browser.until_text("#state", |text| text == "Serving, but node-1 is dead");
}

/// Checks what screen readers need: names for all controls, a language, a title, and live regions.
fn accessible(browser: &Browser) {
    let nameless = "return [...document.querySelectorAll('button, input, select, svg[role=img], figure, section')]
        .filter((e) => !(e.matches('button') && e.textContent || e.ariaLabel || e.labels?.length || e.getAttribute('aria-labelledby')))
        .map((e) => e.outerHTML.slice(0, 80))";
    assert_eq!(browser.run(nameless), serde_json::json!([]), "all have names");
    let frame = "return [document.documentElement.lang, document.title,
        document.querySelector('#state').getAttribute('role'),
        document.querySelector('#events').getAttribute('aria-live'), document.querySelectorAll('h1').length]";
    assert_eq!(browser.run(frame), serde_json::json!(["en", "Driftless", "status", "polite", 1]));
}

fn nothing_from_elsewhere(browser: &Browser) {
    let elsewhere = "return performance.getEntriesByType('resource').map((entry) => entry.name)
        .filter((name) => !name.startsWith(location.origin))";
    assert_eq!(browser.run(elsewhere), serde_json::json!([]), "nothing comes from elsewhere");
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
    let login = [("authorization", "Bearer secret")];
    until("the node serves", || {
        (request(at, "GET", "/keys", &login, b"").status == 200).then_some(())
    });
    browser.open(&format!("http://default:secret@{at}/"));
    browser.until_text("#state", |text| text == "Healthy");
    browser.until_text("#top-prefixes", |text| text.contains("no such keys"));
    assert_eq!(browser.text("#members"), "node-1 is the leader");
    browser.until_text("[data-number=clients] b", |text| text == "0");
    browser.picture(pictures, "authenticated");
}
