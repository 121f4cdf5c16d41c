//! `acls`: creates many ACLs around a topic, so that a later load shows what they cost.

use clap::Args;
use corelog_measure::address::Address;
use corelog_metadata::acl::{Operation, PatternType, Permission, ResourceType};
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::acls::{AclCreation, CreateAclsRequest};

use crate::client::{accepted, connect};
use crate::failure::Failure;

const PER_REQUEST: usize = 500;

/// Flags of `acls`.
#[derive(Args, Clone, Debug)]
pub(crate) struct AclsArgs {
    /// Address of any broker of the cluster
    #[arg(long, default_value = "127.0.0.1:9092")]
    bootstrap: Address,
    /// The topic of the load
    #[arg(long, default_value = "bench")]
    topic: String,
    /// The principal of the load, which gets all rights on topics with that prefix
    #[arg(long, default_value = "User:ANONYMOUS")]
    principal: String,
    /// How many ACLs to create. They stay in the cluster
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    count: u32,
}

/// Creates the ACLs, unless the broker has no authorizer.
///
/// # Errors
/// The broker refuses one.
pub(crate) fn run(args: &AclsArgs) -> Result<(), Failure> {
    let mut connection = connect(&args.bootstrap)?;
    let all = Vec::from_iter((0..args.count).map(|number| args.acl(number)));
    for some in all.chunks(PER_REQUEST) {
        for result in connection.call(&CreateAclsRequest { creations: some.to_vec() })?.results {
            if result.error_code == ErrorCode::SecurityDisabled {
                println!("no ACLs: the broker has no authorizer");
                return Ok(());
            }
            accepted(ApiKey::CreateAcls, result.error_code)?;
        }
    }
    println!("created {} ACLs", args.count);
    Ok(())
}

impl AclsArgs {
    /// The first ACL admits the load. Of the others, half are prefixed and a third deny. A fifth
    /// are on the load's topic for other users, and a fifth for its user on other topics.
    fn acl(&self, number: u32) -> AclCreation {
        let (other_topic, other_user) =
            (format!("{}-{number}", self.topic), format!("User:bench-{number}"));
        let (topic, principal) = match number % 5 {
            _ if number == 0 => (&self.topic, &self.principal),
            0 => (&self.topic, &other_user),
            1 => (&other_topic, &self.principal),
            _ => (&other_topic, &other_user),
        };
        let pattern = [PatternType::Prefixed, PatternType::Literal][number as usize % 2];
        let permission = if number % 3 == 1 { Permission::Deny } else { Permission::Allow };
        AclCreation {
            resource_type: ResourceType::Topic as i8,
            resource_name: topic.as_str().into(),
            resource_pattern_type: pattern as i8,
            principal: principal.as_str().into(),
            host: "*".into(),
            operation: (if number == 0 { Operation::All } else { Operation::Write }) as i8,
            permission_type: permission as i8,
        }
    }
}
