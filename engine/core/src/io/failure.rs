//! The causes of failed effects.

/// Why an effect failed, as far as the core treats causes differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// No space left on the device, or over quota. May be tried again.
    Full,
    /// The file does not exist.
    Missing,
    /// The file is shorter than what was written to it.
    Short,
    /// The file does not hold what was written to it.
    Lost,
    /// Not the operating system's: what was asked for is offline by now.
    Offline,
    /// Anything else: the operating system's error number. Never tried again and believed.
    Io(i32),
}
