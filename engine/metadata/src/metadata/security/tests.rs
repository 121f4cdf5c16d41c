//! The commands with their refusals and limits, and their records in snapshots.

use std::sync::Arc;

use super::SecurityRefusal::{self as Refused, Credential, InvalidAcl, Limit};
use super::*;
use crate::acl::{Decision, Operation, PatternType, Permission, Policy, ResourceType, Subject};
use crate::file::SnapshotId;
use crate::id::{LeaderEpoch, Offset};
use crate::metadata::image::{METADATA_VERSION, StoredCredential, acl_record};
use crate::metadata::record::{ConfigRecord, ConfigResource, Value};
use crate::metadata::snapshot::{self, Snapshot};

fn image(level: i16) -> Image {
    let mut image = Image::default();
    image.replay(&Record::FeatureLevel { name: METADATA_VERSION.into(), level }).expect("known");
    image
}

/// Decides and replays a command, and continues from a snapshot of the result.
fn run(image: &mut Image, command: SecurityCommand) -> Result<SecurityOutcome, Refused> {
    let (records, result) = decide(image, &command);
    records.iter().for_each(|record| image.replay(record).expect("no contradiction"));
    let id = SnapshotId { end: Offset(image.version().cast_signed()), epoch: LeaderEpoch(1) };
    let snapshot = Snapshot { id, image: Arc::new(image.clone()), timestamp: Timestamp(1) };
    let read = snapshot::decode(Some(id), &snapshot.encode().expect("equal")).expect("whole");
    assert_eq!(read.acls_version(), image.acls_version());
    *image = read;
    result
}

fn acl(name: &str) -> Acl {
    Acl {
        resource_type: ResourceType::Topic,
        resource_name: name.into(),
        pattern_type: PatternType::Literal,
        principal: "User:ann".into(),
        host: "*".into(),
        operation: Operation::Read,
        permission: Permission::Allow,
    }
}

/// Always with the same random id.
fn create(image: &mut Image, all: Vec<Acl>) -> Result<Vec<Result<(), Refused>>, Refused> {
    match run(image, SecurityCommand::CreateAcls(all, [0xff; 16]))? {
        SecurityOutcome::AclsCreated(results) => Ok(results),
        other => panic!("{other:?}"),
    }
}

#[test]
fn valid_acls_are_created_once_and_deleted_by_filters() {
    let mut image = image(30);
    for invalid in [
        acl(""),
        acl(&"x".repeat(1 << 15)),
        Acl { resource_type: ResourceType::Cluster, ..acl("other") },
        Acl { principal: "ann".into(), ..acl("a") },
    ] {
        let results = create(&mut image, vec![acl("a"), invalid, acl("a")]).expect("results");
        assert!(matches!(results[..], [Ok(()), Err(InvalidAcl(_)), Ok(())]), "{results:?}");
    }
    assert_eq!((image.version(), image.acls().len()), (2, 1));
    create(&mut image, vec![acl("b"), acl("c")]).expect("results");
    let named = |name: &str| AclFilter { resource_name: Some(name.into()), ..AclFilter::default() };
    let deleted = run(&mut image, SecurityCommand::DeleteAcls(["a", "x", "a"].map(named).into()));
    let expected = vec![vec![acl("a")], vec![], vec![acl("a")]];
    assert_eq!((deleted, image.version()), (Ok(SecurityOutcome::AclsDeleted(expected)), 5));
    assert!(image.acls().iter().eq(&[acl("b"), acl("c")]));
}

#[test]
fn a_new_range_must_be_valid_and_needs_its_metadata_version() {
    let result = |level, host: &str| {
        create(&mut image(level), vec![Acl { host: host.into(), ..acl("t") }]).expect("results")[0]
    };
    for host in ["10.0.0.0/8", "::/0"] {
        assert_eq!(
            [31, 32].map(|at| result(at, host)),
            [Err(Refused::MetadataVersion(32)), Ok(())]
        );
    }
    for host in ["", "/", "10/8", "10.0.0.0/8 ", "10.0.0.256/8", "::/129", "::ffff:1.2.3.4/104"] {
        assert!(matches!(result(32, host), Err(InvalidAcl(_))), "{host}");
    }
}

