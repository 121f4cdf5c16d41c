//! The rules for turning a topic's tiering on and off, which a single node and a controller share.

use corelog_config::broker::Config;
use corelog_config::topic::Tiering;
use corelog_core::metadata::Image;
use corelog_core::metadata::name::is_internal;
use corelog_core::settings::cluster::{CONTROLLERS_LACK_TIERING, has_corelog_controllers};
use corelog_core::tiered::{self, DELETE_ON_DISABLE, ENABLE};
use corelog_wire::error_code::ErrorCode;

use crate::translate::ApiError;

fn cannot_enable(why: &str) -> ApiError {
    let why = format!("Invalid value true for configuration {ENABLE}: {why}");
    ApiError::new(ErrorCode::InvalidConfig, why)
}

fn is_tiered(image: &Image, topic: &str) -> bool {
    image.topic(topic).is_some_and(|topic| tiered::is_tiered(topic))
}

/// Checks the validated configs of a new or altered topic.
pub(crate) fn check(
    config: &Config,
    image: &Image,
    topic: &str,
    wanted: Tiering,
) -> Result<(), ApiError> {
    match (is_tiered(image, topic), wanted.is_enabled) {
        (false, true) => check_enabling(config, image, topic).map_err(|why| cannot_enable(&why)),
        (true, false) if !wanted.deletes_on_disable => {
            let why = format!(
                "Turning {ENABLE} off deletes the remote records; confirm that with \
                 {DELETE_ON_DISABLE}=true, or keep them and set remote.log.copy.disable=true"
            );
            Err(ApiError::new(ErrorCode::InvalidConfig, why))
        }
        _ => Ok(()),
    }
}

fn check_enabling(config: &Config, image: &Image, topic: &str) -> Result<(), String> {
    let is_controller = config.controller.is_some();
    // A dedicated controller needs no settings of the store, once the brokers use one.
    let has_store =
        config.remote.store.is_some() || is_controller && tiered::owner(image).is_some();
    if !has_store {
        return Err("there is no tiered storage; start the brokers with \
                    remote.log.storage.url, or a single node with \
                    remote.log.storage.system.enable=true, and see `corelog cluster status`"
            .to_owned());
    } else if is_internal(topic) {
        return Err("an internal topic cannot be tiered".to_owned());
    }
    Ok(())
}

/// A broker's check of the configs that a request sets. Apache's controllers may accept tiering,
/// but hold no leaders.
pub(crate) fn check_forwarded<'a>(
    image: &Image,
    topic: &str,
    mut set: impl Iterator<Item = (&'a str, &'a str)>,
) -> Result<(), ApiError> {
    let enables =
        set.any(|(name, value)| name == ENABLE && value.trim().eq_ignore_ascii_case("true"));
    match enables && !has_corelog_controllers(image) && !is_tiered(image, topic) {
        true => Err(cannot_enable(CONTROLLERS_LACK_TIERING)),
        false => Ok(()),
    }
}
