//! What quotas can limit.

/// What a quota limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum QuotaKind {
    /// Bytes of Produce requests.
    Produce,
    /// Bytes of records in Fetch responses.
    Fetch,
    /// Microseconds that handlers run.
    RequestTime,
    /// Partitions that are created or deleted.
    Mutations,
    /// New connections of an address.
    Connections,
}

impl QuotaKind {
    /// Those that users and client ids can have, in the order of the variants.
    pub(crate) const OF_CLIENTS: [QuotaKind; 4] =
        [QuotaKind::Produce, QuotaKind::Fetch, QuotaKind::RequestTime, QuotaKind::Mutations];

    /// Kafka's name of it.
    pub(crate) fn key(self) -> &'static str {
        match self {
            QuotaKind::Produce => "producer_byte_rate",
            QuotaKind::Fetch => "consumer_byte_rate",
            QuotaKind::RequestTime => "request_percentage",
            QuotaKind::Mutations => "controller_mutation_rate",
            QuotaKind::Connections => "connection_creation_rate",
        }
    }

    /// Why the quota cannot have this value, if it cannot.
    pub(crate) fn check(self, value: f64) -> Result<(), String> {
        let key = self.key();
        let max = match self {
            QuotaKind::Produce | QuotaKind::Fetch => i64::MAX,
            QuotaKind::Connections => i64::from(i32::MAX),
            _ if value > 0.0 && value.is_finite() => return Ok(()),
            _ => return Err(format!("{key} cannot be {value}; give a number above 0.")),
        };
        match (1.0..=max as f64).contains(&value) && value.fract() <= 1e-6 {
            true => Ok(()),
            false => Err(format!("{key} cannot be {value}; give a whole number from 1 to {max}.")),
        }
    }
}
