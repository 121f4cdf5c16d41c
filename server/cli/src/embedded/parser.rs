//! Parses the words of a request with the command line's own definitions, and refuses what the
//! allowlist lacks.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};
use corelog_client::blocking::THIS_NODE;
use corelog_console::{Effect, log_refusal};

use super::allowed::{ALLOWED, Row, flags};

/// Characters of a user's word that a refusal quotes.
const QUOTED: usize = 40;
/// The product of the numbers of values of all arguments. `acl add` makes an ACL of each.
const COMBINATIONS: usize = 100_000;
/// That product, times the sum of each argument's longest value. Each ACL has its own copies.
const COMBINED_BYTES: usize = 16 << 20;
/// Filters of `consume`. Parsing compiles their regular expressions, each to 1 MiB at most.
const FILTERS: usize = 10;

/// For each allowed command, a command line that has no other. A request copies only that one.
pub(super) struct Parser(Vec<(&'static Row, Command)>);

pub(super) struct Parsed {
    /// Such as `topic create`.
    pub(super) name: &'static str,
    pub(super) effect: Effect,
    pub(super) matches: ArgMatches,
}

impl Parser {
    pub(super) fn new(root: &Command) -> Parser {
        let template = |row: &'static Row| {
            let mut only = pruned(root, &Vec::from_iter(row.0.split(' ')))?.no_binary_name(true);
            only.build();
            Some((row, only))
        };
        Parser(ALLOWED.iter().filter_map(template).collect())
    }

    pub(super) fn parse(&self, args: &[String]) -> Result<Parsed, String> {
        let is_named = |name: &str| name.split(' ').eq(args.iter().take(name.split(' ').count()));
        let Some((row, template)) = self.0.iter().find(|(row, _)| is_named(row.0)) else {
            let words = Vec::from_iter(args.iter().take(2).map(String::as_str)).join(" ");
            let words = String::from_iter(words.chars().take(QUOTED));
            return Err(format!("the console does not run `corelog {words}`; use a terminal"));
        };
        let flags = args.iter().take_while(|word| *word != "--");
        if flags.filter(|word| word.starts_with("--filter")).count() > FILTERS {
            let why = format!("the console takes at most {FILTERS} filters; use a terminal");
            log_refusal(&why);
            return Err(why);
        }
        let matches = template.clone().try_get_matches_from(args).map_err(|why| message(&why))?;
        let (mut command, mut own) = (template, &matches);
        while let Some((name, inner)) = own.subcommand() {
            (command, own) = (command.find_subcommand(name).expect("it has matched"), inner);
        }
        check_combinations(command, own).inspect_err(|why| log_refusal(why))?;
        let effect = row.1.effect(&checked_flags(row, command, own)?);
        Ok(Parsed { name: row.0, effect, matches })
    }
}

/// `command` with only the subcommand that these words name.
fn pruned(command: &Command, words: &[&str]) -> Option<Command> {
    let Some((first, rest)) = words.split_first() else {
        return Some(command.clone().mut_args(for_console));
    };
    let inner = pruned(command.find_subcommand(first)?, rest)?;
    // The definitions outlive every request, and are made once.
    let name: &'static str = command.get_name().to_owned().leak();
    Some(Command::new(name).subcommand(inner))
}

/// The variables of the services' process are not the user's.
fn for_console(argument: Arg) -> Arg {
    let argument = argument.env(None::<&'static str>);
    match argument.get_long() {
        Some("bootstrap") => argument.default_value(THIS_NODE),
        Some("output") => argument.default_value("json"),
        _ => argument,
    }
}

/// The long names of the flags that were given, in whichever spelling, and the names of the
/// positional arguments.
fn checked_flags<'a>(
    row: &Row,
    command: &'a Command,
    matches: &ArgMatches,
) -> Result<Vec<&'a str>, String> {
    let mut given = Vec::new();
    for argument in command.get_arguments() {
        let id = argument.get_id().as_str();
        let is_present = matches.ids().any(|present| present.as_str() == id);
        if !is_present || matches.value_source(id) == Some(ValueSource::DefaultValue) {
            continue;
        }
        let long = argument.get_long().unwrap_or(id);
        if !argument.is_positional() && !flags(row).any(|allowed| allowed == long) {
            return Err(format!("the console does not take --{long}; use a terminal"));
        }
        given.push(long);
        let mut paths = matches.try_get_many::<PathBuf>(id).ok().flatten().into_iter().flatten();
        if paths.any(|path| path.as_os_str() != Path::new("-").as_os_str()) {
            return Err("the console reads no file; give `-`, and the text as input".to_owned());
        }
    }
    Ok(given)
}

fn check_combinations(command: &Command, matches: &ArgMatches) -> Result<(), String> {
    let ids = command.get_arguments().map(|argument| argument.get_id().as_str());
    let (mut combinations, mut bytes) = (1_usize, 0);
    for values in ids.filter_map(|id| matches.try_get_raw(id).ok().flatten()) {
        combinations = combinations.saturating_mul(values.len().max(1));
        bytes += values.map(OsStr::len).max().unwrap_or(0);
    }
    if combinations > COMBINATIONS {
        return Err(format!(
            "the repeated flags have more than {COMBINATIONS} combinations; split the command"
        ));
    }
    if combinations.saturating_mul(bytes) > COMBINED_BYTES {
        let most = COMBINED_BYTES >> 20;
        return Err(format!("the repeated flags combine to over {most} MiB; split the command"));
    }
    Ok(())
}

