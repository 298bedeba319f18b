//! `kraftlet inject`: changes manifests as the webhook changes objects. `kraftlet uninject` reverts it.
//!
//! This file does I/O.

use std::fmt::Display;
use std::io;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use zeroize::Zeroizing;

use crate::base::reporting::BoundedText;
use crate::base::{HasReason, Reason, Severity, decode_text, disk, yaml};
use crate::inject::{InjectionConfig, ManifestFileResult, ManifestInputs, Reinjection};
use crate::program::{CommandError, Exit, print_note};
use crate::{inject, node, pki};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kraftlet inject -f events.yaml | kubectl apply -f -
  kustomize build . | kraftlet inject -f - > injected.yaml
  kraftlet inject --as-policy -n prod -f events.yaml | kubectl apply -f -
  helm template events manifests/kafka -f values.yaml | kraftlet inject --check -f -

kraftlet is added only to pods with the annotation kraftlet.dev/inject: \"true\", and to application pods with the \
annotation kraftlet.dev/client. Everything else is printed unchanged. Comments and order are preserved. Files can be \
YAML or JSON, as for kubectl, and at most 64 MiB each. Warnings describe anything that will not work in the pods.

If a manifest was injected by this or an earlier release, the injection is replaced, and your additions to it are \
kept. Without --image, a manifest injected by this release keeps its kraftlet image. An injection by a later release \
is left unchanged.

