#![doc = include_str!("../README.md")]

mod digest;
mod entry;
mod file;
mod input;
mod player;
mod recorder;

pub use digest::Digest;
pub use entry::{EngineStart, Entry, MembershipStart};
pub use file::{Blocks, EXTENSION, ReadError, first_line, frame};
pub use input::{Input, MembershipInput, commands};
pub use player::{Difference, Played, Player, Produced};
pub use recorder::{RecordedTurn, Recorder, Sink};
