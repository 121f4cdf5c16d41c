//! DescribeUserScramCredentials (KIP-554).

use crate::error_code::ErrorCode;
use crate::text::Str;

messages! {
    /// Of these users; of all if none is named.
    struct DescribeUserScramCredentialsRequest {
        users: Option<Vec<UserName>>,
    }

    /// A user.
    struct UserName {
        name: Str,
    }

    /// What each has.
    struct DescribeUserScramCredentialsResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
        results: Vec<DescribeUserScramCredentialsResult>,
    }

    /// What one has.
    struct DescribeUserScramCredentialsResult {
        user: Str,
        error_code: ErrorCode,
        error_message: Option<Str>,
        credential_infos: Vec<CredentialInfo>,
    }

    /// A credential, without its secret.
    struct CredentialInfo {
        mechanism: i8,
        iterations: i32,
    }
}
