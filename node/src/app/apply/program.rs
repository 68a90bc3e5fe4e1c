//! The program that `apply` offers to the machines.

use std::path::Path;

use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};

use super::facts::Build;
use super::shell::Shell;
use crate::app::Failure;

#[derive(Debug)]
pub(super) struct Program {
    bytes: Vec<u8>,
    digest: String,
    /// Whether the operator has named it. Otherwise it is this program.
    is_named: bool,
}

impl Program {
    pub(super) fn read(named: Option<&Path>) -> Result<Self, Failure> {
        let path = named.map_or_else(std::env::current_exe, |it| Ok(it.to_owned()))?;
        let bytes = std::fs::read(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        let digest = HEXLOWER.encode(digest(&SHA256, &bytes).as_ref());
        Ok(Self { bytes, digest, is_named: named.is_some() })
    }

    /// Puts it beside the installed program. Returns the build that the machine should run, which
    /// is the installed one if the operator's own does not run there.
    pub(super) fn offer(
        &self,
        shell: &mut Shell,
        installed: Option<&Build>,
    ) -> Result<Build, String> {
        if let Some(installed) = installed.filter(|it| it.digest == self.digest) {
            return Ok(installed.clone());
        }
        let said = shell.send(&["receive_program"], &self.bytes)?;
        let host = shell.host().to_owned();
        let Some(version) = version_in(&said) else {
            shell.call(&["drop_program"])?;
            let kept = installed.filter(|_| !self.is_named).cloned();
            let said = if said.starts_with("does not run") { &said } else { "is not driftless" };
            return kept.ok_or_else(|| {
                format!("{host}: the program {said}: name a build for that machine as --program")
            });
        };
        let newer = installed.filter(|it| numbers(&it.version) > numbers(&version));
        if let Some(newer) = newer.filter(|_| !self.is_named) {
            return Err(format!(
                "{host} has version {}, and this program is {version}: use the newer one, or go \
                 back by naming the older one as --program",
                newer.version
            ));
        }
        Ok(Build { digest: self.digest.clone(), version })
    }

    pub(super) fn is(&self, build: &Build) -> bool {
        self.digest == build.digest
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
