//! Files, plans and exports, without a cluster. A cluster's state is written as a file too.

use super::model::{Actual, Found, Gap, Id, Kind, Layout};
use super::parse::{Wanted, parse};
use super::plan::{Plan, Pruning, plan};
use super::report::Report;
use super::scope::Scope;
use super::submit::batches;
use super::write::Document;

/// `;` separates lines.
fn wanted(text: &str) -> Wanted {
    let (wanted, problems) = parse(&text.replace(';', "\n"));
    assert_eq!(problems, [], "{text}");
    wanted
}

fn actual(text: &str) -> Actual {
    // No file may have the configs that are written with `own-` here.
    let found = wanted(text).entries.into_iter().map(|(id, entry)| {
        let layout = Layout {
            partitions: entry.partitions.map_or(1, |stated| stated.value),
            replication_factor: entry.replication_factor.map_or(1, |stated| stated.value),
            ..Layout::default()
        };
        let values = entry.values.into_iter().map(|(name, stated)| {
            (name.replace("own-", ""), Some(stated.value).filter(|value| value != "hidden"))
        });
        let topic = (id.kind() == Kind::Topics).then_some(layout);
        (id, Found { topic, values: values.collect(), refusal: None })
    });
    Actual { found: found.collect(), ..Actual::default() }
}

fn scope(kinds: &[Kind], prefixes: &[&str]) -> Scope {
    Scope { kinds: kinds.to_vec(), prefixes: prefixes.iter().map(|it| (*it).to_owned()).collect() }
}

fn pruned(file: &str, cluster: &Actual, scope: &Scope) -> Plan {
    plan(&wanted(file), cluster, Some(Pruning { scope, allows_empty: false }))
}

/// The problems, or else the difference, on one line.
fn words(plan: &Plan) -> String {
    let problems =
        plan.problems.iter().map(|it| format!("{}: {} ", it.line.unwrap_or(0), it.message));
    let text = Some(String::from_iter(problems)).filter(|text| !text.is_empty());
    let text = text.unwrap_or_else(|| Report::new(plan, true).details());
    Vec::from_iter(text.split_whitespace()).join(" ")
}

fn acl(principal: &str, operation: &str, rest: &str) -> String {
    format!("[[acl]];principal='{principal}';operations=['{operation}'];{rest};")
}

#[test]
fn every_spelling_of_a_config_is_read() {
    for configs in [
        "[topic.configs];'retention.ms' = '1s';'cleanup.policy' = 'compact,delete'",
        "[topic.configs];retention.ms = 1_000;cleanup.policy = ['compact', 'delete']",
        "configs.retention.ms = 0x3e8;configs.'cleanup.policy' = ['compact', 'delete']",
        "configs = { retention.ms = '1000', cleanup = { policy = 'compact,delete' } }",
    ] {
        let plan =
            plan(&wanted(&format!("[[topic]];name='t';{configs}")), &Actual::default(), None);
        assert_eq!(
            words(&plan),
            "+ topic `t` + cleanup.policy = compact,delete + retention.ms = 1s"
        );
    }
}

