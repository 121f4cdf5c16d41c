//! A caller's rights on subjects, which are the rights on topics.

use corelog_client::nonblocking::Caller;
use corelog_core::acl::Operation;
use corelog_http_listener::{Right, Rights};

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
        let (resource, flags) = match &right.topic {
            Some(topic) => (format!("the topic '{topic}'"), format!("--topic {}", quote(topic))),
            None => ("the cluster".to_owned(), "--cluster".to_owned()),
        };
        let principal = &self.caller.principal;
        Code::Denied.refuse(format!(
            "{principal} lacks {name} on {resource}. To grant it: corelog acl add --principal {} \
             --operation {flag} {flags}",
            quote(principal)
        ))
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

/// A word for the shell: an administrator will paste the command.
fn quote(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}
