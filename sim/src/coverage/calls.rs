//! Notes which methods of the core the simulator calls, so that tests find one that it never does.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

thread_local! {
    pub(crate) static CALLED: RefCell<BTreeSet<&'static str>> = RefCell::default();
}

/// Calls a method, as in `call!(Turn::retire(turn))`, and notes its name for this thread.
macro_rules! call {
    ($machine:ident::$method:ident($($argument:expr),* $(,)?)) => {{
        thread_local!(static IS_NOTED: std::cell::Cell<bool> = const { std::cell::Cell::new(false) });
        if !IS_NOTED.replace(true) {
            let name = concat!(stringify!($machine), "::", stringify!($method));
            $crate::coverage::calls::CALLED.with_borrow_mut(|called| called.insert(name));
        }
        $machine::$method($($argument),*)
    }};
}
pub(crate) use call;

/// The methods that all runs on this thread have called, such as `Turn::retire`.
pub fn called_on_this_thread() -> BTreeSet<&'static str> {
    CALLED.with_borrow(BTreeSet::clone)
}

/// The public methods of a type that `called` lacks. Its source is in this folder, or below it.
pub fn uncalled(machine: &str, folder: &Path, called: &BTreeSet<&str>) -> Vec<String> {
    let mut methods = public_methods(machine, folder);
    assert!(!methods.is_empty(), "{} has no methods of {machine}", folder.display());
    methods.retain(|method| !called.contains(method.as_str()));
    methods
}

fn public_methods(machine: &str, path: &Path) -> Vec<String> {
    if path.is_dir() {
        let entries = fs::read_dir(path).expect("it is a folder").flatten();
        return entries.flat_map(|it| public_methods(machine, &it.path())).collect();
    }
    let mut methods = Vec::new();
    let mut is_within = false;
    for line in fs::read_to_string(path).expect("it is text").lines() {
        let mut words = line.split([' ', '<', '(']);
        if line.starts_with("impl") || line == "}" {
            is_within = words.any(|word| word == machine);
        } else if is_within && line.starts_with("    pub ") {
            let name = words.skip_while(|word| *word != "fn").nth(1);
            methods.extend(name.map(|name| format!("{machine}::{name}")));
        }
    }
    methods
}
