//! `-f` has two meanings in `corelog consume`: `--format` before a format, otherwise `--follow`.
//!
//! Every format contains a `%` and no topic name does, so the two cannot be confused. clap allows
//! one meaning per flag, so the second is rewritten to `-F` before parsing.

use std::ffi::{OsStr, OsString};

/// Replaces each `-f` that means `--follow` in a whole command line.
pub(crate) fn resolve(mut words: Vec<OsString>) -> Vec<OsString> {
    if words.get(1).is_none_or(|command| command != "consume") {
        return words;
    }
    let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
    for at in 2..end {
        let Some(rest) = words[at].to_str().and_then(|word| word.strip_prefix("-f")) else {
            continue;
        };
        let has_format = match rest {
            "" => words.get(at + 1).is_some_and(|next| is_format(next)),
            attached => attached.contains('%'),
        };
        if !has_format {
            // More short flags may follow, as in `-fn3`.
            words[at] = format!("-F{rest}").into();
        }
    }
    words
}

fn is_format(word: &OsStr) -> bool {
    let bytes = word.as_encoded_bytes();
    bytes.contains(&b'%') && !bytes.starts_with(b"-")
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::{Cli, Command};

    fn parse(line: &str) -> Result<Command, clap::Error> {
        let words = format!("corelog {line}").split(' ').map(OsString::from).collect();
        Cli::try_parse_from(resolve(words)).map(|cli| cli.command)
    }

    #[test]
    fn the_flag_is_a_format_only_before_a_format() {
        for (flags, topic, follow, format, count) in [
            ("-f t", "t", true, None, None),
            ("t -f", "t", true, None, None),
            ("-f -n 3 t", "t", true, None, Some(3)),
            ("-n 3 -f t", "t", true, None, Some(3)),
            ("-fn3 t", "t", true, None, Some(3)),
            ("t -fn 3", "t", true, None, Some(3)),
            ("-fo json t", "t", true, None, None),
            ("-f json", "json", true, None, None),
            ("-f t --print-key --offsets", "t", true, None, None),
            ("t -f --key-separator=%v", "t", true, None, None),
            ("-f -- -f", "-f", true, None, None),
            ("-f %v t", "t", false, Some("%v"), None),
            ("t -f %v", "t", false, Some("%v"), None),
            ("t -f%v", "t", false, Some("%v"), None),
            ("t -f=%v", "t", false, Some("%v"), None),
            ("t -fn%v", "t", false, Some("n%v"), None),
            ("t -f-%v", "t", false, Some("-%v"), None),
            ("t -Ff %v", "t", true, Some("%v"), None),
            ("t -F --format %v", "t", true, Some("%v"), None),
            ("-f t -f %v", "t", true, Some("%v"), None),
            ("-f -f %v t", "t", true, Some("%v"), None),
        ] {
            let Command::Consume(parsed) = parse(&format!("consume {flags}")).expect(flags) else {
                panic!("{flags}: another command");
            };
            let format = format.map(|format| format.parse().expect(format));
            assert_eq!(
                (parsed.topic.as_str(), parsed.follow, parsed.format, parsed.count),
                (topic, follow, format, count),
                "{flags}"
            );
        }
    }

    #[test]
    fn other_commands_keep_their_flag() {
        assert!(parse("produce t -f json").is_ok());
    }
}
