//! The commands of the README, and of the pages on recovery and migration, in an empty folder.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::process::{Child, Command, Stdio};

use driftless_tests::cargo::root;
use driftless_tests::cluster::{binary, until};
use driftless_tests::info::connect;
use driftless_tests::launched::ports_in_a_row;

use crate::as_written::recipes::Nodes;
use crate::as_written::{Folder, run};

/// The code blocks of a page, each with its language.
fn blocks(page: &str) -> Vec<(String, String)> {
    let text = fs::read_to_string(root().join(page)).expect("the page exists");
    let blocks = text.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
    blocks.map(|(language, body)| (language.to_owned(), body.to_owned())).collect()
}

/// The commands of a page, one in each line.
fn commands(page: &str) -> String {
    blocks(page).into_iter().filter(|(language, _)| language == "sh").map(|(_, it)| it).collect()
}

/// A shell that runs a script with `driftless` on its path. Dropping it stops the script, and the
/// local clusters in `data_dirs`.
struct Shell {
    process: Child,
    data_dirs: &'static [&'static str],
    folder: Folder,
}

impl Shell {
    fn start(name: &str, script: &str, data_dirs: &'static [&str]) -> Self {
        let folder = Folder::new(name);
        let programs = binary().parent().expect("the program lies in a folder").display();
        let path = format!("{programs}:{}", std::env::var("PATH").expect("there is a path"));
        let output = File::create(folder.0.join("output")).unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-ec", script]).current_dir(&folder.0).env_clear().env("PATH", path);
        shell.stdin(Stdio::null()).stdout(output.try_clone().unwrap()).stderr(output);
        Self { process: shell.spawn().expect("there is a shell"), data_dirs, folder }
    }

    /// Waits until all commands have succeeded. Returns what they have printed.
    fn finish(&mut self) -> String {
        let status = until("the commands end", || self.process.try_wait().unwrap());
        let output = fs::read_to_string(self.folder.0.join("output")).unwrap();
        assert!(status.success(), "a command has failed:\n{output}");
        output
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        // It has ended already, unless a command hangs.
        let _ = self.process.kill();
        let _ = self.process.wait();
        for data_dir in self.data_dirs {
            run(&mut self.folder.command(&format!("cluster stop --data-dir {data_dir}")), b"");
        }
    }
}

#[test]
fn the_cluster_of_the_readme_serves_a_key_at_any_node() {
    let port = ports_in_a_row(3);
    let commands = commands("README.md");
    let lines = commands.lines().filter_map(|line| line.strip_prefix("cargo run --release -- "));
    // The demo has a test of its own.
    let lines = lines.filter(|line| !line.starts_with("demo"));
    let script: Vec<_> = lines.map(|line| format!("driftless {line}")).collect();
    let script = script
        .join("\n")
        .replace("-p 6379 ", &format!("-p {port} "))
        .replace("-p 6381 ", &format!("-p {} ", port + 2))
        .replace("cluster start", &format!("cluster start --first-port {port}"));
    let mut shell = Shell::start("readme", &script, &["data/cluster"]);
    let output = shell.finish();
    assert!(output.contains("OK\nhello\n") && output.contains("node 3 is stopped"), "{output}");
}

#[test]
fn the_rehearsal_of_recovery_prints_what_its_page_shows() {
    const PAGE: &str = "docs/recovery.md";
    let script = commands(PAGE).replace("6401", &ports_in_a_row(3).to_string());
    let mut shell = Shell::start("recovery", &script, &["rehearsal", "rebuilt"]);
    let output = shell.finish();
    let shown = blocks(PAGE).into_iter().filter(|(language, _)| language == "text");
    let shown: String = shown.map(|(_, block)| block).collect();
    assert!(shown.lines().count() >= 5, "the page shows output");
    let mut printed = output.lines().map(steady_words);
    for line in shown.lines() {
        let words = steady_words(line);
        assert!(printed.any(|it| it == words), "{line:?} is not in its place:\n{output}");
    }
}

/// The words of a line, without what differs from run to run: times, addresses, and the order of
/// keys, which follows the hash secret of the cluster.
fn steady_words(line: &str) -> BTreeSet<&str> {
    let is_time_or_address = |word: &str| {
        word.starts_with(|c: char| c.is_ascii_digit()) && word.contains(':') && !word.contains('"')
    };
    line.split_whitespace().filter(|word| !is_time_or_address(word)).collect()
}

/// The later steps of that page need Redis.
#[test]
fn the_target_of_a_migration_has_the_settings_of_redis_but_evicts_nothing() {
    let commands = commands("docs/migrating.md");
    let files: Vec<_> = commands.lines().filter(|line| line.contains("redis.conf")).collect();
    let [written, _redis, translated] = files[..] else { panic!("redis.conf is in {files:?}") };
    let mut shell = Shell::start("migration", &format!("{written}\n{translated}"), &[]);
    shell.finish();
    let file = shell.folder.0.join("driftless.toml").display().to_string();
    let starts = commands.lines().filter_map(|line| line.strip_prefix("driftless serve "));
    let starts = starts.map(|flags| format!("serve {}", flags.replace("driftless.toml", &file)));
    let mut nodes = Nodes::start_lines(starts.collect(), &[]);
    nodes.until(8_001, "GET /status", |all| all["nodes"][2].is_object());
    for port in 6_401..=6_403 {
        let url = format!("redis://{}/", nodes.at(port));
        let setting = |name: &str| {
            let get = redis::cmd("CONFIG").arg("GET").arg(name).clone();
            until(name, || get.query::<(String, String)>(&mut connect(&url).ok()?).ok()).1
        };
        assert_eq!(setting("maxmemory"), "104857600");
        assert_eq!(setting("maxmemory-policy"), "noeviction");
    }
}
