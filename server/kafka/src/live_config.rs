//! The broker's settings with the dynamic configs of a shard's metadata over them.

use std::cell::{Cell, Ref, RefCell};
use std::sync::Arc;

use corelog_core::id::ShardId;
use corelog_core::io::dynamic::DynamicConfigs;
use corelog_core::metadata::record::BrokerId;
use corelog_core::tiered;
use corelog_drive::ShardHandle;

use corelog_config::broker::Config;

/// The settings that count now. They are made anew when the dynamic configs have changed.
pub(crate) struct LiveConfig {
    /// Of the image that was looked at last.
    version: Cell<u64>,
    is_restoring: Cell<bool>,
    dynamic: RefCell<DynamicConfigs>,
    config: RefCell<Arc<Config>>,
}

impl LiveConfig {
    pub(crate) fn new(at_start: Arc<Config>, shard: &ShardHandle) -> LiveConfig {
        let live = LiveConfig {
            version: Cell::new(0),
            is_restoring: Cell::new(false),
            dynamic: RefCell::default(),
            config: at_start.into(),
        };
        live.update(shard);
        live
    }

    /// Not to be held across an await.
    pub(crate) fn get(&self, shard: &ShardHandle) -> Ref<'_, Arc<Config>> {
        if self.version.get() != shard.image_version() {
            self.update(shard);
        }
        self.config.borrow()
    }

    pub(crate) fn is_restoring(&self, shard: &ShardHandle) -> bool {
        if self.version.get() != shard.image_version() {
            self.update(shard);
        }
        self.is_restoring.get()
    }

    fn update(&self, shard: &ShardHandle) {
        self.version.set(shard.image_version());
        self.is_restoring.set(tiered::is_restoring(&shard.image()));
        let mut config = self.config.borrow_mut();
        let dynamic = DynamicConfigs::of(&shard.image(), BrokerId(config.node_id));
        if dynamic == *self.dynamic.borrow() {
            return;
        }
        let (restored, problems) = config.restore_dynamic(&dynamic.cluster, &dynamic.own);
        if shard.shard() == ShardId(0) {
            for problem in problems {
                tracing::warn!("a dynamic config is not in effect, {problem}");
            }
        }
        *config = Arc::new(restored);
        self.dynamic.replace(dynamic);
    }
}
