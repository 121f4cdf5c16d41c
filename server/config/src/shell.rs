//! Names in the commands that messages suggest. An operator pastes those commands into a shell,
//! and any client may have chosen the name.

/// The text as one word of a command.
#[must_use]
pub fn word(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:/".contains(&byte);
    let is_unprintable = |c: char| c.is_control() || !c.is_ascii() && c.escape_debug().len() > 1;
    if !text.is_empty() && text.bytes().all(is_plain) {
        return text.to_owned();
    }
    // A message puts the command in backticks, so one in a name would end the command early.
    if !text.contains('`') && !text.chars().any(is_unprintable) {
        return format!("'{}'", text.replace('\'', r"'\''"));
    }
    // Logs and terminals would show such a character as an escape that no shell reads back.
    let spelled = text.bytes().map(|byte| match is_plain(byte) {
        true => char::from(byte).to_string(),
        false => format!("\\{byte:03o}"),
    });
    format!("$'{}'", String::from_iter(spelled))
}

/// `--NAME VALUE`, also for a value that looks like a flag.
#[must_use]
pub fn flag(name: &str, value: &str) -> String {
    format!("--{name}{}{}", if value.starts_with('-') { '=' } else { ' ' }, word(value))
}

/// `corelog VERB NAME FLAGS`, also for a name that looks like a flag. `flags` is quoted already.
#[must_use]
pub fn command(verb: &str, name: &str, flags: &str) -> String {
    let space = if flags.is_empty() { "" } else { " " };
    match name.starts_with('-') {
        true => format!("corelog {verb}{space}{flags} -- {}", word(name)),
        false => format!("corelog {verb} {}{space}{flags}", word(name)),
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_shell_reads_each_word_back() {
        for text in
            ["a", "", "*", "~", "g$(id)", "`id`", "o'n\\ \"", "[::1]:1", "'\n1", "\u{202e}\u{fc}"]
        {
            let line = format!("printf '<%s>' {} end", word(text));
            assert!(line.chars().all(|c| c == ' ' || c.is_ascii_graphic()), "{line}");
            assert!(!line.contains('`'), "{line}");
            let read = Command::new("bash").args(["-c", &line]).output().expect("bash runs");
            assert_eq!(String::from_utf8_lossy(&read.stdout), format!("<{text}><end>"));
        }
    }

    #[test]
    fn a_name_is_never_taken_for_a_flag() {
        assert_eq!(command("a b", "g", &flag("topic", "t")), "corelog a b g --topic t");
        assert_eq!(command("a b", "-g", &flag("topic", "-t")), "corelog a b --topic=-t -- -g");
    }
}
