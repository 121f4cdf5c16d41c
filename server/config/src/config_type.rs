//! The types of settings that clients are told.

use super::setting::{Form, Kind, Setting, Width};

/// Kafka's types of settings, as numbered on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum ConfigType {
    /// `true` or `false`.
    Boolean = 1,
    /// Text.
    String = 2,
    /// A number of 32 bits.
    Int = 3,
    /// A number of 16 bits.
    Short = 4,
    /// A number of 64 bits.
    Long = 5,
    /// A fraction.
    Double = 6,
    /// Comma-separated.
    List = 7,
    /// The name of a Java class.
    Class = 8,
    /// A secret.
    Password = 9,
}

impl Setting {
    /// The type that clients are told.
    #[must_use]
    pub fn config_type(&self) -> ConfigType {
        match self.kind {
            _ if self.secret => ConfigType::Password,
            Kind::Text(Form::Class(_)) if self.name.ends_with(".class") => ConfigType::Class,
            kind => kind.config_type(),
        }
    }
}

impl Kind {
    /// The type that clients are told.
    #[must_use]
    pub fn config_type(self) -> ConfigType {
        match self {
            Kind::Bool => ConfigType::Boolean,
            Kind::Number(number) if number.width == Width::Int => ConfigType::Int,
            Kind::Number(number) if number.width == Width::Short => ConfigType::Short,
            Kind::Number(_) => ConfigType::Long,
            Kind::Double(..) => ConfigType::Double,
            Kind::Choice(_) | Kind::Text(_) => ConfigType::String,
            Kind::List(_) => ConfigType::List,
        }
    }
}
