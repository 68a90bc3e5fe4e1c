//! The shell scripts of `tests/releases/scripts`, which use a node as users of a release did.

use std::fs::{self, File};
use std::process::Command;

use driftless_tests::cargo::root;
use driftless_tests::cluster::binary;
use driftless_tests::launched::ports_in_a_row;

/// Runs the script of a release in an empty folder.
fn run(release: &str) {
    let name = format!("driftless-script-{release}-{}", std::process::id());
    let folder = std::env::temp_dir().join(name);
    fs::create_dir_all(&folder).unwrap();
    let programs = binary().parent().expect("it is in a folder").display();
    let log = File::create(folder.join("log")).unwrap();
    let mut bash = Command::new("bash");
    bash.arg(root().join(format!("tests/releases/scripts/{release}.sh"))).current_dir(&folder);
    bash.env_clear().env("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap()));
    bash.env("HOME", &folder).env("PORT", ports_in_a_row(3).to_string());
    let status = bash.stdout(log.try_clone().unwrap()).stderr(log).status().expect("bash starts");
    let said = fs::read_to_string(folder.join("log")).unwrap();
    fs::remove_dir_all(&folder).unwrap();
    assert!(status.success(), "{status}:\n{said}");
}

#[test]
fn a_script_of_0c079ce_works() {
    run("0c079ce");
}

#[test]
fn a_script_of_0_1_0_works() {
    run("0.1.0");
}

#[test]
fn a_script_of_0_2_0_works() {
    run("0.2.0");
}

#[test]
fn a_script_of_0_3_0_works() {
    run("0.3.0");
}

#[test]
fn a_script_of_0_4_0_works() {
    run("0.4.0");
}

#[test]
fn a_script_of_0_5_0_works() {
    run("0.5.0");
}

#[test]
fn a_script_of_0_6_0_works() {
    run("0.6.0");
}
