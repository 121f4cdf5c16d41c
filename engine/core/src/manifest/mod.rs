//! The manifest of a shard: how far each of its partitions is in segments, durably. It is why a
//! start opens no file of a partition and reads no segment.

mod committed;
mod mark;
pub mod parts;
pub mod record;
