//! The admin APIs of a controller: topics, configs, quotas, features, elections and reassignments.
