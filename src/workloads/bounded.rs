//! Deserializes texts and lists of any size into little memory. A tenant's object may have 1.5 MiB.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

struct ListFilter<T, F> {
    is_kept: F,
    limit: usize,
    item: PhantomData<T>,
}

/// Names of objects have at most 253 bytes. A longer text is not a valid name after it was cut, either.
const MAX_NAME_BYTES: usize = 254;

/// The limit of the kubelet for a termination message.
const MAX_TEXT_BYTES: usize = 4096;

/// More containers, conditions or claims than a pod of Kafka has.
const MAX_ITEMS: usize = 64;

pub(crate) fn name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(cut(String::deserialize(deserializer)?, MAX_NAME_BYTES))
}

pub(crate) fn optional_name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    Ok(Option::deserialize(deserializer)?.map(|name| cut(name, MAX_NAME_BYTES)))
}

pub(crate) fn text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(cut(String::deserialize(deserializer)?, MAX_TEXT_BYTES))
}

pub(crate) fn list<'de, T: Deserialize<'de>, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<T>, D::Error> {
    deserializer.deserialize_seq(ListFilter { is_kept: |_: &T| true, limit: MAX_ITEMS, item: PhantomData })
}

/// The first wanted item of a list of any length.
pub(crate) fn find<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
    is_wanted: impl Fn(&T) -> bool,
) -> Result<Option<T>, D::Error> {
    Ok(deserializer.deserialize_seq(ListFilter { is_kept: is_wanted, limit: 1, item: PhantomData })?.pop())
}

pub(crate) fn cut_name(name: String) -> String {
    cut(name, MAX_NAME_BYTES)
}

fn cut(mut text: String, max_bytes: usize) -> String {
    text.truncate(text.floor_char_boundary(max_bytes));
    text.shrink_to_fit();
    text
}

impl<'de, T: Deserialize<'de>, F: Fn(&T) -> bool> Visitor<'de> for ListFilter<T, F> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Vec<T>, A::Error> {
        let mut kept = Vec::new();
        while let Some(item) = items.next_element()? {
            if kept.len() < self.limit && (self.is_kept)(&item) {
                kept.push(item);
            }
        }
        Ok(kept)
    }
}
