//! `corelog user`: SCRAM credentials. A password is salted here, and never sent.

use std::fmt;
use std::path::{Path, PathBuf};

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand, value_parser};
use corelog_client::PasswordSource;
use corelog_console::NoteKind;
use corelog_security::sasl::scram::{ScramMechanism, random_salt, salted_password};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use corelog_wire::messages::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, UserName,
};
use serde::Serialize;

use crate::client::{ClientArguments, Cluster, Connection, connect};
use crate::confirm::Unasked;
use crate::escape::Escaped;
use crate::failure::{Failure, check};
use crate::output::{Table, print};
use crate::{embedded, names, progress};

#[derive(Debug, Subcommand)]
pub(super) enum UserCommand {
    /// List the users that have SCRAM credentials.
    List {
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Create a user, or change a user's password.
    Add {
        #[command(flatten)]
        target: Target,
        /// A file with the new password, or - for standard input [default: CORELOG_NEW_PASSWORD,
        /// or a prompt]
        #[arg(long, value_name = "FILE")]
        password_file: Option<PathBuf>,
        /// Rounds of hashing, from 4096 to 16384
        #[arg(long, value_name = "N", default_value_t = 4096)]
        #[arg(value_parser = value_parser!(u16).range(4096..=16384))]
        iterations: u16,
        /// Fail if the user exists, so that no password is replaced
        #[arg(long)]
        new: bool,
        /// Fail unless the user exists, so that no user is created
        #[arg(long, conflicts_with = "new")]
        existing: bool,
    },
    /// Remove a user's credentials. Its ACLs stay; its connections close at their next request.
    ///
    /// Connections close only with the user's last credential. If you remove the user that you are
    /// logged in as, only another user can add it again.
    Remove {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        _yes: Unasked,
    },
}

#[derive(Debug, Args)]
pub(super) struct Target {
    /// The user's name, without `User:`
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    name: String,
    /// SCRAM-SHA-256 or SCRAM-SHA-512 [default: both]
    #[arg(long, value_name = "NAME", value_parser = mechanism)]
    mechanism: Option<ScramMechanism>,
    #[command(flatten)]
    client: ClientArguments,
}

fn mechanism(text: &str) -> Result<ScramMechanism, &'static str> {
    ScramMechanism::parse(&text.to_ascii_uppercase())
        .ok_or("expected SCRAM-SHA-256 or SCRAM-SHA-512")
}

#[derive(Debug, Serialize)]
struct Users {
    users: Vec<User>,
}

#[derive(Debug, Serialize)]
struct User {
    name: String,
    credentials: Vec<Credential>,
}

#[derive(Debug, Serialize)]
struct Credential {
    mechanism: &'static str,
    iterations: i32,
}

#[derive(Debug, Serialize)]
struct Changed<'a> {
    #[serde(skip)]
    verb: &'static str,
    name: &'a str,
    mechanisms: Vec<&'static str>,
}

pub(super) fn run(command: UserCommand) -> Result<(), Failure> {
    match command {
        UserCommand::List { client } => {
            let mut cluster = connect(&client.bootstrap)?;
            let users = cluster.retrying(|cluster| describe(cluster.any()?, None))?;
            print(client.output, &Users { users })
        }
        UserCommand::Add { mut target, password_file, iterations, new, existing } => {
            target.trim();
            target.check_name()?;
            let source = PasswordSource {
                flag: "--password-file",
                file: password_file.as_deref(),
                variable: "CORELOG_NEW_PASSWORD",
                prompts: &["New password: ", "Repeat it: "],
            };
            // A file of that name takes precedence, as in every release.
            let is_dash = |file: &Path| file == Path::new("-") && !file.exists();
            let is_input = embedded::current().is_some() || source.file.is_some_and(is_dash);
            let password = match is_input {
                true => source.read_from(embedded::stdin(), |warning| {
                    progress::tell(NoteKind::Warning, warning)
                }),
                false => source.read(),
            };
            let password = password.map_err(Failure::Usage)?;
            if new || existing {
                target.check_existence(existing)?;
            }
            target.add(password.expose(), iterations)
        }
        UserCommand::Remove { target, .. } => target.remove(),
    }
}

impl Target {
    fn trim(&mut self) {
        names::correct(&mut self.name, |name| names::trim(name).to_owned());
    }

    /// Refuses an empty name, and warns of an unlikely one.
    fn check_name(&self) -> Result<(), Failure> {
        let name = &self.name;
        let Some(flaw) = names::user_flaw(name) else { return Ok(()) };
        if name.is_empty() {
            return Err(Failure::Usage(format!(
                "user {name:?}: {flaw}; give the login name alone"
            )));
        }
        progress::warn(format_args!("user {name:?}: {flaw}"));
        Ok(())
    }

    fn check_existence(&self, is_expected: bool) -> Result<(), Failure> {
        let (mut cluster, name) = (connect(&self.client.bootstrap)?, &self.name);
        let exists = !cluster.retrying(|at| describe(at.any()?, Some(name)))?.is_empty();
        let why = match (exists, is_expected) {
            (true, false) => format!("user `{name}` exists, and keeps its password"),
            (false, true) => format!("there is no user `{name}`, and none was added"),
            _ => return Ok(()),
        };
        Err(Failure::Declined(why))
    }

