//! Maps the errors of a cluster's controller to Kafka's.

use corelog_core::quorum::request::Refused;

use crate::translate::ApiError;

pub(crate) fn refused(_refused: &Refused) -> ApiError {
    unimplemented!()
}