#[test]
fn each_mistake_is_reported_once_with_its_line() {
    for (text, line, expected) in [
        ("[[topic]];name = 't';partitons = 3", 3, "unknown key `partitons`"),
        ("[[topic]];name = 't';retention.ms = 3", 3, "[topic.configs]"),
        ("[[topics]];name = 't'", 1, "expected topic, group"),
        (&"[[topics]];name = 't';[topic.configs];a = 1;".repeat(3), 1, "expected topic, group"),
        ("[[topic]];name='t';[topic.configs];[[topics]];[topic.configs]", 4, "expected topic"),
        ("[[topics]];[topic.configs];a = 1;[[topic]];name = 't'", 1, "expected topic, group"),
        ("[[scope]];prefixes = ['a.,b.']", 2, "cannot have a comma"),
        ("[[topic]];partitions = 3", 1, "needs `name`"),
        ("[[topic]];name = 'a b'", 2, "cannot be part of a topic name"),
        ("[[topic]];name = 't';partitions = 0", 3, "from 1"),
        ("[[topic]];name = 't';replication_factor = 70000", 3, "too large"),
        ("[[topic]];name = 't';[[topic]];name = 't'", 3, "also in line 1"),
        ("[[topic]];name = 'a.b';[[topic]];name = 'a_b'", 3, "collides"),
        ("[[topic]];name = '_schemas'", 1, "internal"),
        ("[[group]];name = '__corelog_scheduler'", 1, "internal"),
        ("[[topic]];name = 't';name = 'u'", 3, "given twice"),
        ("[[topic]];name = 't';[topic.configs];a.b = 1;'a.b' = 2", 5, "also in line 4"),
        ("[[topic]];name = 't';[topic.configs];retention.ms = '1w'", 4, "ms, s, m, h or d"),
        ("[[topic]];name = 't';[topic.configs];retention.ms = 7d", 4, "needs quotes"),
        ("[[topic]];name = 't';[topic.configs];cleanup.policy = compact", 4, "needs quotes"),
        ("[[topic]];name = test", 2, "needs quotes"),
        ("[[topic]];name = invoices", 2, "needs quotes"),
        ("[[topic]];name = 't';[topic.configs];a = 2026-01-01", 4, "expected a text"),
        ("[[topic]];name = 't';[topic.configs];mirror.name = 'm'", 4, "into no file"),
        ("[brokers.configs];ssl.key.password = 'p'", 2, "secret"),
        ("[[topic]];name = \u{201c}t\u{201d}", 2, "curly quotes"),
        ("[[topic]];name\u{a0}= 't'", 2, "no-break space"),
        ("[[topic]];name = 't';<<<<<<< HEAD", 3, "merge conflict"),
        ("topics:;  - name: t", 0, "is YAML"),
        ("{;\"topics\": [];}", 0, "is JSON"),
        ("[[group]];name = 'g '", 2, "white space"),
        ("[[quota]];producer_byte_rate = 1", 1, "needs `user`"),
        ("[[quota]];user = '*';producer_byte_rate = 1", 2, "no wildcard"),
        ("[[quota]];user = 'u';producer_byte_rate = '1MB'", 3, "10MiB"),
        (&acl("u", "read", "topic='t';group='g'"), 1, "exactly one resource"),
        (&acl("u", "reed", "topic='t'"), 3, "expected one of"),
        (&acl("u", "write", "group='g'"), 1, "no operation on a GROUP"),
        (&acl("u", "read", "topic='t*'"), 1, "prefixed = true"),
        (&acl("u", "read", "topic='t'").repeat(2), 5, "also in line 1"),
    ] {
        let (_, problems) = parse(&text.replace(';', "\n"));
        let [problem] = &problems[..] else { panic!("{text}: {problems:?}") };
        assert_eq!(problem.line.unwrap_or(0), line, "{text}: {problem:?}");
        assert!(problem.message.contains(expected), "{text}: {problem:?}");
    }
}

#[test]
fn a_syntax_error_hides_no_mistake_of_another_entry() {
    let (wanted, mut problems) =
        parse("[[topic]]\nname = a\n[[topic]]\nname = 'b'\nsize = 1\n[[topic]]\nname = 'c'\n");
    problems.sort();
    assert_eq!(Vec::from_iter(problems.iter().map(|problem| problem.line)), [Some(2), Some(5)]);
    assert_eq!(Vec::from_iter(wanted.entries.keys().map(Id::name)), ["b", "c"]);
}

#[test]
fn a_topic_is_compared_with_its_entry() {
    let cluster = actual(
        "[[topic]];name='t';partitions=2;[topic.configs];retention.ms=1000;token='hidden';\
         own-pinned.cores=1;[[topic]];name='copy';configs.own-mirror.name='m'",
    );
    let kept = "note: not in the file, and kept without --prune: `retention.ms` of topic `t`";
    for (entry, expected) in [
        ("name='t';partitions=2;configs.retention.ms='1s'", ""),
        ("name='t'", kept),
        ("name='t';configs.retention.ms='2s'", "~ topic `t` ~ retention.ms = 1s -> 2s"),
        ("name='t';partitions=3;configs.retention.ms=1000", "~ topic `t` ~ partitions = 2 -> 3"),
        ("name='t';partitions=1", "3: topic `t` has 2 partitions"),
        ("name='t';replication_factor=3", "3: topic `t` has the replication factor 1; first"),
        ("name='t';configs={token='x',retention.ms=1000}", "note: set already, and not compared"),
        ("name='copy';partitions=9", "note: left alone"),
        ("name='new';partitions=4", "+ topic `new` + partitions = 4"),
    ] {
        let found = words(&plan(&wanted(&format!("[[topic]];{entry}")), &cluster, None));
        assert!(found.starts_with(expected) && found.is_empty() == expected.is_empty(), "{found}");
    }
}

