//! Keeps names from steering the terminal on which they are shown.
//!
//! Keys, prefixes, lists and the messages of other stores are written by other people. An escape sequence in them can
//! erase or rewrite lines, and a direction mark shows letters in another order than they have. So such characters are
//! shown as `\u{1b}` on every way to a person:
//!
//! | way | escapes with |
//! | --- | --- |
//! | a cell of a table | [`printable`] |
//! | `stdout::write_line` | [`printable_lines`] |
//! | `eprintln!`, which this module replaces in all crates of the program | [`printable_lines`] |
//!
//! JSON and signed texts are never changed: they take `stdout::write_exact`.

/// The macro of the standard library, with [`printable_lines`]. It has the same name, so that no message can miss it.
#[macro_export]
macro_rules! eprintln {
    ($($message:tt)+) => {
        $crate::capture::note(&$crate::terminal::printable_lines(&::std::format!($($message)+)))
    };
}

/// A text in which nothing can steer a terminal or begin a line.
pub fn printable(text: &str) -> String {
    escaped(text, is_steering)
}

/// The same for a text that has lines and tabs of its own.
pub fn printable_lines(text: &str) -> String {
    escaped(text, |c| is_steering(c) && !matches!(c, '\n' | '\t'))
}

/// Control characters, Unicode's `Bidi_Control`, and its separators of lines and paragraphs. Joiners are not among them:
/// Persian, Indic scripts and emoji need those.
pub fn is_steering(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn escaped(text: &str, is_escaped: fn(char) -> bool) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        match is_escaped(c) {
            true => shown.extend(c.escape_default()),
            false => shown.push(c),
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_steering_characters_are_escaped() {
        for (text, shown) in [
            ("a\u{1b}[2J\u{9b}2J\u{7f}", r"a\u{1b}[2J\u{9b}2J\u{7f}"),
            ("good\rbad\u{8}", r"good\rbad\u{8}"),
            ("a\u{202e}gpj.exe", r"a\u{202e}gpj.exe"),
            (
                "\u{2067}\u{200f}\u{61c}\u{2028}",
                r"\u{2067}\u{200f}\u{61c}\u{2028}",
            ),
            ("ä 'שלום' \\ می\u{200c}رود", "ä 'שלום' \\ می\u{200c}رود"),
        ] {
            assert_eq!(printable(text), shown);
            assert_eq!(printable_lines(text), shown);
            assert_eq!(printable_lines(shown), shown, "nothing is escaped twice");
        }
        assert_eq!(printable("a\n\tb"), r"a\n\tb");
        assert_eq!(printable_lines("a\n\tb"), "a\n\tb");
    }
}
