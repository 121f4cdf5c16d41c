//! Reads a group's configs from an image: its own value, else the broker's.

use crate::metadata::image::{Configs, Image};
use crate::metadata::record::BrokerId;

/// A broker setting that a group may override within bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounded {
    /// The value for groups without their own.
    pub default: i32,
    /// The least value that a group may have.
    pub min: i32,
    /// The greatest value that a group may have.
    pub max: i32,
}

impl Bounded {
    /// A default with its bounds.
    #[must_use]
    pub const fn new(default: i32, min: i32, max: i32) -> Bounded {
        Bounded { default, min, max }
    }

    /// The nearest value within the bounds, which may have changed since the value was stored.
    fn nearest(self, value: i32) -> i32 {
        value.max(self.min).min(self.max)
    }
}

/// The configs that apply to one group on one broker.
#[derive(Clone, Copy, Debug)]
pub struct GroupConfigs<'a> {
    image: &'a Image,
    broker: BrokerId,
    own: Option<&'a Configs>,
}

impl<'a> GroupConfigs<'a> {
    /// The configs of `group` in `image`.
    #[must_use]
    pub fn new(image: &'a Image, broker: BrokerId, group: &str) -> GroupConfigs<'a> {
        GroupConfigs { image, broker, own: image.group_configs(group) }
    }

    /// The group's own value, trimmed.
    #[must_use]
    pub fn text(&self, name: &str) -> Option<&'a str> {
        Some(self.own?.get(name)?.trim())
    }

    /// The group's own value of a boolean.
    #[must_use]
    pub fn switch(&self, name: &str) -> Option<bool> {
        self.text(name).map(|text| text.eq_ignore_ascii_case("true"))
    }

    /// The group's own number within the bounds, else the default.
    #[must_use]
    pub fn number(&self, name: &str, setting: Bounded) -> i32 {
        let own = self.text(name).and_then(|text| text.parse().ok());
        own.map_or(setting.default, |own| setting.nearest(own))
    }

    /// As [`number`](Self::number), where the dynamic broker config `synonym` replaces the default.
    #[must_use]
    pub fn dynamic_number(&self, name: &str, synonym: &str, setting: Bounded) -> i32 {
        let dynamic = dynamic_config(self.image, self.broker, synonym);
        let dynamic = dynamic.and_then(|text| text.parse().ok());
        let default = dynamic.map_or(setting.default, |value| setting.nearest(value));
        self.number(name, Bounded { default, ..setting })
    }
}

/// A broker's dynamic config, else the cluster's default for it, trimmed.
#[must_use]
pub fn dynamic_config(image: &Image, broker: BrokerId, name: &str) -> Option<String> {
    let of = |broker| image.broker_configs(broker).get(name).map(|text| text.trim().to_owned());
    of(Some(broker)).or_else(|| of(None))
}
