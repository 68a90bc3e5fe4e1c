//! Numbers as text and as integers, the way C on x86-64 converts them.

use alloc::{format, string::String, vec::Vec};

use crate::error::until_nul;

/// Appends `number` as Lua prints it, which is `%.14g`.
pub(crate) fn format_number(number: f64, out: &mut Vec<u8>) {
    if is_plain_integer(number) {
        return format_integer(number as i64, out);
    }
    if number.is_sign_negative() {
        out.push(b'-');
    }
    out.extend_from_slice(format_magnitude(number, b'g', 14, false).as_bytes());
}

/// What `tonumber` makes of a text: a decimal or hexadecimal numeral between optional spaces.
pub fn parse_number(text: &[u8]) -> Option<f64> {
    let text = trim_start(until_nul(text));
    let (number, length) = parse_prefix(text)?;
    trim_start(&text[length..]).is_empty().then_some(number)
}

/// Whether `%.14g` prints only the digits of an integer.
pub(crate) fn is_plain_integer(number: f64) -> bool {
    number.abs() < 1e14 && (number as i64 as f64).to_bits() == number.to_bits()
}

fn format_integer(integer: i64, out: &mut Vec<u8>) {
    let mut digits = [b'-'; 20];
    let (mut start, mut rest) = (digits.len(), integer.unsigned_abs());
    while rest > 0 || start == digits.len() {
        start -= 1;
        digits[start] = b'0' + (rest % 10) as u8;
        rest /= 10;
    }
    out.extend_from_slice(&digits[start - usize::from(integer < 0)..]);
}

/// `number` without its sign, as `%e`, `%f` or `%g` print it. `alternate` is the flag `#`.
pub(crate) fn format_magnitude(
    number: f64,
    style: u8,
    precision: usize,
    alternate: bool,
) -> String {
    let number = number.abs();
    if !number.is_finite() {
        return if number.is_nan() { "nan" } else { "inf" }.into();
    }
    let (mut digits, exponent) = match style {
        b'f' => (format!("{number:.precision$}"), None),
        b'e' => scientific(number, precision),
        _ => shortest_style(number, precision.max(1)),
    };
    if alternate && !digits.contains('.') {
        digits.push('.');
    } else if !alternate && style == b'g' && digits.contains('.') {
        digits.truncate(digits.trim_end_matches('0').trim_end_matches('.').len());
    }
    match exponent {
        Some(exponent) => format!("{digits}e{exponent:+03}"),
        None => digits,
    }
}

fn scientific(number: f64, precision: usize) -> (String, Option<i32>) {
    let mut digits = format!("{number:.precision$e}");
    let mark = digits.rfind('e').expect("this format has an exponent");
    let exponent = digits[mark + 1..].parse().ok();
    digits.truncate(mark);
    (digits, exponent)
}

fn shortest_style(number: f64, significant: usize) -> (String, Option<i32>) {
    match scientific(number, significant - 1) {
        (_, Some(exponent)) if (-4..significant as i32).contains(&exponent) => {
            let precision = (significant as i32 - 1 - exponent) as usize;
            (format!("{number:.precision$}"), None)
        }
        other => other,
    }
}

/// The longest numeral at the start of `text`, and its length, as `strtod` reads it.
pub(crate) fn parse_prefix(text: &[u8]) -> Option<(f64, usize)> {
    let sign = usize::from(matches!(text.first(), Some(b'+' | b'-')));
    let rest = &text[sign..];
    let (magnitude, length) =
        parse_hexadecimal(rest).or_else(|| parse_decimal(rest)).or_else(|| parse_word(rest))?;
    Some((if text[0] == b'-' { -magnitude } else { magnitude }, sign + length))
}

fn parse_word(text: &[u8]) -> Option<(f64, usize)> {
    [("infinity", f64::INFINITY), ("inf", f64::INFINITY), ("nan", f64::NAN)]
        .into_iter()
        .find(|(word, _)| starts_with_word(text, word))
        .map(|(word, number)| (number, word.len()))
}

/// Whether `text` begins with `word`, in any case.
pub(crate) fn starts_with_word(text: &[u8], word: &str) -> bool {
    text.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word.as_bytes()))
}

