//! `driftless cluster status`: a table of all nodes of a local cluster.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::Duration;

use driftless::answer::is_for_now;

use super::Failure;
use super::local::{LocalCluster, LocalNode};
use super::login::Login;
use super::output::without_controls;
use super::resp::{Answer, Connection};
use super::secure::Secure;

/// Time limit for an answer.
const PATIENCE: Duration = Duration::from_secs(2);

/// The fields of INFO.
pub(crate) type Info = BTreeMap<String, String>;

/// Prints the table. Fails unless every node answers.
pub(crate) fn print(dir: &Path, login: &Login) -> Result<(), Failure> {
    let mut cluster = LocalCluster::expect(dir)?;
    super::removed::refresh(&mut cluster, login);
    let secure = cluster.tls.secure();
    let said: Vec<_> = cluster.members().map(|node| (node, ask(&secure, node, login))).collect();
    // The numbers of committed entries are comparable only if every node holds all partitions.
    let all = partitions(&cluster, &secure, login).to_string();
    let mut infos = said.iter().filter_map(|(_, said)| said.info());
    let everywhere = infos.all(|info| info.get("driftless_partitions") == Some(&all));
    let furthest = said.iter().filter_map(|(_, said)| committed(said.info()?)).max();
    let furthest = furthest.filter(|_| everywhere);
    let rows: Vec<_> = said.iter().map(|(node, said)| row(node, said, furthest)).collect();
    say!("{}", table(&HEADINGS, &rows).trim_end());
    let down = said.iter().filter(|(_, said)| *said == Said::Down);
    match down.count() {
        0 => {}
        count if count == said.len() => return Err("no node runs".into()),
        1 => return Err("1 node does not run".into()),
        count => return Err(format!("{count} nodes do not run").into()),
    }
    for (node, said) in said {
        match said {
            Said::Refused(why) => {
                return Err(format!("node {}: {why}: see --user and --password", node.node).into());
            }
            Said::Nothing => return Err(format!("node {} does not answer", node.node).into()),
            Said::Unavailable(why) => return Err(format!("node {}: {why}", node.node).into()),
            Said::Down | Said::Info(_) => {}
        }
    }
    Ok(())
}

/// The reply of a node.
#[derive(Debug, PartialEq, Eq)]
enum Said {
    /// No process runs it.
    Down,
    /// It does not answer.
    Nothing,
    /// It refused, for this reason.
    Refused(String),
    /// Its engines do not run, or it can check no login.
    Unavailable(String),
    Info(Info),
}

impl Said {
    fn info(&self) -> Option<&Info> {
        match self {
            Self::Info(info) => Some(info),
            _ => None,
        }
    }
}

fn ask(secure: &Secure, node: &LocalNode, login: &Login) -> Said {
    if !node.is_running() {
        return Said::Down;
    }
    let Ok(mut connection) = Connection::open_secure(secure, "127.0.0.1", node.port, PATIENCE)
        .map(Connection::uncounted)
    else {
        return Said::Nothing;
    };
    match login.greet(&mut connection).and_then(|()| connection.call(&["INFO"])) {
        Ok(Answer::Bulk(text)) => {
            let mut info = parse(&String::from_utf8_lossy(&text));
            info.remove("driftless_unavailable").map_or(Said::Info(info), Said::Unavailable)
        }
        Err(error) if is_for_now(&error.to_string()) => Said::Unavailable(error.to_string()),
        Ok(Answer::Error(why)) => Said::Refused(why),
        Err(error) if error.kind() == io::ErrorKind::Other => Said::Refused(error.to_string()),
        _ => Said::Nothing,
    }
}

