//! `corelog quota`: the quotas of users, client ids and IP addresses (KIP-546).

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use clap::{Args, Subcommand};
use corelog_config::setting::Unit;
use corelog_config::units;
use corelog_wire::messages::alter_client_quotas::{AlterClientQuotasRequest, EntryData, OpData};
use corelog_wire::messages::describe_client_quotas::{DescribeClientQuotasRequest, EntityData};
use serde::Serialize;

use crate::client::{ClientArguments, Cluster, Connection, connect};
use crate::confirm::Unasked;
use crate::failure::{Failure, check};
use crate::output::{Table, counted, print};
use crate::separator::pair;
use crate::{names, progress};

pub(crate) const USER: &str = "user";
pub(crate) const CLIENT_ID: &str = "client-id";
pub(crate) const IP: &str = "ip";
/// The default entity in a table.
pub(crate) const DEFAULT: &str = "<default>";

#[derive(Debug, Subcommand)]
pub(super) enum QuotaCommand {
    /// List quotas: all, or those of the entities that have the given parts.
    List(Target),
    /// Set quotas of one entity. Each broker enforces them separately.
    Set {
        /// producer_byte_rate or consumer_byte_rate, such as 10MiB; request_percentage;
        /// controller_mutation_rate; for an address, connection_creation_rate
        #[arg(value_name = "KEY=VALUE", value_parser = quota, required = true)]
        quotas: Vec<(String, f64)>,
        #[command(flatten)]
        change: ChangeArguments,
    },
    /// Remove quotas of one entity.
    Remove {
        /// The quotas [default: all of the entity]
        #[arg(value_name = "KEY")]
        keys: Vec<String>,
        #[command(flatten)]
        _yes: Unasked,
        #[command(flatten)]
        change: ChangeArguments,
    },
}

#[derive(Debug, Args)]
pub(super) struct ChangeArguments {
    /// Have the broker check the changes, and make none
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Args)]
pub(super) struct Target {
    /// A user's name, without `User:`
    #[arg(long, value_name = "NAME", group = "users")]
    user: Option<String>,
    /// Each user that has no quota of its own
    #[arg(long, alias = "user-defaults", group = "users")]
    default_user: bool,
    /// A client id, alone or of a user
    #[arg(long, value_name = "ID", group = "clients")]
    client_id: Option<String>,
    /// Each client id that has no quota of its own
    #[arg(long, alias = "client-defaults", group = "clients")]
    default_client_id: bool,
    /// An IP address
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["users", "clients"])]
    ip: Option<String>,
    /// Each address that has no quota of its own
    #[arg(long, alias = "ip-defaults", conflicts_with_all = ["users", "clients", "ip"])]
    default_ip: bool,
    #[command(flatten)]
    client: ClientArguments,
}

/// The refusal of a size such as `1.5MiB`.
pub(crate) const NO_FRACTION: &str =
    "a size cannot have a fraction; use a smaller unit, such as 1536KiB for 1.5MiB";

pub(crate) fn quota(text: &str) -> Result<(String, f64), String> {
    let (key, value) = pair(text)?;
    let (value, is_size) = (value.trim(), key.ends_with("_byte_rate"));
    let size = units::parse(value, Unit::Bytes).filter(|_| is_size).map(|bytes| bytes as f64);
    match size.or_else(|| value.parse().ok()) {
        Some(number) if number.is_finite() && number > 0.0 => Ok((key, number)),
        None if is_size && value.contains('.') => Err(NO_FRACTION.to_owned()),
        _ if is_size => Err("expected bytes a second above 0, such as 500KiB or 10MiB".to_owned()),
        _ => Err("expected a number above 0".to_owned()),
    }
}

/// A name for each type. `None` is the default of the type.
pub(crate) type Entity = BTreeMap<String, Option<String>>;
type Values = BTreeMap<String, f64>;
type Stored = BTreeMap<Entity, Values>;

#[derive(Debug, Serialize)]
struct Quotas {
    entity: Entity,
    values: Values,
}

