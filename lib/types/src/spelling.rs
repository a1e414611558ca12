//! The forms in which people type a key or a person. Every command that takes one uses these.
//!
//! Unicode writes `ä` as one character or as two, and systems differ in which form they store and paste. The two forms
//! look the same. Keys keep their letter case, and directories ignore it in the names of people.

use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};

/// The text with each letter and its accent as one character (NFC).
pub fn composed(text: &str) -> String {
    if text.is_ascii() {
        return text.to_owned();
    }
    let normalizer = ComposingNormalizerBorrowed::new_nfc();
    normalizer.normalize(text).into_owned()
}

/// The other form (NFD).
pub fn decomposed(text: &str) -> String {
    let normalizer = DecomposingNormalizerBorrowed::new_nfd();
    normalizer.normalize(text).into_owned()
}

/// The text as it was typed, and then its other Unicode forms. Each occurs once.
pub fn unicode_forms(text: &str) -> Vec<String> {
    let mut forms = vec![text.to_owned()];
    for form in [composed(text), decomposed(text)] {
        if !forms.contains(&form) {
            forms.push(form);
        }
    }
    forms
}

/// Whether `test` holds for one of the [`unicode_forms`] of a text.
pub fn any_form(text: &str, test: impl Fn(&str) -> bool) -> bool {
    test(text) || !text.is_ascii() && (test(&composed(text)) || test(&decomposed(text)))
}

/// What all spellings of a person's name have in common.
pub fn folded_person(name: &str) -> String {
    composed(&name.trim().to_lowercase())
}

/// The names that a session of this person may have: in lower case, and in the Unicode form of the directory.
pub fn person_forms(name: &str) -> Vec<String> {
    unicode_forms(&name.trim().to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_keep_their_case_and_persons_do_not() {
        assert_eq!(unicode_forms("A"), ["A"]);
        assert_eq!(unicode_forms("Ä"), ["Ä", "A\u{308}"]);
        assert_eq!(unicode_forms("äa\u{308}").len(), 3);
        assert!(any_form("a\u{308}", |it| it == "ä") && !any_form("Ä", |it| it == "ä"));
        assert_eq!(folded_person("corp:JO\u{308}RG "), "corp:jörg");
        assert_eq!(person_forms("JÖRG"), ["jörg", "jo\u{308}rg"]);
    }
}
