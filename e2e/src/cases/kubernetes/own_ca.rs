//! A CA of one's own for a cluster with the application, made by the commands of the guide.

use anyhow::Result;

use crate::cases::kubernetes::page_reader::{PageReader, read_page};
use crate::kubernetes::kafka::KafkaPods;

pub(super) const ROTATE_TO_OWN_CA: [&str; 4] = ["rotate-ca", "--to=events-ca", "--quiet-period=5s", "--timeout=5m"];

/// Each call stores a new key under the same subject. That has no repeated attribute, with which the signer of an earlier
/// release could not sign after a rollback.
pub(super) fn store_new_ca(kafka: &KafkaPods<'_>) -> Result<()> {
    let reader = PageReader::new(kafka)?;
    reader.follow_text(&read_page("how-to/own-ca.md#Prerequisites")?.replace("/DC=com/DC=example", ""))?;
    let steps = read_page("how-to/own-ca.md#1. Store the CA")?;
    reader.follow_text(&steps.replace("kafka.shop", &format!("{}.load", kafka.namespace)))
}
