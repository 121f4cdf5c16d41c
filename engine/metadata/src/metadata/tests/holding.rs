//! The targets that a topic may get, at its creation and later.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::decide::{controller, create, topic};
use crate::metadata::command::{AlterConfigs, Alteration, Configured, Mode};
use crate::metadata::holding::{TARGET, TargetFault, any_holding};
use crate::metadata::name::NameFault;
use crate::metadata::refusal::{AlterRefusal, CreateRefusal};
use crate::metadata::{Command, Controller, Outcome};

/// Topics with their targets.
type Pairs<'a> = &'a [(&'a str, &'a str)];

fn creation(pairs: Pairs<'_>) -> Command {
    let topics = pairs.iter().zip(20..);
    let topics = topics.map(|((name, to), id)| topic(name, id).with_configs(&[(TARGET, *to)]));
    create(topics.collect())
}

fn alteration(pairs: Pairs<'_>) -> Command {
    let one = |&(name, target): &(&str, &str)| Alteration {
        of: Configured::Topic(name.into()),
        from: Arc::default(),
        to: Arc::new(BTreeMap::from([(TARGET.to_owned(), target.to_owned())])),
    };
    let alterations = pairs.iter().map(one).collect();
    Command::AlterConfigs(AlterConfigs { alterations, mode: Mode::Apply, max_groups: 0 })
}

fn apply(controller: &mut Controller, command: &Command) {
    let decision = controller.decide(command);
    controller.replay(&decision.records).unwrap();
}

/// The fault of a command's last topic.
fn last_fault(controller: &Controller, command: &Command) -> Option<TargetFault> {
    match controller.decide(command).outcome {
        Ok(Outcome::Topics(mut results)) => match results.pop().unwrap().result {
            Err(CreateRefusal::Target(fault)) => Some(fault),
            other => other.map(|_| None).unwrap(),
        },
        Ok(Outcome::Altered(mut results)) => match results.pop().unwrap() {
            Err(AlterRefusal::Target(fault)) => Some(fault),
            other => other.map(|_| None).unwrap(),
        },
        other => panic!("{other:?}"),
    }
}

#[test]
fn no_topic_is_both_a_holding_topic_and_a_target() {
    let reserved = |name: &str| Some(TargetFault::Reserved(name.to_owned()));
    let cases: [(Pairs<'_>, Option<TargetFault>); 11] = [
        (&[("x", "a.b")], None),
        (&[("x", "missing")], None),
        (&[("x", "jobs")], None),
        (&[("x", "a b")], Some(TargetFault::Name(NameFault::Character(' ')))),
        (&[("x", "__consumer_offsets")], reserved("__consumer_offsets")),
        (&[("_schemas", "a.b")], reserved("_schemas")),
        (&[("x", " x ")], Some(TargetFault::Itself)),
        (&[("x", "plain")], Some(TargetFault::Holds)),
        (&[("jobs", "a.b")], Some(TargetFault::IsTarget)),
        (&[("x", "a.b"), ("y", "x")], Some(TargetFault::Holds)),
        (&[("x", "y"), ("y", "a.b")], Some(TargetFault::IsTarget)),
    ];
    for (pairs, expected) in cases {
        let mut controller = controller();
        assert_eq!(any_holding(controller.image()), None);
        apply(&mut controller, &alteration(&[("plain", "jobs")]));
        assert_eq!(any_holding(controller.image()), Some("plain"));
        assert_eq!(last_fault(&controller, &creation(pairs)), expected, "{pairs:?}");
        let plain = pairs.iter().zip(20..).map(|((name, _), id)| topic(name, id));
        apply(&mut controller, &create(plain.collect()));
        assert_eq!(last_fault(&controller, &alteration(pairs)), expected, "{pairs:?}");
    }
}
