//! The schema registry, with Confluent's routes and `_schemas` topic.
