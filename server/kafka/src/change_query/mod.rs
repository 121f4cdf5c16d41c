//! Answers `corelog cluster changes`, which asks in DescribeLogDirs, from this broker's image.

mod rights;

use corelog_core::id::Timestamp;
use corelog_core::metadata::Image;
use corelog_core::metadata::changes::{self, Change, Entry, Field, Kind, Retention};
use corelog_core::metadata::name::of_subject;
use corelog_core::settings::cluster::records_changes;
use corelog_drive::{Answer, Close};
use corelog_metrics::activity::signed;
use corelog_wire::messages::changes::{
    ChangeCut, ChangePage, ChangeQuery, ChangedField, ListedChange,
};
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsResponse;
use corelog_wire::text::Str;

use crate::call::Call;
use crate::offset_changes::topic_of;
use rights::Allows;

/// Bytes at which a page ends. Its last change may go beyond that.
const PAGE_BYTES: usize = 512 << 10;

/// Entries that are looked at for one page, so that a query does not hold up the work thread.
const SCANNED: usize = 10_000;

/// Bytes of a change or a field apart from its texts.
const OVERHEAD: usize = 256;

/// Needs no right on the cluster: the client gets what it may see.
pub(crate) async fn answer(mut call: Call, query: ChangeQuery) -> Result<Answer, Close> {
    call.grow(4 * PAGE_BYTES as u64).await;
    let (access, image, now) = (call.access(), call.broker.image(), call.broker.shard.now().wall);
    call.respond_offloaded(move || {
        let allows = |operation, kind, name: &str| access.allows_quietly(operation, kind, name);
        let changes = Some(page(&image, now, &query, &allows));
        DescribeLogDirsResponse { changes, ..Default::default() }
    })
    .await
}

fn page(image: &Image, now: Timestamp, query: &ChangeQuery, allows: Allows<'_>) -> ChangePage {
    let before = u64::try_from(query.before_id).unwrap_or(u64::MAX);
    let (changes, next_before_id) = select(changes::list(image, now, before), query, allows);
    let cut = |(kind, time): (Kind, Timestamp)| ChangeCut {
        kind: Str::from_static(kind.name()),
        time_ms: time.0,
    };
    let newest = || changes::list(image, now, u64::MAX).next().map(|entry| signed(entry.id));
    ChangePage {
        is_recorded: records_changes(image),
        retention_ms: signed(Retention::of(image).ms),
        newest_id: (query.limit <= 0).then(newest).flatten().unwrap_or(-1),
        next_before_id,
        cuts: changes::cuts(image, now).into_iter().map(cut).collect(),
        changes,
    }
}

/// The first entries that are wanted and visible, and where the next page begins, or -1.
fn select(
    entries: impl Iterator<Item = Entry>,
    query: &ChangeQuery,
    allows: Allows<'_>,
) -> (Vec<ListedChange>, i64) {
    let kinds = query.kinds.iter().take(Kind::ALL.len()).filter_map(|name| Kind::parse(name));
    let (kinds, limit) = (Vec::from_iter(kinds), usize::try_from(query.limit).unwrap_or(0));
    let (mut found, mut bytes) = (Vec::new(), 0);
    for (scanned, mut entry) in entries.enumerate() {
        if scanned == SCANNED || found.len() == limit || bytes >= PAGE_BYTES {
            return (found, signed(entry.id) + 1);
        }
        if (query.kinds.is_empty() || kinds.contains(&entry.change.kind))
            && is_wanted(&entry, query)
            && rights::reveal(&mut entry.change, allows)
            && query.topic.as_ref().is_none_or(|topic| narrow(&mut entry.change, topic))
        {
            bytes += size(&entry);
            found.push(listed(entry));
        }
    }
    (found, -1)
}

fn is_wanted(entry: &Entry, query: &ChangeQuery) -> bool {
    let is = |wanted: &Option<Str>, text: &str| wanted.as_ref().is_none_or(|it| **it == *text);
    (query.since_ms..query.until_ms).contains(&entry.time.0)
        && is(&query.principal, &entry.author.principal)
        && is(&query.resource, &entry.change.name)
}

