//! The cluster configs of mirrors.

use super::{loaded, map, refused, toml};
use crate::mirror::{MAX_CREDENTIALS_BYTES, Mirror, Selection, State, check_change, key};

const ADDRESS: (&str, &str) = ("mirror.dr.bootstrap.servers", "a:1, [::1]:2");

#[test]
fn a_mirror_is_read_as_it_was_last_written() {
    let mut configs = map(&[]);
    for bytes in [MAX_CREDENTIALS_BYTES, 32_001, 32_000, 1, 0] {
        let mut mirror = Mirror {
            name: "dr".into(),
            bootstrap: ADDRESS.1.into(),
            cluster_id: Some("c".into()),
            topics: (bytes > 1).then(|| "a|b".into()),
            exclude: (bytes > 1).then(|| "b".into()),
            groups: if bytes > 1 { vec!["g".into(), "h".into()] } else { Vec::new() },
            has_acls: bytes > 1,
            bytes_per_second: (bytes > 1).then_some(5),
            state: State::Paused,
            credentials: Some("x".repeat(bytes).into()),
        };
        for (name, value) in mirror.changes() {
            configs.remove(&name);
            configs.extend(value.map(|value| (name, value)));
        }
        mirror.credentials.take_if(|_| bytes == 0);
        assert_eq!(Mirror::all(&configs)["dr"], Ok(mirror));
    }
}

#[test]
fn a_wrong_value_is_refused_by_its_name() {
    for (setting, values) in [
        ("bootstrap.servers", &["", "a", ":1", "a:0", "a:1,", "SSL://a:1"][..]),
        ("topics", &["", "*", "a)|(b"]),
        ("exclude", &["", "*"]),
        ("acls", &["yes"]),
        ("max.bytes.per.second", &["0", "-1", "1MiB"]),
        ("state", &["", "on"]),
        ("credentials", &[""]),
        ("credentials.24", &["x"]),
        ("security.protocol", &["SSL"]),
    ] {
        for value in values {
            let name = key("dr", setting);
            let error = check_change(&map(&[]), &map(&[ADDRESS, (&name, value)])).unwrap_err();
            assert!(error.contains(&name) && !error.contains('\n'), "{error}");
        }
    }
}

#[test]
fn names_that_an_earlier_release_has_stored_do_no_harm() {
    let old = [("mirror.num.fetchers", "1"), ("mirror.x.state", "on"), ("mirror.dr.other", "")];
    let new = map(&[&old[..], &[ADDRESS]].concat());
    assert!(Mirror::all(&map(&old)).is_empty());
    assert_eq!(check_change(&map(&old), &new), Ok(()));
    assert_eq!(Vec::from_iter(Mirror::all(&new).values().map(Result::is_ok)), [true]);
}

#[test]
fn a_mirror_is_only_a_dynamic_default() {
    assert!(toml("").with_dynamic(&map(&[ADDRESS]), &map(&[])).is_ok());
    assert!(toml("").with_dynamic(&map(&[]), &map(&[ADDRESS])).is_err());
    for file in ["c.toml", "server.properties"] {
        let error = refused(loaded((Some((file, "mirror.dr.credentials=\"hunter2\"")), &[], &[])));
        assert!(error.contains("corelog mirror") && !error.contains("hunter2"), "{error}");
    }
}

#[test]
fn whole_names_are_selected_and_no_topic_of_a_coordinator() {
    let topics = "a ab _schemas __x __consumer_offsets __transaction_state __share_group_state";
    for (pattern, expected) in
        [(None, "a ab _schemas"), (Some(".*"), "a ab _schemas __x"), (Some("a|b"), "a")]
    {
        let selection = Selection::new(pattern).unwrap();
        let selected = Vec::from_iter(topics.split(' ').filter(|topic| selection.has(topic)));
        assert_eq!(selected.join(" "), expected);
    }
}

#[test]
fn excluded_topics_and_those_of_vendors_are_left_out() {
    let topics =
        "a ab _confluent-metrics _confluent_balancer _redpanda.audit_log _confluent-ksql-x";
    for (pattern, exclude, expected) in [
        (None, None, "a ab _confluent-ksql-x"),
        (None, Some("a|_.*"), "ab"),
        (Some("a.*|_red.*"), Some("ab"), "a _redpanda.audit_log"),
    ] {
        let (pattern, exclude) = (pattern.map(str::to_owned), exclude.map(str::to_owned));
        let selection =
            Mirror { topics: pattern, exclude, ..Mirror::default() }.selection().unwrap();
        let selected = Vec::from_iter(topics.split(' ').filter(|topic| selection.has(topic)));
        assert_eq!(selected.join(" "), expected);
    }
}
