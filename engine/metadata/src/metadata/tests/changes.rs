//! The list of changes, on a single node.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use crate::file::SnapshotId;
use crate::id::{Instant, LeaderEpoch, Now, Offset, Timestamp, TopicId};
use crate::metadata::changes::{
    self, Action, Author, Change, Entry, Field, Kind, REQUEST_BYTES, Recorder, Signature, paginate,
};
use crate::metadata::command::{
    AlterConfigs, AlterQuotas, Alteration, Clamp, Configured, CreatePartitions, CreateTopics,
    Defaults, FeatureUpdate, Growth, Limits, Mode, NewTopic, QuotaAlteration, TopicRef,
};
use crate::metadata::image::{DelegationToken, StoredCredential, acl_record};
use crate::metadata::record::{Broker, BrokerId, DirectoryId, MAX_STRING, QuotaValue, Value};
use crate::metadata::security::{CredentialChange, SecurityCommand};
use crate::metadata::snapshot::Snapshot;
use crate::metadata::tiering::TieringCommand;
use crate::metadata::{Command, Controller, Image, Outcome, Record};

const DAY: i64 = 86_400_000;

fn signature() -> Arc<Signature> {
    let [principal, host, client_id, api] = ["User:a 1:é", "::1", "", "Api"].map(String::from);
    let author = Author { principal, host, client_id, api };
    Arc::new(Signature { author, may_be_secret: |name| name.starts_with("plugin.") })
}

fn line(change: &Change) -> String {
    let fields = change.fields.iter().map(|field| format!("; {field}"));
    let (kind, action) = (change.kind.name(), change.action.name());
    format!("{kind} {action} [{}] {}{}", change.name, change.summary, String::from_iter(fields))
}

struct Node {
    controller: Controller,
    now: Timestamp,
}

impl Node {
    fn new() -> Node {
        let broker = Broker { id: BrokerId(1), directory: DirectoryId([3; 16]) };
        let mut controller = Controller::new(broker, Image::default());
        controller.replay(&Controller::bootstrap(&[])).unwrap();
        Node { controller, now: Timestamp(DAY) }
    }

    fn image(&self) -> &Arc<Image> {
        self.controller.image()
    }

    fn run(&mut self, command: Command) -> Outcome {
        let decision = self.controller.decide_all(&[command]).unwrap().remove(0);
        self.replay(&decision.records);
        decision.outcome.unwrap()
    }

    /// Through their encoding, which has limits.
    fn replay(&mut self, records: &[Record]) {
        let read = records.iter().map(|record| Record::decode(&record.encode()).unwrap());
        self.controller.replay(&Vec::from_iter(read)).unwrap();
    }

    /// Runs the command of a word. The list must have gained the changes that the outcome has.
    fn ask(&mut self, word: &str) -> Vec<String> {
        let (command, known) = (command(self.image(), word), self.list().len());
        let outcome = self.run(Command::By(signature(), self.now, Box::new(command)));
        let Outcome::Recorded(_, changes) = outcome else { panic!("{outcome:?}") };
        let listed = self.list().into_iter().rev().skip(known).map(|entry| entry.change);
        assert_eq!(Vec::from_iter(listed), changes, "{word}");
        changes.iter().map(line).collect()
    }

    fn record(&mut self, records: &[Record]) -> Vec<Change> {
        let (before, mut recorder) = (self.image().clone(), Recorder::new(signature(), self.now));
        self.replay(records);
        let pages = recorder.record([&before, self.image()], records, usize::MAX);
        self.replay(&pages);
        recorder.finish()
    }

    /// As a broker sends changes that are no metadata.
    fn note(&mut self, changes: &[Change]) {
        let pages = paginate(&signature().author, self.now, changes, REQUEST_BYTES);
        let command = TieringCommand::RecordChanges(pages);
        assert_eq!(TieringCommand::decode(&command.encode()).as_ref(), Ok(&command));
        assert_eq!(self.run(Command::Tiering(command)), Outcome::Tiering(Ok(())));
    }