#[test]
fn pruning_stays_within_its_scope_and_spares_what_is_guarded() {
    let mut cluster = actual(&format!(
        "[[topic]];name='a.kept';[topic.configs];retention.ms=1;deletion.protection=true;\
         token='hidden';own-leader.replication.throttled.replicas='*';[[topic]];name='a.old';\
         [[topic]];name='a.safe';configs.deletion.protection=true;[[topic]];name='b.other';\
         [[topic]];name='a.copy';configs.own-mirror.name='m';{}",
        acl("u", "alter", "cluster=true")
    ));
    let internal = Found { topic: Some(Layout::default()), ..Found::default() };
    cluster.found.insert(Id::Topic("_schemas".to_owned()), internal);
    let file = "[[topic]];name='a.kept';# end";
    let unset = "~ topic `a.kept` - retention.ms = 1 - topic `a.old`";
    for (scope, expected) in [
        (scope(&[], &["a.", "kafka", "_"]), format!("{unset} note")),
        (scope(&[Kind::Topics], &[]), format!("{unset} - topic `b.other` note")),
        (scope(&[Kind::Groups], &[]), "note".to_owned()),
    ] {
        let found = words(&pruned(file, &cluster, &scope));
        assert!(found.starts_with(&expected), "{found}");
    }
}

#[test]
fn the_last_line_claims_no_match_while_something_is_kept() {
    let kept = "nothing to change; kept despite the file: topic";
    for (rest, expected) in [
        ("", "the cluster matches the file".to_owned()),
        ("configs.deletion.protection=true", format!("{kept} `a.1`")),
        ("[[topic]];name='a.2';configs.deletion.protection=true", format!("{kept} `a.2`")),
        ("[[topic]];name='b.1'", "the cluster matches the file".to_owned()),
    ] {
        let cluster = actual(&format!("[[topic]];name='a.1';{rest}"));
        let plan = pruned("[[topic]];name='a.1';# end", &cluster, &scope(&[], &["a."]));
        assert_eq!(Report::new(&plan, true).summary(), expected);
    }
}

#[test]
fn a_line_of_a_text_is_no_header() {
    let found = wanted("[[group]];name = '''a;[[b]];c'''");
    assert_eq!(Vec::from_iter(found.entries.keys().map(Id::name)), ["a\n[[b]]\nc"]);
}

#[test]
fn a_doubtful_file_prunes_nothing() {
    let mut cluster = actual(&format!(
        "[[topic]];name='a.1';[[topic]];name='b.1';{}",
        acl("u", "read", "topic='a.1'")
    ));
    cluster.gaps.insert(Kind::Groups, Gap::Unlisted("old".to_owned()));
    let (topics, entry) = (scope(&[Kind::Topics], &[]), "[[topic]];name='a.1'");
    let whole = format!("{entry};# end");
    for (file, scope, expected) in [
        ("# end", &topics, "0: the file has no entry"),
        (entry, &topics, "0: the file may be cut short"),
        (&format!("# end;{entry}"), &topics, "0: the file may be cut short"),
        (&format!("[[incomplete]];{whole}"), &topics, "1: the file is an incomplete export"),
        (
            &format!("[[scope]];prefixes=['a.'];{whole}"),
            &topics,
            "1: --prune would delete topic `b",
        ),
        (&whole, &scope(&[Kind::Topics, Kind::Acls], &[]), "0: the file has no ACLs"),
        (&whole, &scope(&[Kind::Topics], &["a.", "b."]), "0: the file has no topics with the"),
        (&whole, &scope(&[Kind::Groups], &[]), "0: group configs cannot be pruned: old"),
    ] {
        let found = words(&pruned(file, &cluster, scope));
        assert!(found.starts_with(expected), "{file}: {found}");
    }
    let pruning = Pruning { scope: &scope(&[Kind::Acls], &[]), allows_empty: true };
    assert!(words(&plan(&wanted(&whole), &cluster, Some(pruning))).starts_with("- ACL"));
}

