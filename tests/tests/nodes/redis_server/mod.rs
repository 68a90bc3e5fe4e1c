//! The program under the name `redis-server`. `tests/redis_server.sh` compares it with Redis.

mod files;
mod first_load;
mod growth;
mod lines;
mod protection;
mod restores;
mod saves;
mod storage;
mod streams;

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use driftless::reply::{Reply, put_command};
use driftless_tests::cluster::{TIMEOUT, binary, free_port, until};
use driftless_tests::running::Running;
use rustix::process::Signal;

const READY: &str = "Ready to accept connections";

/// The working directory of some servers. Dropping it removes it.
pub(crate) struct Dir(PathBuf);

/// A process with a port of its own. Dropping it kills it.
pub(crate) struct Server {
    process: Running,
    pub(crate) port: u16,
    output: PathBuf,
}

impl Dir {
    pub(crate) fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("driftless-redis-{}-{number}", std::process::id());
        let path = std::env::temp_dir().join(name);
        fs::create_dir_all(path.join("output")).expect("the system takes temporary files");
        Self(path.canonicalize().expect("it exists"))
    }

    pub(crate) fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        let path = self.0.join(name);
        fs::create_dir_all(path.parent().expect("it has one")).expect("a folder can be made");
        fs::write(path, bytes).expect("a file can be written");
    }

    fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.0.join(name)).expect("the file exists")
    }

    fn has(&self, name: &str) -> bool {
        self.0.join(name).exists()
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    /// Runs a line of the shell in the directory.
    #[track_caller]
    fn shell(&self, line: &str) {
        let status = Command::new("sh").args(["-ec", line]).current_dir(&self.0).status();
        assert!(status.expect("there is a shell").success(), "{line}");
    }

    fn rename(&self, from: &str, to: &str) {
        fs::rename(self.0.join(from), self.0.join(to)).expect("the file exists");
    }

    /// Starts a server, and waits until it is ready.
    #[track_caller]
    pub(crate) fn start(&self, line: &str) -> Server {
        self.spawn(line).ready()
    }

    /// The output of a start that must fail.
    #[track_caller]
    pub(crate) fn refusal(&self, line: &str) -> String {
        self.spawn(line).failure()
    }

    fn spawn(&self, line: &str) -> Server {
        let mut command = Command::new(binary());
        command.arg0("redis-server").stdin(Stdio::null());
        self.spawn_by(command, line)
    }

    /// Adds the words of a line to a command, and a free port on loopback behind its file. `""` is
    /// an empty word.
    fn spawn_by(&self, mut command: Command, line: &str) -> Server {
        let port = free_port();
        let (file, flags) = line.split_at(line.find("--").unwrap_or(line.len()));
        let line = format!("{file} --bind 127.0.0.1 --port {port} {flags}");
        command.args(line.split_whitespace().map(|word| word.trim_matches('"')));
        let output = self.0.join(format!("output/{port}"));
        let file = File::create(&output).expect("a file can be written");
        command.current_dir(&self.0).stdout(file.try_clone().expect("it is open")).stderr(file);
        Server { process: Running::start(&mut command), port, output }
    }
}

impl Drop for Dir {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the files and logs are in {}", self.0.display());
        } else {
            let _ = fs::remove_dir_all(&self.0);
        }
    }
}

impl Server {
    /// Sends commands with `;` between them on a new connection. Returns the words of the replies.
    pub(crate) fn ask(&self, commands: &str) -> String {
        ask(self.connect(), commands)
    }

    fn connect(&self) -> TcpStream {
        let connect = || TcpStream::connect(("127.0.0.1", self.port)).ok();
        let stream = until("the server listens", connect);
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
        stream
    }

    pub(crate) fn output(&self) -> String {
        fs::read_to_string(&self.output).expect("it is text")
    }

    /// `None` if it is ready, or else its exit code.
    fn outcome(&mut self) -> Option<i32> {
        until("the server is ready, or has ended", || match self.process.try_wait() {
            Ok(Some(status)) => Some(Some(status.code().unwrap_or(-1))),
            _ => self.output().contains(READY).then_some(None),
        })
    }

    #[track_caller]
    fn ready(mut self) -> Self {
        assert_eq!(self.outcome(), None, "{}", self.output());
        self
    }

    #[track_caller]
    fn failure(mut self) -> String {
        assert_eq!(self.outcome(), Some(1), "{}", self.output());
        self.output()
    }

    /// Waits for its end, which must be a success.
    #[track_caller]
    fn ends(mut self) {
        let status = self.process.await_end();
        assert!(status.success(), "{}", self.output());
    }

    #[track_caller]
    fn stop(self) {
        self.process.signal(Signal::TERM);
        self.ends();
    }
}

/// See [`Server::ask`]. A closed connection ends the replies.
fn ask(mut stream: impl Read + Write, commands: &str) -> String {
    let mut said = Vec::new();
    for command in commands.split(';') {
        let words: Vec<_> = command.split_whitespace().map(|it| it.trim_matches('"')).collect();
        let mut bytes = Vec::new();
        put_command(&mut bytes, &words);
        let reply = stream.write_all(&bytes).ok().and_then(|()| receive(&mut stream));
        said.extend(reply.as_ref().map(text_of));
    }
    said.join(" ")
}

fn receive(stream: &mut impl Read) -> Option<Reply> {
    let mut bytes = Vec::new();
    let mut chunk = [0; 4096];
    loop {
        let count = stream.read(&mut chunk).ok().filter(|count| *count > 0)?;
        bytes.extend(&chunk[..count]);
        if let Some((reply, _)) = Reply::parse(&bytes).expect("it is an answer") {
            return Some(reply);
        }
    }
}

/// Of an error, only the code.
fn text_of(reply: &Reply) -> String {
    match reply {
        Reply::Simple(text) => text.clone(),
        Reply::Error(text) => text.split(' ').next().unwrap_or_default().to_owned(),
        Reply::Integer(number) => number.to_string(),
        Reply::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Reply::Array(parts) => parts.iter().map(text_of).collect::<Vec<_>>().join(" "),
        _ => "nil".to_owned(),
    }
}

/// A file that Redis has written: see `load`.
fn sample(name: &str) -> Vec<u8> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/nodes/load/files");
    fs::read(folder.join(name)).expect("the sample exists")
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}
