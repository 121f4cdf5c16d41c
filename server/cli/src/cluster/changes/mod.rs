//! `corelog cluster changes`: who changed what and when, with the old and the new values.

mod ask;
mod page;

use clap::Args;
use clap::builder::PossibleValuesParser;
use corelog_core::metadata::changes::Kind;
use corelog_core::settings::cluster::CHANGES_NOT_RECORDED;
use corelog_wire::messages::changes::ChangeQuery;

use super::survey::first_to_respond;
use crate::client::ClientArguments;
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::{print, print_warning};
use crate::place::Place;
use ask::Source;
use page::Page;

#[derive(Debug, Args)]
#[command(
    after_help = "For the changes of a group or a user, give --resource NAME. For those that \
                        a user has made, give --principal NAME."
)]
pub(crate) struct ChangesArguments {
    /// Only changes from this time on, such as 2h (ago), 2026-01-31 or 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = time)]
    since: Option<i64>,
    /// Only changes before this time
    #[arg(long, value_name = "TIME", value_parser = time)]
    until: Option<i64>,
    /// Only changes made by this user or other principal; alice stands for User:alice
    #[arg(long, value_name = "NAME")]
    principal: Option<String>,
    /// Only changes of these kinds
    #[arg(long, value_delimiter = ',', value_parser = kinds())]
    kind: Vec<String>,
    /// Only changes of the topic, group, user, subject or other resource with this name
    #[arg(long, value_name = "NAME")]
    resource: Option<String>,
    /// Only changes of this topic, its configs, records and schemas, and of offsets in it
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// The most changes to show, newest first
    #[arg(long, value_name = "N", default_value_t = 50)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// Continue a list behind the change with this id
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(i64).range(0..))]
    before: Option<i64>,
    #[command(flatten)]
    client: ClientArguments,
}

fn kinds() -> PossibleValuesParser {
    PossibleValuesParser::new(Kind::ALL.iter().map(|kind| kind.name()))
}

/// In milliseconds since 1970. A span counts back from now.
fn time(text: &str) -> Result<i64, &'static str> {
    match text.parse().or_else(|_| format!("@-{text}").parse()) {
        Ok(Place::Time(time)) => Ok(time),
        _ => Err("not one of 2h, 7d, 2026-01-31, 2026-01-31T12:00:00Z, @MILLISECONDS"),
    }
}

impl ChangesArguments {
    fn query(&self) -> Result<ChangeQuery, Failure> {
        let (since_ms, until_ms) = (self.since.unwrap_or(0), self.until.unwrap_or(i64::MAX));
        if until_ms <= since_ms {
            return Err(Failure::Usage("--until must be later than --since".to_owned()));
        }
        let principal = self.principal.as_ref().map(|name| match name.contains(':') {
            true => name.clone(),
            false => format!("User:{name}"),
        });
        let mut kinds = self.kind.clone();
        kinds.sort();
        kinds.dedup();
        Ok(ChangeQuery {
            before_id: self.before.unwrap_or(-1),
            limit: 0,
            since_ms,
            until_ms,
            principal: principal.map(Into::into),
            kinds: kinds.into_iter().map(Into::into).collect(),
            resource: self.resource.clone().map(Into::into),
            topic: self.topic.clone().map(Into::into),
        })
    }
}

/// For a principal whose type is `User` in other letters, which matches no user.
fn spelling_hint(principal: &str) -> Option<String> {
    let (kind, name) = principal.split_once(':')?;
    (kind != "User" && kind.eq_ignore_ascii_case("User"))
        .then(|| format!("principals are case-sensitive; try --principal User:{}", Escaped(name)))
}

pub(super) fn run(arguments: &ChangesArguments) -> Result<(), Failure> {
    let (query, client) = (arguments.query()?, &arguments.client);
    let mut source = Source::find(first_to_respond(&client.bootstrap)?)?;
    let (changes, has_more) = source.list(&query, arguments.limit as usize)?;
    if !source.state.is_recorded {
        print_warning(CHANGES_NOT_RECORDED);
    }
    if changes.is_empty()
        && let Some(hint) = arguments.principal.as_deref().and_then(spelling_hint)
    {
        print_warning(hint);
    }
    let page = Page::new(source, &query, changes, has_more);
    page.warnings().for_each(print_warning);
    print(client.output, &page)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_in_other_letters_gets_a_hint() {
        for text in ["user:alice", "USER:alice"] {
            assert!(spelling_hint(text).is_some_and(|it| it.ends_with(" User:alice")), "{text}");
        }
        for text in ["User:alice", "alice", "Group:ops"] {
            assert_eq!(spelling_hint(text), None, "{text}");
        }
    }

    #[test]
    fn a_time_is_a_span_or_a_date() {
        for (text, expected) in [("@5", 5), ("1970-01-02", 86_400_000), ("99999d", 0)] {
            assert_eq!(time(text), Ok(expected), "{text}");
        }
        for text in ["5", "start", "-2h", "yesterday", ""] {
            assert!(time(text).is_err(), "{text}");
        }
    }
}
