//! Runs the examples of a page of the manual in an empty folder, and compares their output with
//! the page. tests/README.md says how a page marks them.

mod output;
mod steps;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use crate::cargo::root;
use crate::cluster::{TIMEOUT, binary};
use crate::launched::ports_in_a_row;

pub use output::Shown;
use steps::{Step, steps};

/// Begins and ends a code block. It is split, so that no search for doctests finds it.
const FENCE: &str = concat!("`", "``");
/// The Redis ports in the examples. Each stands for a free one.
const PORTS: [u16; 7] = [6_379, 6_380, 6_381, 6_382, 6_401, 6_402, 6_403];
/// One example compiles a program and its libraries.
const LONGEST_COMMAND: Duration = Duration::from_mins(10);
/// Lets `driftless cli` print its replies as on the reader's terminal. `DRIFTLESS_URL` stands in
/// for the default port, so a command with its own port does not get it.
const AS_ON_A_TERMINAL: &str = r#"driftless() {
    if [ "$1" = cli ]; then shift; set -- cli --no-raw "$@"; fi
    case " $* " in
        *" -p "*) env -u DRIFTLESS_URL driftless "$@" ;;
        *) command driftless "$@" ;;
    esac
}"#;

/// The code blocks of a page that have this language.
pub fn blocks(page: &str, language: &str) -> Vec<String> {
    let text = fs::read_to_string(root().join(page)).expect("the page exists");
    let all = text.split(FENCE).skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
    all.filter(|(its, _)| *its == language).map(|(_, body)| body.to_owned()).collect()
}

/// A reader's shell, with `driftless` on its path. Dropping it stops the clusters that it started.
#[derive(Debug)]
pub struct Rehearsal {
    folder: PathBuf,
    first_port: u16,
    shell: Child,
    /// The shell prints the exit code of each command in a line.
    exit_codes: Receiver<String>,
    /// The directories of the local clusters that commands have named.
    data_dirs: BTreeSet<String>,
}

/// How a command has ended.
struct Outcome {
    has_succeeded: bool,
    printed: String,
}

impl Rehearsal {
    /// Starts a shell that has no variables of this process but `PATH`.
    pub fn begin(name: &str) -> Self {
        Self::begin_with(name, [])
    }

    /// Starts a shell with further variables, such as those that package managers need.
    pub fn begin_with(
        name: &str,
        variables: impl IntoIterator<Item = (OsString, OsString)>,
    ) -> Self {
        let name = format!("driftless-rehearsal-{name}-{}", std::process::id());
        let folder = std::env::temp_dir().join(name);
        fs::create_dir_all(&folder).expect("the system has a directory for temporary files");
        let first_port = ports_in_a_row(PORTS.len());
        let programs = binary().parent().expect("the program lies in a folder").display();
        let path = format!("{programs}:{}", std::env::var("PATH").expect("there is a path"));

        let mut command = Command::new("sh");
        command.current_dir(&folder).env_clear().envs(variables).env("PATH", path);
        command.env("DRIFTLESS_URL", format!("redis://127.0.0.1:{first_port}"));
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut shell = command.spawn().expect("there is a shell");
        let lines = BufReader::new(shell.stdout.take().expect("it is piped")).lines();
        let (sender, exit_codes) = mpsc::channel();
        std::thread::spawn(move || lines.map_while(Result::ok).try_for_each(|it| sender.send(it)));

        let data_dirs = BTreeSet::from(["data/cluster".to_owned()]);
        let mut rehearsal = Self { folder, first_port, shell, exit_codes, data_dirs };
        rehearsal.run(AS_ON_A_TERMINAL);
        rehearsal
    }

    /// The working folder of the shell.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Runs a command that must succeed. Returns what it has printed.
    pub fn run(&mut self, command: &str) -> String {
        let Outcome { has_succeeded, printed } = self.execute(&self.with_free_ports(command));
        assert!(has_succeeded, "`{command}` has failed:\n{printed}");
        printed
    }

