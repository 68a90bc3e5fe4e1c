//! Tables for people.

use super::output::without_controls;

/// Rows below their headings, each column as wide as its widest cell.
pub(crate) fn table<const N: usize>(headings: &[&str; N], rows: &[[String; N]]) -> String {
    let rows: Vec<_> =
        rows.iter().map(|row| row.each_ref().map(|it| without_controls(it))).collect();
    let width = |column: usize| {
        let cells = rows.iter().map(|row| row[column].len());
        cells.chain([headings[column].len()]).max().unwrap_or(0)
    };
    let widths: Vec<_> = (0..N).map(width).collect();
    let line = |cells: &[&str]| {
        let padded: Vec<_> =
            cells.iter().zip(&widths).map(|(cell, &width)| format!("{cell:>width$}")).collect();
        format!("{}\n", padded.join("  "))
    };
    let mut text = line(headings);
    for row in rows {
        text.push_str(&line(&row.each_ref().map(String::as_str)));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let mut row = ["1"; 2].map(str::to_owned);
        row[1] = "123.45M".to_owned();
        let text = table(&["node", "memory"], &[row]);
        let widths: Vec<_> = text.lines().map(str::len).collect();
        assert_eq!(widths[0], widths[1]);
        assert!(text.lines().nth(1).unwrap().ends_with("123.45M"));
    }
}
