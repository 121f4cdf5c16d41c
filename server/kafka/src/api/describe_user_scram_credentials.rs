//! DescribeUserScramCredentials: the mechanisms and iterations of users, without salts or keys.

use std::collections::BTreeMap;

use corelog_core::metadata::Image;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult, UserName,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;

/// Memory for a credential in the response, with its user's name.
const CREDENTIAL: u64 = 512;

impl Handler for DescribeUserScramCredentialsRequest {
    const DENIAL: Option<Denial<Self>> = Denial::of_cluster(|request, _, error| {
        let (error_code, error_message) = (error.code, error.message);
        // Kafka has a result without a name for each user of the request.
        let result = DescribeUserScramCredentialsResult {
            error_code,
            error_message: error_message.clone(),
            ..Default::default()
        };
        let results = vec![result; request.users.map_or(0, |users| users.len())];
        DescribeUserScramCredentialsResponse {
            error_code,
            error_message,
            results,
            throttle_time_ms: 0,
        }
    });

    async fn handle(self, mut call: Call) -> Result<Answer, Close> {
        let image = call.broker.image();
        let stored = call.broker.shard.offload(move || credentials(&image)).await;
        call.grow(stored.len() as u64 * CREDENTIAL).await;
        call.respond_offloaded(move || {
            let results = describe(stored, self.users.unwrap_or_default());
            DescribeUserScramCredentialsResponse { results, ..Default::default() }
        })
        .await
    }
}

type Credentials = BTreeMap<Str, Vec<CredentialInfo>>;

fn credentials(image: &Image) -> Credentials {
    let mut users = Credentials::new();
    for (user, mechanism, iterations) in image.scram_credentials() {
        users.entry(user.into()).or_default().push(CredentialInfo { mechanism, iterations });
    }
    users
}

/// The named users, or all if none is named.
fn describe(
    mut stored: Credentials,
    users: Vec<UserName>,
) -> Vec<DescribeUserScramCredentialsResult> {
    let mut is_repeated = BTreeMap::new();
    if users.is_empty() {
        is_repeated.extend(stored.keys().map(|user| (user.clone(), false)));
    }
    for user in users {
        is_repeated.entry(user.name).and_modify(|is| *is = true).or_insert(false);
    }
    let missing = match stored.is_empty() {
        true => "No user has credentials; add one with `corelog user add`.",
        false => "The user has no credentials; check the name.",
    };
    let result = |(user, is_repeated): (Str, bool)| match stored.remove(&user) {
        _ if is_repeated => {
            refuse(user, ErrorCode::DuplicateResource, "The user is named twice; name it once.")
        }
        None => refuse(user, ErrorCode::ResourceNotFound, missing),
        Some(credential_infos) => {
            DescribeUserScramCredentialsResult { user, credential_infos, ..Default::default() }
        }
    };
    is_repeated.into_iter().map(result).collect()
}

fn refuse(
    user: Str,
    error_code: ErrorCode,
    why: &'static str,
) -> DescribeUserScramCredentialsResult {
    let error_message = Some(Str::from_static(why));
    DescribeUserScramCredentialsResult { user, error_code, error_message, ..Default::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_users_or_all_are_described() {
        use ErrorCode::{DuplicateResource, ResourceNotFound};
        let mut image = Image::default();
        for (user, mechanism) in [(b'a', 1), (b'a', 2), (b'b', 2)] {
            // Frame version, type, version, name, mechanism, three empty keys, 4096, no tags.
            let record = [1, 11, 0, 2, user, mechanism, 1, 1, 1, 0, 0, 16, 0, 0];
            let record = corelog_core::metadata::Record::decode(&record).unwrap();
            image.replay(&record).unwrap();
        }
        let rows: [(&[&str], &[_]); 3] = [
            (&[], &[("a", ErrorCode::None, 2), ("b", ErrorCode::None, 1)]),
            (&["c", "b"], &[("b", ErrorCode::None, 1), ("c", ResourceNotFound, 0)]),
            (&["a", "a"], &[("a", DuplicateResource, 0)]),
        ];
        for (names, expected) in rows {
            let users = names.iter().map(|name| UserName { name: (*name).into() }).collect();
            let results = describe(credentials(&image), users);
            let found =
                results.iter().map(|one| (&*one.user, one.error_code, one.credential_infos.len()));
            assert_eq!(found.collect::<Vec<_>>(), expected);
            let mut infos = results.iter().flat_map(|one| &one.credential_infos);
            assert!(infos.all(|info| info.iterations == 4096));
        }
    }
}