#[test]
fn acls_change_last_and_those_on_the_cluster_after_the_others() {
    let old = acl("old", "alter", "cluster=true") + &acl("old", "read", "topic='t';deny=true");
    let cluster = actual(&format!("{old}{}[[topic]];name='old'", acl("old", "all", "topic='t'")));
    let file = [
        acl("new", "delete", "topic='t'"),
        acl("*", "all", "topic='u';deny=true"),
        acl("eve", "all", "topic='t';deny=true"),
        acl("new", "all", "cluster=true"),
    ];
    let plan = pruned(&(file.concat() + "[[topic]];name='t';# end"), &cluster, &Scope::default());
    let expected = "+ topic `t` - topic `old` + ACL: deny `User:eve` all on topic `t` + ACL: deny \
                    `User:*` all on topic `u` + ACL: allow `User:new` delete on topic `t` - ACL: \
                    allow `User:old` all on topic `t` - ACL: deny `User:old` read on topic `t` + \
                    ACL: allow `User:new` all on the cluster - ACL: allow `User:old` alter on the \
                    cluster note: removed last";
    assert!(words(&plan).starts_with(expected), "{}", words(&plan));
}

#[test]
fn a_run_that_could_stop_halfway_is_refused() {
    let mut cluster = actual(&format!("{}[[topic]];name='old'", acl("a", "all", "cluster=true")));
    let file = acl("eve", "alter", "cluster=true;deny=true") + "[[topic]];name='t';# end";
    let found = words(&pruned(&file, &cluster, &scope(&[Kind::Acls], &[])));
    assert!(found.starts_with("1: this ACL may deny you the right to remove"), "{found}");

    let layout = Layout { is_deletion_denied: true, ..Layout::default() };
    let old = Found { topic: Some(layout), ..Found::default() };
    cluster.found.insert(Id::Topic("old".to_owned()), old);
    for (is_all_denied, expected) in [(true, "0: topic `old` cannot be"), (false, "+ topic `t`")] {
        cluster.is_all_denied = is_all_denied;
        let found = words(&pruned(&file, &cluster, &scope(&[Kind::Topics], &[])));
        assert!(found.starts_with(expected), "{found}");
    }
}

#[test]
fn a_run_changes_a_topics_retention_or_the_default_but_never_both() {
    let topic = "[[topic]];name='t';[topic.configs]";
    let (day, month) = ("log.retention.ms='1d'", "retention.ms='30d'");
    for (default, old, new, problems) in [
        (day, "retention.bytes=9", month, 1),
        (day, "cleanup.policy='delete'", "", 1),
        ("log.cleanup.policy='delete'", "retention.ms='1d'", "", 1),
        (day, month, "", 1),
        (day, "", month, 1),
        (day, month, month, 0),
        (day, "max.message.bytes=100", "", 0),
        ("log.segment.bytes='1GiB'", "retention.bytes=9", month, 0),
    ] {
        let file = format!("[brokers.configs];{default};{topic};{new};# end");
        let plan = pruned(&file, &actual(&format!("{topic};{old}")), &Scope::default());
        assert_eq!(plan.problems.len(), problems, "{file}");
        assert_eq!(pruned(&file, &Actual::default(), &Scope::default()).problems, [], "{file}");
    }
}

#[test]
fn a_topic_never_has_a_default_that_the_file_spares_it() {
    let (topic, own) = ("[[topic]];name='t';[topic.configs]", "min.insync.replicas=2");
    let (first, last) = ([Kind::Topics, Kind::Brokers], [Kind::Brokers, Kind::Topics]);
    for (old, new, expected) in [("", own, first), (own, "", last)] {
        let file = format!("[brokers.configs];min.insync.replicas=3;{topic};{new};# end");
        let steps = pruned(&file, &actual(&format!("{topic};{old}")), &Scope::default()).steps;
        assert_eq!(Vec::from_iter(steps.iter().map(|step| step.id.kind())), expected, "{old}");
    }
}

