//! `kubectl kraftlet client`: issues a certificate to a Kafka client, and prints it as the manifest of a Secret.
//!
//! The key is created here, and [`super::client_signing`] gets its certificate. For a cluster with cert-manager, the
//! command prints a Certificate instead.
//!
//! This file does I/O.

use std::io::{IsTerminal, Write};
use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine};
use clap::Args;
use zeroize::Zeroizing;

use crate::base::reporting::ShellQuoted;
use crate::base::{HasReason, Reason, ReportedError, yaml};
use crate::cluster::{Listener, parse_lifetime};
use crate::kubernetes::CLUSTER_ANNOTATION;
use crate::pki::{Certificate, KeyAlgorithm, PrivateKey, StorePassword, generate_key, random_hex};
use crate::plugin::client_signing::{SignedCertificate, WantedCertificate, signing_failure};
use crate::plugin::decisions::client_access::{
    CertManagerClient, access_note, bootstrap_servers, cert_manager_issuer, certificate_listener, connection_lines,
    librdkafka_config, lifetime_below_ca, validity_note,
};
use crate::plugin::kubectl_arguments;
use crate::program::{CommandError, Exit, print_note};
use crate::session::{ClusterArgs, ClusterSession, CommandAccess, SettingsConfigMap, with_cluster};
use crate::signer::parse_client_name;
use crate::{kafka, pki};

#[derive(Debug, Args)]
#[command(after_help = "Example:
  kubectl kraftlet client shop --namespace prod --cluster events | kubectl apply --server-side -f -

The Secret events-client-shop then contains the client's key and certificate (tls.key, tls.crt), the trusted CAs \
(ca.crt), and client.properties, which is the complete configuration of a Java client, with the same certificates. \
librdkafka.conf is the configuration for other clients, which must run in the folder that contains these files. For \
programs that need PKCS12, the Secret also contains keystore.p12, truststore.p12 and their store.password. Run the \
command again before the certificate expires. Without --server-side, kubectl copies the key to an annotation.

If the cluster gets its certificates from cert-manager, the command prints a Certificate for the same issuer, which \
cert-manager renews. The two configurations are then in a ConfigMap with the same name as the Secret.

Required permissions: list pods; get configmaps; with the signer, create and get certificatesigningrequests, patch \
certificatesigningrequests/approval, approve signers clients.kraftlet.dev/<namespace>.<cluster>.
Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; 64 wrong usage.")]
pub(crate) struct KubectlClientArgs {
    /// The name of the client; with the name shop, its principal is User:CN=shop
    #[arg(value_parser = parse_client_name)]
    name: String,
    /// The lifetime of the certificate. It is shortened if the CA expires earlier, or if the signer has a lower limit
    #[arg(long, value_name = "TIME", default_value = "365d", value_parser = parse_client_lifetime)]
    lifetime: Duration,
    /// Sign with the CA in this Secret, for a cluster without the signer
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = parse_secret)]
    ca_secret: Option<(String, String)>,
}

/// A key of the Secret, and its value.
type SecretFile = (&'static str, Zeroizing<Vec<u8>>);

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlClientArgs) -> Result<(), CommandError> {
    let (manifest, note) =
        with_cluster(cluster, CommandAccess::Change, async |session| manifests(&session, args).await)?;
    let mut stdout = std::io::stdout().lock();
    // A closed pipe is an error too: `kubectl apply` has ended without the Secret.
    stdout.write_all(manifest.as_bytes()).and_then(|()| stdout.flush()).map_err(|error| {
        let message = format!("cannot write the manifest to standard output: {error}");
        CommandError::new(Exit::ActionRequired, Reason::OutputFailed, message)
    })?;
    print_note(note);
    Ok(())
}

/// The API server rejects a CertificateSigningRequest with a shorter one.
fn parse_client_lifetime(text: &str) -> Result<Duration, String> {
    let lifetime = parse_lifetime(text).ok().filter(|lifetime| *lifetime >= Duration::from_mins(10));
    lifetime.ok_or_else(|| "expected a duration from 10m to 3650d".to_owned())
}

fn parse_secret(text: &str) -> Result<(String, String), String> {
    let (namespace, name) = text.split_once('/').ok_or("expected NAMESPACE/NAME")?;
    Ok((namespace.to_owned(), name.to_owned()))
}

/// Has the line that the person typed, with a pipe to the same Kubernetes cluster.
fn terminal_refusal(flags: &str) -> CommandError {
    let arguments = kubectl_arguments(std::env::args_os().collect()).into_iter().flatten().skip(1);
    let line: String = arguments.map(|one| format!(" {}", ShellQuoted(&one.to_string_lossy()))).collect();
    let message = "the manifest contains a private key, and standard output is a terminal; redirect the output to a \
                   pipe or a file";
    CommandError::new(Exit::Usage, Reason::OutputIsTerminal, message)
        .with_advice(&format!("kubectl kraftlet{line} | kubectl apply --server-side{flags} -f -"))
}

