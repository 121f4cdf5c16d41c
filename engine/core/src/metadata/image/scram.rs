//! The SCRAM credentials of the image, without their secrets.

use crate::metadata::image::Image;
use crate::metadata::record::{Record, Value};

/// The type of Kafka's `UserScramCredentialRecord`.
const USER_SCRAM_CREDENTIAL: u16 = 11;

impl Image {
    /// The user, mechanism and iterations of each credential.
    pub fn scram_credentials(&self) -> impl Iterator<Item = (String, i8, i32)> {
        let records = self.kept.records().map_while(|record| match record {
            Record::Other(record) if record.of.key <= USER_SCRAM_CREDENTIAL => Some(record),
            _ => None,
        });
        records.filter(|record| record.of.key == USER_SCRAM_CREDENTIAL).map(|record| {
            match ["name", "mechanism", "iterations"].map(|field| record.get(field)) {
                [Value::Text(user), Value::Int(mechanism), Value::Int(iterations)] => {
                    (user.clone(), *mechanism as i8, *iterations as i32)
                }
                fields => panic!("a SCRAM credential has the fields {fields:?}"),
            }
        })
    }
}