    /// A snapshot checks that its records add up to the image.
    fn list(&self) -> Vec<Entry> {
        let id = SnapshotId { end: Offset(self.image().version() as i64), epoch: LeaderEpoch(0) };
        Snapshot { id, image: self.image().clone(), timestamp: self.now }.encode().unwrap();
        changes::list(self.image(), self.now, u64::MAX).collect()
    }
}

/// The command of a word such as `topic:a=1`, which replaces all configs.
fn command(image: &Image, word: &str) -> Command {
    let (verb, rest) = word.split_once(':').unwrap_or((word, ""));
    let configs = rest.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
    let (to, mode, limits) = (BTreeMap::from_iter(configs), Mode::Apply, Limits::of(9));
    let alter = |of, from| {
        let alterations = vec![Alteration { of, from, to: Arc::new(to.clone()) }];
        Command::AlterConfigs(AlterConfigs { alterations, mode, max_groups: 1 })
    };
    let credentials = |one| Command::Security(SecurityCommand::AlterCredentials(vec![one]));
    match verb {
        "create" | "validate" => {
            let configs = to.iter().map(|(name, it)| (name.clone(), Some(it.clone()))).collect();
            let (name, id, assignments) = ("t".into(), TopicId([7; 16]), Vec::new());
            let topic =
                NewTopic { name, id, partitions: 2, replication_factor: 1, assignments, configs };
            let mode = if verb == "create" { mode } else { Mode::ValidateOnly };
            let (topics, defaults) =
                (vec![topic], Defaults { partitions: 1, replication_factor: None });
            Command::CreateTopics(CreateTopics {
                topics,
                mode,
                defaults,
                clamp: Clamp::Off,
                limits,
            })
        }
        "grow" => {
            let topics = vec![Growth { name: "t".into(), partitions: 5, assignments: None }];
            Command::CreatePartitions(CreatePartitions { topics, mode, limits })
        }
        "delete" => Command::DeleteTopics(vec![TopicRef::ByName("t".into())]),
        "topic" => alter(Configured::Topic("t".into()), image.topic("t").unwrap().configs.clone()),
        "all" => alter(Configured::Broker(None), image.broker_configs(None)),
        "group" => alter(Configured::Group("g".into()), Arc::default()),
        "quota" => {
            let entity = [("user".into(), Some("u".into())), ("client-id".into(), None)].into();
            let changes = [("rate".into(), rest.parse().ok().map(QuotaValue))].into();
            let alterations = vec![QuotaAlteration { entity, changes }];
            Command::AlterQuotas(AlterQuotas { alterations, mode, max_entities: 1 })
        }
        "feature" => {
            let update = FeatureUpdate { name: rest.into(), level: 1, is_downgrade: false };
            Command::UpdateFeatures(vec![update], mode)
        }
        "user" => credentials(CredentialChange::Set(StoredCredential {
            user: "u".into(),
            mechanism: 1,
            salt: rest.into(),
            stored_key: vec![1; 32],
            server_key: vec![2; 32],
            iterations: 4096,
        })),
        "nobody" => credentials(CredentialChange::Delete("u".into(), 1)),
        _ => panic!("{word}"),
    }
}