/// Returns the manifests, and a note for the person.
async fn manifests(
    session: &ClusterSession,
    args: &KubectlClientArgs,
) -> Result<(Zeroizing<String>, String), CommandError> {
    let (cluster, namespace) = (&session.cluster, session.api.namespace());
    let no_broker = || {
        let message = format!("cluster {cluster} has no broker pod to connect to");
        CommandError::new(Exit::Retryable, Reason::PodsMissing, message)
    };
    let settings = SettingsConfigMap::read(session, session.pods.first().ok_or_else(no_broker)?).await?.cluster;
    let listener = certificate_listener(&settings)?;
    let servers = bootstrap_servers(&session.pods, namespace, &settings, listener)?;
    if servers.is_empty() {
        return Err(no_broker());
    }
    let access = access_note(&settings, listener, &args.name);
    let object_name = &format!("{cluster}-client-{}", args.name);
    if let Some(issuer) = cert_manager_issuer(&settings, listener).filter(|_| args.ca_secret.is_none()) {
        let (lifetime, limit) =
            lifetime_below_ca(args.lifetime, anchor_end(session, listener).await, session.now().await);
        let client = CertManagerClient { name: &args.name, namespace, object_name, lifetime, issuer };
        let manifests = yaml::render_documents(&client.objects(listener, &servers));
        return Ok((manifests.into(), format!("cert-manager issues and renews the certificate. {access}{limit}")));
    }
    if std::io::stdout().is_terminal() {
        return Err(terminal_refusal(&session.flags));
    }
    let (manifest, validity) = issue_secret(session, args, object_name, listener, &servers).await?;
    Ok((manifest, format!("{validity} {access}")))
}

/// When the trust anchor of the listener's certificate expires, if an agent reports it.
async fn anchor_end(session: &ClusterSession, listener: &Listener) -> Option<SystemTime> {
    let statuses = session.fetch_statuses(&session.pods).await;
    let certificates = statuses.iter().filter_map(|(_, status)| status.as_ref().ok()).flat_map(|one| &one.certificates);
    let ends =
        certificates.filter(|one| Some(one.name.as_str()) == listener.certificate.as_deref()).filter_map(|one| {
            let anchor = one.installed.as_ref()?.anchor?;
            Some(one.trust.anchors.iter().find(|known| known.fingerprint == anchor)?.not_after)
        });
    ends.min()
}

/// Returns the manifest of a Secret with a new certificate, and a note on how long it works.
async fn issue_secret(
    session: &ClusterSession,
    args: &KubectlClientArgs,
    object_name: &str,
    listener: &Listener,
    servers: &[String],
) -> Result<(Zeroizing<String>, String), CommandError> {
    let (cluster, namespace) = (&session.cluster, session.api.namespace());
    let key = generate_key(KeyAlgorithm::default()).map_err(signing_failure)?;
    let wanted = WantedCertificate { key: &key, name: &args.name, lifetime: args.lifetime };
    let signed = match &args.ca_secret {
        Some(secret) => wanted.sign_with_secret(session, secret).await?,
        None => wanted.request_from_signer(session).await?,
    };
    let trusted = trusted_cas(&signed)?;
    let stores = pkcs12_files(&key, &signed.chain, &trusted)?;
    let key = key.to_pem();
    let trust: String = trusted.iter().map(pki::certificate_pem).collect();
    let chain: String = signed.chain.iter().map(pki::certificate_pem).collect();
    let mut client = Zeroizing::new(connection_lines(listener, servers));
    // With the certificates inline (KIP-651), the file does not depend on where it is mounted.
    for (property, value) in [
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.key", key.as_str()),
        ("ssl.keystore.certificate.chain", chain.as_str()),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.certificates", trust.as_str()),
    ] {
        client.push_str(&Zeroizing::new(kafka::render_property(property, value)));
        client.push('\n');
    }
    // The names have quotes, because YAML would read 123 as a number.
    let mut manifest = Zeroizing::new(format!(
        "apiVersion: v1\nkind: Secret\ntype: kubernetes.io/tls\nmetadata:\n  name: {object_name}\n  \
         namespace: {namespace:?}\n  labels: {{{CLUSTER_ANNOTATION}: {cluster:?}}}\ndata:\n"
    ));
    let librdkafka = librdkafka_config(listener, servers);
    let texts = [
        ("tls.crt", &chain),
        ("tls.key", &key),
        ("ca.crt", &trust),
        ("client.properties", &client),
        ("librdkafka.conf", &librdkafka),
    ];
    let texts = texts.into_iter().map(|(file, text)| (file, text.as_bytes()));
    for (file, content) in texts.chain(stores.iter().map(|(file, bytes)| (*file, bytes.as_slice()))) {
        let value = Zeroizing::new(BASE64_STANDARD.encode(content));
        manifest.extend(["  ", file, ": ", value.as_str(), "\n"]);
    }
    Ok((manifest, validity_note(&signed.chain, &trusted)))
}

/// The trust anchors with the CAs above them. By the root, a client still trusts the nodes when these have a new issuer.
fn trusted_cas(signed: &SignedCertificate) -> Result<Vec<Certificate>, ReportedError> {
    let anchors = pki::parse_pem(signed.trust_pem.as_bytes())?;
    let roots = pki::parse_optional_pem(signed.roots_pem.as_bytes())?;
    Ok(pki::with_roots(&anchors, &roots))
}

/// Keystore, truststore and their random password.
fn pkcs12_files(
    key: &PrivateKey,
    chain: &[Certificate],
    trusted: &[Certificate],
) -> Result<[SecretFile; 3], ReportedError> {
    let random = random_hex().map_err(|error| ReportedError::new(error.reason(), error.to_string()))?;
    let password = StorePassword::new(Zeroizing::new(random))?;
    let keystore = pki::keystore_pkcs12(key, chain, &password)?;
    let truststore = pki::truststore_pkcs12(trusted, &password)?;
    let files =
        [("keystore.p12", keystore), ("truststore.p12", truststore), ("store.password", password.expose().into())];
    Ok(files.map(|(name, content)| (name, Zeroizing::new(content))))
}
