//! DescribeUserScramCredentials: nobody has any. `kafka-configs` asks beside a user's quotas.

use std::collections::BTreeMap;

use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::call::Call;

impl Handler for DescribeUserScramCredentialsRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        call.respond_offloaded(move || {
            let mut is_repeated = BTreeMap::new();
            for user in self.users.into_iter().flatten() {
                is_repeated.entry(user.name).and_modify(|is| *is = true).or_insert(false);
            }
            let results = is_repeated.into_iter().map(refuse).collect();
            DescribeUserScramCredentialsResponse { results, ..Default::default() }
        })
        .await
    }
}

fn refuse((user, is_repeated): (Str, bool)) -> DescribeUserScramCredentialsResult {
    let (error_code, why) = match is_repeated {
        true => (ErrorCode::DuplicateResource, "The user is named twice; name it once."),
        false => (ErrorCode::ResourceNotFound, "No user has credentials; connect without SASL."),
    };
    let error_message = Some(Str::from_static(why));
    DescribeUserScramCredentialsResult { user, error_code, error_message, ..Default::default() }
}
