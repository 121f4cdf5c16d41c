//! The rights that each command needs, for the message after a denial. A broker's error names
//! only the type of the resource.

use corelog_wire::error_code::ErrorCode;

use crate::failure::Failure;

const CONFIG_GET: &str = "DESCRIBE_CONFIGS";
const CONFIG_SET: &str = "ALTER_CONFIGS";
const CONFIGURE: &str = "DESCRIBE, DESCRIBE_CONFIGS and ALTER_CONFIGS";
const OPERATE: &str = "ALTER, ALTER_CONFIGS and DESCRIBE_CONFIGS";

/// Words of the denials that name their own remedy.
const EXPLAINED: [&str; 3] = ["dead-letter topic", "mirror.* config", "reserved for mirrors"];

/// A command or the start of one, and its operations on topics, groups, transactional ids and the
/// cluster. The first row that matches counts.
const RIGHTS: &[(&str, [&str; 4])] = &[
    ("acl list", ["", "", "", "DESCRIBE"]),
    ("acl explain", ["", "", "", "DESCRIBE"]),
    ("acl", ["", "", "", "ALTER"]),
    ("client list", ["DESCRIBE", "", "", "DESCRIBE"]),
    ("cluster activity", ["DESCRIBE", "", "", "DESCRIBE"]),
    ("cluster add-voter", ["", "", "", "ALTER"]),
    ("cluster autopilot", ["", "", "", "DESCRIBE, and to pause or resume ALTER_CONFIGS,"]),
    ("cluster bundle", ["", "", "", "ALTER and DESCRIBE_CONFIGS"]),
    ("cluster remove-voter", ["", "", "", "ALTER"]),
    ("cluster drain", [CONFIG_GET, "", "", "DESCRIBE and ALTER_CONFIGS"]),
    ("cluster undrain", [CONFIG_GET, "", "", OPERATE]),
    ("cluster elect", ["DESCRIBE", "", "", "ALTER"]),
    ("cluster restore", ["", "", "", "ALTER and ALTER_CONFIGS"]),
    ("cluster status", ["DESCRIBE", "", "", "DESCRIBE and DESCRIBE_CONFIGS"]),
    ("cluster verify", ["READ and DESCRIBE_CONFIGS", "", "", "DESCRIBE"]),
    ("cluster", ["ALTER_CONFIGS", "", "", OPERATE]),
    ("config get", ["DESCRIBE and DESCRIBE_CONFIGS", CONFIG_GET, "", CONFIG_GET]),
    ("config set", ["DESCRIBE and ALTER_CONFIGS", CONFIG_SET, "", CONFIG_SET]),
    ("consume", ["READ", "READ", "", ""]),
    ("feature list", ["", "", "", "DESCRIBE"]),
    ("feature", ["", "", "", "ALTER"]),
    ("group delete", ["READ", "DELETE", "", ""]),
    ("group redrive", ["READ and WRITE", "READ and DESCRIBE_CONFIGS", "", ""]),
    ("group reset", ["READ", "READ", "", ""]),
    ("group restore", ["", "", "", "ALTER and ALTER_CONFIGS"]),
    ("group", ["DESCRIBE", "DESCRIBE", "", "DESCRIBE"]),
    ("mirror status", ["", "", "", "DESCRIBE and DESCRIBE_CONFIGS"]),
    ("mirror", ["DESCRIBE and ALTER_CONFIGS", "", "", "ALTER and ALTER_CONFIGS"]),
    ("produce", ["WRITE", "", "", ""]),
    ("queue", ["CREATE, WRITE and DESCRIBE_CONFIGS", CONFIGURE, "", "CREATE"]),
    ("quota list", ["", "", "", CONFIG_GET]),
    ("quota", ["", "", "", CONFIG_SET]),
    ("schema ddl", ["READ", "", "", ""]),
    ("schema restore", ["", "", "", "ALTER and ALTER_CONFIGS"]),
    ("topic alter", ["DESCRIBE and ALTER_CONFIGS", "", "", OPERATE]),
    ("topic create", ["CREATE and DESCRIBE", "", "", "CREATE"]),
    ("topic delete", ["DELETE", "", "", ""]),
    ("topic skip-damage", ["DELETE", "", "", ""]),
    ("topic purge", ["", "", "", "DESCRIBE and ALTER"]),
    ("topic reclaim", ["DESCRIBE", "", "", "ALTER"]),
    ("topic restore", ["", "", "", "ALTER and ALTER_CONFIGS"]),
    ("topic move", ["DESCRIBE", "", "", "ALTER"]),
    ("topic grow", ["ALTER", "", "", ""]),
    ("topic list", ["DESCRIBE", "", "", "DESCRIBE"]),
    ("topic", ["DESCRIBE and DESCRIBE_CONFIGS", "", "DESCRIBE", "DESCRIBE and DESCRIBE_CONFIGS"]),
    ("transaction abort", ["READ", "", "WRITE", "ALTER"]),
    ("transaction", ["READ", "", "DESCRIBE", ""]),
    ("user list", ["", "", "", "DESCRIBE"]),
    ("user", ["", "", "", "ALTER"]),
];

