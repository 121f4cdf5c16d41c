//! The pages of the list of changes, as the image holds them.
//!
//! A page is stored as a config of Kafka's unknown resource type, which Java brokers and earlier
//! releases ignore. The resource is named after the kind of its changes, and the config after its
//! time and number.

use std::cmp::Ordering;
use std::sync::Arc;

use crate::id::Timestamp;
use crate::metadata::image::Image;
use crate::metadata::record::{ConfigRecord, ConfigResource, Record};
use crate::sorted::Sorted;

const RESOURCE: ConfigResource = ConfigResource::Other(0);
const PREFIX: &str = "corelog.changes.";

/// The config that has the time of the newest page that the cap has removed.
const CUT: &str = "cut";

/// Bytes that a page takes besides its text.
const PAGE_OVERHEAD: u64 = 64;

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal,)*) => {
        /// What a change is about. Each variant says what the change's name is.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Kind {
            $($(#[$doc])* $kind,)*
        }

        impl Kind {
            /// In their order.
            pub const ALL: [Kind; [$($name),*].len()] = [$(Kind::$kind),*];

            /// Its stable name, in the metadata and for programs.
            #[must_use]
            pub fn name(self) -> &'static str {
                [$($name),*][self as usize]
            }
        }
    };
}

kinds! {
    /// The topic that was created, deleted or given partitions.
    Topic = "topic",
    /// The topic.
    TopicConfig = "topic-config",
    /// The group.
    GroupConfig = "group-config",
    /// The broker's id; empty for all brokers.
    BrokerConfig = "broker-config",
    /// The subscription to metrics of clients.
    ClientMetrics = "client-metrics",
    /// The id of the node whose loggers have new levels.
    Logger = "logger",
    /// The resource name of the ACL.
    Acl = "acl",
    /// The SCRAM user.
    User = "user",
    /// The id of the delegation token.
    Token = "token",
    /// The entity, such as `user=bob client-id=<default>`.
    Quota = "quota",
    /// The feature.
    Feature = "feature",
    /// The topic; empty for the throttle of all moves.
    Reassignment = "reassignment",
    /// The topic whose partitions have new leaders.
    Leader = "leader",
    /// The id of the broker, controller or voter.
    Node = "node",
    /// The group whose offsets were reset or deleted.
    Offsets = "offsets",
    /// The group.
    Group = "group",
    /// The topic whose records were deleted.
    Records = "records",
    /// The topic in which a transaction was aborted.
    Transaction = "transaction",
    /// The topic whose replicas move to other directories.
    Directory = "directory",
    /// The subject in the schema registry.
    Schema = "schema",
    /// What is restored.
    Restore = "restore",
    /// The cluster of Kafka Connect.
    Connect = "connect",
}

impl Kind {
    /// The inverse of [`name`](Self::name).
    #[must_use]
    pub fn parse(name: &str) -> Option<Kind> {
        Kind::ALL.into_iter().find(|kind| kind.name() == name)
    }

    fn record(self, name: String, value: Option<String>) -> Record {
        let resource_name = format!("{PREFIX}{}", self.name());
        Record::Config(ConfigRecord { resource: RESOURCE, resource_name, name, value })
    }

    /// The record which says that the cap has removed pages of this kind up to this time.
    pub(in crate::metadata) fn cut_record(self, until: Timestamp) -> Record {
        self.record(CUT.to_owned(), Some(until.0.to_string()))
    }
}

/// Encoded changes of one kind, from one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// What the changes are about.
    pub kind: Kind,
    /// When they were made.
    pub time: Timestamp,
    /// Their author, and then each of them.
    pub text: String,
}

impl Page {
    /// What it counts towards the cap.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.text.len() as u64 + PAGE_OVERHEAD
    }

    /// Its name on the way from a broker to the controller.
    pub(in crate::metadata) fn label(&self) -> String {
        format!("{PREFIX}{}.{}", self.kind.name(), self.time.0)
    }

    /// The page with this [label](Self::label).
    pub(in crate::metadata) fn labelled(label: &str, text: &str) -> Option<Page> {
        let (kind, time) = label.strip_prefix(PREFIX)?.split_once('.')?;
        let (kind, time) = (Kind::parse(kind)?, Timestamp(time.parse().ok()?));
        Some(Page { kind, time, text: text.to_owned() })
    }
}

