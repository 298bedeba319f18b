//! Enums in the documents of an agent, which may have a newer release with more values.
//!
//! A field of such a type has the attribute `#[serde(with = "open_enum")]`.

use serde::{Deserialize, Deserializer};

use crate::base::NamedEnum;
pub use crate::base::reporting::json_format::serialize;

pub trait OpenEnum: NamedEnum {
    /// What an unknown name is read as. No decision may be more permissive for it than for any other value.
    const FALLBACK: Self;
}

pub fn deserialize<'de, T: OpenEnum, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    Ok(deserialize_or_none(deserializer)?.unwrap_or(T::FALLBACK))
}

/// For an enum without a fallback: an unknown name is read as `None`.
pub fn deserialize_or_none<'de, T: NamedEnum, D: Deserializer<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    Ok(Option::<String>::deserialize(deserializer)?.and_then(|name| T::from_name(&name)))
}
