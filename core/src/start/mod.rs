#![doc = include_str!("README.md")]

mod config;
mod greeting;
mod order;
mod question;
mod reasons;
mod search;
mod vetting;

pub use config::{Founding, SharedSettings, StartConfig};
pub use greeting::{Directory, Greeting, RingFacts, Statement};
pub use order::{Order, Progress};
pub use question::{Form, Outcome, Question, Replies, Reply, Target};
pub use reasons::{Difference, Notice, Refusal, Wait};
pub use search::{Decision, Given, Search};
pub use vetting::{Action, Claim, Facts, Vetting};
