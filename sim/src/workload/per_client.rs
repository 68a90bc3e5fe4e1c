//! The state that a workload keeps for each of its clients.

/// States by the number of their client. The clients of other workloads have `None`.
#[derive(Debug)]
pub(super) struct PerClient<T>(Vec<Option<T>>);

impl<T> PerClient<T> {
    /// The first client with such a state.
    pub(super) fn position(&self, is_wanted: impl Fn(&T) -> bool) -> Option<usize> {
        self.0.iter().position(|state| state.as_ref().is_some_and(&is_wanted))
    }
}

impl<T> Default for PerClient<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> std::ops::Index<usize> for PerClient<T> {
    type Output = Option<T>;

    fn index(&self, client: usize) -> &Option<T> {
        self.0.get(client).unwrap_or(&None)
    }
}

impl<T> std::ops::IndexMut<usize> for PerClient<T> {
    fn index_mut(&mut self, client: usize) -> &mut Option<T> {
        self.0.resize_with(self.0.len().max(client + 1), || None);
        &mut self.0[client]
    }
}
