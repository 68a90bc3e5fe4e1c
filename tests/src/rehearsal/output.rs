//! Compares the output that a page shows with that of a run.

/// A line of a page that stands for any number of lines.
const GAP: &str = "...";
/// The table of `driftless status` has this many columns. The last three are measurements.
const STATUS_COLUMNS: usize = 11;

/// The output of a command, as a page shows it.
#[derive(Debug, PartialEq, Eq)]
pub struct Shown(String);

impl Shown {
    /// All lines of the output, except where one is `...`.
    pub fn whole(text: &str) -> Self {
        Self(text.to_owned())
    }

    /// Some lines of the output, in their order.
    pub fn excerpt(text: &str) -> Self {
        let lines: Vec<_> = text.lines().flat_map(|line| [line, GAP]).collect();
        Self(format!("{GAP}\n{}", lines.join("\n")))
    }

    /// Whether a run has printed this, apart from what differs from run to run.
    pub fn matches(&self, printed: &str) -> bool {
        lines_match(&steady_lines(&self.0), &steady_lines(printed))
    }

    pub(super) fn text(&self) -> &str {
        &self.0
    }

    /// Whether the command reports an error, and so must exit with one.
    pub(super) fn is_failure(&self) -> bool {
        self.0.lines().any(|line| line.starts_with("(error) ") || line.starts_with("driftless: "))
    }
}

fn lines_match(shown: &[String], printed: &[String]) -> bool {
    match shown.split_first() {
        None => printed.is_empty(),
        Some((line, rest)) if line == GAP => {
            (0..=printed.len()).any(|skipped| lines_match(rest, &printed[skipped..]))
        }
        Some((line, rest)) => printed.first() == Some(line) && lines_match(rest, &printed[1..]),
    }
}

fn steady_lines(text: &str) -> Vec<String> {
    text.lines().map(steady).filter(|line| !line.is_empty()).collect()
}

/// A line without times, addresses, process ids and measurements. Keys in a list are sorted,
/// because their order follows the hash secret of the cluster.
fn steady(line: &str) -> String {
    let mut cells: Vec<_> = line.split("  ").map(str::trim).filter(|it| !it.is_empty()).collect();
    if cells.len() == STATUS_COLUMNS && cells[0] != "node" {
        cells.truncate(STATUS_COLUMNS - 3);
    }
    let mut line = cells.join(" ");
    for last_steady_words in ["(process", "history reaches back"] {
        if let Some(start) = line.find(last_steady_words) {
            line.truncate(start + last_steady_words.len());
        }
    }
    let is_time = |word: &str| word.contains(':') && word.trim_end_matches(',').ends_with('Z');
    let words = line.split(' ').filter(|word| !is_time(word) && !word.contains("127.0.0.1:"));
    let (mut keys, others): (Vec<_>, Vec<_>) = words.partition(|word| word.starts_with("0/\""));
    keys.sort_unstable();
    [others, keys].concat().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_differs_from_run_to_run_may_differ() {
        let row = |state: &str, disk: &str| {
            format!("1  127.0.0.1:6379  {state}  0.7.0  leader  1 of 1  0  0  0 kB  {disk}  1ms")
        };
        for (shown, printed, is_same) in [
            ("OK", "OK\n", true),
            ("OK", "OK\nOK\n", false),
            ("OK", "", false),
            ("(integer) 1", "(integer) 2", false),
            ("a\n...\nd", "a\nb\nc\nd", true),
            ("a\n...\nd", "a\nb\nc", false),
            ("at 2027-01-05T14:30:07.412Z", "at 2028-02-06T15:31:08.513Z", true),
            (r#"0/"a" 0/"b""#, r#"0/"b" 0/"a""#, true),
            (r#"0/"a" 0/"b""#, r#"0/"a" 0/"c""#, false),
            (&row("alive", "26 kB"), &row("alive", "31 kB"), true),
            (&row("alive", "26 kB"), &row("dead", "26 kB"), false),
        ] {
            assert_eq!(Shown::whole(shown).matches(printed), is_same, "{shown:?}, {printed:?}");
        }
    }

    #[test]
    fn an_excerpt_keeps_its_order() {
        assert!(Shown::excerpt("b\nd").matches("a\nb\nc\nd\ne"));
        assert!(!Shown::excerpt("d\nb").matches("a\nb\nc\nd\ne"));
    }
}
