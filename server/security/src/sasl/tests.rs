//! Tests of whole logins and of their settings.
