//! The flag `--trust-first`. A time that a person has set applies to every rotation, and the default only to urgent ones.

use std::ffi::OsStr;
use std::time::Duration;

use clap::builder::TypedValueParser;
use clap::parser::ValueSource;
use clap::{Arg, Command, Error};

use crate::cluster::parse_lifetime;
use crate::state::TrustFirst;

#[derive(Debug, Clone)]
pub(crate) struct TrustFirstParser;

impl TypedValueParser for TrustFirstParser {
    type Value = TrustFirst;

    fn parse_ref(&self, command: &Command, flag: Option<&Arg>, text: &OsStr) -> Result<TrustFirst, Error> {
        self.parse_ref_(command, flag, text, ValueSource::CommandLine)
    }

    fn parse_ref_(
        &self,
        command: &Command,
        flag: Option<&Arg>,
        text: &OsStr,
        source: ValueSource,
    ) -> Result<TrustFirst, Error> {
        let time: Duration = parse_lifetime.parse_ref(command, flag, text)?;
        Ok(if source == ValueSource::DefaultValue { TrustFirst::AtLeast(time) } else { TrustFirst::Exactly(time) })
    }
}
