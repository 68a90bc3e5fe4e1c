//! Tells a simulation how much work the core really does, whatever its commands declare.
//!
//! The store reports each key and each item of a large collection that a walk visits. Lookups by
//! name do not count, because arguments or a walk supply their names. Nothing flows back into the
//! core, and without the feature `simulation` all of this compiles to nothing.

/// One report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effort {
    /// A task begins. Tasks nest, as the commands of a transaction do.
    Begin(Task),
    /// A walk visits a key or an item.
    Visit,
    /// The innermost task ends.
    End,
    /// A write has built a reply of this many bytes. Small ones are left out.
    Reply(usize),
}

/// Work that nothing interrupts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Task {
    /// The function of a command.
    Command {
        /// Its name, in lower case.
        name: &'static str,
        /// The bytes of its arguments.
        bytes: usize,
    },
    /// A write at an eventual replica.
    EventualWrite,
    /// A transaction that writes there.
    EventualTransaction,
    /// The chunk of a transaction across partitions, if it flushes a keyspace.
    FlushingWriteSet,
    /// A search for the orphans of one eventual key.
    Orphans,
}

#[cfg(feature = "simulation")]
static OBSERVER: once_cell::race::OnceRef<'static, fn(Effort)> = once_cell::race::OnceRef::new();

/// Sends all reports to `observer`, on the thread that does the work. The first observer stays.
#[cfg(feature = "simulation")]
pub fn observe(observer: &'static fn(Effort)) {
    OBSERVER.get_or_init(|| observer);
}

/// Reports the visit of a key or an item.
#[inline(always)]
pub(crate) fn visit() {
    report(|| Effort::Visit);
}

/// Reports the reply to a write.
pub(crate) fn reply(bytes: usize) {
    report(|| Effort::Reply(bytes));
}

/// Reports a task, which lasts until the result is dropped.
#[inline(always)]
pub(crate) fn begin(task: impl FnOnce() -> Task) -> Running {
    report(|| Effort::Begin(task()));
    Running
}

/// A task that has begun.
#[must_use]
pub(crate) struct Running;

#[cfg(feature = "simulation")]
impl Drop for Running {
    fn drop(&mut self) {
        report(|| Effort::End);
    }
}

#[cfg(feature = "simulation")]
#[inline]
fn report(effort: impl FnOnce() -> Effort) {
    if let Some(observer) = OBSERVER.get() {
        observer(effort());
    }
}

#[cfg(not(feature = "simulation"))]
#[inline(always)]
fn report(_: impl FnOnce() -> Effort) {}