#[derive(Debug, Serialize)]
struct Listing {
    quotas: Vec<Quotas>,
}

#[derive(Debug, Serialize)]
struct Changed {
    #[serde(skip)]
    is_removal: bool,
    #[serde(flatten)]
    listing: Listing,
    dry_run: bool,
}

pub(super) fn run(command: QuotaCommand) -> Result<(), Failure> {
    match command {
        QuotaCommand::List(target) => list(&target),
        QuotaCommand::Set { quotas, change } => change.set(&quotas),
        QuotaCommand::Remove { keys, change, .. } => change.remove(&keys),
    }
}

fn list(target: &Target) -> Result<(), Failure> {
    let mut stored = connect(&target.client.bootstrap)?.retrying(|at| describe(at.any()?))?;
    let parts = target.entity(&stored);
    stored.retain(|entity, _| parts.iter().all(|(kind, name)| entity.get(kind) == Some(name)));
    let quotas = stored.into_iter().map(|(entity, values)| Quotas { entity, values }).collect();
    print(target.client.output, &Listing { quotas })
}

impl Target {
    /// Names are trimmed, unless they are stored as they were typed.
    fn entity(&self, stored: &Stored) -> Entity {
        let mut entity = Entity::new();
        for (kind, mut name, is_default) in [
            (USER, self.user.clone(), self.default_user),
            (CLIENT_ID, self.client_id.clone(), self.default_client_id),
            (IP, self.ip.clone(), self.default_ip),
        ] {
            if !stored.keys().any(|entity| entity.get(kind) == Some(&name))
                && let Some(name) = &mut name
            {
                names::correct(name, |name| normalized(kind, name));
            }
            if is_default || name.is_some() {
                entity.insert(kind.to_owned(), name);
            }
        }
        entity
    }
}

pub(crate) fn normalized(kind: &str, name: &str) -> String {
    match names::trim(name).parse::<IpAddr>() {
        Ok(address) if kind == IP => address.to_canonical().to_string(),
        _ => names::trim(name).to_owned(),
    }
}

/// Refuses a name that would match no client, and warns of an unlikely one.
fn check_name(kind: &str, name: &str) -> Result<(), Failure> {
    let remedy = match (kind, name) {
        (_, "" | "*" | DEFAULT) => format!("give a name, or use --default-{kind}"),
        (USER, _) if names::has_type(name) => "leave out `User:`".to_owned(),
        (IP, _) if name.parse::<IpAddr>().is_err() => "give one IP address".to_owned(),
        _ => {
            if let Some(flaw) =
                if kind == USER { names::user_flaw(name) } else { names::flaw(name) }
            {
                progress::warn(format_args!("--{kind} {name:?}: {flaw}"));
            }
            return Ok(());
        }
    };
    Err(Failure::Usage(format!("--{kind} {name:?} would not match as intended: {remedy}")))
}

impl ChangeArguments {
    fn entity(&self, stored: &Stored) -> Result<Entity, Failure> {
        let why = "a quota needs --user, --client-id, --ip, or a default such as --default-user";
        let entity = Some(self.target.entity(stored)).filter(|entity| !entity.is_empty());
        entity.ok_or_else(|| Failure::Usage(why.to_owned()))
    }

    fn set(&self, quotas: &[(String, f64)]) -> Result<(), Failure> {
        let (entity, values) = (self.entity(&Stored::new())?, Values::from_iter(quotas.to_vec()));
        if values.len() < quotas.len() {
            return Err(Failure::Usage("a quota is named twice; give each one value".to_owned()));
        }
        for (kind, name) in &entity {
            name.iter().try_for_each(|name| check_name(kind, name))?;
        }
        let mut cluster = connect(&self.target.client.bootstrap)?;
        self.apply(&mut cluster, Quotas { entity, values }, false)
    }

