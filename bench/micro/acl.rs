//! One decision of the authorizer, among few and many ACLs of each shape.

use std::hint::black_box;

use corelog_core::acl::{
    Acl, Acls, Operation, PatternType, Permission, Policy, ResourceType, Subject,
};
use criterion::{BenchmarkId, Criterion};

const TOPIC: &str = "orders.eu.created";
const SUBJECT: Subject<'static> =
    Subject { principal: "User:alice", groups: &[], host: "10.0.0.1" };

fn allow(pattern_type: PatternType, name: &str, principal: &str) -> Acl {
    Acl {
        resource_type: ResourceType::Topic,
        resource_name: name.to_owned(),
        pattern_type,
        principal: principal.to_owned(),
        host: "*".to_owned(),
        operation: Operation::Write,
        permission: Permission::Allow,
    }
}

/// Makes the ACL with this number.
type Shape = fn(u32) -> Acl;

fn main() {
    use PatternType::{Literal, Prefixed};
    let shapes: [(&str, Shape); 4] = [
        ("literal", |n| allow(Literal, &format!("orders.eu.{n}"), SUBJECT.principal)),
        ("prefixed", |n| allow(Prefixed, &format!("orders.eu.{n}"), SUBJECT.principal)),
        ("one topic", |n| allow(Literal, TOPIC, &format!("User:{n}"))),
        ("wildcard", |n| allow(Literal, "*", &format!("User:{n}"))),
    ];
    let policy =
        Policy { super_users: ["User:admin".to_owned()].into(), allows_without_acl: false };
    let mut criterion = Criterion::default().configure_from_args();
    let mut group = criterion.benchmark_group("acl");
    for (shape, other) in shapes {
        for count in [10, 10_000] {
            let own = allow(Prefixed, "orders.", SUBJECT.principal);
            let acls: Acls = (1..count).map(other).chain([own]).collect();
            let decide = || {
                let (operation, kind) = (Operation::Write, ResourceType::Topic);
                acls.authorize(&policy, SUBJECT, operation, kind, black_box(TOPIC)).is_allowed()
            };
            assert!(decide());
            group.bench_function(BenchmarkId::new(shape, count), |bencher| bencher.iter(decide));
        }
    }
    group.finish();
    criterion.final_summary();
}
