//! A caller's rights on subjects, which are the rights on topics.

use corelog_client::nonblocking::Caller;
use corelog_client::shell;
use corelog_http_listener::{Right, Rights};
use corelog_metadata::acl::{Operation, WILDCARD};
use corelog_metadata::metadata::name as topic_name;

use crate::error::{Code, Result};
use crate::subject;

/// Rights in one question to the broker.
pub(crate) const CHUNK: usize = 1000;

/// Which entries of a list a request wants.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Page {
    pub(crate) offset: usize,
    pub(crate) limit: usize,
}

impl Page {
    pub(crate) const FIRST: Page = Page { offset: 0, limit: 1 };
    pub(crate) const ALL: Page = Page { offset: 0, limit: usize::MAX };

    /// This page and the entry after it, which shows whether the list continues.
    pub(crate) fn and_next(self) -> Page {
        Page { limit: self.limit.saturating_add(1), ..self }
    }

    pub(crate) fn of<T>(self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        items.into_iter().skip(self.offset).take(self.limit).collect()
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Access<'a> {
    pub(crate) rights: &'a dyn Rights,
    pub(crate) caller: &'a Caller,
}

impl Access<'_> {
    /// For the registry or a context, the right is on the cluster.
    pub(crate) async fn require(self, operation: Operation, scope: &str) -> Result<()> {
        let right = right(operation, scope);
        if self.rights.check(self.caller, right.clone()).await? {
            return Ok(());
        }
        let (name, flag) = match operation {
            Operation::Describe => ("Describe", "describe"),
            Operation::Write => ("Write", "write"),
            Operation::Delete => ("Delete", "delete"),
            Operation::AlterConfigs => ("AlterConfigs", "alter-configs"),
            other => unreachable!("the registry never asks for {other:?}"),
        };
        let (principal, topic) = (&self.caller.principal, right.topic.as_deref());
        let resource = topic.map_or("the cluster".to_owned(), |it| format!("the topic '{it}'"));
        let advice = advice(principal, flag, topic);
        Code::Denied.refuse(format!("{principal} lacks {name} on {resource}. {advice}"))
    }

    /// Whether the caller may describe the scope. A denial is not audited.
    pub(crate) async fn sees(self, scope: &str) -> Result<bool> {
        let rights = vec![right(Operation::Describe, scope)];
        Ok(self.rights.filter(self.caller, rights).await? == [true])
    }

    /// A page of the items whose subjects the caller may describe.
    pub(crate) async fn visible<T: Send>(
        self,
        items: Vec<T>,
        subject: fn(&T) -> &str,
        page: Page,
    ) -> Result<Vec<T>> {
        let wanted = page.offset.saturating_add(page.limit);
        let (mut items, mut found, mut size) = (items.into_iter(), Vec::new(), wanted.min(CHUNK));
        while found.len() < wanted && items.len() > 0 {
            let chunk = Vec::from_iter(items.by_ref().take(size));
            let rights = chunk.iter().map(|item| right(Operation::Describe, subject(item)));
            let rights = Vec::from_iter(rights);
            let allowed = self.rights.filter(self.caller, rights).await?;
            found
                .extend(chunk.into_iter().zip(allowed).filter_map(|(item, is)| is.then_some(item)));
            size = CHUNK.min(size * 8);
        }
        Ok(page.of(found))
    }
}

fn right(operation: Operation, scope: &str) -> Right {
    Right { operation, topic: (!subject::is_wide(scope)).then(|| subject::topic(scope).to_owned()) }
}

/// The command that grants a right and no more. The caller has chosen the subject, and an
/// administrator will paste the command.
fn advice(principal: &str, operation: &str, topic: Option<&str>) -> String {
    let excess = match topic {
        _ if principal == "User:*" => "all users; use another user",
        Some(WILDCARD) => "all topics; use another subject",
        Some(name) if name == "_schemas" || topic_name::is_internal(name) => {
            "an internal topic; use another subject"
        }
        _ => "",
    };
    if !excess.is_empty() {
        return format!("An ACL with that name would cover {excess}.");
    }
    let is_usual = |name: &str| {
        let is_subject = name.contains('/') || name.starts_with(":.");
        topic_name::check(name).is_ok() || is_subject && shell::word(name) == name
    };
    // `acl add` would trim or refuse other names.
    let is_taken = topic.is_none_or(is_usual) && principal.bytes().all(|it| it.is_ascii_graphic());
    format!(
        "To grant it: corelog acl add {} --operation {operation} {}{}",
        shell::flag("principal", principal),
        topic.map_or("--cluster".to_owned(), |name| shell::flag("topic", name)),
        if is_taken { "" } else { " --verbatim" }
    )
}