/// Whether a change concerns a topic. It loses the offsets of other topics.
fn narrow(change: &mut Change, topic: &str) -> bool {
    match change.kind {
        Kind::Offsets | Kind::Group => {
            change.fields.retain(|field| topic_of(field) == topic);
            !change.fields.is_empty()
        }
        Kind::Acl => change.name == topic && change.fields.iter().any(is_on_topic),
        Kind::Schema => of_subject(&change.name) == topic,
        Kind::Topic
        | Kind::TopicConfig
        | Kind::Reassignment
        | Kind::Leader
        | Kind::Records
        | Kind::Transaction
        | Kind::Directory
        | Kind::Restore => change.name == topic,
        _ => false,
    }
}

/// Whether the field of an ACL names topics as the type of its resource.
fn is_on_topic(Field { name, old, new }: &Field) -> bool {
    name == "resource" && old.iter().chain(new).any(|it| it.eq_ignore_ascii_case("topic"))
}

fn size(Entry { author, change, .. }: &Entry) -> usize {
    let own = [&author.principal, &author.client_id, &change.name, &change.summary];
    let fields = change.fields.iter().flat_map(|it| it.old.iter().chain(&it.new).chain([&it.name]));
    let texts: usize = own.into_iter().chain(fields).map(String::len).sum();
    OVERHEAD * (1 + change.fields.len()) + texts
}

fn listed(Entry { id, time, author, change }: Entry) -> ListedChange {
    let fields = change.fields.into_iter().map(|field| ChangedField {
        name: field.name.into(),
        old: field.old.map(Str::from),
        new: field.new.map(Str::from),
    });
    ListedChange {
        id: signed(id),
        time_ms: time.0,
        principal: author.principal.clone().into(),
        host: author.host.clone().into(),
        client_id: author.client_id.clone().into(),
        api: author.api.clone().into(),
        kind: Str::from_static(change.kind.name()),
        action: Str::from_static(change.action.name()),
        resource: change.name.into(),
        summary: change.summary.into(),
        fields: fields.collect(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use corelog_core::metadata::changes::{Action, Author};

    use super::*;

    /// Newest first. Only the topic of each 7,000th is `rare`.
    fn entries(before: u64, summary: &str) -> impl Iterator<Item = Entry> {
        let [principal, host, client_id, api] = ["User:a", "h", "c", "Api"].map(String::from);
        let author = Arc::new(Author { principal, host, client_id, api });
        (0..before.min(25_000)).rev().map(move |id| {
            let name = if id % 7_000 == 0 { "rare" } else { "usual" };
            let change = Change::new(Kind::Topic, Action::Created, name, summary);
            Entry { id, time: Timestamp(signed(id)), author: author.clone(), change }
        })
    }

    /// The ids of each page.
    fn pages(query: &ChangeQuery, summary: &str) -> Vec<Vec<i64>> {
        let (mut pages, mut before) = (Vec::new(), i64::MAX);
        while let Ok(cursor) = u64::try_from(before) {
            let (found, next) = select(entries(cursor, summary), query, &|_, _, _| true);
            pages.push(found.iter().map(|one| one.id).collect());
            before = next;
        }
        pages
    }

    #[test]
    fn pages_are_bounded_and_skip_nothing() {
        let all = ChangeQuery { limit: i32::MAX, until_ms: i64::MAX, ..Default::default() };
        let rare = ChangeQuery { topic: Some("rare".into()), ..all.clone() };
        assert_eq!(pages(&rare, ""), [vec![21_000], vec![14_000, 7_000], vec![0]]);
        let few = ChangeQuery { limit: 2, since_ms: 24_996, until_ms: 24_999, ..all.clone() };
        assert_eq!(pages(&few, "")[..2], [vec![24_998, 24_997], vec![24_996]]);
        let long = pages(&all, &"x".repeat(1000));
        assert!(long.iter().all(|page| page.len() < PAGE_BYTES / 1000));
        assert!(long.concat().into_iter().eq((0..25_000).rev()));
        let unknown = ChangeQuery { kinds: vec!["later".into()], ..all };
        assert_eq!(pages(&unknown, "").concat(), [0; 0]);
    }
}