#[test]
fn pruning_spares_a_topic_that_may_get_dead_letters() {
    let group = "[[group]];name='g';configs.errors.deadletterqueue.topic.name='dlq.t'";
    let enabled = "configs.errors.deadletterqueue.group.enable=true";
    let (all, topics) = (Scope::default(), scope(&[Kind::Topics], &[]));
    for (in_file, in_cluster, scope, is_kept) in [
        (group, "", &topics, true),
        ("", group, &all, true),
        ("", enabled, &topics, true),
        ("", enabled, &scope(&[], &["dlq."]), true),
        ("", enabled, &all, false),
        ("", "", &topics, false),
    ] {
        let cluster = actual(&format!("[[topic]];name='dlq.t';{in_cluster}"));
        let plan = pruned(&format!("[[topic]];name='dlq.u';{in_file};# end"), &cluster, scope);
        let is_deleted = plan.steps.iter().any(|step| step.id.name() == "dlq.t");
        let has_note = plan.notes.keys().any(|remark| remark.contains("dead letters"));
        assert_eq!((is_deleted, has_note), (!is_kept, is_kept), "{in_cluster} in {scope:?}");
    }
}

#[test]
fn pruning_spares_a_target_and_a_pause() {
    let holding = "[[topic]];name='later';configs.delivery.target.topic='jobs'";
    let paused = format!("{holding};configs.own-delivery.paused=true");
    let kept = "note: not in the file, but kept while a holding topic names it as its target";
    for (file, in_cluster, expected) in [
        (holding, paused.as_str(), format!("{kept}: topic `jobs`")),
        ("[[topic]];name='other'", holding, format!("- topic `later` {kept}: topic `jobs`")),
        ("[[topic]];name='other'", "", "- topic `jobs`".to_owned()),
    ] {
        let cluster = actual(&format!("[[topic]];name='jobs';{in_cluster}"));
        let plan = pruned(&format!("{file};# end"), &cluster, &scope(&[Kind::Topics], &[]));
        assert_eq!(words(&plan).trim_start_matches("+ topic `other` "), expected);
    }
}

#[test]
fn an_export_is_its_own_fixed_point() {
    let text = r#"# A cluster's topics, configs, ACLs and quotas, for `corelog apply`.

[brokers.configs]
"log.retention.ms" = "3d"

[[topic]]
name = "shop.orders"
partitions = 6
replication_factor = 3
[topic.configs]
"cleanup.policy" = "compact,delete"
"min.cleanable.dirty.ratio" = 0.25
"min.insync.replicas" = 2
preallocate = true

[[group]]
name = "a\"\\\u000A\u202E "
verbatim = true
[group.configs]
"errors.deadletterqueue.topic.name" = "007"

[[quota]]
default_user = true
client_id = "c"
producer_byte_rate = "1MiB"
request_percentage = 12.5

[[acl]]
principal = "User:a"
topic = "shop."
prefixed = true
operations = ["describe", "read"]
host = "10.0.0.1"

[[acl]]
principal = "user:b"
cluster = true
operations = ["all"]
deny = true
verbatim = true

# end"#;
    let cluster = actual(text);
    assert_eq!(Document::new(&cluster, &Scope::default()).to_string(), text);
    assert_eq!(pruned(text, &cluster, &Scope::default()), Plan::default());
}

#[test]
fn a_batch_has_one_phase_and_fits_a_controller() {
    let topics = |count: usize, partitions: usize| {
        let topic = |at| format!("[[topic]];name='t{at}';partitions={partitions};");
        String::from_iter((0..count).map(topic))
    };
    for (file, expected) in [
        (topics(450, 1), vec![200, 200, 50]),
        (topics(5, 2_000), vec![2, 2, 1]),
        (topics(2, 9_000), vec![1, 1]),
        (topics(2, 1) + &acl("u", "read", "topic='t'"), vec![2, 1]),
        ((0..250).map(|at| acl(&format!("u{at}"), "alter", "cluster=true")).collect(), vec![250]),
    ] {
        let steps = plan(&wanted(&file), &Actual::default(), None).steps;
        assert_eq!(Vec::from_iter(batches(&steps).iter().map(Vec::len)), expected);
    }
}