#[test]
fn a_command_lists_what_it_has_changed_and_no_secret() {
    const ALL: &str = "broker-config altered [] altered configs of all brokers; ";
    const QUOTA: &str = "quota altered [user=u client-id=<default>] altered quotas of user=u \
                         client-id=<default>; rate: ";
    const USER: &str = "the SCRAM-SHA-256 credential of \"u\"; password: ";
    let mut node = Node::new();
    #[rustfmt::skip]
    let rows: &[(&str, &[&str])] = &[
        ("validate", &[]),
        ("create:a=1", &["topic created [t] created topic t; partitions: (none) -> 2; ",
            "replication.factor: (none) -> 1; a: (none) -> 1"]),
        ("create", &[]),
        ("topic:a=1", &[]),
        ("topic:a=2", &["topic-config altered [t] altered configs of topic 't'; a: 1 -> 2"]),
        ("grow", &["topic altered [t] added 3 partitions to topic t; partitions: 2 -> 5"]),
        ("delete", &["topic deleted [t] deleted topic t; partitions: 5 -> (none); ",
            "replication.factor: 1 -> (none); a: 2 -> (none)"]),
        ("group:b=", &["group-config altered [g] altered configs of group 'g'; b: (none) -> "]),
        ("all:ssl.key.password=x", &[ALL, "ssl.key.password: (none) -> [hidden]"]),
        ("all:ssl.key.password=y", &[ALL, "ssl.key.password: [hidden] -> [hidden]"]),
        ("all:plugin.a=x", &[ALL, "plugin.a: (none) -> [hidden]; ",
            "ssl.key.password: [hidden] -> (none)"]),
        ("all", &[ALL, "plugin.a: [hidden] -> (none)"]),
        ("all:url=http://u:p@/@a,http://b", &[ALL, "url: (none) -> http://[hidden]@a,http://b"]),
        ("quota:1024", &[QUOTA, "(none) -> 1024"]),
        ("quota:1024", &[]),
        ("quota", &[QUOTA, "1024 -> (none)"]),
        ("feature:group.version", &["feature altered [group.version] set feature group.version ",
            "to level 1; level: 0 -> 1"]),
        ("user:x", &["user created [u] set ", USER, "(none) -> [hidden]; ",
            "iterations: (none) -> 4096"]),
        ("user:y", &["user altered [u] set ", USER, "[hidden] -> [hidden]"]),
        ("nobody", &["user deleted [u] deleted ", USER, "[hidden] -> (none); ",
            "iterations: 4096 -> (none)"]),
    ];
    for (word, expected) in rows {
        assert_eq!(node.ask(word).concat(), expected.concat(), "{word}");
    }
    let all = node.list();
    assert!(all.iter().all(|one| *one.author == signature().author && one.time == node.now));
    assert!(all.is_sorted_by(|one, next| one.id > next.id));
    assert_eq!(Vec::from_iter(changes::list(node.image(), node.now, all[3].id)), all[4..]);
    assert!(!Image::clone(node.image()).without_changes().has_changes());
}

#[test]
fn acls_and_tokens_are_listed_with_their_values() {
    let acl = Acl {
        resource_type: ResourceType::Topic,
        resource_name: "t".into(),
        pattern_type: PatternType::Literal,
        principal: "User:b".into(),
        host: "*".into(),
        operation: Operation::Read,
        permission: Permission::Allow,
    };
    let removal =
        Record::of_type("remove_access_control_entry", vec![("id", Value::Uuid([1; 16]))]);
    let token =
        |ms| DelegationToken { id: "k".into(), expiry: Timestamp(ms), ..Default::default() };
    let mut node = Node::new();
    for (record, expected) in [
        (
            acl_record([1; 16], &acl),
            ["acl created [t] created the ACL", "principal: (none) -> User:b"],
        ),
        (removal, ["acl deleted [t] deleted the ACL", "host: * -> (none)"]),
        (token(5).record(), ["token created [k] created the", "expiry.timestamp.ms: (none) -> 5"]),
        (token(9).record(), ["token altered [k] set the expiry", "expiry.timestamp.ms: 5 -> 9"]),
    ] {
        let found = String::from_iter(node.record(&[record]).iter().map(line));
        assert!(found.starts_with(expected[0]) && found.contains(expected[1]), "{found}");
    }
}

fn reset(group: usize, fields: usize, bytes: usize) -> Change {
    let field = |at| Field::new(at, None::<&str>, Some("é".repeat(bytes / 2)));
    Change::new(Kind::Offsets, Action::Altered, group, "reset").with((0..fields).map(field))
}

