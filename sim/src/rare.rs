//! Rare states that the seeds must reach, besides those of [`crate::coverage::Situation`].

crate::tally::counted! {
    /// A rare state.
    Rare in rare {
        /// A node gets a request for a partition that it no longer leads.
        RequestAtDeposedLeader,
    }
}
