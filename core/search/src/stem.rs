//! English stems, by the rules of Martin Porter's second algorithm ("Porter2", 2002).
//!
//! An index holds words, not stems. A query finds the words with a stem by their
//! [common beginning](root_of), so writes do not pay for stemming.

use alloc::string::String;
use alloc::vec::Vec;

/// Words that no rule fits, with their stems.
const IRREGULAR: [(&str, &str); 18] = [
    ("andes", "andes"),
    ("atlas", "atlas"),
    ("bias", "bias"),
    ("cosmos", "cosmos"),
    ("dying", "die"),
    ("early", "earli"),
    ("gently", "gentl"),
    ("howe", "howe"),
    ("idly", "idl"),
    ("lying", "lie"),
    ("news", "news"),
    ("only", "onli"),
    ("singly", "singl"),
    ("skies", "sky"),
    ("skis", "ski"),
    ("sky", "sky"),
    ("tying", "tie"),
    ("ugly", "ugli"),
];

/// Words whose ending only looks like that of a verb.
const NO_VERBS: [&str; 8] =
    ["canning", "earring", "exceed", "herring", "inning", "outing", "proceed", "succeed"];

/// Endings and their replacements, for steps 2, 3 and 4. Only the longest one that fits counts.
type Rules = &'static [(&'static str, &'static str)];
const DOUBLE_SUFFIXES: Rules = &[
    ("abli", "able"),
    ("alism", "al"),
    ("aliti", "al"),
    ("alli", "al"),
    ("anci", "ance"),
    ("ation", "ate"),
    ("ational", "ate"),
    ("ator", "ate"),
    ("biliti", "ble"),
    ("bli", "ble"),
    ("enci", "ence"),
    ("entli", "ent"),
    ("fulli", "ful"),
    ("fulness", "ful"),
    ("iveness", "ive"),
    ("iviti", "ive"),
    ("ization", "ize"),
    ("izer", "ize"),
    ("lessli", "less"),
    ("li", ""),
    ("ogi", "og"),
    ("ousli", "ous"),
    ("ousness", "ous"),
    ("tional", "tion"),
];
const DERIVATIONS: Rules = &[
    ("alize", "al"),
    ("ational", "ate"),
    ("ative", ""),
    ("ful", ""),
    ("ical", "ic"),
    ("icate", "ic"),
    ("iciti", "ic"),
    ("ness", ""),
    ("tional", "tion"),
];
const SUFFIXES: [&str; 18] = [
    "able", "al", "ance", "ant", "ate", "ement", "ence", "ent", "er", "ible", "ic", "ion", "ism",
    "iti", "ive", "ize", "ment", "ous",
];

/// The first and the last of the bytes with which a word may go on behind the [root](root_of) of
/// its stem.
pub(crate) const ENDINGS_BEGIN_WITH: [(u8, u8); 2] = [(b'\'', b'\''), (b'a', b'z')];

/// The stem of a word in lower case.
pub fn stem(word: &str) -> String {
    if let Some((_, stem)) = IRREGULAR.iter().find(|(irregular, _)| *irregular == word) {
        return (*stem).into();
    }
    let mut word = Word::new(word);
    if word.letters.len() > 2 {
        word.cut_possessive();
        word.cut_plural();
        if !NO_VERBS.iter().any(|it| it.chars().eq(word.letters.iter().copied())) {
            word.cut_tense();
            word.change_last_y();
            word.replace_ending(DOUBLE_SUFFIXES);
            word.replace_ending(DERIVATIONS);
            word.cut_suffix();
            word.cut_last_letter();
        }
    }
    word.letters.iter().map(char::to_ascii_lowercase).collect()
}

/// The beginning that all words with a stem share. The rules change no letter but the last one,
/// except in "dying" and its like.
pub(crate) fn root_of(stem: &str) -> &str {
    match stem.as_bytes() {
        b"die" | b"lie" | b"tie" => &stem[..1],
        // "possibility" has the stem "possibl".
        [_, .., b'e' | b'i' | b'y'] | [.., b'b', b'l'] => &stem[..stem.len() - 1],
        _ => stem,
    }
}

/// A word on its way to its stem. A `y` that sounds like a consonant is in upper case.
#[derive(Debug)]
struct Word {
    letters: Vec<char>,
    /// Where the regions R1 and R2 of the algorithm begin. An ending must lie within one of them.
    first_region: usize,
    second_region: usize,
}

impl Word {
    fn new(text: &str) -> Self {
        let mut letters: Vec<char> = Vec::with_capacity(text.len());
        for letter in text.chars() {
            let is_consonant = letter == 'y' && letters.last().is_none_or(|it| is_vowel(*it));
            letters.push(if is_consonant { 'Y' } else { letter });
        }
        let next_region = |from: usize| {
            let mut pairs = letters[from..].windows(2);
            let at = pairs.position(|pair| is_vowel(pair[0]) && !is_vowel(pair[1]));
            at.map_or(letters.len(), |at| from + at + 2)
        };
        let prefix = ["gener", "commun", "arsen"].into_iter().find(|it| text.starts_with(it));
        let first_region = prefix.map_or_else(|| next_region(0), str::len);
        let second_region = next_region(first_region);
        Self { letters, first_region, second_region }
    }

