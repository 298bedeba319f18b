//! How the values of the status document are written in JSON, where that differs from the default of serde.
//!
//! A field of such a type has the attribute `#[serde(with = "json_format")]`; an optional one also needs `default`.
//! The document may come from another agent, so all values are validated and all messages sanitized.

use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::base::reporting::text::{BoundedText, ReasonText, rfc3339};
use crate::base::{NamedEnum, system_time};

/// A type that is written in JSON as a value of another type.
pub trait JsonFormat: Sized {
    type Json: Serialize + DeserializeOwned;

    fn to_json(&self) -> Self::Json;

    fn from_json(json: Self::Json) -> Result<Self, String>;
}

pub fn serialize<T: JsonFormat, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    value.to_json().serialize(serializer)
}

pub fn deserialize<'de, T: JsonFormat, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    T::from_json(T::Json::deserialize(deserializer)?).map_err(D::Error::custom)
}

impl<T: JsonFormat> JsonFormat for Option<T> {
    type Json = Option<T::Json>;

    fn to_json(&self) -> Self::Json {
        self.as_ref().map(T::to_json)
    }

    fn from_json(json: Self::Json) -> Result<Self, String> {
        json.map(T::from_json).transpose()
    }
}

impl<T: NamedEnum> JsonFormat for T {
    type Json = String;

    fn to_json(&self) -> String {
        self.to_string()
    }

    fn from_json(json: String) -> Result<Self, String> {
        T::from_name(&json).ok_or_else(|| {
            let want: Vec<String> = T::ALL.iter().map(T::to_string).collect();
            format!("{:?} is unknown, expected one of {}", BoundedText::new(json), want.join(" "))
        })
    }
}

/// In the format of RFC 3339.
impl JsonFormat for SystemTime {
    type Json = String;

    fn to_json(&self) -> String {
        rfc3339(*self).to_string()
    }

    fn from_json(json: String) -> Result<Self, String> {
        json.parse::<Timestamp>().map(system_time).map_err(|error| error.to_string())
    }
}

/// In milliseconds.
impl JsonFormat for Duration {
    type Json = u64;

    fn to_json(&self) -> u64 {
        u64::try_from(self.as_millis()).unwrap_or(u64::MAX)
    }

    fn from_json(json: u64) -> Result<Self, String> {
        Ok(Self::from_millis(json))
    }
}

impl JsonFormat for String {
    type Json = BoundedText;

    fn to_json(&self) -> BoundedText {
        BoundedText::new(self)
    }

    fn from_json(json: BoundedText) -> Result<Self, String> {
        Ok(json.to_string())
    }
}

/// Implements serde's traits for types whose `FromStr` parses the output of their `Display`.
macro_rules! impl_serde_as_string {
    ($($type:ty),+) => {
        $(impl serde::Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text: String = serde::Deserialize::deserialize(deserializer)?;
                text.parse().map_err(serde::de::Error::custom)
            }
        })+
    };
}

pub(crate) use impl_serde_as_string;

impl_serde_as_string!(BoundedText, ReasonText);
