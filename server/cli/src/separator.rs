//! Separators between the parts of a line.

/// A separator as it is written on the command line: `\t` is a tab.
///
/// # Errors
/// When it is empty.
pub(super) fn parse(text: &str) -> Result<String, &'static str> {
    match text {
        "" => Err("a separator is at least one character"),
        text => Ok(text.replace("\\t", "\t")),
    }
}

/// The text before and after the first `separator`.
pub(super) fn split(line: &[u8], separator: impl AsRef<[u8]>) -> Option<(&[u8], &[u8])> {
    let separator = separator.as_ref();
    let at = line.windows(separator.len()).position(|bytes| bytes == separator)?;
    Some((&line[..at], &line[at + separator.len()..]))
}

/// A setting or a header as it is written on the command line.
pub(super) fn pair(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("not of the form KEY=VALUE")?;
    Ok((name.trim().to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_pairs() {
        assert_eq!(pair("a = b=c"), Ok(("a".to_owned(), " b=c".to_owned())));
        assert!(pair("a").is_err());
    }

    #[test]
    fn separators_are_written_with_escapes() {
        assert_eq!(parse("\\t"), Ok("\t".to_owned()));
        assert_eq!(parse("::"), Ok("::".to_owned()));
        assert!(parse("").is_err());
    }

    #[test]
    fn lines_are_split_once() {
        for (line, separator, parts) in [
            ("k:v:w", ":", Some(("k", "v:w"))),
            (":v", ":", Some(("", "v"))),
            ("k::", "::", Some(("k", ""))),
            ("k:v", "::", None),
            ("", ":", None),
        ] {
            let parts = parts.map(|(key, value): (&str, &str)| (key.as_bytes(), value.as_bytes()));
            assert_eq!(split(line.as_bytes(), separator), parts, "{line}");
        }
    }
}
