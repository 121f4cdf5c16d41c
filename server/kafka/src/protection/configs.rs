//! Refuses the changes of configs that would drop records of a protected topic. A topic counts as
//! it is before the change, so the request that lifts its protection cannot drop any.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_config::broker::Config;
use corelog_config::keeping::{self, Keeping, Loss};
use corelog_config::{table, topic};
use corelog_core::acl::Operation;
use corelog_core::metadata::command::{Alteration, Configured};
use corelog_core::metadata::protection::{self, PROTECTION, SCHEMAS, is_protected};
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::{Image, Topic};
use corelog_core::schedule::TARGET;
use corelog_wire::error_code::ErrorCode;

use super::{guarded_schemas, is_checked, may_hold_schemas};
use crate::call::Call;
use crate::changes::{Changes, after};
use crate::config_resource::{BROKER, TOPIC};
use crate::mirror_rules::Sender;
use crate::translate::ApiError;

type Configs = BTreeMap<String, String>;

/// A protected topic that a change would harm.
struct Victim {
    topic: Arc<Topic>,
    loss: Loss,
}

impl Victim {
    fn refusal(&self, of: &Configured) -> ApiError {
        let Victim { topic, loss } = self;
        let remedy = match of {
            Configured::Topic(_) => "first, in a request of its own, set its config",
            _ => "first give that topic a value of its own, or set its config",
        };
        let why = format!(
            "The topic {} is protected, and the change would delete {loss}; {remedy} \
             {PROTECTION}=false.",
            topic.name
        );
        ApiError::new(ErrorCode::PolicyViolation, why)
    }
}

/// Whether a change bears on the records that are kept. A copy follows its source, whose own
/// protection has allowed the change.
fn is_relevant(sender: &impl Sender, Alteration { of, from, to }: &Alteration) -> bool {
    let mut changed = from.keys().chain(to.keys()).filter(|name| from.get(*name) != to.get(*name));
    match of {
        Configured::Topic(_) => changed.any(|name| keeping::decides(name)) && !sender.is_copier(),
        Configured::Broker(_) => changed.any(|name| keeping::is_default(name)),
        _ => false,
    }
}

/// Whether the effect of a relevant change depends on the files of the brokers.
fn depends_on_brokers(Alteration { of, from, to }: &Alteration) -> bool {
    let inherits = |name: &&str| !from.contains_key(*name) || !to.contains_key(*name);
    let is_changed = |name: &&str| from.get(*name) != to.get(*name);
    let [policy, ms, bytes, lag, tombstones] = keeping::INHERITED;
    !matches!(of, Configured::Topic(_))
        || keeping::INHERITED.iter().any(|name| inherits(name) && is_changed(name))
        || [policy, TARGET].iter().any(is_changed) && [ms, bytes].iter().any(inherits)
        || inherits(&policy) && [lag, tombstones].iter().any(is_changed)
}

/// The defaults before and after a change, for each kind of broker that it reaches.
fn defaults(config: &Config, image: &Image, alteration: &Alteration) -> BTreeSet<[Keeping; 2]> {
    let Alteration { of, from, to } = alteration;
    let with =
        |all: &Configs, own: &Configs| Keeping::defaults(&config.restore_dynamic(all, own).0);
    match of {
        Configured::Broker(Some(_)) => {
            let all = image.broker_configs(None);
            BTreeSet::from([[with(&all, from), with(&all, to)]])
        }
        Configured::Broker(None) => {
            let mut kinds = BTreeSet::from([Configs::new()]);
            for broker in image.brokers() {
                let mut own = Configs::clone(&image.broker_configs(Some(broker.id)));
                own.retain(|name, _| keeping::is_default(name));
                kinds.insert(own);
            }
            kinds.iter().map(|own| [with(from, own), with(to, own)]).collect()
        }
        _ => BTreeSet::from([[Keeping::defaults(config); 2]]),
    }
}

/// The topics whose configs a change reaches.
fn reached<'a>(image: &'a Image, of: &Configured) -> Box<dyn Iterator<Item = &'a Arc<Topic>> + 'a> {
    match of {
        Configured::Topic(name) => Box::new(image.topic(name).into_iter()),
        _ => Box::new(image.topics()),
    }
}

