//! CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and DescribeDelegationToken
//! (KIP-48, KIP-373).

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::text::Str;

messages! {
    /// A new token, for the sender unless it names another owner.
    struct CreateDelegationTokenRequest {
        owner_principal_type: Option<Str> [3..; strict],
        owner_principal_name: Option<Str> [3..; strict],
        renewers: Vec<TokenPrincipal>,
        max_lifetime_ms: i64,
    }

    /// An owner or a renewer.
    struct TokenPrincipal {
        principal_type: Str,
        principal_name: Str,
    }

    /// The token, with its owner.
    struct CreateDelegationTokenResponse {
        error_code: ErrorCode,
        principal_type: Str,
        principal_name: Str,
        token_requester_principal_type: Str [3..],
        token_requester_principal_name: Str [3..],
        issue_timestamp_ms: i64,
        expiry_timestamp_ms: i64,
        max_timestamp_ms: i64,
        token_id: Str,
        hmac: Bytes,
        throttle_time_ms: i32,
    }

    /// Postpones the expiry of a token.
    struct RenewDelegationTokenRequest {
        hmac: Bytes,
        renew_period_ms: i64,
    }

    /// The new expiry.
    struct RenewDelegationTokenResponse {
        error_code: ErrorCode,
        expiry_timestamp_ms: i64,
        throttle_time_ms: i32,
    }

    /// Sets the expiry of a token. A negative period removes it.
    struct ExpireDelegationTokenRequest {
        hmac: Bytes,
        expiry_time_period_ms: i64,
    }

    /// The new expiry.
    struct ExpireDelegationTokenResponse {
        error_code: ErrorCode,
        expiry_timestamp_ms: i64,
        throttle_time_ms: i32,
    }

    /// The tokens of these principals, or with null all.
    struct DescribeDelegationTokenRequest {
        owners: Option<Vec<TokenPrincipal>>,
    }

    /// The tokens that the sender may see.
    struct DescribeDelegationTokenResponse {
        error_code: ErrorCode,
        tokens: Vec<DescribedDelegationToken>,
        throttle_time_ms: i32,
    }

    /// A token, with its owner.
    struct DescribedDelegationToken {
        principal_type: Str,
        principal_name: Str,
        token_requester_principal_type: Str [3..],
        token_requester_principal_name: Str [3..],
        issue_timestamp: i64,
        expiry_timestamp: i64,
        max_timestamp: i64,
        token_id: Str,
        hmac: Bytes,
        renewers: Vec<TokenPrincipal>,
    }
}