/// The present number of partitions, or else that of the founding.
pub(crate) fn partitions(cluster: &LocalCluster, secure: &Secure, login: &Login) -> u32 {
    let ask = |node: &LocalNode| {
        let mut connection =
            Connection::open_secure(secure, "127.0.0.1", node.port, PATIENCE).ok()?.uncounted();
        login.greet(&mut connection).ok()?;
        super::ring::ask(&mut connection, &["status"]).ok()?["partitions"].as_u64()
    };
    cluster.nodes.iter().find_map(ask).map_or(cluster.partitions, |count| count as u32)
}

/// The number of partitions that a node leads, if it says so.
pub(crate) fn led(secure: &Secure, node: &LocalNode) -> Option<u32> {
    ask(secure, node, &Login::inherited()).info()?.get("driftless_partitions_led")?.parse().ok()
}

/// Whether a running node rejects the password that another would inherit.
pub(crate) fn rejects_password(secure: &Secure, node: &LocalNode) -> bool {
    matches!(ask(secure, node, &Login::inherited()), Said::Refused(why) if why.starts_with("WRONGPASS"))
}

pub(crate) fn parse(text: &str) -> Info {
    let fields = text.lines().filter_map(|line| line.split_once(':'));
    fields.map(|(name, value)| (name.to_owned(), value.trim_end().to_owned())).collect()
}

const HEADINGS: [&str; 9] =
    ["node", "port", "process", "state", "partitions", "leads", "term", "commit lag", "memory"];

/// Committed entries of all partitions of a node, as far as it knows.
pub(crate) fn committed(info: &Info) -> Option<u64> {
    info.get("master_repl_offset")?.parse().ok()
}

fn row(node: &LocalNode, said: &Said, furthest: Option<u64>) -> [String; 9] {
    let state = match said {
        Said::Down => "down",
        Said::Nothing => "silent",
        Said::Unavailable(_) => "starting",
        Said::Refused(_) | Said::Info(_) => "up",
    };
    let info = said.info();
    let field = |name: &str| {
        info.and_then(|info| info.get(name)).cloned().unwrap_or_else(|| "-".to_owned())
    };
    let lag = info.and_then(committed).zip(furthest).map(|(own, furthest)| furthest - own);
    [
        node.node.to_string(),
        node.port.to_string(),
        if *said == Said::Down { "-".to_owned() } else { node.pid.to_string() },
        state.to_owned(),
        field("driftless_partitions"),
        field("driftless_partitions_led"),
        field("driftless_term"),
        lag.map_or_else(|| "-".to_owned(), |lag| lag.to_string()),
        field("used_memory_human"),
    ]
}

/// Rows below their headings, each column as wide as its widest cell.
pub(crate) fn table<const N: usize>(headings: &[&str; N], rows: &[[String; N]]) -> String {
    let rows: Vec<_> =
        rows.iter().map(|row| row.each_ref().map(|it| without_controls(it))).collect();
    let width = |column: usize| {
        let cells = rows.iter().map(|row| row[column].len());
        cells.chain([headings[column].len()]).max().unwrap_or(0)
    };
    let widths: Vec<_> = (0..N).map(width).collect();
    let line = |cells: &[&str]| {
        let padded: Vec<_> =
            cells.iter().zip(&widths).map(|(cell, &width)| format!("{cell:>width$}")).collect();
        format!("{}\n", padded.join("  "))
    };
    let mut text = line(headings);
    for row in rows {
        text.push_str(&line(&row.each_ref().map(String::as_str)));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn info_is_read_by_field() {
        let info = parse("# Server\r\nredis_version:7.4.0\r\n\r\ndriftless_partitions:16\r\n");
        assert_eq!(info["driftless_partitions"], "16");
        assert_eq!(info.len(), 2);
    }

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let mut row = ["1"; 9].map(str::to_owned);
        row[8] = "123.45M".to_owned();
        let text = table(&HEADINGS, &[row]);
        let widths: Vec<_> = text.lines().map(str::len).collect();
        assert_eq!(widths[0], widths[1]);
        assert!(text.lines().nth(1).unwrap().ends_with("123.45M"));
    }
}