    /// Step 0. Only an escaped apostrophe is part of a word.
    fn cut_possessive(&mut self) {
        let start = self.longest(["'", "'s", "'s'"]).map(|ending| self.start_of(ending));
        if let Some(start @ 1..) = start {
            self.letters.truncate(start);
        }
    }

    /// Step 1a.
    fn cut_plural(&mut self) {
        let Some(ending) = self.longest(["sses", "ied", "ies", "us", "ss", "s"]) else { return };
        let start = self.start_of(ending);
        match ending {
            "sses" => self.replace(start, "ss"),
            "ied" | "ies" => self.replace(start, if start > 1 { "i" } else { "ie" }),
            "s" if self.has_vowel_before(start.saturating_sub(1)) => self.replace(start, ""),
            _ => {}
        }
    }

    /// Step 1b.
    fn cut_tense(&mut self) {
        let endings = ["eed", "eedly", "ed", "edly", "ing", "ingly"];
        let Some(ending) = self.longest(endings) else { return };
        let start = self.start_of(ending);
        if ending.starts_with("eed") {
            if start >= self.first_region {
                self.replace(start, "ee");
            }
            return;
        }
        if !self.has_vowel_before(start) {
            return;
        }
        self.letters.truncate(start);
        let is_short = start <= self.first_region && self.has_short_syllable_before(start);
        if self.longest(["bb", "dd", "ff", "gg", "mm", "nn", "pp", "rr", "tt"]).is_some() {
            self.letters.pop();
        } else if is_short || self.longest(["at", "bl", "iz"]).is_some() {
            self.letters.push('e');
        }
    }

    /// Step 1c.
    fn change_last_y(&mut self) {
        if let [_, .., before, last @ ('y' | 'Y')] = &mut self.letters[..]
            && !is_vowel(*before)
        {
            *last = 'i';
        }
    }

    /// Steps 2 and 3.
    fn replace_ending(&mut self, rules: Rules) {
        let fitting = rules.iter().filter(|(ending, _)| self.ends_with(ending));
        let Some(&(ending, new)) = fitting.max_by_key(|(ending, _)| ending.len()) else { return };
        let start = self.start_of(ending);
        let applies = start >= self.first_region
            && match ending {
                "li" => "cdeghkmnrt".contains(self.letters[start - 1]),
                "ogi" => self.letters[start - 1] == 'l',
                "ative" => start >= self.second_region,
                _ => true,
            };
        if applies {
            self.replace(start, new);
        }
    }

    /// Step 4.
    fn cut_suffix(&mut self) {
        let Some(ending) = self.longest(SUFFIXES) else { return };
        let start = self.start_of(ending);
        if start >= self.second_region
            && (ending != "ion" || "st".contains(self.letters[start - 1]))
        {
            self.letters.truncate(start);
        }
    }

    /// Step 5.
    fn cut_last_letter(&mut self) {
        let last = self.letters.len() - 1;
        let is_late = last >= self.second_region;
        let goes = match self.letters[last] {
            'e' => is_late || last >= self.first_region && !self.has_short_syllable_before(last),
            'l' => is_late && self.ends_with("ll"),
            _ => false,
        };
        if goes {
            self.letters.pop();
        }
    }

    fn longest<const N: usize>(&self, endings: [&'static str; N]) -> Option<&'static str> {
        endings.into_iter().filter(|it| self.ends_with(it)).max_by_key(|it| it.len())
    }

    #[inline]
    fn ends_with(&self, ending: &str) -> bool {
        let mut pairs = self.letters.iter().rev().zip(ending.bytes().rev());
        pairs.all(|(own, other)| *own == other.into()) && ending.len() <= self.letters.len()
    }

    fn start_of(&self, ending: &str) -> usize {
        self.letters.len() - ending.len()
    }

    fn replace(&mut self, start: usize, ending: &str) {
        self.letters.truncate(start);
        self.letters.extend(ending.chars());
    }

    fn has_vowel_before(&self, end: usize) -> bool {
        self.letters[..end].iter().any(|letter| is_vowel(*letter))
    }

    fn has_short_syllable_before(&self, end: usize) -> bool {
        match self.letters[..end] {
            [first, last] => is_vowel(first) && !is_vowel(last),
            [.., first, middle, last] => {
                !is_vowel(first) && is_vowel(middle) && !is_vowel(last) && !"wxY".contains(last)
            }
            _ => false,
        }
    }
}

fn is_vowel(letter: char) -> bool {
    matches!(letter, 'a' | 'e' | 'i' | 'o' | 'u' | 'y')
}
