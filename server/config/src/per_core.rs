//! A configuration's values for each of its cores.

use super::broker::Config;
use super::core_layout::CoreLayout;
use super::memory::Memory;

impl Config {
    /// The cores that the broker runs on.
    #[must_use]
    pub fn layout(&self) -> &CoreLayout {
        &self.settings().layout
    }

    /// The memory of each shard on this core.
    ///
    /// # Panics
    /// If the broker does not run on that core.
    #[must_use]
    pub fn memory_of(&self, core: u16) -> Memory {
        let core = self.layout().cores.iter().find(|one| one.number == core);
        Memory::divided(self.settings(), core.expect("a core of the broker").memory_bytes)
    }
}
