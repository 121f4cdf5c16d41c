//! Random ACLs and questions, each with Corelog's answer, for
//! `tests/clients/reference/AclDecisions.java` to compare with Kafka's authorizer.
//!
//! A case is a line of words, and a word is a list with commas that begins with its kind. Its
//! codes are Kafka's, and `?` is null.

use std::io::{self, BufWriter, Write};
use std::net::IpAddr;
use std::process::ExitCode;

use corelog_core::acl::{
    ANY, Acl, AclFilter, Acls, Operation, PatternFilter, PatternType, Permission, Policy,
    ResourceType, Subject, host_text,
};
use corelog_tests::sim::rng::Rng;

const PRINCIPALS: [&str; 5] = ["User:a", "User:b", "Group:a", "Group:*", "User:*"];
const ADDRESSES: [&str; 4] = ["10.0.0.1", "10.0.0.2", "::1", "::ffff:10.0.0.1"];
const HOSTS: [&str; 13] = [
    "*",
    "*",
    "*",
    "*",
    "010.0.0.3/31",
    "0.0.0.0/0",
    "10.0.0.1/33",
    "::/64",
    "::ffff:10.0.0.0/104",
    "10.0.0.1",
    "::1",
    "0:0:0:0:0:0:0:1",
    "10.0.0.0/8",
];
/// With prefixes of the name that `authorizeByResourceType` tries first.
const NAMES: [&str; 11] = ["*", "a", "ab", "abc", "abd", "b", "é", "éa", "h", "hard", "hardcode"];
const QUESTIONS: usize = 12;

/// Prints one case for each seed.
pub(crate) fn print(first_seed: u64, seeds: u64) -> ExitCode {
    let mut out = BufWriter::new(io::stdout().lock());
    let printed = (first_seed..first_seed + seeds)
        .try_for_each(|seed| writeln!(out, "seed,{seed} {}", case(seed).join(" ")));
    let printed = printed.and_then(|()| out.flush());
    let printed = printed.inspect_err(|error| eprintln!("cannot print the cases: {error}"));
    printed.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

/// A case has few types and operations, so that its ACLs meet.
struct Draw {
    rng: Rng,
    types: [ResourceType; 2],
    operations: [Operation; 4],
}

fn case(seed: u64) -> Vec<String> {
    let mut rng = Rng::stream(seed, "acls");
    let types = [(); 2].map(|()| rng.pick(ResourceType::ALL));
    let implied = rng.pick(&[Operation::Describe, Operation::DescribeConfigs]);
    let operations = [Operation::All, implied, rng.pick(Operation::ALL), rng.pick(Operation::ALL)];
    let super_user = rng.pick(&["User:a", "User:*", "User:root", "User:root", "User:root"]);
    let policy =
        Policy { super_users: [super_user.into()].into(), allows_without_acl: rng.one_in(3) };
    let (count, mut draw) = (rng.spread(1..=60), Draw { rng, types, operations });
    let all = std::collections::BTreeSet::from_iter((0..count).map(|_| draw.acl()));
    let mut words = vec![format!("policy,{super_user},{}", policy.allows_without_acl)];
    words.extend(all.iter().map(|acl| {
        let (of, pattern) = (acl.resource_type.code(), acl.pattern_type.code());
        let Acl { resource_name, principal, host, operation, permission, .. } = acl;
        let (operation, permission) = (operation.code(), permission.code());
        format!("acl,{of},{resource_name},{pattern},{principal},{host},{operation},{permission}")
    }));
    let acls = Acls::from_iter(all);
    for _ in 0..QUESTIONS {
        words.extend(draw.decisions(&acls, &policy));
        words.push(draw.filter(&acls));
    }
    words
}

impl Draw {
    fn acl(&mut self) -> Acl {
        let rng = &mut self.rng;
        Acl {
            resource_type: rng.pick(&self.types),
            resource_name: rng.pick(&NAMES).into(),
            pattern_type: rng.pick(PatternType::ALL),
            principal: rng.pick(&PRINCIPALS).into(),
            host: rng.pick(&HOSTS).into(),
            operation: rng.pick(&self.operations),
            permission: rng.pick(Permission::ALL),
        }
    }

    /// One for a resource, and one for its type.
    fn decisions(&mut self, acls: &Acls, policy: &Policy) -> [String; 2] {
        let rng = &mut self.rng;
        // Kafka throws an exception for a client whose own principal is the wildcard.
        let (principal, address) = (rng.pick(&PRINCIPALS[..4]), rng.pick(&ADDRESSES));
        let host = host_text(address.parse::<IpAddr>().expect("an address"));
        let subject = Subject { principal, groups: &[], host: &host };
        let (operation, of) = (rng.pick(&self.operations), rng.pick(&self.types));
        // Kafka skips the wildcard ACLs for a longer name that begins with `*`; Corelog does not.
        let name = match rng.pick(&NAMES) {
            "*" => "*".to_owned(),
            name => format!("{name}{}", rng.pick(&["", "", "c", "é"])),
        };
        let one = acls.authorize(policy, subject, operation, of, &name).is_allowed();
        let any = acls.authorize_any(policy, subject, operation, of);
        let question = format!("{principal},{address},{},{}", operation.code(), of.code());
        [format!("one,{question},{name},{one}"), format!("any,{question},{any}")]
    }

    fn filter(&mut self, acls: &Acls) -> String {
        let (like, rng) = (self.acl(), &mut self.rng);
        let filter = AclFilter {
            resource_type: rng.one_in(2).then_some(like.resource_type),
            resource_name: rng.one_in(2).then_some(like.resource_name),
            pattern: PatternFilter::from_code(rng.pick(&[1, 2, 3, 4])).expect("a code"),
            principal: rng.one_in(2).then_some(like.principal),
            host: rng.one_in(2).then_some(like.host),
            operation: rng.one_in(2).then_some(like.operation),
            permission: rng.one_in(2).then_some(like.permission),
        };
        let [name, principal, host] = [&filter.resource_name, &filter.principal, &filter.host]
            .map(|text| text.as_deref().unwrap_or("?"));
        format!(
            "filter,{},{name},{},{principal},{host},{},{},{}",
            filter.resource_type.map_or(ANY, ResourceType::code),
            filter.pattern.code(),
            filter.operation.map_or(ANY, Operation::code),
            filter.permission.map_or(ANY, Permission::code),
            acls.matching(&filter).count()
        )
    }
}
