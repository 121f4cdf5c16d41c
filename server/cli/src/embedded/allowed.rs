//! The commands and flags that the console may use. All others are refused.
//!
//! No flag here may name an address, a URL or a credential. A file can only be `-`, which `parser`
//! checks for every argument of the type `PathBuf`.

use corelog_console::Effect;

/// What a command does.
#[derive(Clone, Copy, Debug)]
pub(super) enum Access {
    Reads,
    ReadsRecords,
    /// Unless it has `--dry-run`.
    Changes,
    /// Reads, unless it has one of these flags or positional arguments.
    ChangesWith(&'static [&'static str]),
}

/// The words of a command, what it does, and lists of the long names of its flags.
pub(super) type Row = (&'static str, Access, &'static [&'static str]);

/// The command that prints an archive.
pub(super) const BUNDLE: &str = "cluster bundle";

const ACLS: &str = "principal host operation producer consumer deny topic group transactional-id \
                    delegation-token user-principal cluster prefixed verbatim suspect";
const ENTITY: &str = "user default-user client-id default-client-id ip default-ip";
const SCHEMA_FILE: &str = "format reference normalize";
const SETTING: Access = Access::ChangesWith(&["set", "unset"]);

pub(super) const ALLOWED: &[Row] = {
    use Access::{Changes, Reads, ReadsRecords};
    &[
        ("acl add", Changes, &[ACLS]),
        ("acl explain", Reads, &["host member-of"]),
        ("acl list", Reads, &[ACLS]),
        ("acl remove", Changes, &[ACLS, "yes dry-run"]),
        ("apply", Changes, &["prune kind prefix allow-empty skip yes dry-run"]),
        ("client list", Reads, &["topic group principal client-id address habits nodes sort rows"]),
        ("cluster activity", Reads, &["since topic rows no-rates no-history"]),
        ("cluster autopilot", Access::ChangesWith(&["action"]), &["rows"]),
        ("cluster balance", Changes, &["dry-run throttle cancel"]),
        ("cluster changes", Reads, &["since until principal kind resource topic limit before"]),
        (BUNDLE, Reads, &[]),
        ("cluster drain", Changes, &["dry-run"]),
        ("cluster elect", Changes, &["partition unclean yes dry-run"]),
        ("cluster status", Reads, &[]),
        ("cluster undrain", Changes, &["dry-run"]),
        ("config get", Reads, &["all details"]),
        ("config set", Changes, &["file unset yes dry-run"]),
        ("connect alter", Changes, &["cluster file dry-run"]),
        ("connect create", Changes, &["cluster file dry-run"]),
        ("connect delete", Changes, &["cluster yes"]),
        ("connect describe", Reads, &["cluster"]),
        ("connect list", Reads, &["cluster"]),
        ("connect offsets", Reads, &["cluster"]),
        ("connect pause", Changes, &["cluster"]),
        ("connect plugins", Reads, &["cluster all"]),
        ("connect reset-offsets", Changes, &["cluster yes"]),
        ("connect restart", Changes, &["cluster failed task"]),
        ("connect resume", Changes, &["cluster"]),
        ("connect stop", Changes, &["cluster"]),
        (
            "consume",
            ReadsRecords,
            &[
                "from to filter partition count follow decode schema-context isolation-level",
                "newest oldest cursors skip-offline max-field-bytes base64 csv lenient topic-id",
            ],
        ),
        ("export", Reads, &["kind prefix"]),
        ("feature list", Reads, &[]),
        ("group delete", Changes, &["yes"]),
        ("group describe", Reads, &[]),
        ("group list", Reads, &["state type lag topic"]),
        ("group redrive", Changes, &["from count dry-run"]),
        ("group reset", Changes, &["topic partition to by type dry-run"]),
        ("group restore", Changes, &["as-of topic skip-damaged dry-run"]),
        ("mirror failover", Changes, &["topics dry-run"]),
        ("mirror pause", Changes, &["dry-run"]),
        ("mirror promote", Changes, &["topics wait ignore-groups dry-run"]),
        ("mirror resume", Changes, &["dry-run"]),
        ("mirror status", Reads, &[]),
        (
            "produce",
            Changes,
            &[
                "key-separator format key header timestamp tombstone partition compression acks",
                "raw max-line-bytes json deliver-at deliver-after",
                "encode value-schema key-schema value-message key-message schema-header avro-json",
            ],
        ),
        (
            "queue create",
            Changes,
            &[
                "partitions replication-factor config backoff max-backoff delivery-limit",
                "dead-letter-topic dry-run",
            ],
        ),
        ("quota list", Reads, &[ENTITY]),
        ("quota remove", Changes, &[ENTITY, "yes dry-run"]),
        ("quota set", Changes, &[ENTITY, "dry-run"]),
        ("schema check", Reads, &[SCHEMA_FILE]),
        ("schema delete", Changes, &["permanent yes"]),
        ("schema diff", Reads, &["normalize"]),
        ("schema level", SETTING, &["set unset"]),
        ("schema list", Reads, &["prefix deleted details"]),
        ("schema mode", SETTING, &["set unset"]),
        ("schema register", Changes, &[SCHEMA_FILE]),
        ("schema show", Reads, &["id details"]),
        ("topic alter", Changes, &["config unset replication-factor throttle yes dry-run"]),
        ("topic create", Changes, &["partitions replication-factor config if-not-exists"]),
        ("topic delete", Changes, &["yes dry-run"]),
        ("topic delete-records", Changes, &["before partition yes dry-run"]),
        ("topic describe", Reads, &["no-configs"]),
        ("topic grow", Changes, &["partitions"]),
        ("topic history", Reads, &[]),
        ("topic list", Reads, &["details unused"]),
        ("topic restore", Changes, &["as-of id as groups skip-damaged dry-run"]),
        ("topic retention", Reads, &[]),
        ("transaction abort", Changes, &["id start-offset"]),
        ("transaction describe", Reads, &[]),
        ("transaction find-hanging", Reads, &[]),
        ("transaction list", Reads, &["state longer-than producer pattern details"]),
        ("user add", Changes, &["mechanism password-file iterations new existing"]),
        ("user list", Reads, &[]),
        ("user remove", Changes, &["mechanism yes"]),
    ]
};

/// The allowed flags of a command.
pub(super) fn flags((.., lists): &Row) -> impl Iterator<Item = &'static str> {
    lists.iter().copied().flat_map(str::split_whitespace)
}

impl Access {
    /// The effect of a command line with these flags.
    pub(super) fn effect(self, given: &[&str]) -> Effect {
        match self {
            Access::ReadsRecords => Effect::ReadsRecords,
            Access::Changes if !given.contains(&"dry-run") => Effect::Changes,
            Access::ChangesWith(flags) if flags.iter().any(|flag| given.contains(flag)) => {
                Effect::Changes
            }
            _ => Effect::Reads,
        }
    }
}
