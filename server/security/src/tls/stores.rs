//! The stores that a server or client has in use, for another process. That process cannot read
//! the files itself: they may have changed to something that a reload has refused.

use std::collections::BTreeMap;

use zeroize::Zeroizing;

use crate::properties::Properties;

/// Settings, and the contents that their files had. It holds private keys.
#[derive(Default)]
pub struct Stores {
    /// The settings.
    pub properties: Properties,
    /// By the name of the setting.
    pub files: BTreeMap<String, Zeroizing<Vec<u8>>>,
}
