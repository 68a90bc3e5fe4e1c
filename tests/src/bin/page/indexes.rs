//! Checks the table of search indexes on the status page.

use std::path::Path;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use redis::cmd;

use crate::browser::Browser;
use crate::tabs;

const NAME: &str = "<img src=x>";

pub(crate) fn check(browser: &Browser, pictures: &Path) {
    let cluster = Cluster::start_steady(1, &[]);
    let client = &mut connect(&cluster.url(0)).expect("the node runs");
    cmd("HSET").arg(&["book", "year", "1851"]).exec(client).expect("the node serves");
    cmd("FT.CREATE").arg(&[NAME, "SCHEMA", "year", "NUMERIC"]).exec(client).expect("it is sound");
    browser.open(&format!("http://{}/#memory", cluster.http_address(0)));
    browser.until_text("#indexes tbody", |text| {
        text.split_whitespace().take(5).eq(["<img", "src=x>", "ready", "1", "0"])
    });
    tabs::pictures_in_both_widths(browser, pictures, "indexes");
    cmd("FT.DROPINDEX").arg(NAME).exec(client).expect("it exists");
    until("the table is gone", || (browser.count("#indexes[hidden]") == 1).then_some(()));
}
