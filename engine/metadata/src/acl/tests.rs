//! The decisions and filters in tables, and the index against a scan of all ACLs.

use proptest::prelude::*;

use super::Operation::{All, Alter, AlterConfigs, Describe, DescribeConfigs, Read, Write};
use super::ResourceType::{Group, Topic};
use super::*;

const ANN: Subject<'_> = Subject { principal: "User:ann", groups: &[], host: "10.0.0.1" };

/// `+` or `-`, a user or an `@group`, the host, the operation and a topic; a prefix ends in `~`.
fn acl(text: &str) -> Acl {
    let [sign, user, host, operation, name] = Vec::from_iter(text.split(' '))[..] else { panic!() };
    Acl {
        resource_type: Topic,
        resource_name: name.trim_end_matches('~').to_owned(),
        pattern_type: if name.ends_with('~') {
            PatternType::Prefixed
        } else {
            PatternType::Literal
        },
        principal: user
            .strip_prefix('@')
            .map_or(format!("User:{user}"), |it| format!("Group:{it}")),
        host: host.to_owned(),
        operation: *Operation::ALL.iter().find(|one| one.name() == operation).expect(operation),
        permission: if sign == "+" { Permission::Allow } else { Permission::Deny },
    }
}

fn acls(texts: &[&str]) -> Acls {
    texts.iter().copied().map(acl).collect()
}

#[test]
fn a_deny_wins_and_only_an_allow_implies_describe() {
    // The position of the deciding ACL.
    let rows: [(&[&str], Operation, Option<usize>); 15] = [
        (&["+ ann * READ orders"], Read, Some(0)),
        (&["+ ann * READ orders"], Write, None),
        (&["+ ann * READ orders"], Describe, Some(0)),
        (&["+ ann * READ orders"], DescribeConfigs, None),
        (&["+ ann * ALTER_CONFIGS orders"], DescribeConfigs, Some(0)),
        (&["+ ann * DESCRIBE_CONFIGS orders"], AlterConfigs, None),
        (&["+ bob * ALL orders"], Read, None),
        (&["+ * * ALL *"], Alter, Some(0)),
        (&["+ ann 10.0.0.2 ALL *", "+ ann 10.0.0.1 READ ord~"], Read, Some(1)),
        (&["+ ann * READ orders~", "+ ann * READ o~"], Read, Some(0)),
        (&["+ ann * READ ord", "+ ann * READ *~", "+ bob * READ orders"], Read, None),
        (&["+ ann * READ orders", "- * * ALL o~"], Read, Some(1)),
        (&["+ ann * READ orders", "- ann 10.0.0.1 READ *"], Read, Some(1)),
        (&["+ ann * READ orders", "- ann * READ orders"], Describe, Some(0)),
        (&["+ ann * READ orders", "- ann * DESCRIBE orders"], Read, Some(0)),
    ];
    let policy = Policy { allows_without_acl: true, ..Policy::default() };
    for (texts, operation, position) in rows {
        let (acls, deciding) = (acls(texts), position.map(|at| acl(texts[at])));
        let expected = deciding.as_ref().map_or(Decision::NoMatchingAcl, Decision::Acl);
        assert_eq!(acls.authorize(&policy, ANN, operation, Topic, "orders"), expected, "{texts:?}");
        let other = acls.authorize(&policy, ANN, operation, Group, "orders");
        assert_eq!(other, Decision::NoAclOnResource { is_allowed: true });
    }
}

#[test]
fn javas_spelling_of_a_name_denies_and_does_not_allow() {
    let rows: [(&[&str], bool); 7] = [
        (&["+ * * READ orders", "- jörg * READ orders"], false),
        (&["+ * * READ orders", "- jÃ¶rg * READ orders"], false),
        (&["+ jörg * READ orders", "- jÃ¶rg 10.0.0.0/8 ALL o~"], false),
        (&["+ * * READ *", "- jÃ¶rg 10.0.0.1 READ *"], false),
        (&["+ jörg * READ orders", "- jÃ¶rg * WRITE orders"], true),
        (&["+ * * READ orders", "- jÃ¼rg * READ orders"], true),
        (&["+ jÃ¶rg * READ orders"], false),
    ];
    let (policy, user) = (Policy::default(), Subject { principal: "User:jörg", ..ANN });
    for (texts, expected) in rows {
        let acls = acls(texts);
        let one = acls.authorize(&policy, user, Read, Topic, "orders").is_allowed();
        let any = acls.authorize_any(&policy, user, Read, Topic);
        assert_eq!([one, any], [expected; 2], "{texts:?}");
    }
}

