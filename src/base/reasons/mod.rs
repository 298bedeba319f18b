//! The reason of every error, refusal, condition and finding.
//!
//! A reason is printed as its name in logs, Events, metrics, alerts and JSON, so it is never renamed after a release.
//! There is one enum for all modules, because a reason passes through many of them: that of a file becomes that of a
//! renewal, of a condition, and of a finding of the doctor.
//!
//! Each file has the reasons of one area. The first paragraph of a reason's comment is its meaning, and the second is
//! what to do. `tests/it/reference.rs` makes `docs/reference/messages.md` of all comments in these files.

#[macro_use]
mod settings;
#[macro_use]
mod storage;
#[macro_use]
mod recovery;
#[macro_use]
mod certificates;
#[macro_use]
mod sidecar;
#[macro_use]
mod quorum;
#[macro_use]
mod channels;
#[macro_use]
mod access;
#[macro_use]
mod webhook;
#[macro_use]
mod signer;
#[macro_use]
mod doctor;
#[macro_use]
mod installation;
#[macro_use]
mod command_line;
#[macro_use]
mod protocol;

use serde::{Serialize, Serializer};

use crate::base::named_enum::named_enum;

/// An enum must be defined in one place. So the macro of each area in the brackets appends its reasons, and calls this
/// macro again. The last call defines the enum.
macro_rules! collect_reasons {
    ([$area:ident $($later:ident)*] $($reasons:tt)*) => {
        $area! { [$($later)*] $($reasons)* }
    };
    ([] $($(#[$comment:meta])+ $name:ident,)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Reason {
            $($(#[$comment])+ $name),+
        }

        named_enum!(Reason: $($name),+);
    };
}

collect_reasons! {
    [
        settings storage recovery certificates sidecar quorum channels access webhook signer doctor installation
        command_line protocol
    ]
}

impl Serialize for Reason {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl Reason {
    /// `Reason: message`
    pub fn with_message(self, message: impl std::fmt::Display) -> String {
        format!("{self}: {message}")
    }
}
