//! The rules of the repository, and the truth of its documents and packages.
#![cfg(not(madsim))]

mod dependencies;
mod manual;
mod packaging;
mod planted;
mod readme;
mod rows;
mod tidy;