    fn mechanisms(&self) -> Vec<ScramMechanism> {
        self.mechanism.map_or(ScramMechanism::ALL.to_vec(), |one| vec![one])
    }

    fn add(&self, password: &str, iterations: u16) -> Result<(), Failure> {
        let mut cluster = connect(&self.client.bootstrap)?;
        // A request may change only one credential of a user.
        for mechanism in self.mechanisms() {
            let salt = random_salt();
            let salted = salted_password(mechanism, password, &salt, iterations.into());
            let upsertions = vec![ScramCredentialUpsertion {
                name: self.name.as_str().into(),
                mechanism: mechanism as i8,
                iterations: iterations.into(),
                salt: salt.into(),
                salted_password: salted.into(),
            }];
            let request = AlterUserScramCredentialsRequest { deletions: Vec::new(), upsertions };
            cluster.retrying(|cluster| self.alter(cluster.any()?, &request))?;
        }
        self.finish(&mut cluster, self.mechanisms(), true)
    }

    fn remove(mut self) -> Result<(), Failure> {
        let mut cluster = connect(&self.client.bootstrap)?;
        if names::trim(&self.name) != self.name
            && cluster.retrying(|at| describe(at.any()?, Some(&self.name)))?.is_empty()
        {
            self.trim();
        }
        let is_absent = |failure: &Failure| failure.has_code(ErrorCode::ResourceNotFound);
        let mut removed = Vec::new();
        for mechanism in self.mechanisms() {
            let name = self.name.as_str().into();
            let deletions = vec![ScramCredentialDeletion { name, mechanism: mechanism as i8 }];
            let request = AlterUserScramCredentialsRequest { deletions, upsertions: Vec::new() };
            match cluster.changing(is_absent, |cluster| self.alter(cluster.any()?, &request)) {
                Ok(_) => removed.push(mechanism),
                Err(failure) if is_absent(&failure) => {}
                Err(failure) => return Err(failure),
            }
        }
        if removed.is_empty() {
            let (name, kind) = (&self.name, self.mechanism.map_or("SCRAM", |one| one.name()));
            let why = format!("user `{name}` has no {kind} credential; see `corelog user list`");
            return Err(Failure::Declined(why));
        }
        self.finish(&mut cluster, removed, false)
    }

    fn alter(
        &self,
        broker: &mut Connection,
        request: &AlterUserScramCredentialsRequest,
    ) -> Result<(), Failure> {
        let what = || format!("user `{}` cannot be changed", self.name);
        let result = broker.call(request)?.results.pop();
        let result = result.ok_or_else(|| Failure::NoAnswer { what: what() })?;
        check(result.error_code, result.error_message, what)
    }

    /// Waits until every broker has the credentials, or has none of them, and prints them.
    fn finish(
        &self,
        cluster: &mut Cluster,
        mechanisms: Vec<ScramMechanism>,
        is_present: bool,
    ) -> Result<(), Failure> {
        let mechanisms = Vec::from_iter(mechanisms.into_iter().map(|one| one.name()));
        cluster.await_brokers(|_, broker| {
            let users = describe(broker, Some(&self.name))?;
            let all = || users.iter().flat_map(|user| &user.credentials);
            Ok(mechanisms.iter().all(|name| all().any(|one| one.mechanism == *name) == is_present))
        });
        let verb = if is_present { "set" } else { "removed" };
        print(self.client.output, &Changed { verb, name: &self.name, mechanisms })
    }
}

/// One user or all, by name.
fn describe(broker: &mut Connection, name: Option<&str>) -> Result<Vec<User>, Failure> {
    let users = name.map(|name| vec![UserName { name: name.into() }]);
    let response = broker.call(&DescribeUserScramCredentialsRequest { users })?;
    check(response.error_code, response.error_message, || "users cannot be listed".to_owned())?;
    let credential = |info: &CredentialInfo| Credential {
        mechanism: ScramMechanism::from_id(info.mechanism).map_or("UNKNOWN", |one| one.name()),
        iterations: info.iterations,
    };
    let mut users = Vec::new();
    for result in response.results {
        if result.error_code != ErrorCode::ResourceNotFound {
            check(result.error_code, result.error_message, || format!("user `{}`", result.user))?;
            let mut credentials = Vec::from_iter(result.credential_infos.iter().map(credential));
            credentials.sort_by_key(|one| one.mechanism);
            users.push(User { name: result.user.into(), credentials });
        }
    }
    users.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(users)
}

impl fmt::Display for Users {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.users.is_empty() {
            return f.write_str("no users with SCRAM credentials");
        }
        let mut rows = vec![["user", "mechanism", "iterations"].map(str::to_owned).to_vec()];
        for User { name, credentials } in &self.users {
            let row = |one: &Credential| {
                vec![names::shown(name), one.mechanism.to_owned(), one.iterations.to_string()]
            };
            rows.extend(credentials.iter().map(row));
        }
        Table(rows).fmt(f)
    }
}

impl fmt::Display for Changed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mechanisms, name) = (self.mechanisms.join(" and "), Escaped(self.name));
        write!(f, "{} the password of `{name}` for {mechanisms}", self.verb)
    }
}