#[test]
fn a_stored_range_denies_at_every_level_and_allows_once_the_level_is_raised() {
    let ranged = |permission, name| Acl { permission, host: "10.0.0.0/8".into(), ..acl(name) };
    let stored = [ranged(Permission::Allow, "a"), ranged(Permission::Deny, "d"), acl("d")];
    let mut image = image(30);
    (1..).zip(&stored).for_each(|(id, acl)| image.replay(&acl_record([id; 16], acl)).unwrap());
    let (policy, version) = (Policy::default(), image.acls_version());
    let ann = Subject { principal: "User:ann", groups: &[], host: "10.0.0.1" };
    for (level, allows) in [(30, false), (31, false), (32, true)] {
        image.replay(&Record::FeatureLevel { name: METADATA_VERSION.into(), level }).unwrap();
        create(&mut image, Vec::new()).expect("a snapshot");
        let (acls, read, topic) = (image.acls(), Operation::Read, ResourceType::Topic);
        let found = ["a", "d"].map(|t| acls.authorize(&policy, ann, read, topic, t).is_allowed());
        assert_eq!(found, [allows, false], "{level}");
        assert_eq!(acls.authorize_any(&policy, ann, read, topic), allows, "{level}");
        assert_eq!(image.acls_version() != version, allows, "{level}");
    }
}

#[test]
fn an_allow_for_everybody_neither_is_one_by_name_nor_masks_it() {
    let all = Acl { principal: "User:*".into(), ..acl("t") };
    let ranged = Acl { host: "10.0.0.0/8".into(), ..acl("t") };
    let denial = Acl { permission: Permission::Deny, ..all.clone() };
    for (acls, expected) in [
        (vec![all.clone()], false),
        (vec![all.clone(), ranged.clone()], true),
        (vec![all, acl("*")], true),
        (vec![denial, ranged], false),
    ] {
        let (mut image, ann) =
            (image(32), Subject { principal: "User:ann", groups: &[], host: "10.0.0.1" });
        create(&mut image, acls.clone()).expect("results");
        let found = image.acls().allows_by_name(ann, Operation::Read, ResourceType::Topic, "t");
        assert_eq!(found, expected, "{acls:?}");
    }
}

#[test]
fn acls_have_limits() {
    let mut image = image(30);
    let numbered = |range: std::ops::Range<u8>| Vec::from_iter(range.map(|n| acl(&n.to_string())));
    assert!(matches!(create(&mut image, numbered(0..11)), Err(Limit(10, ..))));
    assert!(create(&mut image, numbered(0..10)).is_ok());
    let results = create(&mut image, numbered(9..16)).expect("results");
    assert!(matches!(results[..], [.., Ok(()), Err(Limit(15, ..))]), "{results:?}");
    let everything = SecurityCommand::DeleteAcls(vec![AclFilter::default()]);
    assert_eq!(run(&mut image, everything), Err(Refused::TooManyDeletions(10)));
    let scan = AclFilter { host: Some("h".into()), ..AclFilter::default() };
    let seek = AclFilter { principal: Some("User:ann".into()), ..scan.clone() };
    assert!(matches!(
        run(&mut image, SecurityCommand::DeleteAcls(vec![scan; 7])),
        Err(Limit(100, ..))
    ));
    assert!(run(&mut image, SecurityCommand::DeleteAcls(vec![seek; 7])).is_ok());
    assert_eq!(image.acls().len(), 15);
}

#[test]
fn an_acl_with_an_unknown_code_fails_closed() {
    let policy = Policy { allows_without_acl: true, ..Policy::default() };
    let ann = Subject { principal: "User:ann", groups: &[], host: "::1" };
    for field in ["pattern_type", "operation", "permission_type"] {
        for permission in [Permission::Allow, Permission::Deny] {
            let Record::Other(mut record) = acl_record([1; 16], &Acl { permission, ..acl("t") })
            else {
                panic!("an ACL has no variant")
            };
            record.set(field, Value::Int(99));
            let mut image = image(30);
            image.replay(&Record::Other(record)).expect("it is kept");
            let decision =
                image.acls().authorize(&policy, ann, Operation::Read, ResourceType::Topic, "t");
            let denies = permission == Permission::Deny || field == "permission_type";
            assert_eq!(
                (decision.is_allowed(), matches!(decision, Decision::Acl(_))),
                (false, denies)
            );
            run(&mut image, SecurityCommand::DeleteAcls(vec![AclFilter::default()]))
                .expect("deleted");
            assert!(!image.has_acls() && image.acls().is_empty());
        }
    }
}

fn credential(user: &str, mechanism: i8, iterations: i32) -> StoredCredential {
    let [salt, stored_key, server_key] = [201, 202, 203].map(|byte| vec![byte; 4]);
    StoredCredential { user: user.into(), mechanism, salt, stored_key, server_key, iterations }
}

