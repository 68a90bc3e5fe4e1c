//! **`WithinBudget`**: clients make an engine hold at most their share and one item.
//! **`MemoryReturned`**: once they have left, the engine holds nothing for them.
//!
//! The accounts may be wrong, so the first also goes by what clients know to be in the node.
//!
//! Closing clients comes too late for replies that are built already, so their peak counts too.
//!
//! Finds: `TransactionsNotCounted`, `SharedMessagesNotCounted`, `ForwardedReadKeepsRoom`,
//! `WriteReplyNeverWaits`, `BatchIgnoresRoom`, `ScriptRepliesCannotWait`.

use driftless_core::Engine;
use driftless_core::budget::{Accounts, Budget, Holder};
use driftless_core::config::Limits;

/// The name in reports of too much memory.
pub(crate) const NAME: &str = "WithinBudget";
/// The name in reports of a leak.
pub(crate) const RETURNED: &str = "MemoryReturned";

/// The share of an engine's clients, and the largest item. A run has it if its setting
/// `waiting_bytes` is just as large.
pub(crate) const SHARE: usize = 256 << 10;
const HOLDERS: [Holder; 4] = [Holder::Commands, Holder::Replies, Holder::Sessions, Holder::Output];

/// The value of `waiting_bytes` with which a run has the budget of a whole process. Then writes get
/// quotas, logs and snapshots are booked, and large items take turns.
pub(crate) const WITH_PROCESS: usize = 15 << 20;

/// Whether a run has the budget of a whole process.
pub(crate) fn has_process(limits: &Limits) -> bool {
    limits.waiting_bytes == WITH_PROCESS
}

/// The budget of a run, without the share of clients.
pub(crate) fn of_process(limits: &Limits) -> Budget {
    if !has_process(limits) {
        return Budget::default();
    }
    // Where chunks are small, long commands exceed the share of links.
    let budget = Budget::of_process(8 << 30).with_share(Holder::Links, 4 * limits.chunk_bytes);
    budget.with_share(Holder::Log, 1 << 20)
}

/// Whether a run has a share for clients, and greedy ones among them.
pub(crate) fn applies(limits: &Limits) -> bool {
    limits.waiting_bytes == SHARE
}

/// Adds the share of clients to a budget, if the run has one. Links get a part too, so that the
/// largest replies take turns, as on a real node.
pub(crate) fn limit(budget: Budget, limits: &Limits) -> Budget {
    let holders = HOLDERS.into_iter().chain([Holder::Links]).filter(|_| applies(limits));
    holders.fold(budget, |budget, holder| budget.with_share(holder, SHARE / HOLDERS.len()))
}

/// What clients hold by the accounts.
pub(crate) fn accounted(accounts: &Accounts) -> usize {
    HOLDERS.into_iter().map(|holder| accounts.held(holder)).sum()
}

/// What is wrong with these accounts, or with the most bytes of replies that they have ever shown.
pub(crate) fn judge_accounts(node: usize, accounts: &Accounts) -> Option<String> {
    let what = judge(node, accounted(accounts).max(accounts.max_held(Holder::Replies)))?;
    Some(format!("{what}; {:?}", HOLDERS.map(|holder| (holder, accounts.held(holder)))))
}

/// What is wrong if the clients of an engine hold these bytes.
pub(crate) fn judge(node: usize, bytes: usize) -> Option<String> {
    (bytes > 2 * SHARE).then(|| {
        format!("clients hold `{bytes}` bytes at `n{}`, with a share of {SHARE}", node + 1)
    })
}

/// What an engine without clients still holds, besides the replies that it keeps for other nodes.
pub(crate) fn leak(node: usize, engine: &Engine) -> Option<String> {
    let views = engine.partitions().filter_map(|partition| engine.view(partition));
    let kept: usize = views.map(|view| view.reply_bytes()).sum();
    let bytes = accounted(engine.accounts()).saturating_sub(kept);
    let held = HOLDERS.map(|holder| (holder, engine.accounts().held(holder)));
    let node = node + 1;
    (bytes > 0)
        .then(|| format!("`n{node}` holds `{bytes}` bytes for clients that have left; {held:?}"))
}
