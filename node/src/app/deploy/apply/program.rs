//! The program that `apply` offers to the machines.

use std::path::Path;

use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};

use super::facts::Build;
use super::shell::Shell;
use crate::app::deploy::init::plan::FILE;
use crate::app::process::Failure;

#[derive(Debug)]
pub(super) struct Program {
    bytes: Vec<u8>,
    digest: String,
    /// Whether the operator has named it. Otherwise it is this program.
    is_named: bool,
}

/// The build that a machine gets, or the one that it keeps, and why.
#[derive(Debug)]
pub(super) enum Offer {
    Taken(Build),
    Unfit(Build, String),
    Failed(Build, String),
}

impl Program {
    pub(super) fn read(named: Option<&Path>) -> Result<Self, Failure> {
        let path = named.map_or_else(std::env::current_exe, |it| Ok(it.to_owned()))?;
        let bytes = std::fs::read(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        let digest = HEXLOWER.encode(digest(&SHA256, &bytes).as_ref());
        Ok(Self { bytes, digest, is_named: named.is_some() })
    }

    /// Puts it beside the installed program. Returns the build that the machine should run.
    pub(super) fn offer(
        &self,
        shell: &mut Shell,
        installed: Option<&Build>,
        pinned: Option<&str>,
    ) -> Result<Offer, String> {
        let host = shell.host().to_owned();
        let is_allowed = |version: &str| pinned.is_none_or(|it| it == version);
        let kept = installed.filter(|it| is_allowed(&it.version)).cloned();
        if let Some(same) = kept.as_ref().filter(|it| it.digest == self.digest) {
            return Ok(Offer::Taken(same.clone()));
        }
        let problem = match shell.send(&["receive_program"], &self.bytes) {
            Ok(said) => match version_in(&said) {
                Some(version) if is_allowed(&version) => {
                    self.refuse_older(&host, &version, installed.filter(|_| pinned.is_none()))?;
                    return Ok(Offer::Taken(Build { digest: self.digest.clone(), version }));
                }
                Some(version) => {
                    format!("is {version}, but {FILE} pins {}", pinned.unwrap_or_default())
                }
                None if said.starts_with("does not run") => said,
                None => "is not driftless".to_owned(),
            },
            Err(problem) => {
                shell.call(&["drop_program"])?;
                return kept.map(|it| Offer::Failed(it, problem.clone())).ok_or(problem);
            }
        };
        shell.call(&["drop_program"])?;
        match kept.filter(|_| !self.is_named) {
            Some(kept) => Ok(Offer::Unfit(kept, format!("this one {problem}"))),
            None => Err(format!("{host}: the program {problem}: name a fitting one as --program")),
        }
    }

    fn refuse_older(&self, host: &str, own: &str, installed: Option<&Build>) -> Result<(), String> {
        match installed.filter(|it| numbers(&it.version) > numbers(own) && !self.is_named) {
            Some(newer) => Err(format!(
                "{host} has version {}, and this program is {own}: use the newer one, or go back \
                 by naming the older one as --program",
                newer.version
            )),
            None => Ok(()),
        }
    }
}

impl Build {
    /// Whether it has `check-ports`, and its nodes answer that command's datagrams.
    pub(super) fn checks_ports(&self) -> bool {
        numbers(&self.version) >= vec![0, 7]
    }
}

/// The version in the output of `--version`.
pub(super) fn version_in(said: &str) -> Option<String> {
    let version = said.strip_prefix("driftless ")?.split_whitespace().next()?;
    Some(version.to_owned())
}

fn numbers(version: &str) -> Vec<u32> {
    version.split(['.', '-']).map_while(|part| part.parse().ok()).collect()
}
