//! Limits the open commands so that their replies stay within a budget of bytes. The size of a
//! reply is estimated from the last ones. The first estimate is large, so the limit begins low, as
//! in TCP's slow start.

/// The size that the next answers will probably have.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplyBudget {
    expected: usize,
}

impl ReplyBudget {
    /// At first, `open` commands use up the budget.
    pub(crate) const fn new(budget: usize, open: usize) -> Self {
        Self { expected: budget / open }
    }

    /// A reply has `size` bytes. A larger one raises the estimate at once, smaller ones lower it
    /// slowly.
    pub(crate) fn note(&mut self, size: usize) {
        self.expected = size.max(self.expected - self.expected / 16);
    }

    /// Whether one more command fits beside `open` ones and `held` bytes of replies. A command
    /// alone always fits.
    pub(crate) fn fits(self, open: usize, held: usize, budget: usize) -> bool {
        let all = (open + 1).saturating_mul(self.expected).saturating_add(held);
        all <= budget || (open == 0 && held == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUDGET: usize = 1 << 20;

    fn max(window: ReplyBudget) -> usize {
        (0..BUDGET).find(|&open| !window.fits(open, 0, BUDGET)).expect("an answer weighs something")
    }

    #[test]
    fn small_replies_raise_the_limit_and_a_large_one_lowers_it() {
        let mut window = ReplyBudget::new(BUDGET, 16);
        assert_eq!(max(window), 16);
        for _ in 0..100 {
            window.note(10);
        }
        assert!(max(window) > 2_000, "{window:?}");
        window.note(BUDGET / 2);
        assert_eq!(max(window), 2);
        window.note(BUDGET * 3);
        assert_eq!(max(window), 1, "one alone is always let through");
        assert!(!window.fits(0, 1, BUDGET), "but not beside answers that its driver has not taken");
    }
}