/// The first paragraph of clap's text, on one line. The others are about `--help`.
pub(super) fn message(error: &clap::Error) -> String {
    let text = error.to_string();
    let text = text.strip_prefix("error: ").unwrap_or(&text);
    let end = ["\n\n  tip:", "\n\nUsage:", "\n\nFor more"].map(|rest| text.find(rest));
    let text = &text[..end.into_iter().flatten().min().unwrap_or(text.len())];
    Vec::from_iter(text.lines().map(str::trim)).join(" ")
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::Cli;

    fn parse(parser: &Parser, line: &str) -> Result<Parsed, String> {
        parser.parse(&Vec::from_iter(line.split_whitespace().map(str::to_owned)))
    }

    #[test]
    fn every_listed_command_and_flag_exists() {
        let (root, mut missing) = (Cli::command(), Vec::new());
        for row in ALLOWED {
            let found = row.0.split(' ').try_fold(&root, |outer, word| outer.find_subcommand(word));
            let Some(command) = found.filter(|command| !command.has_subcommands()) else {
                missing.push(row.0.to_owned());
                continue;
            };
            let has = |flag: &str| command.get_arguments().any(|it| it.get_long() == Some(flag));
            missing.extend(flags(row).filter(|it| !has(it)).map(|it| format!("{} --{it}", row.0)));
        }
        assert!(missing.is_empty(), "{missing:?}");
    }

    #[test]
    fn no_variable_and_no_address_is_used() {
        for (row, template) in &Parser::new(&Cli::command()).0 {
            let mut command = template;
            for word in row.0.split(' ') {
                command = command.find_subcommand(word).expect(row.0);
            }
            for argument in command.get_arguments() {
                assert_eq!(argument.get_env(), None, "{}", row.0);
                let mut values = argument.get_value_names().into_iter().flatten();
                let is_address = values.any(|it| it.contains("URL") || it.contains("HOST:PORT"));
                let is_allowed = flags(row).any(|flag| argument.get_long() == Some(flag));
                assert!(!(is_address && is_allowed), "{} {argument}", row.0);
            }
        }
    }

    #[test]
    fn the_effect_follows_from_the_parsed_flags() {
        let parser = Parser::new(&Cli::command());
        for (line, expected) in [
            ("topic list", Effect::Reads),
            ("cluster autopilot --rows 1", Effect::Reads),
            ("cluster autopilot --rows 1 pause", Effect::Changes),
            ("cluster autopilot -- resume", Effect::Changes),
            ("topic delete -- --dry-run", Effect::Changes),
            ("consume -n 1 t", Effect::ReadsRecords),
            ("group reset g --topic t --to earliest --dry-run", Effect::Reads),
            ("group reset --topic=--dry-run --to earliest g", Effect::Changes),
            ("group reset --topic t --to earliest -- --dry-run", Effect::Changes),
            ("schema level s", Effect::Reads),
            ("schema level -- --unset", Effect::Reads),
            ("schema level s --unset", Effect::Changes),
            ("schema register --type avro s -", Effect::Changes),
            ("topic describe -- --bootstrap=a:1", Effect::Reads),
        ] {
            assert_eq!(parse(&parser, line).expect(line).effect, expected, "{line}");
        }
    }

    #[test]
    fn a_refusal_says_why() {
        let parser = Parser::new(&Cli::command());
        let many = format!("acl add {}", "--principal u --topic t --host * ".repeat(50));
        let (group, pairs) = ("g".repeat(100_000), "--principal u --host * ".repeat(20));
        let long = format!("acl add --group {group} {pairs}");
        let filters = format!("consume t {}", "--filter=key ".repeat(FILTERS + 1));
        for (line, expected) in [
            (many.as_str(), "combinations"),
            (long.as_str(), "over 16 MiB"),
            (filters.as_str(), "at most 10 filters"),
            ("", "does not run"),
            ("start --dev", "does not run `corelog start --dev`"),
            ("topic", "does not run"),
            ("schema export x", "does not run"),
            ("topic list --bootstrap-server a:1", "does not take --bootstrap;"),
            ("consume t --share-group g", "does not take --share-group"),
            ("consume t --share-group g --exec true", "does not take --"),
            ("topic list -otext", "does not take --output"),
            ("topic list --tls-ca -", "does not take --tls-ca"),
            ("topic list --command-config=x", "does not take --command-config"),
            ("cluster status --bootstrap-controller a:1", "does not take --controller"),
            ("schema list --registry http://a", "does not take --registry"),
            ("schema register s a.avsc", "reads no file"),
            ("schema register s -- -/", "reads no file"),
            ("schema register --dir -", "does not take --dir"),
            ("schema check s - -I-", "does not take --include"),
            ("schema compare --old a", "does not run"),
            ("user add u --password-file p", "reads no file"),
            ("config set topic t --file p", "reads no file"),
            ("topic list --help", "List all topics"),
            ("topic grow t --partitions x", "invalid value 'x' for '--partitions <N>'"),
            ("topic create", "were not provided: <NAME>"),
        ] {
            let why = parse(&parser, line).err().expect(line);
            assert!(why.contains(expected) && !why.contains("Usage"), "{line}: {why}");
        }
    }
}