/// A page in the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::metadata) struct StoredPage {
    /// The offset of the record that has added it.
    pub number: u64,
    pub page: Page,
}

impl StoredPage {
    pub(in crate::metadata) fn record(&self) -> Record {
        self.page.kind.record(self.name(), Some(self.page.text.clone()))
    }

    pub(in crate::metadata) fn removal(&self) -> Record {
        self.page.kind.record(self.name(), None)
    }

    fn name(&self) -> String {
        format!("{}.{}", self.page.time.0, self.number)
    }

    fn key(&self) -> (Kind, Timestamp, u64) {
        (self.page.kind, self.page.time, self.number)
    }
}

/// The totals of one kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::metadata) struct Shelf {
    pub bytes: u64,
    pub cut: Option<Timestamp>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::metadata) struct Pages {
    /// By kind, time and number.
    all: Sorted<Arc<StoredPage>>,
    shelves: Arc<[Shelf; Kind::ALL.len()]>,
}

impl Pages {
    /// Returns whether the record is about the list. That of a later release's kind is not.
    pub(in crate::metadata) fn replay(&mut self, record: &ConfigRecord) -> bool {
        let kind = record.resource_name.strip_prefix(PREFIX).and_then(Kind::parse);
        let Some(kind) = kind.filter(|_| record.resource == RESOURCE) else { return false };
        if record.name == CUT {
            let until = record.value.as_ref().and_then(|text| text.parse().ok());
            self.shelf_mut(kind).cut = until.map(Timestamp);
            return true;
        }
        let numbers = record.name.split_once('.');
        let numbers = numbers.and_then(|(time, number)| time.parse().ok().zip(number.parse().ok()));
        let Some((time, number)) = numbers else { return false };
        let time = Timestamp(time);
        self.remove((kind, time, number));
        if let Some(text) = record.value.clone() {
            self.insert(StoredPage { number, page: Page { kind, time, text } });
        }
        true
    }

    pub(in crate::metadata) fn insert(&mut self, stored: StoredPage) {
        let (key, bytes) = (stored.key(), stored.page.bytes());
        if self.all.insert(Arc::new(stored), |other| other.key().cmp(&key)) {
            self.shelf_mut(key.0).bytes += bytes;
        }
    }

    fn remove(&mut self, key: (Kind, Timestamp, u64)) -> Option<Arc<StoredPage>> {
        let removed = self.all.remove(|other| other.key().cmp(&key))?;
        self.shelf_mut(key.0).bytes -= removed.page.bytes();
        Some(removed)
    }

    pub(in crate::metadata) fn remove_oldest(&mut self, kind: Kind) -> Option<Arc<StoredPage>> {
        let key = self.of_kind(kind).next()?.key();
        self.remove(key)
    }

    /// The oldest first.
    pub(in crate::metadata) fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &StoredPage> {
        self.all.range(move |other| other.page.kind.cmp(&kind)).map(Arc::as_ref)
    }

    pub(in crate::metadata) fn contains(&self, page: &Page) -> bool {
        let order = |other: &Arc<StoredPage>| -> Ordering {
            (other.page.kind, other.page.time).cmp(&(page.kind, page.time))
        };
        self.all.range(order).any(|other| other.page == *page)
    }

    pub(in crate::metadata) fn shelf(&self, kind: Kind) -> Shelf {
        self.shelves[kind as usize]
    }

    fn shelf_mut(&mut self, kind: Kind) -> &mut Shelf {
        &mut Arc::make_mut(&mut self.shelves)[kind as usize]
    }

    pub(in crate::metadata) fn bytes(&self) -> u64 {
        self.shelves.iter().map(|shelf| shelf.bytes).sum()
    }

    pub(super) fn records(&self) -> impl Iterator<Item = Record> {
        let cut = |kind: Kind| Some(kind.cut_record(self.shelf(kind).cut?));
        self.all.iter().map(|stored| stored.record()).chain(Kind::ALL.into_iter().filter_map(cut))
    }
}

impl Image {
    pub(in crate::metadata) fn change_pages(&self) -> &Pages {
        &self.changes
    }

    /// Whether the list of changes has any page.
    #[must_use]
    pub fn has_changes(&self) -> bool {
        !self.changes.all.is_empty()
    }

    /// This image without the list of changes.
    #[must_use]
    pub fn without_changes(self) -> Image {
        Image { changes: Pages::default(), ..self }
    }
}
