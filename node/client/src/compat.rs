//! Former names, so that programs for earlier releases compile. The field [`Change::what`] and two
//! variants of [`Error`] stand in their types.
//!
//! [`Change::what`]: crate::Change::what
#![expect(deprecated, reason = "former names refer to each other")]

use crate::{ChangeKind, Client, Error, ResumePoint, Watch, Watched};

/// The former name of [`ChangeKind`].
#[deprecated = "use `ChangeKind`"]
pub type What = ChangeKind;

/// The former name of [`ResumePoint`].
#[deprecated = "use `ResumePoint`"]
pub type Places = ResumePoint;

impl Client {
    /// Like [`Client::watch_from`], but with [`Error::Forgotten`] for [`Error::Compacted`].
    #[deprecated = "use `watch_from`, and `Error::Compacted` for `Error::Forgotten`"]
    pub async fn watch_after(&self, keys: Watched, places: Places) -> Result<Watch, Error> {
        let watch = self.watch_from(keys, places).await.map_err(with_former_name)?;
        Ok(watch.map_errors(with_former_name))
    }
}

impl Watch {
    /// The former name of [`Watch::resume_point`].
    #[deprecated = "use `resume_point`"]
    pub fn places(&self) -> Places {
        self.resume_point()
    }
}

impl Error {
    /// The former name of [`Error::is_retryable`].
    #[deprecated = "use `is_retryable`"]
    pub fn may_be_tried_again(&self) -> bool {
        self.is_retryable()
    }
}

fn with_former_name(error: Error) -> Error {
    match error {
        Error::Compacted(why) => Error::Forgotten(why),
        other => other,
    }
}
