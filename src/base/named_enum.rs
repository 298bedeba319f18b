//! Enums whose values are printed and parsed by name.

use std::fmt;

pub trait NamedEnum: Copy + PartialEq + fmt::Display + 'static {
    const ALL: &'static [Self];

    fn from_name(name: &str) -> Option<Self>;
}

/// Implements `name`, [`NamedEnum`] and `Display`: a value prints as the name of its variant, or as the text given for
/// it.
macro_rules! named_enum {
    ($type:ident: $($variant:ident),+) => {
        $crate::base::named_enum!($type: $($variant = stringify!($variant)),+);
    };
    ($type:ident: $($variant:ident = $name:expr),+) => {
        impl $type {
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),+ }
            }
        }

        impl $crate::base::NamedEnum for $type {
            const ALL: &'static [Self] = &[$(Self::$variant),+];

            fn from_name(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|one| one.name() == name)
            }
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.name())
            }
        }
    };
}

pub(crate) use named_enum;
