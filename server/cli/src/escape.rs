//! Escapes text from a cluster, so that it cannot control a terminal or forge a line of output.
//!
//! Quotes and backslashes stay as they are: ordinary text is unchanged, and escaping twice is
//! harmless. `-o json` has the exact text.

pub(super) use corelog_client::escape::{Escaped, json};

/// Escapes everything but the newlines.
pub(super) fn lines(text: &str) -> String {
    text.split('\n').map(|line| Escaped(line).to_string()).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_control_and_invisible_characters_are_escaped() {
        let ordinary = "Topic 't' \"a\\b\" e\u{301} \u{4e2d} \u{1f469}\u{200d}\u{1f4bb}";
        for (text, expected) in [
            (ordinary, ordinary),
            ("g\x1b[31m\nERROR", r"g\u{1b}[31m\nERROR"),
            ("\r\t\0\x7f", r"\r\t\u{0}\u{7f}"),
            ("\u{9b}2J", r"\u{9b}2J"),
            ("a\u{202e}b\u{2028}", r"a\u{202e}b\u{2028}"),
        ] {
            assert_eq!(Escaped(text).to_string(), expected);
            assert_eq!(Escaped(expected).to_string(), expected, "escaped twice");
        }
        assert_eq!(lines("a\r\n\nb\n"), "a\\r\n\nb\n");
    }

    #[test]
    fn escaped_json_has_the_same_value() {
        let text = "\x1b\x7f\u{9b}\u{202e}\\";
        let escaped = json(&serde_json::to_string(text).expect("serializes"));
        assert!(escaped.is_ascii() && !escaped.contains('\x7f'), "{escaped}");
        assert_eq!(serde_json::from_str::<String>(&escaped).expect("JSON"), text);
    }
}
