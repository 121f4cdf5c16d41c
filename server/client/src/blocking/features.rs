//! The cluster's feature levels.

use std::collections::BTreeMap;

use crate::connection::Connection;
use crate::failure::{Failure, check};

/// The finalized levels as one node knows them now. A feature at level 0 may be absent.
pub fn feature_levels(node: &mut Connection) -> Result<BTreeMap<String, i16>, Failure> {
    let response = node.api_versions()?;
    check(response.error_code, None, || "the cluster's features".to_owned())?;
    let levels = response.finalized_features.into_iter();
    Ok(levels.map(|one| (one.name.into(), one.max_version_level)).collect())
}
