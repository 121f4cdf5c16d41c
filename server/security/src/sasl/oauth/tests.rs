//! Tests of OAUTHBEARER with an identity provider on loopback.