    /// A broker accepts the removal of a quota that is not set, which would hide a typing error.
    fn remove(&self, keys: &[String]) -> Result<(), Failure> {
        let mut cluster = connect(&self.target.client.bootstrap)?;
        let mut stored = cluster.retrying(|cluster| describe(cluster.any()?))?;
        let entity = self.entity(&stored)?;
        let mut values = stored.remove(&entity).unwrap_or_default();
        let keys = Vec::from_iter(keys.iter().map(|key| names::trim(key)));
        let missing = keys.iter().find(|key| !values.contains_key(**key));
        if missing.is_some() || values.is_empty() {
            let what = missing.map_or_else(|| "quota".to_owned(), |key| format!("`{key}`"));
            let why = format!("this entity has no {what}; see `corelog quota list`");
            return Err(Failure::Declined(why));
        }
        values.retain(|key, _| keys.is_empty() || keys.contains(&key.as_str()));
        self.apply(&mut cluster, Quotas { entity, values }, true)
    }

    fn apply(&self, cluster: &mut Cluster, quotas: Quotas, remove: bool) -> Result<(), Failure> {
        let Quotas { entity, values } = &quotas;
        let parts = entity.iter().map(|(kind, name)| EntityData {
            entity_type: kind.as_str().into(),
            entity_name: name.as_deref().map(Into::into),
        });
        let ops =
            values.iter().map(|(key, &value)| OpData { key: key.as_str().into(), value, remove });
        let entries = vec![EntryData { entity: parts.collect(), ops: ops.collect() }];
        let request = AlterClientQuotasRequest { entries, validate_only: self.dry_run };
        let what = || "quotas cannot be changed".to_owned();
        cluster.retrying(|cluster| {
            let result = cluster.any()?.call(&request)?.entries.pop();
            let result = result.ok_or_else(|| Failure::NoAnswer { what: what() })?;
            check(result.error_code, result.error_message, what)
        })?;
        if !self.dry_run {
            cluster.await_brokers(|_, broker| {
                let found = describe(broker)?.remove(entity).unwrap_or_default();
                Ok(values.iter().all(|(key, value)| found.get(key) == (!remove).then_some(value)))
            });
        }
        let listing = Listing { quotas: vec![quotas] };
        let changed = Changed { is_removal: remove, listing, dry_run: self.dry_run };
        print(self.target.client.output, &changed)
    }
}

pub(crate) fn describe(broker: &mut Connection) -> Result<Stored, Failure> {
    let request = DescribeClientQuotasRequest { components: Vec::new(), strict: false };
    let response = broker.call(&request)?;
    check(response.error_code, response.error_message, || "quotas cannot be listed".to_owned())?;
    let part = |one: EntityData| (String::from(one.entity_type), one.entity_name.map(String::from));
    let entries = response.entries.into_iter().flatten().map(|entry| {
        let values = entry.values.into_iter().map(|one| (String::from(one.key), one.value));
        (Entity::from_iter(entry.entity.into_iter().map(part)), Values::from_iter(values))
    });
    Ok(entries.collect())
}

impl fmt::Display for Listing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.quotas.is_empty() {
            return f.write_str("no quotas");
        }
        let mut rows = vec![[USER, CLIENT_ID, IP, "quota", "value"].map(str::to_owned).to_vec()];
        for Quotas { entity, values } in &self.quotas {
            let parts = [USER, CLIENT_ID, IP].map(|kind| match entity.get(kind) {
                None => "-".to_owned(),
                Some(None) => DEFAULT.to_owned(),
                Some(Some(name)) if name == DEFAULT || name == "-" => format!("{name:?}"),
                Some(Some(name)) => names::shown(name),
            });
            for (key, value) in values {
                rows.push(parts.iter().cloned().chain([key.clone(), value.to_string()]).collect());
            }
        }
        Table(rows).fmt(f)
    }
}

impl fmt::Display for Changed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = match (self.is_removal, self.dry_run) {
            (false, false) => "set",
            (false, true) => "would set",
            (true, false) => "removed",
            (true, true) => "would remove",
        };
        let count = self.listing.quotas.iter().map(|one| one.values.len()).sum();
        write!(f, "{verb} {}\n{}", counted(count, "quota"), self.listing)
    }
}
