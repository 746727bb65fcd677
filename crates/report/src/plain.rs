//! Sanitises external text (node logs, error messages, names) for terminals, XML files and web pages.

/// Removes terminal control sequences, and replaces every other character that XML or a terminal cannot handle with
/// U+FFFD. Keeps line breaks, tabs and all printable text.
pub fn plain(text: &str) -> String {
    // Most text needs no change.
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~' | b'\n' | b'\t')) {
        return text.to_string();
    }
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        if let Some(after) = strip_control_sequence(rest) {
            rest = after;
            continue;
        }
        out.push(if is_printable(c) { c } else { char::REPLACEMENT_CHARACTER });
        rest = &rest[c.len_utf8()..];
    }
    out
}

/// Like [`plain`], but as a single line: line breaks and tabs become spaces.
pub(super) fn one_line(text: &str) -> String {
    plain(text).split(['\n', '\t']).map(str::trim).collect::<Vec<_>>().join(" ").trim().into()
}

/// The characters of XML 1.0, section 2.2, except for control characters, which it discourages, and for bidirectional
/// formatting characters, with which a name could disguise the text after it.
fn is_printable(c: char) -> bool {
    match c {
        '\n' | '\t' => true,
        '\u{fffe}' | '\u{ffff}' => false,
        '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => false,
        c => !c.is_control(),
    }
}

/// The text after a complete control sequence (ECMA-48, section 5.4) at its start. `None` if the sequence is
/// incomplete, because removing it could also remove the text that follows.
fn strip_control_sequence(text: &str) -> Option<&str> {
    let rest = text.strip_prefix("\u{1b}[")?;
    let end = rest.find(|c| !matches!(c, '\u{20}'..='\u{3f}'))?;
    matches!(rest.as_bytes()[end], 0x40..=0x7e).then(|| &rest[end + 1..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn colour_codes_are_removed() {
        assert_eq!(plain("\u{1b}[1;31mdisk full\u{1b}[0m on n1"), "disk full on n1");
    }

    #[test]
    fn incomplete_sequence_removes_no_text() {
        assert_eq!(plain("\u{1b}]0;title"), "\u{fffd}]0;title");
        assert_eq!(plain("\u{1b}[31"), "\u{fffd}[31");
        assert_eq!(plain("\u{1b}[31é"), "\u{fffd}[31é");
    }

    #[test]
    fn invalid_xml_characters_are_replaced() {
        assert_eq!(plain("a\0b\u{7}c\u{ffff}"), "a\u{fffd}b\u{fffd}c\u{fffd}");
        assert_eq!(plain("\u{85}\u{202e}"), "\u{fffd}\u{fffd}");
        assert_eq!(one_line("a\n\tb "), "a  b");
    }

    proptest! {
        #[test]
        fn control_characters_are_removed(text in any::<String>()) {
            let is_command = |c: char| c.is_control() && c != '\n' && c != '\t';
            prop_assert!(!plain(&text).contains(is_command));
        }

        #[test]
        fn plain_is_idempotent(text in any::<String>()) {
            prop_assert_eq!(plain(&plain(&text)), plain(&text));
        }
    }
}