#[test]
fn the_acls_of_a_group_count_as_its_members_own() {
    // Whether a member of `dev` and `ops` may read, and whether the same user may without groups.
    let rows: [(&[&str], [bool; 2]); 12] = [
        (&["+ @ops * READ orders"], [true, false]),
        (&["+ @dev 10.0.0.1 ALL ord~"], [true, false]),
        (&["+ @dev 10.0.0.0/8 READ *"], [true, false]),
        (&["+ @dev 10.0.0.2 READ *", "+ @ops 11.0.0.0/8 READ *"], [false, false]),
        (&["+ @other * ALL *", "+ @* * ALL *", "+ ops * ALL *", "+ @ann * ALL *"], [false, false]),
        (&["+ @ops * WRITE orders"], [false, false]),
        (&["+ ann * READ orders", "- @ops * READ o~"], [false, true]),
        (&["+ * * READ orders", "- @dev 10.0.0.0/24 ALL *"], [false, true]),
        (&["+ @dev * READ orders", "- @ops 10.0.0.1 READ orders"], [false, false]),
        (&["+ @dev * READ orders", "- ann * READ *"], [false, false]),
        (&["+ @dev * READ orders", "- * * READ orders"], [false, false]),
        (&["+ ann * READ orders", "- @other * ALL *", "- @ops * WRITE *"], [true, true]),
    ];
    let (policy, groups) = (Policy::default(), ["Group:dev", "Group:ops"].map(str::to_owned));
    let subjects = [Subject { groups: &groups, ..ANN }, ANN];
    for (texts, expected) in rows {
        let acls = acls(texts);
        let one =
            subjects.map(|it| acls.authorize(&policy, it, Read, Topic, "orders").is_allowed());
        let any = subjects.map(|it| acls.authorize_any(&policy, it, Read, Topic));
        assert_eq!([one, any], [expected; 2], "{texts:?}");
    }
    for (listed, expected) in [("Group:ops", true), ("Group:op", false), ("User:ops", false)] {
        let super_users = ["A:a", "Group:a", listed].map(str::to_owned).into();
        let policy = Policy { super_users, ..Policy::default() };
        assert_eq!(policy.is_super_user(ANN.principal, &groups), expected, "{listed}");
    }
}

#[test]
fn super_users_pass_a_deny_and_others_need_an_acl() {
    let (acls, mut policy) = (acls(&["- * * ALL *"]), Policy::default());
    assert!(!acls.authorize(&policy, ANN, Read, Group, "g").is_allowed());
    policy.super_users.insert(ANN.principal.to_owned());
    assert_eq!(acls.authorize(&policy, ANN, Read, Topic, "t"), Decision::SuperUser);
    assert!(acls.authorize_any(&policy, ANN, Write, Topic));
}

#[test]
fn some_resource_is_allowed_unless_denials_cover_every_allow() {
    let rows: [(&[&str], bool); 14] = [
        (&["+ * 10.0.0.0/8 WRITE a"], true),
        (&["+ ann 11.0.0.0/8 WRITE a", "+ ann 10.0.0.0/8 READ a"], false),
        (&["+ ann * WRITE ab", "- ann 10.0.0.0/8 WRITE a~"], false),
        (&["+ ann 10.0.0.0/24 ALL a", "- * 10.0.0.0/8 WRITE *"], false),
        (&[], false),
        (&["+ ann * WRITE a"], true),
        (&["+ ann * READ a", "+ bob * WRITE a", "+ ann 10.0.0.2 WRITE a"], false),
        (&["+ ann * WRITE a", "- * * ALL a"], false),
        (&["+ ann * WRITE a~", "- ann * WRITE a"], true),
        (&["+ ann * WRITE ab~", "- ann * WRITE a~"], false),
        (&["+ ann * WRITE a~", "- ann * WRITE ab~"], true),
        (&["+ ann * WRITE ab", "+ * * ALL b", "- ann * WRITE a~"], true),
        (&["+ ann * WRITE *", "- ann * WRITE h~"], true),
        (&["+ ann * WRITE a", "- ann * WRITE *"], false),
    ];
    for (texts, expected) in rows {
        let found = acls(texts).authorize_any(&Policy::default(), ANN, Write, Topic);
        assert_eq!(found, expected, "{texts:?}");
    }
}

#[test]
fn a_filter_compares_names_by_its_pattern_type() {
    use PatternFilter::{Any, Match, Only};
    let all =
        ["+ a * ALL *", "+ a * ALL ab", "+ a * ALL a~", "+ a * ALL ab~", "+ * * ALL b"].map(acl);
    let rows: [(PatternFilter, Option<&str>, &[usize]); 6] = [
        (Any, None, &[0, 1, 2, 3, 4]),
        (Any, Some("ab"), &[1, 3]),
        (Match, Some("ab"), &[0, 1, 2, 3]),
        (Match, Some("*"), &[0]),
        (Only(PatternType::Prefixed), None, &[2, 3]),
        (Only(PatternType::Literal), Some("ab"), &[1]),
    ];
    for (pattern, name, expected) in rows {
        let filter =
            AclFilter { pattern, resource_name: name.map(Into::into), ..AclFilter::default() };
        let found = Vec::from_iter((0..all.len()).filter(|at| filter.matches(&all[*at])));
        assert_eq!(found, expected, "{filter:?}");
    }
}

