//! Whether the pods that a StatefulSet would lose can be removed.

pub mod io;
