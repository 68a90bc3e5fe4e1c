//! `driftless cli --servers`: a client in JSON lines that shows the data of each server.

mod line;
mod pool;
mod style;

use std::time::Duration;

use driftless::local_client::Login;
use serde_json::{Value, json};

use super::prompt::Prompt;
use crate::app::connect::secure::Secure;
use line::{Line, Request};
use pool::Pool;

/// Lines around a title, and around a server.
const WIDE: &str = "======================================================================";
const NARROW: &str = "=============================================================";

/// When to try again.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Retries {
    /// Attempts after the first one.
    pub(crate) count: u32,
    /// Pause between two attempts.
    pub(crate) delay: Duration,
    /// Time limit for an attempt.
    pub(crate) timeout: Duration,
}

/// The client.
struct Client {
    pool: Pool,
    retries: Retries,
    /// Whether replies are shown as JSON.
    json: bool,
    has_failed: bool,
}

/// Runs until the input ends or a line says `exit`. Returns whether all commands succeeded.
pub(crate) fn run(
    servers: &[String],
    retries: Retries,
    secure: &Secure,
    login: Option<Login>,
    json: bool,
) -> bool {
    let pool = Pool::new(servers, secure.clone(), login, retries.timeout);
    let mut client = Client { pool, retries, json, has_failed: false };
    let mut prompt = Prompt::new("kv> ", line::completions(), Box::new(|_| Vec::new()));
    if prompt.is_terminal() {
        client.greet();
    }
    while let Some(line) = prompt.line() {
        let line = str::from_utf8(&line).map_err(|_| "A line must be UTF-8".to_owned());
        match line.and_then(Line::parse) {
            Ok(Line::Empty) => continue,
            Ok(Line::Exit) => {
                say!("Goodbye!");
                break;
            }
            Ok(Line::Help(text)) => say!("{}", text.trim_end()),
            Ok(Line::Servers) => client.list_servers(),
            Ok(Line::Report { command, server: None }) => client.report_each(&command),
            Ok(Line::Report { command, server: Some(number) }) => client.report(&command, number),
            Ok(Line::Requests(requests)) => client.send_each(&requests),
            Ok(Line::Range { request, limit }) => client.list_range(&request, limit),
            Err(problem) => client.fail(&problem),
        }
        say!();
    }
    !client.has_failed && !prompt.has_failed()
}

impl Client {
    fn greet(&mut self) {
        let sharding = sharding(self.pool.refresh());
        say!("{WIDE}\n              DISTRIBUTED KEY-VALUE STORE CLIENT\n{WIDE}");
        say!("Servers: {} nodes\nSharding: {sharding}", self.pool.places().len());
        say!("Fault Tolerance: {} retries\n{WIDE}\n", self.retries.count);
    }

    fn list_servers(&mut self) {
        let sharding = sharding(self.pool.refresh());
        let places = self.pool.places();
        say!("{WIDE}\nSERVER CONFIGURATION\n{WIDE}");
        for &at in &places {
            let server = self.pool.server(at);
            let remark = server.obstacle.map_or_default(|it| format!(" ({it})"));
            say!("Server {}: {}{remark}", self.pool.number(at), server.address);
        }
        let Retries { count, delay, .. } = self.retries;
        say!("Total Servers: {}\nSharding: {sharding}", places.len());
        say!("Retry Policy: {count} retries with {}s delay\n{WIDE}", delay.as_secs_f64());
    }

    /// Shows the reply of each server to a command, in a section of its own.
    fn report_each(&mut self, command: &str) {
        self.pool.refresh();
        for (section, at) in self.pool.places().into_iter().enumerate() {
            let number = self.pool.number(at);
            let server = self.pool.server(at);
            let gap = if section > 0 { "\n" } else { "" };
            let port = server.port().unwrap_or(0);
            say!("{gap}{NARROW}\nServer {number} (Port {port})\n{NARROW}");
            match server.obstacle {
                Some(obstacle) => say!("Left out: server {number} {obstacle}"),
                None => self.ask(at, command),
            }
        }
    }

    fn report(&mut self, command: &str, number: u64) {
        self.pool.refresh();
        let Some(at) = self.pool.places().into_iter().find(|at| self.pool.number(*at) == number)
        else {
            return self.fail(&format!("There is no server {number}"));
        };
        match self.pool.server(at).obstacle {
            Some(obstacle) => self.fail(&format!("Server {number} {obstacle}")),
            None => self.ask(at, command),
        }
    }

    /// Shows the reply of one server to a command without arguments.
    fn ask(&mut self, at: usize, command: &str) {
        let request = json!({"command": command});
        let reply = self.retry(at, |pool| pool.exchange(at, &request).map_err(|_| at));
        self.show(&reply);
    }

    fn send_each(&mut self, requests: &[Request]) {
        for request in requests {
            let reply = self.send(request);
            self.show(&reply);
        }
    }

    fn list_range(&mut self, request: &Request, limit: usize) {
        let reply = self.send(request);
        self.show(&reply);
        if !self.json && reply["result"].as_array().is_some_and(|keys| keys.len() == limit) {
            say!("  More keys may follow: raise the limit, or go on from the last key");
        }
    }

    /// Sends a request to the server of its key, so that the statistics count it at the server that
    /// its reply shows. Any server can run it, so a failure leads to the next one.
    fn send(&mut self, request: &Request) -> Value {
        let mut next = self.pool.first_for(&request.key);
        self.retry(next, |pool| {
            let asked = next;
            next = pool.next_after(asked);
            let server = pool.locate(asked, &request.key).map_err(|_| asked)?;
            match pool.exchange(server, &request.json) {
                Ok(reply) => Ok(reply),
                Err(_) if request.is_idempotent => Err(server),
                Err(_) => {
                    let message = "No reply: the command may or may not have been applied";
                    Ok(error(pool.number(server), message))
                }
            }
        })
    }

    /// Repeats an attempt until it has a reply. An attempt fails with the place of its server.
    fn retry(
        &mut self,
        first: usize,
        mut attempt: impl FnMut(&mut Pool) -> Result<Value, usize>,
    ) -> Value {
        let Retries { count, delay, .. } = self.retries;
        for retry in 1..=count {
            let server = match attempt(&mut self.pool) {
                Ok(reply) => return reply,
                Err(at) => self.pool.number(at),
            };
            say!("[RETRY] Server {server} failed, retrying... ({retry}/{count})");
            std::thread::sleep(delay);
        }
        attempt(&mut self.pool).unwrap_or_else(|_| {
            let server = self.pool.number(first);
            error(server, &format!("Server {server} unavailable after {count} retries"))
        })
    }

    fn show(&mut self, reply: &Value) {
        self.has_failed |= reply["status"] != "success";
        say!("{}", if self.json { reply.to_string() } else { style::for_people(reply) });
    }

    fn fail(&mut self, problem: &str) {
        self.has_failed = true;
        say!("{problem}");
    }
}

fn sharding(is_sharded: Option<bool>) -> &'static str {
    match is_sharded {
        Some(true) => "Enabled (Consistent Hashing)",
        Some(false) => "Disabled (one server leads all keys)",
        None => "Unknown (no server tells)",
    }
}

/// Stands in for the reply of a server that has given none.
fn error(server: u64, message: &str) -> Value {
    json!({"status": "error", "message": message, "server_id": server})
}