#[test]
fn addresses_are_written_as_by_java() {
    for (address, expected) in [
        ("10.0.0.1", "10.0.0.1"),
        ("::ffff:10.0.0.1", "10.0.0.1"),
        ("::1", "0:0:0:0:0:0:0:1"),
        ("2001:DB8::a0", "2001:db8:0:0:0:0:0:a0"),
    ] {
        assert_eq!(host_text(address.parse().expect("an address")), expected);
    }
}

#[test]
fn a_range_has_the_addresses_of_its_family_and_prefix() {
    for (range, host, is_inside) in [
        ("10.1.0.0/16", "10.1.0.0", true),
        ("10.1.0.0/16", "10.1.255.255", true),
        ("10.1.0.0/16", "10.2.0.0", false),
        ("010.1.9.9/16", "::ffff:10.1.0.1", true),
        ("10.1.0.1/32", "10.1.0.1", true),
        ("10.1.0.1/33", "10.1.0.1", false),
        ("0.0.0.0/0", "200.0.0.1", true),
        ("0.0.0.0/0", "::1", false),
        ("::/0", "10.0.0.1", false),
        ("::/0", "ff00::1", true),
        ("[::1]/128", "::1", true),
        ("2001:DB8::/33", "2001:db8:7fff::1", true),
        ("2001:DB8::/33", "2001:db8:8000::1", false),
    ] {
        let subject = Subject { host: &host_text(host.parse().expect("an address")), ..ANN };
        let allows = |texts: &[&str]| {
            acls(texts).authorize(&Policy::default(), subject, Read, Topic, "t").is_allowed()
        };
        let (allow, deny) = (format!("+ ann {range} READ t"), format!("- * {range} ALL *"));
        let found = (allows(&[&allow]), allows(&[&deny, "+ ann * READ t"]));
        assert_eq!(found, (is_inside, !is_inside), "{range} {host}");
    }
}

fn any_acl() -> impl Strategy<Value = Acl> {
    r"[+-] (ann|bob|\*) (\*|10\.0\.0\.[12](/3[01])?) (ALL|READ|DESCRIBE) (\*|[aé]{1,3})~?"
        .prop_map(|text| acl(&text))
}

/// Whether it is allowed; `None` if no ACL applies to the topic.
fn scan(all: &[&Acl], operation: Operation, name: &str) -> Option<bool> {
    let (resource_name, pattern) = (Some(name.to_owned()), PatternFilter::Match);
    let filter = AclFilter { resource_name, pattern, ..AclFilter::default() };
    let applying = Vec::from_iter(all.iter().filter(|acl| filter.matches(acl)));
    let has = |permission| {
        applying.iter().any(|acl| {
            [ANN.principal, WILDCARD_PRINCIPAL].contains(&acl.principal.as_str())
                && [ANN.host, WILDCARD, "10.0.0.1/30", "10.0.0.1/31", "10.0.0.2/30"]
                    .contains(&acl.host.as_str())
                && acl.covers(operation)
                && acl.permission == permission
        })
    };
    (!applying.is_empty()).then(|| has(Permission::Allow) && !has(Permission::Deny))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    // CVE-2024-27309: the removal of one ACL leaves the others of its resource in force.
    #[test]
    fn the_index_agrees_with_a_scan_after_removals_and_its_clones_stay(
        all in prop::collection::vec((any_acl(), any::<bool>()), 0..24),
    ) {
        let before: Acls = all.iter().map(|(acl, _)| acl.clone()).collect();
        let (mut after, mut kept) = (before.clone(), Vec::new());
        for (id, (acl, is_kept)) in (0u128..).zip(&all) {
            if *is_kept { kept.push(acl) } else { after.remove(id.to_be_bytes(), acl) }
        }
        assert_eq!(before.fingerprint() == after.fingerprint(), kept.len() == all.len());
        let (policy, whole) = (Policy::default(), Vec::from_iter(all.iter().map(|one| &one.0)));
        for (index, list) in [(before, whole), (after, kept)] {
            for name in ["a", "é", "aa", "aé", "éa", "aéa", "aaaa", "*a", "b"] {
                for operation in [Read, Describe, All] {
                    let found = match index.authorize(&policy, ANN, operation, Topic, name) {
                        Decision::NoAclOnResource { .. } => None,
                        decision => Some(decision.is_allowed()),
                    };
                    assert_eq!(found, scan(&list, operation, name), "{operation} {name}");
                }
            }
            let principal = Some(ANN.principal.into());
            let filter = AclFilter { principal, ..AclFilter::default() };
            let own = list.iter().filter(|acl| acl.principal == ANN.principal);
            assert_eq!(index.matching(&filter).count(), own.count());
            for name in list.iter().map(|acl| &acl.resource_name) {
                let filter = AclFilter { resource_name: Some(name.clone()), ..Default::default() };
                let named = index.iter().filter(|acl| acl.resource_name == *name);
                assert!(index.candidates(&filter).map(|(acl, _)| acl).eq(named), "{name}");
            }
        }
    }
}
