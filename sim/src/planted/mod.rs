//! Chooses a planted bug. The bugs are rows in `sim/planted/`, and only the copy of the sources
//! that `sim/mutants.py` builds has them.

mod switch;

use std::sync::OnceLock;

/// The place of the chosen bug in [`switch::NAMES`].
static CHOSEN: OnceLock<usize> = OnceLock::new();

/// Plants a bug in all runs of this process. Its name may have any case, and dashes.
pub fn plant(name: &str) -> Result<(), String> {
    if switch::NAMES.is_empty() {
        return Err("this build has no planted bugs. Give the same arguments to \
                    `sim/mutants.py play`, which builds a simulator that has them"
            .into());
    }
    let letters = name.replace(['-', '_'], "");
    let number = switch::NAMES.iter().position(|known| known.eq_ignore_ascii_case(&letters));
    let number = number.ok_or_else(|| format!("unknown bug `{name}`; see sim/planted/"))?;
    CHOSEN.set(number).expect("a process plants one bug");
    switch::set(Some(number));
    Ok(())
}

/// The name of the planted bug, if there is one.
pub fn chosen() -> Option<&'static str> {
    CHOSEN.get().map(|number| switch::NAMES[*number])
}

/// Plays something without the planted bug. No other thread may play meanwhile.
pub(crate) fn without_bug<T>(play: impl FnOnce() -> T) -> T {
    switch::set(None);
    let result = play();
    switch::set(CHOSEN.get().copied());
    result
}

/// The command that runs this simulator with these arguments, and with its planted bug.
pub fn command(arguments: &str) -> String {
    match chosen() {
        Some(name) => format!("sim/mutants.py play {arguments} --bug {name}"),
        None => format!("cargo run --release -p driftless-sim -- {arguments}"),
    }
}
