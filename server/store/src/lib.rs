//! The object store of tiered storage and backups: S3, GCS, Azure, or a directory.
