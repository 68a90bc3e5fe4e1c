//! How the program starts, or refuses to.
#![cfg(not(madsim))]

mod newcomers;
mod refusals;
mod secret_files;
mod variables;
