//! Checks the backups on the status page: the tile of the overview, and the list.

use std::fs;
use std::path::Path;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;

use crate::browser::Browser;
use crate::tabs;

pub(crate) fn check(browser: &Browser, pictures: &Path) {
    let name = format!("driftless-page-<img src=x>-{}", std::process::id());
    let folder = std::env::temp_dir().join(name);
    let cluster = Cluster::start(1, &["--backup-dir", &folder.to_string_lossy()]);
    tabs::fill(&cluster);
    browser.open(&format!("http://{}/", cluster.http_address(0)));
    browser.until_text("[data-number=backup] b", |text| text == "none yet");
    browser.until_text("#who", |text| text.contains(" 1 partition "));
    let client = &mut connect(&cluster.url(0)).expect("the node runs");
    for _ in 0..2 {
        redis::cmd("SAVE").exec(client).expect("the node has a folder");
    }
    browser.until_text("[data-number=backup]", |text| {
        text.contains(" s ago") && text.ends_with("B at node-1")
    });
    browser.picture(pictures, "backup");

    tabs::open(browser, "cluster");
    until("both are listed", || (browser.count("#backups tbody tr") == 2).then_some(()));
    let entries = fs::read_dir(&folder).expect("the node has made the folder");
    let newest = entries.map(|entry| entry.expect("it can be read").file_name()).max();
    assert_eq!(newest, Some(browser.text("#backups .name").into()));
    let place = format!("node-1 has 2 backups in {}.", folder.display());
    assert_eq!(browser.text("#backup-folders"), place);
    tabs::pictures_in_both_widths(browser, pictures, "backups");
    drop(cluster);
    fs::remove_dir_all(folder).expect("the node has made the folder");
}