#[test]
fn a_large_change_is_split_and_a_repeated_one_is_listed_once() {
    let (mut node, change) = (Node::new(), reset(0, 200, MAX_STRING));
    node.note(std::slice::from_ref(&change));
    node.note(std::slice::from_ref(&change));
    let entries = node.list();
    let fields = entries.iter().rev().flat_map(|entry| entry.change.fields.clone());
    assert!(entries.len() > 5 && Vec::from_iter(fields) == change.fields);
    assert!(
        change.fields[0].new.as_ref().is_some_and(|it| it.len() <= 1024 && it.ends_with("é..."))
    );
}

#[test]
fn a_request_keeps_ten_thousand_topics_and_counts_what_is_beyond_its_limit() {
    for (count, is_whole) in [(10_000, true), (20_000, false)] {
        let topic = |at: u128| {
            let name = format!("a-topic-with-a-name-of-usual-length-{at}").into();
            Record::Topic { name, id: TopicId((at + 9).to_be_bytes()) }
        };
        let mut node = Node::new();
        assert_eq!(node.record(&Vec::from_iter((0..count).map(topic))).len() as u128, count);
        let all = Vec::from_iter(changes::list(node.image(), node.now, u64::MAX));
        let rest = format!("made {} more changes, too many to keep", count + 1 - all.len() as u128);
        assert_eq!(
            (all.len() as u128 == count, all[0].change.summary != rest),
            (is_whole, is_whole)
        );
        assert!(node.image().change_pages().bytes() < REQUEST_BYTES + 1_000);
    }
}

#[test]
fn a_flood_of_one_kind_spares_the_others() {
    let mut node = Node::new();
    node.ask("all:changes.retention.bytes=65536");
    for group in 0..1_000 {
        node.now.0 += 1;
        node.note(&[reset(group, 1, 100)]);
        assert!(node.image().change_pages().bytes() <= 65_536);
    }
    let all = node.list();
    let [newest, .., oldest, config] = &all[..] else { panic!("{all:?}") };
    assert_eq!((&*newest.change.name, config.change.kind), ("999", Kind::BrokerConfig));
    let until = Timestamp(oldest.time.0 - 1);
    assert_eq!(changes::cuts(node.image(), node.now), [(Kind::Offsets, until)]);
    assert_eq!(changes::cuts(node.image(), Timestamp(92 * DAY)), []);
}

#[test]
fn old_changes_are_hidden_at_once_and_removed_when_the_clock_is_believed() {
    let mut node = Node::new();
    for day in [1, 50] {
        node.now = Timestamp(day * DAY);
        node.note(&[reset(day as usize, 1, 2)]);
    }
    let mut clock = changes::clock(node.image(), Instant(0));
    // Minutes since the start, the clock's day, and the changes that are listed and stored.
    for (minutes, day, listed, stored) in
        [(10, 50, 2, 2), (20, 999, 0, 2), (30, 50, 2, 2), (40, 100, 1, 2), (100, 100, 1, 1)]
    {
        node.now = Timestamp(day * DAY);
        let now = clock.at(Now { instant: Instant(minutes * 60_000_000), wall: node.now }).steady;
        while node.run(Command::ExpireChanges(now)) == Outcome::Expired(true) {}
        let pages = node.image().change_pages().of_kind(Kind::Offsets).count();
        assert_eq!((node.list().len(), pages), (listed, stored), "minute {minutes}");
    }
}

#[test]
fn a_page_that_cannot_be_read_is_passed_over() {
    let mut node = Node::new();
    let page = paginate(&signature().author, node.now, &[reset(0, 2, 4)], 1).remove(0);
    let cut = (0..page.text.len()).filter_map(|len| page.text.get(..len));
    for text in cut.chain(["1:2 ", "99999999999999999999999:", "1:é "]) {
        let page = changes::Page { text: text.to_owned(), ..page.clone() };
        node.run(Command::Tiering(TieringCommand::RecordChanges(vec![page])));
    }
    assert!(node.image().has_changes() && node.list().is_empty());
}
