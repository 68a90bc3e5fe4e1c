//! Checks the table of search indexes on the status page.

use std::path::Path;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::get;
use driftless_tests::info::connect;
use redis::cmd;

use crate::browser::Browser;
use crate::tabs;

const NAME: &str = "<img src=x>";

pub(crate) fn check(browser: &Browser, pictures: &Path) {
    let mut cluster = Cluster::start(3, &["--patience-ms=30s"]);
    let client = &mut connect(&cluster.url(0)).expect("the node runs");
    until("the cluster serves", || cmd("HSET").arg(&["book", "year", "1851"]).exec(client).ok());
    cmd("FT.CREATE").arg(&[NAME, "SCHEMA", "year", "NUMERIC"]).exec(client).expect("it is sound");
    browser.open(&format!("http://{}/#memory", cluster.http_address(0)));
    until("the row has the size of one copy, and that of all", || {
        let index = &get(cluster.http_address(0), "/status").json()["indexes"][0];
        let size = index["size_bytes"].as_u64()?;
        let script = format!(
            "return import('./page/format.js').then((it) => [{size}, 3 * {size}].map(it.bytes))"
        );
        let sizes = browser.run(&script);
        let row = format!("{NAME}\tready\t1\t0\t{}\t{}", sizes[0].as_str()?, sizes[1].as_str()?);
        (browser.text("#indexes tbody").trim() == row).then_some(())
    });
    tabs::pictures_in_both_widths(browser, pictures, "indexes");

    cluster.kill(1);
    cluster.kill(2);
    browser.until_text("#indexes tbody", |text| text.contains("\tunavailable\t–\t–\t–\t"));
    tabs::pictures_in_both_widths(browser, pictures, "indexes-no-majority");
    cluster.restart(1);
    browser.until_text("#indexes tbody", |text| text.contains("\tready\t1\t"));
    until("it is dropped", || cmd("FT.DROPINDEX").arg(NAME).exec(client).ok());
    until("the table is gone", || (browser.count("#indexes[hidden]") == 1).then_some(()));
}