/// `with_schemas` says whether `_schemas` counts as protected without the config.
fn victim(
    config: &Config,
    image: &Image,
    alteration: &Alteration,
    with_schemas: bool,
) -> Option<Victim> {
    let Alteration { of, to, .. } = alteration;
    let mut protected = reached(image, of)
        .filter(|topic| is_protected(topic) || with_schemas && *topic.name == *SCHEMAS)
        .peekable();
    protected.peek()?;
    let defaults = defaults(config, image, alteration);
    protected.find_map(|topic| {
        let own = if matches!(of, Configured::Topic(_)) { to } else { &topic.configs };
        let mut losses = defaults
            .iter()
            .flat_map(|[old, new]| old.with_all(&topic.configs).losses(new.with_all(own)));
        // A registry needs compaction, and loses nothing by it.
        let is_harm = |loss: &Loss| {
            *topic.name != *SCHEMAS || !matches!(loss, Loss::Compaction | Loss::EarlierCompaction)
        };
        losses.find(is_harm).map(|loss| Victim { topic: topic.clone(), loss })
    })
}

/// The same at a broker, where a search among all topics is too long for a step.
async fn search(call: &Call, alteration: &Alteration, with_schemas: bool) -> Option<Victim> {
    let (config, image) = (call.broker.live_config(), call.broker.image());
    if matches!(alteration.of, Configured::Topic(_)) {
        return victim(&config, &image, alteration, with_schemas);
    }
    let alteration = alteration.clone();
    call.broker.shard.offload(move || victim(&config, &image, &alteration, with_schemas)).await
}

/// A broker's check of a change that has passed all others.
pub(crate) async fn check(
    call: &Call,
    checked: Result<Alteration, ApiError>,
) -> Result<Alteration, ApiError> {
    let alteration = checked?;
    if !is_relevant(call, &alteration) {
        return Ok(alteration);
    }
    let with_schemas = guarded_schemas(&call.broker.config, &call.broker.image()).is_some();
    let mut found = search(call, &alteration, with_schemas).await;
    if found.as_ref().is_some_and(|victim| !is_protected(&victim.topic))
        && !may_hold_schemas(&call.broker).await
    {
        found = search(call, &alteration, false).await;
    }
    match found {
        Some(victim) => Err(victim.refusal(&alteration.of)),
        None => Ok(alteration),
    }
}

/// The same in a cluster.
pub(crate) async fn check_forwarded(
    call: &Call,
    (resource_type, name): (i8, &str),
    changes: &Changes,
) -> Result<(), ApiError> {
    let Some(alteration) = to_check(call, resource_type, name, changes) else { return Ok(()) };
    let Err(refusal) = check(call, Ok(alteration)).await else { return Ok(()) };
    // Only those who may make the change learn why it is refused.
    call.access().check_configs(Operation::AlterConfigs, resource_type, name)?;
    Err(refusal)
}

/// This broker's image may lag, so what a controller can judge is left to that. So are invalid
/// values.
fn to_check(call: &Call, resource_type: i8, name: &str, changes: &Changes) -> Option<Alteration> {
    let image = call.broker.image();
    if resource_type == BROKER {
        let id = (!name.is_empty()).then_some(BrokerId(call.broker.id()));
        let from = image.broker_configs(id);
        let to = Arc::new(after(table::find_dynamic, &from, changes).ok()?);
        return Some(Alteration { of: Configured::Broker(id), from, to });
    }
    let found = image.topic(name).filter(|found| is_protected(found) || name == SCHEMAS);
    let found = found.filter(|_| resource_type == TOPIC)?;
    let (of, from) = (Configured::Topic(found.name.clone()), found.configs.clone());
    let to = Arc::new(after(table::find_topic, &from, changes).ok()?);
    let is_valid = to.iter().all(|(name, value)| {
        !keeping::decides(name) || from.get(name) == Some(value) || topic::accepts(name, value)
    });
    let alteration = Alteration { of, from, to };
    (is_valid && (!is_protected(found) || depends_on_brokers(&alteration))).then_some(alteration)
}

/// A controller's check. It repeats that of a broker, whose image may have lacked the protection.
pub(crate) fn check_at_controller(
    sender: &impl Sender,
    (config, image): (&Config, &Image),
    is_forwarded: bool,
    alteration: Alteration,
) -> Result<Alteration, ApiError> {
    if !is_relevant(sender, &alteration) {
        return Ok(alteration);
    }
    let is_checked = is_checked(image, is_forwarded);
    if !is_checked
        && depends_on_brokers(&alteration)
        && let Some(topic) = reached(image, &alteration.of).find(|topic| is_protected(topic))
    {
        let why = format!(
            "The topic {} has {PROTECTION}, and a controller does not know the brokers' \
             retention; send the change to a broker.",
            topic.name
        );
        return Err(ApiError::new(ErrorCode::PolicyViolation, why));
    }
    let with_schemas = !is_checked && protection::guarded_schemas(image).is_some();
    match victim(config, image, &alteration, with_schemas) {
        Some(victim) => Err(victim.refusal(&alteration.of)),
        None => Ok(alteration),
    }
}
