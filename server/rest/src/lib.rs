//! The REST proxy, with Confluent's v2 and v3 routes.