#[test]
fn each_user_has_one_valid_change_in_a_request() {
    let set = |user, mechanism, count| CredentialChange::Set(credential(user, mechanism, count));
    let delete = |user: &str, mechanism| CredentialChange::Delete(user.into(), mechanism);
    let unacceptable = Err(Credential(""));
    let mut image = image(30);
    for (changes, expected, count) in [
        (vec![set("a", 1, 4096)], Ok(()), 1),
        (vec![set("a", 1, 16384)], Ok(()), 1),
        (vec![set("a", 2, 4095)], unacceptable, 1),
        (vec![set("a", 2, 16385)], unacceptable, 1),
        (vec![set("", 2, 4096)], unacceptable, 1),
        (vec![set("a", 3, 4096)], Err(Refused::UnknownMechanism), 1),
        (vec![delete("a", 2), set("a", 2, 4096)], Err(Refused::UnknownCredential), 1),
        (vec![delete("a", 1), set("a", 2, 4096)], Err(Refused::UserTwice), 1),
        (vec![set("b", 1, 4096), set("c", 1, 4096), set("d", 1, 4096)], Ok(()), 4),
        (vec![set("e", 1, 4096)], Err(Limit(4, "credentials", "delete unused ones")), 4),
        (vec![delete("b", 1)], Ok(()), 3),
    ] {
        let outcome = run(&mut image, SecurityCommand::AlterCredentials(changes.clone()));
        let Ok(SecurityOutcome::Credentials(users)) = outcome else { panic!("{outcome:?}") };
        let found =
            users[0].1.map_err(|why| if let Credential(_) = why { Credential("") } else { why });
        assert_eq!((found, image.scram_credential_count()), (expected, count), "{changes:?}");
    }
    assert_eq!(image.scram_credential("a", 1), Some(credential("a", 1, 16384)));
    assert_eq!([image.scram_credential("a", 2), image.scram_credential("b", 1)], [None, None]);
}

#[test]
fn debug_hides_secrets() {
    let (credential, name) = (credential("a", 1, 4096), "listener.name.a.ssl.key.password".into());
    let (resource, value) = (ConfigResource::Broker, Some("201".into()));
    let config = ConfigRecord { resource, resource_name: "1".into(), name, value };
    let printed = format!("{credential:?} {:?} {config:?}", credential.record());
    assert!(["201", "202", "203"].iter().all(|secret| !printed.contains(secret)), "{printed}");
}

fn new_token(id: &str, requester: &str, renewers: usize) -> SecurityCommand {
    SecurityCommand::CreateToken(Box::new(NewToken {
        id: id.into(),
        owner: "User:owner".into(),
        requester: requester.into(),
        login_salt: None,
        renewers: vec!["User:renewer".into(); renewers],
        now: Timestamp(0),
        lifetime_ms: 100,
        period_ms: 10,
    }))
}

#[test]
fn owners_and_renewers_move_the_expiry_within_the_lifetime() {
    let (renew, expire): (fn(_) -> _, fn(_) -> _) =
        (SecurityCommand::RenewToken, SecurityCommand::ExpireToken);
    let mut image = image(30);
    run(&mut image, new_token("t", "User:requester", 1)).expect("created");
    for (command, user, now, period_ms, expected) in [
        (renew, "requester", 1, 20, Err(Refused::NotRenewer)),
        (renew, "owner", 10, 20, Ok(30)),
        (renew, "renewer", 30, i64::MAX, Ok(100)),
        (expire, "renewer", 30, 5, Ok(35)),
        (renew, "other", 36, 20, Err(Refused::TokenExpired)),
        (expire, "other", 36, -1, Err(Refused::NotRenewer)),
        (expire, "owner", 36, 0, Err(Refused::TokenExpired)),
        (expire, "owner", 36, -1, Ok(36)),
        (renew, "owner", 36, 20, Err(Refused::UnknownToken)),
    ] {
        let (id, principal) = (Some("t".into()), format!("User:{user}"));
        let update = TokenUpdate { id, principal, now: Timestamp(now), period_ms };
        let expiry = run(&mut image, command(Box::new(update))).map(|outcome| match outcome {
            SecurityOutcome::Token(token) => token.expiry.0,
            other => panic!("{other:?}"),
        });
        assert_eq!(expiry, expected, "{user} at {now}");
    }
}

#[test]
fn tokens_have_limits_and_expired_ones_are_removed_in_parts() {
    let mut image = image(30);
    assert!(matches!(run(&mut image, new_token("t", "User:a", 127)), Err(Limit(4096, ..))));
    // The limit that refuses each: that of a requester, its share of a crowded cluster, the total.
    let limits = [None, None, None, Some(3), None, Some(1), None, Some(5)];
    for (id, (user, expected)) in "aaaabbcd".chars().zip(limits).enumerate() {
        let refusal = run(&mut image, new_token(&id.to_string(), &format!("User:{user}"), 126));
        let limit = refusal.err().map(|refusal| match refusal {
            Limit(max, ..) => max,
            other => panic!("{other:?}"),
        });
        assert_eq!(limit, expected, "token {id} of {user}");
    }
    for (now, removed) in [(10, 0), (11, 2), (11, 2), (11, 1), (11, 0)] {
        let outcome = run(&mut image, SecurityCommand::RemoveExpiredTokens(Timestamp(now)));
        assert_eq!(outcome, Ok(SecurityOutcome::TokensRemoved(removed)));
    }
}

