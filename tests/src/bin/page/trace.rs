//! Checks the page that the simulator draws of a trace.

use std::fs;
use std::path::{self, Path};
use std::time::Duration;

use driftless_core::NodeId;
use driftless_sim::draw::draw;
use driftless_sim::hardware::queue::{MS, SECOND};
use driftless_sim::run::run_traced;
use driftless_sim::scenario::replay_traced;
use driftless_sim::trace::{Filter, Kind, Party, Trace};

use crate::browser::{Browser, RETURN};
use crate::state;

/// A page of this number of events has at most this number of bytes.
const EVENTS: usize = 100_000;
const MAX_BYTES: usize = 3_000_000;

/// Its last line fails.
const STORY: &str = "cluster nodes=3 seed=7
client c1: SET a 1
partition n1 | n2 n3
run 3s
heal
crash n2
run 10s
client c2 at n3: GET a
expect c2 says 2
";

pub(crate) fn check(browser: &Browser, pictures: &Path) {
    a_long_run(browser, pictures);
    a_violation(browser, pictures);
    keys_stay_text(browser, pictures);
}

fn everything() -> Filter {
    let mut filter = Filter::default();
    (filter.details, filter.state) = (true, true);
    filter
}

/// Opens a page from a file, and waits until it is drawn.
fn open(browser: &Browser, pictures: &Path, name: &str, page: &str) {
    state(name);
    fs::create_dir_all(pictures).expect("the place for pictures can be made");
    let file = path::absolute(pictures.join(format!("{name}.html"))).expect("it has a place");
    fs::write(&file, page).expect("a page can be kept");
    browser.complaints();
    browser.open(&format!("file://{}", file.display()));
    browser.until_text("#range", |text| !text.is_empty());
}

/// The range of time that the chart shows, in milliseconds.
fn range(browser: &Browser) -> (f64, f64) {
    let text = browser.text("#range");
    let numbers: Vec<f64> = text.split(' ').filter_map(|word| word.parse().ok()).collect();
    (numbers[0], numbers[1])
}

/// Presses keys, and waits for the chart to show another range.
fn steer(browser: &Browser, keys: &str) -> (f64, f64) {
    range_after(browser, || browser.press(keys))
}

fn range_after(browser: &Browser, act: impl FnOnce()) -> (f64, f64) {
    let before = browser.text("#range");
    act();
    browser.until_text("#range", |text| text != before);
    range(browser)
}

/// Whether the chart has pixels of exactly this colour of the style.
fn is_painted(browser: &Browser, colour: &str) -> bool {
    let script = format!(
        "const chart = document.querySelector('#chart');
        chart.style.color = 'var(--{colour})';
        const [red, green, blue] = getComputedStyle(chart).color.match(/\\d+/g).map(Number);
        const pen = new OffscreenCanvas(chart.width, chart.height).getContext('2d');
        pen.drawImage(chart, 0, 0);
        const pixels = new Uint32Array(pen.getImageData(0, 0, chart.width, chart.height).data.buffer);
        return pixels.includes(0xff000000 + (blue << 16) + (green << 8) + red)"
    );
    browser.run(&script) == true
}

fn a_long_run(browser: &Browser, pictures: &Path) {
    let is_long = |seed| {
        let mut options = draw(seed);
        options.phases.faults = 60 * SECOND;
        let trace = (options.nodes == 7).then(|| run_traced(options, Trace::detailed()).1)?;
        let at = trace.records().get(EVENTS - 1)?.at;
        Some((trace, at))
    };
    let (trace, until) = (0..200).find_map(is_long).expect("some seed of 7 nodes is long enough");
    let mut filter = everything();
    filter.until = Some(until);
    let page = trace.page("a long run", &[], &filter);
    println!("the page of {EVENTS} events has {} bytes", page.len());
    assert!(page.len() <= MAX_BYTES);
    open(browser, pictures, "trace-long", &page);

    let lines = trace.lines(&filter);
    let number_in = |text: &str| text.replace(|it: char| !it.is_ascii_digit(), "").parse();
    assert_eq!(number_in(&browser.text("#count")), Ok(lines.lines().count()), "all are there");
    let summary = browser.text("#summary");
    let is_whole = !summary.contains("cut") || summary.contains("cut after 4000 characters");
    assert!(is_whole, "only huge answers are cut: {summary}");
    browser.picture(pictures, "trace-long");

    let (from, until) = range(browser);
    let closer = steer(browser, "+");
    assert!((until - from - 2.0 * (closer.1 - closer.0)).abs() < (until - from) / 20.0);

    browser.press(&format!("/requestvotereply{RETURN}"));
    let replies = lines.lines().filter(|line| line.contains("RequestVoteReply")).count();
    assert_eq!(number_in(&browser.until_text("#count", |it| it.ends_with("found"))), Ok(replies));
    browser.until_text("#list .chosen mark", |text| text == "RequestVoteReply");
    let chosen = browser.text("#list .chosen span");
    assert!(lines.contains(&format!(" {chosen} (")), "the page has changed the text: {chosen}");
    makes_no_request(browser);
}