/// Whether a broker's message has a remedy, or names the missing right, as in "needs WRITE on t".
fn is_explained(message: &str) -> bool {
    let is_right = |word: &str| {
        word.len() > 1 && word.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_')
    };
    let mut needed = message.split(" needs ").skip(1).filter_map(|rest| rest.split(' ').next());
    EXPLAINED.iter().any(|words| message.contains(*words)) || needed.any(is_right)
}

/// The remedy for a failure of `command`, such as `topic delete`, if it is a denial.
pub(super) fn remedy(command: &str, failure: &Failure) -> Option<String> {
    let Failure::Refused { code, message, .. } = failure else { return None };
    if message.as_ref().is_some_and(|text| is_explained(text)) {
        return None;
    }
    let (column, resource) = match code {
        ErrorCode::TopicAuthorizationFailed => (0, "the topic"),
        // A producer id is refused to a user who may write to no topic.
        ErrorCode::ClusterAuthorizationFailed if matches!(command, "produce" | "group redrive") => {
            (0, "the topic")
        }
        ErrorCode::GroupAuthorizationFailed => (1, "the group"),
        ErrorCode::TransactionalIdAuthorizationFailed => (2, "the transactional id"),
        ErrorCode::ClusterAuthorizationFailed => (3, "the cluster"),
        _ => return None,
    };
    let (_, rights) = RIGHTS.iter().find(|(start, _)| command.starts_with(start))?;
    let operations = Some(rights[column]).filter(|operations| !operations.is_empty())?;
    Some(format!(
        "`{command}` needs {operations} on {resource}, which an administrator grants with \
         `corelog acl add`"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denial_names_the_commands_right_on_that_resource() {
        use ErrorCode::{ClusterAuthorizationFailed, GroupAuthorizationFailed, InvalidConfig};
        for (command, code, expected) in [
            ("topic delete-records", ErrorCode::TopicAuthorizationFailed, "DELETE on the topic"),
            ("produce", ClusterAuthorizationFailed, "WRITE on the topic"),
            ("group reset", GroupAuthorizationFailed, "READ on the group"),
            ("acl list", ClusterAuthorizationFailed, "DESCRIBE on the cluster"),
            ("acl add", ClusterAuthorizationFailed, "ALTER on the cluster"),
            ("cluster restore", ClusterAuthorizationFailed, "needs ALTER and ALTER_CONFIGS on"),
            ("config set", InvalidConfig, ""),
        ] {
            let failure = Failure::Refused { what: String::new(), code, message: None };
            let remedy = remedy(command, &failure).unwrap_or_default();
            assert!(
                remedy.contains(expected) && remedy.is_empty() == expected.is_empty(),
                "{remedy}"
            );
        }
    }

    #[test]
    fn a_denial_that_names_the_missing_right_gets_no_other() {
        for (command, message, has_remedy) in [
            ("topic alter", "Setting delivery.target.topic needs WRITE on wages.", false),
            ("topic create", "Setting delivery.target.topic needs READ on later.", false),
            (
                "produce",
                "The topic holds records; writing to it needs WRITE on that target.",
                false,
            ),
            ("produce", "Authorization failed.", true),
            ("produce", "This needs another login.", true),
        ] {
            let code = ErrorCode::TopicAuthorizationFailed;
            let failure =
                Failure::Refused { what: String::new(), code, message: Some(message.into()) };
            assert_eq!(remedy(command, &failure).is_some(), has_remedy, "{message}");
        }
    }
}
