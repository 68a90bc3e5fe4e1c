//! Runs cargo on this workspace.

use std::path::{Path, PathBuf};
use std::process::Command;

/// The root directory of the workspace.
pub fn root() -> PathBuf {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest.parent().expect("this crate stands in a directory of the workspace").to_path_buf()
}

/// The cargo that runs this test.
pub fn cargo() -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(root());
    // Removes variables that cargo sets for the crate under test. Build scripts that read them,
    // such as ring's, would run again.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
    command
}

/// Builds the program of a package in the profile of this one, and returns its path.
pub fn build(name: &str) -> PathBuf {
    let this = std::env::current_exe().expect("a program knows where it is");
    // Tests are in PROFILE/build/PACKAGE/HASH/out, programs in PROFILE.
    let is_test = this.parent().is_some_and(|folder| folder.ends_with("out"));
    let profile = this.ancestors().nth(if is_test { 5 } else { 1 });
    let profile = profile.expect("a profile has a directory");
    let target = profile.parent().expect("a profile's directory stands in the target directory");
    let mut build = cargo();
    build.args(["build", "--quiet", "--bin", name, "--target-dir"]).arg(target);
    if let Some(optimized) = ["release", "dist"].into_iter().find(|it| profile.ends_with(it)) {
        // Measurements get the program as users build it, without the features of other packages.
        build.args(["--profile", optimized, "-p", name]);
    } else {
        // With any test, the features are those of `cargo test --workspace`. Other features would
        // compile most dependencies a second time. This test is empty outside of `cargo madsim`.
        build.args(["--workspace", "--test", "madsim"]);
    }
    if profile.ends_with("quick") {
        build.args(["--profile", "quick"]);
    }
    assert!(build.status().expect("cargo starts").success(), "{name} builds");
    profile.join(name)
}

/// The output of `cargo tree`: one line for each dependency, without the paths of this checkout.
pub fn tree(arguments: &[&str]) -> String {
    let output = cargo()
        .args(["tree", "--locked", "--color", "never", "--no-dedupe"])
        .args(arguments)
        .output()
        .expect("cargo starts");
    assert!(
        output.status.success(),
        "cargo tree failed:\n{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let text = String::from_utf8(output.stdout).expect("cargo prints text");
    text.replace(&format!("{}/", root().display()), "")
}