fn makes_no_request(browser: &Browser) {
    assert_eq!(browser.run("return performance.getEntriesByType('resource').length"), 0);
    assert_eq!(browser.complaints(), [""; 0]);
    let fetches = browser.run("return fetch('data:,').then(() => true, () => false)");
    assert_eq!(fetches, false, "the policy of the page forbids all requests");
    browser.complaints();
}

fn a_violation(browser: &Browser, pictures: &Path) {
    let mut trace = Trace::detailed();
    trace.dump_state_at(u64::MAX);
    let (report, trace) = replay_traced(STORY, trace).expect("the story can be played");
    let failure = report.failed.expect("its last line fails");
    let at = trace.records().last().expect("it has records").at;
    let at = Duration::from_nanos(at).as_secs_f64() * 1e3;
    let page = trace.page("a story", &[("nodes".into(), "3".into())], &everything());
    for scheme in ["dark", "light"] {
        browser.prefer(scheme);
        open(browser, pictures, &format!("trace-{scheme}"), &page);
        assert_eq!(browser.text("#violation span"), failure);
        assert_eq!(browser.text("#list .chosen span"), failure);
        let (from, until) = range(browser);
        // The story ends ten seconds after the crash. The founding lies before the view.
        let crash = at - 10_000.0;
        assert!(crash / 2.0 < from && from < crash, "the crash at {crash} is just after {from}");
        assert!(at < until, "{at} is before {until}");
        assert!(is_painted(browser, "bad") && is_painted(browser, "lasting"), "it shows a fault");
        assert!(steer(browser, "0").0 < 1.0, "the whole run is shown");
        for band in ["leader", "follower", "lasting"] {
            assert!(is_painted(browser, band), "a band for {band}");
        }
        browser.picture(pictures, &format!("trace-{scheme}"));
        assert_eq!(steer(browser, "v"), (from, until), "back at the violation");
    }
    the_mouse_zooms_moves_and_chooses(browser);
    for (tab, wanted) in [("state", "key a = 1"), ("settings", "nodes")] {
        browser.run(&format!("document.querySelector('[data-tab={tab}]').click()"));
        browser.until_text("#details", |text| text.contains(wanted));
    }
    let all = browser.text("#count");
    browser.run("document.querySelector('#families button').click()");
    browser.until_text("#count", |text| text != all);
    makes_no_request(browser);
}

fn the_mouse_zooms_moves_and_chooses(browser: &Browser) {
    let top = browser.run("return document.querySelector('main').offsetTop").as_u64();
    // In the middle of the chart is n2, which is down at the end.
    let height = browser.run("return document.querySelector('main').offsetHeight").as_u64();
    let point = (700, (top.expect("it is a number") + height.expect("it is a number") / 2) as u32);
    let (from, until) = range(browser);
    let closer = range_after(browser, || browser.scroll(point, -100));
    assert!(from < closer.0 && closer.1 < until, "{closer:?} within {from} to {until}");
    let earlier = range_after(browser, || browser.drag(point, (point.0 + 50, point.1)));
    assert!(earlier.0 < closer.0 && earlier.1 < closer.1, "{earlier:?} before {closer:?}");
    browser.drag(point, point);
    browser.until_text("#details", |text| text.contains("is killed") || text.contains("→"));
}

fn keys_stay_text(browser: &Browser, pictures: &Path) {
    let markup = "</script><!--<script>'\"&amp;<em>é\u{2028}007";
    let mut trace = Trace::detailed();
    trace.name_client(0, markup);
    trace.command(MS, 0, NodeId(1), &[b"SET", b"</script><em>", b"\xff\0\"'\n"]);
    trace.tell(2 * MS, Party::Cluster, Kind::Violation, format_args!("{markup}"));
    let page = trace.page(markup, &[(markup.into(), markup.into())], &everything());
    open(browser, pictures, "trace-markup", &page);
    browser.run("document.querySelector('[data-tab=settings]').click()");
    let content =
        |place| browser.run(&format!("return document.querySelector('{place}').textContent"));
    for place in ["#title", "#violation span", "#list .chosen span", "dt", "dd"] {
        assert_eq!(content(place), markup, "{place}");
    }
    assert_eq!(content("#list b"), format!("{markup} → n1"));
    assert_eq!(content("#list span"), r#"SET </script><em> "\xff\x00\"'\n""#);
    assert_eq!(browser.run("return document.querySelectorAll('em, script').length"), 2);
    makes_no_request(browser);
}
