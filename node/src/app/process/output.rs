//! Output for people: with progress bars and colours on a terminal, plain text elsewhere.

use std::io::{IsTerminal as _, stdout};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

/// Output with or without colours and progress bars.
pub(crate) struct Output {
    terminal: bool,
    colours: bool,
}

impl Output {
    /// Output that fits the standard output.
    pub(crate) fn new() -> Self {
        let terminal = stdout().is_terminal();
        let plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        Self { terminal, colours: terminal && !plain }
    }

    /// Prints a heading.
    pub(crate) fn heading(&self, text: &str) {
        say!("\n{}", self.paint("1;36", text));
    }

    /// Prints a line.
    #[expect(clippy::unused_self, reason = "callers treat all kinds of lines alike")]
    pub(crate) fn say(&self, text: &str) {
        say!("  {text}");
    }

    /// Prints the headings of columns.
    pub(crate) fn columns(&self, text: &str) {
        say!("  {}", self.paint("2", text));
    }

    /// Prints good news.
    pub(crate) fn good(&self, text: &str) {
        say!("  {}", self.paint("32", text));
    }

    /// Prints bad news.
    pub(crate) fn bad(&self, text: &str) {
        say!("  {}", self.paint("31", text));
    }

    /// A progress bar, hidden without a terminal.
    pub(crate) fn progress(&self, what: &'static str, length: u64) -> ProgressBar {
        let target =
            if self.terminal { ProgressDrawTarget::stdout() } else { ProgressDrawTarget::hidden() };
        let bar = if self.colours { "{bar:40.cyan/dim}" } else { "{bar:40}" };
        let style =
            ProgressStyle::with_template(&format!("  {bar} {{percent:>3}} % {what}{{msg}}"));
        ProgressBar::with_draw_target(Some(length), target)
            .with_style(style.expect("a fixed template is valid"))
    }

    /// Prints a line in a colour. It may quote users, who must not control the terminal.
    pub(crate) fn quote(&self, colour: &str, text: &str) {
        say!("{}", self.paint(colour, &without_controls(text)));
    }

    /// The text in a colour, given as an ANSI code, if there are colours.
    pub(crate) fn paint(&self, colour: &str, text: &str) -> String {
        if self.colours { format!("\x1b[{colour}m{text}\x1b[0m") } else { text.to_owned() }
    }
}

/// Escapes the characters that a terminal would obey.
pub(crate) fn without_controls(line: &str) -> String {
    let shown = |it: char| if is_obeyed(it) { it.escape_debug().to_string() } else { it.into() };
    line.chars().map(shown).collect()
}

/// The same for JSON, which has escaped those of ASCII in its strings already.
pub(crate) fn json_without_controls(json: &str) -> String {
    let is_left = |it: char| it >= '\x7f' && is_obeyed(it);
    let shown = |it: char| if is_left(it) { format!("\\u{:04x}", it as u32) } else { it.into() };
    json.chars().map(shown).collect()
}

/// Whether it is a control character, or changes the direction of the text.
fn is_obeyed(character: char) -> bool {
    character.is_control() || matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_cannot_control_the_terminal() {
        assert_eq!(without_controls("ö \"\x1b[2J\r"), r#"ö "\u{1b}[2J\r"#);
        assert_eq!(without_controls("a\u{202e}b"), r"a\u{202e}b");
        assert_eq!(json_without_controls("[\n\"\u{9b}\"]"), "[\n\"\\u009b\"]");
    }
}
