//! `measure rotation`: changes each secret of a busy cluster by the steps of `docs/security.md`.
//!
//! After each step, all clients have to go on without an error, and `status` has to agree. In the
//! end, the old secret has to be refused.

mod clients;
mod operator;

use std::time::Duration;

use super::Program;
use crate::Failure;
use crate::table::Table;
use clients::trusting;
use operator::Operator;

#[derive(clap::Args, Debug)]
pub(crate) struct Rotation {
    /// The secrets to change [default: all]
    secrets: Vec<Secret>,
    /// The pause of each of the twelve clients between two writes
    #[arg(long, default_value_t = 1)]
    think_ms: u64,
    #[command(flatten)]
    program: Program,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Secret {
    Password,
    User,
    Cluster,
    Certificates,
}

impl Rotation {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        let all = <Secret as clap::ValueEnum>::value_variants().iter();
        let chosen: Vec<_> =
            all.filter(|it| self.secrets.is_empty() || self.secrets.contains(it)).collect();
        let operator = &mut Operator::start(&self.program, Duration::from_millis(self.think_ms))?;
        let table =
            Table::new(&["      secret", "acknowledged", "longest wait"], chosen.len() as u64);
        for secret in chosen {
            match secret {
                Secret::Password => password(operator),
                Secret::User => user(operator),
                Secret::Cluster => cluster_secret(operator),
                Secret::Certificates => certificates(operator),
            }?;
            let tally = operator.take_tally();
            let wait = format!("{} ms", tally.longest.as_millis());
            table.row(&[format!("{secret:?}").to_lowercase(), tally.operations.to_string(), wait]);
            table.step();
        }
        drop(table);
        operator.check("the end")?;
        println!("no client of a running node got an error, and the old secrets are refused");
        Ok(())
    }
}

fn password(operator: &mut Operator) -> Result<(), Failure> {
    operator.send("ACL SETUSER default >new")?;
    operator.tell_clients(|it| it.of_default = "new")?;
    operator.send("ACL SETUSER default <old")?;
    operator.await_refusal("default", "old");
    operator.roll(|it| it.password = "new")?;
    operator.send("ACL SETUSER default settingspass")?;
    operator.await_refusal("default", "old");
    Ok(())
}

fn user(operator: &mut Operator) -> Result<(), Failure> {
    operator.send("ACL SETUSER app >second")?;
    operator.tell_clients(|it| it.of_app = "second")?;
    operator.send("ACL SETUSER app <first")?;
    operator.await_refusal("app", "first");
    Ok(())
}

fn cluster_secret(operator: &mut Operator) -> Result<(), Failure> {
    operator.roll(|it| {
        it.cluster = "later";
        it.accepted = Some("earlier");
    })?;
    operator.roll(|it| it.accepted = None)?;
    operator.expect_no_join_with("earlier")
}

fn certificates(operator: &mut Operator) -> Result<(), Failure> {
    let old = operator.folder("old");
    let new = operator.issue("new")?;
    let both = new.join("both.pem");
    let read = |folder: &std::path::Path| std::fs::read(folder.join("ca.pem"));
    std::fs::write(&both, [read(&old)?, read(&new)?].concat())?;

    operator.install(&[("ca.pem", both.clone())])?;
    let tls = trusting(&both)?;
    operator.tell_clients(|it| it.tls = tls)?;
    operator.install(&["node.pem", "node.key"].map(|name| (name, new.join(name))))?;
    operator.install(&[("ca.pem", new.join("ca.pem"))])?;
    let tls = trusting(&new.join("ca.pem"))?;
    operator.tell_clients(|it| it.tls = tls)?;
    // The manual needs no restart. This one replaces all links, which still have the old files.
    operator.roll(|_| ())
}
