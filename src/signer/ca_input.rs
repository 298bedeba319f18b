//! What the signer writes to its own Secret after it has read a user's: the imported CA, or why it is refused.

use std::time::SystemTime;

use crate::base::reporting::BoundedText;
use crate::base::{Reason, ReportedError, error_chain};
use crate::state;
use crate::state::{ALLOWED_NAMES, CaOwner, CaSecret, IssuingCa, NodeNames};

/// The CA of a user's Secret, or why it has none.
pub(crate) type CaInput = Result<IssuingCa, ReportedError>;

/// `has_allowed_names` is about the signer's flags.
pub(crate) fn follow(
    owner: &CaOwner,
    stored: &CaSecret,
    input: Option<CaInput>,
    node_names: &NodeNames,
    has_allowed_names: bool,
    now: SystemTime,
) -> CaSecret {
    let mut stored = stored.clone();
    stored.set_input_refusal(None);
    let Some(input) = input else { return stored };
    node_names.record(&mut stored);

    input.and_then(|input| import(owner, &stored, &input, has_allowed_names, now)).unwrap_or_else(|error| {
        let name = stored.input_name().unwrap_or_default();
        let message = format!("the signer keeps its current CA and refuses Secret {name}: {}", error_chain(&error));
        stored.set_input_refusal(Some(&BoundedText::new(message).to_string()));
        stored
    })
}

/// The allowed names are always those of the Secret with the name of the cluster.
fn import(
    owner: &CaOwner,
    stored: &CaSecret,
    input: &IssuingCa,
    has_allowed_names: bool,
    now: SystemTime,
) -> Result<CaSecret, ReportedError> {
    let mut stored = stored.clone();
    if stored.metadata.name == owner.copy_name() {
        stored.set_allowed_names(&input.allowed_names);
    }
    let imported = state::import_ca(owner, &stored, input, now)?.unwrap_or(stored);

    // `kubectl replace` drops the annotation, and no pod would get a certificate.
    if !has_allowed_names && imported.allowed_names().trim().is_empty() {
        let message = format!(
            "no subject is allowed: list the subjects of the nodes and clients in {ALLOWED_NAMES} of Secret {owner}"
        );
        return Err(ReportedError::new(Reason::SubjectNotPermitted, message));
    }
    Ok(imported)
}
