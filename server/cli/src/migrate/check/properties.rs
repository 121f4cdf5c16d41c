//! Writes the lines of a Java properties file, in printable ASCII.

/// `name=value` and a newline.
pub(super) fn line(name: &str, value: &str) -> String {
    format!("{}={}\n", escape(name, " =:#!"), escape(value, ""))
}

pub(super) fn comment(text: &str) -> String {
    format!("# {}\n", escape(text, ""))
}

fn escape(text: &str, special: &str) -> String {
    let unit = |(at, unit): (usize, u16)| match u8::try_from(unit).map(char::from) {
        Ok(c) if c == '\\' || special.contains(c) || (at, c) == (0, ' ') => format!("\\{c}"),
        Ok(c @ ' '..='~') => c.to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    text.encode_utf16().enumerate().map(unit).collect()
}
