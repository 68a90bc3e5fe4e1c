//! The rights, volumes, addresses and names of the nodes. All but the rights need namespaces for
//! mounts and networks, and `mount` and `ip`.

use std::fs::{self, File};
use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;

const HOSTS: &str = "/etc/hosts";

/// Makes the permissions of files count for the programs that this thread starts, even as root.
pub(super) fn enforce_permissions() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if rustix::process::geteuid().is_root() {
        use rustix::thread::{CapabilitySet, remove_capability_from_bounding_set};
        remove_capability_from_bounding_set(CapabilitySet::DAC_OVERRIDE)?;
        remove_capability_from_bounding_set(CapabilitySet::DAC_READ_SEARCH)?;
    }
    Ok(())
}

/// Gives a new data directory a small volume of its own.
pub(super) fn add_volume(directory: &Path) -> io::Result<()> {
    let volume = directory.with_extension("volume");
    fs::create_dir(&volume)?;
    fs::create_dir(directory)?;
    call(Command::new("mount").args(["-t", "tmpfs", "-o", "size=16m", "tmpfs"]).arg(volume))?;
    mount(directory)
}

pub(super) fn mount(directory: &Path) -> io::Result<()> {
    call(Command::new("mount").arg("--bind").arg(directory.with_extension("volume")).arg(directory))
}

pub(super) fn unmount(directory: &Path) -> io::Result<()> {
    call(Command::new("umount").arg("--lazy").arg(directory))
}

/// Leaves the loopback device only 127.0.0.1, and no name but those of [`set_name`].
pub(super) fn clear_network(folder: &Path) -> io::Result<()> {
    call(Command::new("ip").args(["address", "add", "127.0.0.1/32", "dev", "lo"]))?;
    call(Command::new("ip").args(["address", "del", "127.0.0.1/8", "dev", "lo"]))?;
    let hosts = folder.join("hosts");
    File::create(&hosts)?;
    call(Command::new("mount").arg("--bind").arg(hosts).arg(HOSTS))
}

pub(super) fn address(at: usize) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 0, 11 + at as u8)
}

pub(super) fn name(at: usize) -> String {
    format!("node{}.test", at + 1)
}

pub(super) fn set_address(at: usize, is_there: bool) -> io::Result<()> {
    let verb = if is_there { "add" } else { "del" };
    let address = format!("{}/32", address(at));
    call(Command::new("ip").args(["address", verb, &address, "dev", "lo"]))
}

/// Call it only after [`clear_network`], which hides the file of the machine.
pub(super) fn set_name(at: usize, resolves: bool) -> io::Result<()> {
    let line = format!("{} {}\n", address(at), name(at));
    let others = fs::read_to_string(HOSTS)?.replace(&line, "");
    assert!(others.lines().all(|it| it.contains(".test")), "these are the names of the machine");
    fs::write(HOSTS, if resolves { others + &line } else { others })
}

fn call(command: &mut Command) -> io::Result<()> {
    let failed = |command: &Command, why| io::Error::other(format!("{command:?}: {why}"));
    match command.output() {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => {
            Err(failed(command, String::from_utf8_lossy(&output.stderr).trim().to_owned()))
        }
        Err(error) => Err(failed(command, error.to_string())),
    }
}