#[test]
fn the_tokens_of_an_owner_or_a_requester_end_with_its_last_credential() {
    let set = |user, mechanism| CredentialChange::Set(credential(user, mechanism, 4096));
    let delete = |user: &str, mechanism| CredentialChange::Delete(user.into(), mechanism);
    let mut image = image(30);
    for (id, requester) in [("1", "User:a"), ("2", "User:b"), ("3", "Group:a")] {
        run(&mut image, new_token(id, requester, 1)).expect("created");
    }
    for (changes, kept) in [
        (vec![set("a", 1), set("owner", 1), set("renewer", 1)], "123"),
        (vec![set("a", 2), delete("b", 1)], "123"),
        (vec![delete("a", 1), delete("renewer", 1)], "123"),
        (vec![delete("a", 2), set("a", 1)], "123"),
        (vec![delete("a", 2)], "23"),
        (vec![delete("owner", 1)], ""),
    ] {
        run(&mut image, SecurityCommand::AlterCredentials(changes.clone())).expect("results");
        let found = ["1", "2", "3"].into_iter().filter(|id| image.token(id).is_some());
        assert_eq!(String::from_iter(found), kept, "{changes:?}");
    }
}

#[test]
fn a_login_creates_tokens_only_while_its_credential_is_stored() {
    let set = |mechanism, salt| {
        let salt = vec![salt];
        CredentialChange::Set(StoredCredential { salt, ..credential("a", mechanism, 4096) })
    };
    let delete = |mechanism| CredentialChange::Delete("a".into(), mechanism);
    let SecurityCommand::CreateToken(mut new) = new_token("t", "User:a", 0) else { panic!() };
    new.login_salt = Some(vec![7]);
    let mut image = image(30);
    for (change, is_created) in [
        (set(2, 7), true),
        (delete(2), false),
        (set(2, 8), false),
        (set(1, 7), true),
        (set(1, 9), false),
    ] {
        run(&mut image, SecurityCommand::AlterCredentials(vec![change.clone()])).expect("results");
        let refusal = run(&mut image, SecurityCommand::CreateToken(new.clone())).err();
        assert_eq!(refusal, (!is_created).then_some(Refused::OutdatedLogin), "{change:?}");
    }
}

#[test]
fn only_the_loss_of_the_last_credential_counts_as_a_removal() {
    let set = |user, mechanism| CredentialChange::Set(credential(user, mechanism, 4096));
    let delete = |user: &str, mechanism| CredentialChange::Delete(user.into(), mechanism);
    let mut image = image(30);
    for (changes, removals) in [
        (vec![set("a", 1), set("b", 1)], 0),
        (vec![set("a", 1), delete("b", 1)], 0),
        (vec![set("a", 2)], 0),
        (vec![delete("a", 1)], 0),
        (vec![delete("a", 2)], 1),
        (vec![set("a", 2)], 1),
    ] {
        let (records, _) = decide(&image, &SecurityCommand::AlterCredentials(changes.clone()));
        records.iter().for_each(|record| image.replay(record).expect("no contradiction"));
        assert_eq!(image.scram_removals("a"), removals, "{changes:?}");
    }
}

#[test]
fn the_first_decoy_key_stays_and_is_hidden() {
    let mut image = image(30);
    for byte in [0xab, 0xcd] {
        run(&mut image, SecurityCommand::AddDecoyKey(vec![byte; 2].into())).expect("no refusal");
        assert_eq!(image.decoy_key(), Some("abab"));
    }
    assert!(!format!("{image:?}").contains("abab"));
    assert_eq!(image.without_secrets().decoy_key(), None);
}

#[test]
fn credentials_and_tokens_need_their_metadata_version() {
    for (level, credentials, tokens) in [(10, 0, 0), (11, 1, 0), (13, 1, 0), (14, 1, 1)] {
        let mut image = image(level);
        let set = vec![CredentialChange::Set(credential("a", 1, 4096))];
        run(&mut image, SecurityCommand::AlterCredentials(set)).expect("a result for the user");
        let refusal = run(&mut image, new_token("t", "User:a", 0)).err();
        assert_eq!(refusal, (tokens == 0).then_some(Refused::MetadataVersion(14)));
        assert_eq!((image.scram_credential_count(), image.token_count()), (credentials, tokens));
    }
}