With --as-policy, the API server makes the same changes when pods are created, without a webhook. A policy applies to \
one StatefulSet with its current manifest and settings, so generate it again when they change. The policy does not \
validate StatefulSets and settings when they are applied.
Exit codes: 0 done; 64 a manifest or its settings are refused, and nothing is printed.")]
pub(crate) struct InjectArgs {
    /// A file with manifests, or - for standard input
    #[arg(short = 'f', long = "filename", value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// The settings file, if the manifests have no ConfigMap with the settings
    #[arg(long, value_name = "FILE")]
    settings: Option<PathBuf>,
    /// The namespace for objects whose manifest does not specify a namespace
    #[arg(short, long)]
    namespace: Option<String>,
    #[arg(long, env = "KRAFTLET_IMAGE", help = format!("The kraftlet image [default: {DEFAULT_IMAGE}]"))]
    image: Option<String>,
    /// The CA of the signer's serving certificate (ConfigMap kraftlet-serving-ca), if certificates come from the signer
    #[arg(long, value_name = "FILE")]
    signer_ca: Option<PathBuf>,
    /// Print MutatingAdmissionPolicies (Kubernetes 1.36) that add kraftlet to the pods, instead of the manifests
    #[arg(long)]
    as_policy: bool,
    /// Validate the manifests without printing them, and also fail on anything that init would refuse. Use this in CI
    /// for manifests that the webhook will inject
    #[arg(long, conflicts_with = "as_policy")]
    check: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kraftlet uninject -f injected.yaml > events.yaml
  kustomize build . | kraftlet uninject -f -

The injected containers, volumes, mounts, probe, hook and command are removed, along with your changes to these \
containers. Your annotations are kept, so the webhook injects the pods if you apply the result. The cluster label, \
fsGroup, enableServiceLinks and the grace period are also kept. Comments and order are preserved.
Exit codes: 0 done; 64 a manifest is refused, and nothing is printed.")]
pub(crate) struct UninjectArgs {
    /// A file with manifests, or - for standard input
    #[arg(short = 'f', long = "filename", value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
}

const DEFAULT_IMAGE: &str = concat!("kraftlet:", env!("CARGO_PKG_VERSION"));

/// The manifests of a whole namespace have a few megabytes at most.
const MAX_BYTES: u64 = 64 * 1024 * 1024;

/// Returns the text to print. Warnings and the report go to standard error.
pub(crate) fn run(args: &InjectArgs) -> Result<String, CommandError> {
    let settings = args.settings.as_deref().map(node::read_cluster).transpose()?.map(Arc::new);
    let signer_ca = args.signer_ca.as_deref().map(read_ca_file).transpose()?;
    let image = args.image.clone().unwrap_or_else(|| DEFAULT_IMAGE.to_owned());
    let reinjection = if args.image.is_some() { Reinjection::ReplaceWithImage } else { Reinjection::Replace };
    let config = InjectionConfig { image, signer_ca };
    let file_names = args.files.iter().map(|file| file.display().to_string()).collect();
    let given = ManifestInputs { settings, namespace: args.namespace.clone(), config, reinjection, file_names };
    let texts = args.files.iter().map(|file| read(file)).collect::<Result<Vec<String>, CommandError>>()?;
    let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
    if args.check {
        let count: usize = accepted(&args.files, inject::check_files(&texts, &given))?.iter().sum();
        // The input is empty if the command before the pipe has failed.
        return if count == 0 { Err(nothing_requested()) } else { Ok(String::new()) };
    }
    if !args.as_policy {
        let injected = accepted(&args.files, inject::inject_files(&texts, &given))?;
        inject::report(&texts, &given).iter().for_each(|line| print_note(BoundedText::new(line)));
        return Ok(yaml::join_manifests(&injected));
    }
    let changes = accepted(&args.files, inject::plan_policies(&texts, &given))?.concat();
    if changes.is_empty() {
        return Err(nothing_requested());
    }
    Ok(yaml::render_documents(&inject::admission_policies(&changes)))
}

pub(crate) fn uninject(args: &UninjectArgs) -> Result<String, CommandError> {
    let texts = args.files.iter().map(|file| read(file)).collect::<Result<Vec<String>, CommandError>>()?;
    let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
    Ok(yaml::join_manifests(&accepted(&args.files, inject::uninject_files(&texts))?))
}

fn nothing_requested() -> CommandError {
    let message = "the manifests have no StatefulSet to add kraftlet to: annotate its pods with \
                   kraftlet.dev/inject: \"true\"";
    CommandError::new(Exit::Usage, Reason::InjectionNotRequested, message)
}

/// The results of all files, or all refusals. Prints the warnings that come with the results.
fn accepted<T>(files: &[PathBuf], results: Vec<ManifestFileResult<T>>) -> Result<Vec<T>, CommandError> {
    let (mut accepted, mut refused) = (Vec::new(), Vec::new());
    for (file, result) in files.iter().zip(results) {
        let file = file.display();
        match result {
            Ok((result, warnings)) => {
                // A manifest may come from an untrusted source, and its names are part of the warnings.
                warnings.iter().for_each(|warning| {
                    print_note(Severity::Warning.label(format_args!("{file}: {}", BoundedText::new(warning))))
                });
                accepted.push(result);
            }
            Err(refusals) => refused.extend(refusals.iter().map(|one| (format!("{file}: {one}"), one.reason()))),
        }
    }
    CommandError::from_messages(Exit::Usage, refused).map_or(Ok(accepted), Err)
}

/// Reads a CA file. Only its certificates go into the manifests, no other text of the file.
fn read_ca_file(file: &Path) -> Result<String, CommandError> {
    let text = Zeroizing::new(read(file)?);
    let anchors = pki::parse_public_pem(text.as_bytes())
        .map_err(|error| CommandError::invalid_input(error.context(file.display())))?;
    Ok(String::from_utf8_lossy(&pki::truststore_pem(&anchors)).into_owned())
}

pub(super) fn read(file: &Path) -> Result<String, CommandError> {
    let unreadable = |exit, error: &dyn Display| {
        CommandError::new(exit, Reason::FileUnreadable, format!("cannot read {}: {error}", file.display()))
    };
    let bytes = if file == Path::new("-") {
        read_limited(io::stdin().lock())
    } else {
        // The file may be a pipe: `kraftlet inject -f <(helm template …)`.
        std::fs::File::open(file).and_then(read_limited)
    };
    let bytes = bytes.map_err(|error| {
        let exit = if error.kind() == io::ErrorKind::NotFound { Exit::Usage } else { Exit::ActionRequired };
        unreadable(exit, &error)
    })?;
    decode_text(&bytes).map(String::from).map_err(|error| unreadable(Exit::Usage, &error))
}

/// A longer file is an error. Without its end, some manifests would be missing in the output.
fn read_limited(source: impl Read) -> io::Result<Zeroizing<Vec<u8>>> {
    let bytes = disk::read_up_to(source, 0, MAX_BYTES + 1)?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err(io::Error::other(format!("it has more than {MAX_BYTES} bytes")));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_input_is_refused_and_not_cut() {
        assert_eq!(*read_limited(&b"a: b"[..]).unwrap(), b"a: b");
        assert!(read_limited(io::repeat(b'a')).is_err());
    }
}