    /// Follows a page from top to bottom, without the sections that have these headings.
    pub fn follow(&mut self, page: &str, left_out: &[&str]) {
        let text = fs::read_to_string(root().join(page)).expect("the page exists");
        let steps = steps(&self.with_free_ports(&text), left_out);
        let shows_output = |step: &Step| matches!(step, Step::Run { shown, .. } if shown.is_some());
        assert!(steps.iter().any(shows_output), "{page} shows no output");
        for step in steps {
            match step {
                Step::Save { name, text } => {
                    fs::write(self.folder.join(name), text).expect("the page has made its folder");
                }
                Step::Run { command, shown } => self.compare(page, &command, shown.as_ref()),
            }
        }
    }

    fn compare(&mut self, page: &str, command: &str, shown: Option<&Shown>) {
        // A page shows the status that a cluster settles on, and asking for it changes nothing.
        let may_repeat = command.starts_with("driftless status");
        let must_succeed = !shown.is_some_and(Shown::is_failure);
        let begun = Instant::now();
        loop {
            let Outcome { has_succeeded, printed } = self.execute(command);
            if has_succeeded == must_succeed && shown.is_none_or(|it| it.matches(&printed)) {
                break;
            }
            let ending = if has_succeeded { "succeeded" } else { "failed" };
            assert!(
                may_repeat && begun.elapsed() < TIMEOUT,
                "{page}: `{command}` has {ending}, and printed:\n{printed}\nThe page shows:\n{}",
                shown.map_or("nothing", Shown::text)
            );
            std::thread::park_timeout(Duration::from_millis(200));
        }
    }

    /// Runs a command in the shell, which keeps its variables and its working directory.
    fn execute(&mut self, command: &str) -> Outcome {
        let words: Vec<_> = command.split_whitespace().collect();
        let named = words.windows(2).filter(|pair| pair[0] == "--data-dir");
        self.data_dirs.extend(named.map(|pair| pair[1].to_owned()));
        let mut script = command.to_owned();
        if !words.contains(&"--first-port") && !words.contains(&"--data-dir") {
            let start = format!("cluster start --first-port {}", self.first_port);
            script = script.replace("cluster start", &start);
        }
        let output = self.folder.join("output");
        let input = self.shell.stdin.as_mut().expect("it is piped");
        let line = format!("{{ {script}\n}} >'{}' 2>&1 </dev/null; echo $?", output.display());
        writeln!(input, "{line}").expect("the shell runs");
        let exit_code = self.exit_codes.recv_timeout(LONGEST_COMMAND);
        let printed = fs::read_to_string(&output).unwrap_or_default();
        // A command in the background may go on writing to the old file.
        let _ = fs::remove_file(output);
        let exit_code =
            exit_code.unwrap_or_else(|_| panic!("`{command}` does not end:\n{printed}"));
        Outcome { has_succeeded: exit_code == "0", printed }
    }

    fn with_free_ports(&self, text: &str) -> String {
        let mut replaced = String::new();
        for part in text.split_inclusive(|letter: char| !letter.is_ascii_digit()) {
            let number = part.trim_end_matches(|letter: char| !letter.is_ascii_digit());
            let port = (self.first_port..).zip(PORTS).find(|(_, it)| number.parse() == Ok(*it));
            match port {
                Some((free, _)) => replaced += &part.replacen(number, &free.to_string(), 1),
                None => replaced += part,
            }
        }
        replaced
    }
}

impl Drop for Rehearsal {
    fn drop(&mut self) {
        let _ = self.shell.kill();
        let _ = self.shell.wait();
        for data_dir in &self.data_dirs {
            let mut stop = Command::new(binary());
            stop.args(["cluster", "stop", "--data-dir", data_dir]).current_dir(&self.folder);
            // This fails if the page has stopped that cluster, or has not started it.
            let _ = stop.env_clear().output();
        }
        if std::thread::panicking() {
            eprintln!("the files and logs are in {}", self.folder.display());
        } else {
            let _ = fs::remove_dir_all(&self.folder);
        }
    }
}