fn parse_decimal(text: &[u8]) -> Option<(f64, usize)> {
    let digits = mantissa_length(text, u8::is_ascii_digit)?;
    let length = digits + parse_exponent(&text[digits..], b'e').1;
    Some((str::from_utf8(&text[..length]).ok()?.parse().ok()?, length))
}

fn parse_hexadecimal(text: &[u8]) -> Option<(f64, usize)> {
    let text = starts_with_word(text, "0x").then(|| &text[2..])?;
    let digits = mantissa_length(text, u8::is_ascii_hexdigit)?;
    let (mut exponent, exponent_length) = parse_exponent(&text[digits..], b'p');
    let (mut mantissa, mut in_fraction) = (0u64, false);
    for &byte in &text[..digits] {
        let Some(digit) = char::from(byte).to_digit(16) else {
            in_fraction = true;
            continue;
        };
        if mantissa >> 60 == 0 {
            mantissa = mantissa << 4 | digit as u64;
        } else {
            // The lowest bit remembers lost digits, so that a tie rounds the right way.
            mantissa |= u64::from(digit != 0);
            exponent += 4;
        }
        exponent -= if in_fraction { 4 } else { 0 };
    }
    let number = libm::scalbn(mantissa as f64, exponent.clamp(-9999, 9999) as i32);
    Some((number, 2 + digits + exponent_length))
}

/// The length of digits with at most one point, if there is a digit.
fn mantissa_length(text: &[u8], is_digit: fn(&u8) -> bool) -> Option<usize> {
    let digits = |from: usize| text[from..].iter().take_while(|byte| is_digit(byte)).count();
    let whole = digits(0);
    if text.get(whole) != Some(&b'.') {
        return (whole > 0).then_some(whole);
    }
    let fraction = digits(whole + 1);
    (whole + fraction > 0).then_some(whole + 1 + fraction)
}

/// The exponent after `mark`, and its length. Both are 0 if there is none.
fn parse_exponent(text: &[u8], mark: u8) -> (i64, usize) {
    if text.first().map(u8::to_ascii_lowercase) != Some(mark) {
        return (0, 0);
    }
    let start = 1 + usize::from(matches!(text.get(1), Some(b'+' | b'-')));
    let digits = text[start..].iter().take_while(|byte| byte.is_ascii_digit());
    let (size, count) = digits.fold((0i64, 0), |(size, count), digit| {
        ((size * 10 + i64::from(digit - b'0')).min(1 << 40), count + 1)
    });
    match count {
        0 => (0, 0),
        _ => (if text[1] == b'-' { -size } else { size }, start + count),
    }
}

/// C's `isspace`.
pub(crate) fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

pub(crate) fn trim_start(text: &[u8]) -> &[u8] {
    &text[text.iter().take_while(|&&byte| is_space(byte)).count()..]
}

/// 2^63.
const SIGN: f64 = 9_223_372_036_854_775_808.0;

/// A cast to `long`. A number that does not fit becomes the lowest integer.
pub(crate) fn to_signed(number: f64) -> i64 {
    if number < SIGN { number as i64 } else { i64::MIN }
}

/// A cast to `unsigned long`.
pub(crate) fn to_unsigned(number: f64) -> u64 {
    if number >= SIGN {
        to_signed(number - SIGN) as u64 ^ 1 << 63
    } else {
        to_signed(number) as u64
    }
}

/// Lua's `%`.
#[inline]
pub(crate) fn modulo(left: f64, right: f64) -> f64 {
    /// No `f64` this large has a fraction, so adding it rounds to the nearest whole number.
    const WHOLE: f64 = (1_u64 << 52) as f64;
    let quotient = left / right;
    // Without SSE4.1, `floor` is a call.
    let floor = if quotient > 0.0 && quotient < WHOLE {
        let nearest = quotient + WHOLE - WHOLE;
        if nearest > quotient { nearest - 1.0 } else { nearest }
    } else {
        core::hint::cold_path();
        libm::floor(quotient)
    };
    left - floor * right
}
