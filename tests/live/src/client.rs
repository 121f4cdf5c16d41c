//! One connection to a broker: requests out, responses in, nothing hidden.

pub use corelog_client::{Stream as Client, StreamError as ClientError};
