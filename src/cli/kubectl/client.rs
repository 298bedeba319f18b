//! `kubectl kraftlet client`: issues a certificate to a Kafka client, and prints it as the manifest of a Secret.
//!
//! The certificate is signed on the person's machine, so only people who may read the CA's Secret can issue one. For
//! a cluster with cert-manager, the command prints a Certificate instead, and needs no Secret.

use std::io::{IsTerminal, Write};
use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine};
use clap::Args;
use zeroize::Zeroizing;

use crate::cli::kubectl::session::{ClusterArgs, ClusterSession, CommandAccess, with_cluster};
use crate::cli::kubectl::settings::SettingsConfigMap;
use crate::cli::kubectl::{kubectl_arguments, signer};
use crate::cli::table::date;
use crate::cluster::certificate::parse_lifetime;
use crate::cluster::listener::Listener;
use crate::doctor::checks::next_command::ShellQuoted;
use crate::inject::annotations::CLUSTER;
use crate::inject::yaml::write;
use crate::kafka::properties;
use crate::kubernetes::error::ApiError;
use crate::kubernetes::resource::ApiResource;
use crate::operations::client_access::{
    CertManagerClient, access_note, bootstrap_servers, cert_manager_issuer, certificate_listener, librdkafka_config,
};
use crate::pki::certificate::Certificate;
use crate::pki::io::{generate_key, random_hex, random_serial};
use crate::pki::key_kind::KeyAlgorithm;
use crate::pki::private_key::PrivateKey;
use crate::pki::reported_error::ReportedError;
use crate::pki::sign::{CertificateAuthority, LeafRequest, MAX_BACKDATED_BY, public_key_info};
use crate::pki::stores::StorePassword;
use crate::pki::{chain, stores};
use crate::pod::name::is_dns_name;
use crate::program::command_error::{CommandError, Exit};
use crate::program::print_note;
use crate::reason::Reason;
use crate::signer::ca_secret;
use crate::signer::ca_secret::IssuingCa;
use crate::signer::objects::{CaOwner, CaSecret};
use crate::signer::refusal::SignerRefusal;

#[derive(Debug, Args)]
#[command(after_help = "Example:
  kubectl kraftlet client shop --namespace prod --cluster events | kubectl apply --server-side -f -

The Secret events-client-shop then has the client's key and certificate (tls.key, tls.crt), the trusted \
CAs (ca.crt), and client.properties: the whole configuration of a Java client, with the same certificates. \
librdkafka.conf is the configuration of other clients, which run in the folder with these files. \
For programs that need PKCS12, it also has keystore.p12, truststore.p12 and their store.password. \
Run the command again before the certificate expires. Without --server-side, kubectl copies the key to an annotation.

If the cluster has its certificates from cert-manager, the command prints a Certificate for the same issuer, \
which cert-manager renews. The two configurations are then in a ConfigMap with the name of the Secret.

Required permissions: list pods; get configmaps; without cert-manager, get the Secret of the CA (<namespace>.<cluster> in the \
namespace kraftlet-ca).
Exit codes: 0 done; 1 may succeed if tried again; 2 a person must change something; 64 wrong usage.")]
pub struct KubectlClientArgs {
    /// The name of the client; with the name shop, its principal is User:CN=shop
    #[arg(value_parser = parse_name)]
    name: String,
    /// The lifetime of the certificate; shorter if the CA expires earlier
    #[arg(long, value_name = "TIME", default_value = "365d", value_parser = parse_lifetime)]
    lifetime: Duration,
    /// Another Secret with the CA, for example that of a CA issuer of cert-manager
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = parse_secret)]
    ca_secret: Option<(String, String)>,
}

/// A key of the Secret, and its value.
type SecretFile = (&'static str, Zeroizing<Vec<u8>>);

/// The signer's `--ca-namespace` in manifests/chart/objects/signer.yaml.
const CA_NAMESPACE: &str = "kraftlet-ca";

pub fn run(cluster: &ClusterArgs, args: &KubectlClientArgs) -> Result<(), CommandError> {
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

/// The name becomes part of the name of a Secret, and of the subject. Kafka escapes some other characters there.
fn parse_name(text: &str) -> Result<String, String> {
    if text.contains('.') || !is_dns_name(text) {
        return Err("want lower-case letters, digits and '-', at most 63 of them".to_owned());
    }
    Ok(text.to_owned())
}

fn parse_secret(text: &str) -> Result<(String, String), String> {
    let (namespace, name) = text.split_once('/').ok_or("want NAMESPACE/NAME")?;
    Ok((namespace.to_owned(), name.to_owned()))
}

/// Has the line that the person typed, with a pipe to the same Kubernetes cluster.
fn terminal_refusal(flags: &str) -> CommandError {
    let arguments = kubectl_arguments(std::env::args_os().collect()).into_iter().flatten().skip(1);
    let line: String = arguments.map(|one| format!(" {}", ShellQuoted(&one.to_string_lossy()))).collect();
    let message = "the manifest has a private key, and standard output is a terminal; want a pipe or a file";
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
        let message = format!("cluster {cluster} has no pod of a broker; want one to connect to");
        CommandError::new(Exit::Retryable, Reason::PodsMissing, message)
    };
    let settings = SettingsConfigMap::read(session, session.pods.first().ok_or_else(no_broker)?).await?.cluster;
    let listener = certificate_listener(&settings).map_err(|error| CommandError::from_reported(&error))?;
    let servers = bootstrap_servers(&session.pods, namespace, &settings, listener)?;
    let server = servers.first().ok_or_else(no_broker)?;
    let access = access_note(&settings, listener, &args.name, server);
    let object_name = &format!("{cluster}-client-{}", args.name);
    if let Some(issuer) = cert_manager_issuer(&settings, listener).filter(|_| args.ca_secret.is_none()) {
        let client = CertManagerClient { name: &args.name, namespace, object_name, lifetime: args.lifetime, issuer };
        let manifests = write::documents(&client.objects(listener, &servers));
        return Ok((manifests.into(), format!("cert-manager issues and renews the certificate. {access}")));
    }
    if std::io::stdout().is_terminal() {
        return Err(terminal_refusal(&session.flags));
    }
    let (manifest, not_after) = issue_secret(session, args, object_name, listener, &servers).await?;
    Ok((manifest, format!("The certificate expires at {}. {access}", date(not_after))))
}

/// Returns the manifest of a Secret with a new certificate, and the time at which that expires.
async fn issue_secret(
    session: &ClusterSession,
    args: &KubectlClientArgs,
    object_name: &str,
    listener: &Listener,
    servers: &[String],
) -> Result<(Zeroizing<String>, SystemTime), CommandError> {
    let (cluster, namespace) = (&session.cluster, session.api.namespace());
    let issuer = read_ca(session, args.ca_secret.as_ref()).await?;
    let published = signer::published_data(session).await?.remove(&format!("{cluster}.crt"));
    let trust = published.unwrap_or_else(|| issuer.anchors_pem());
    let (key, leaf) = sign(&issuer.ca, args)
        .map_err(|refusal| CommandError::from_error(Exit::ActionRequired, refusal.reason(), &refusal))?;
    let stores = pkcs12_files(&key, &leaf, &issuer, &trust).map_err(|error| CommandError::from_reported(&error))?;
    let (key, chain) = (key.to_pem(), issuer.chain_pem(&leaf));
    let mut client = Zeroizing::new(String::new());
    // With the certificates inline (KIP-651), the file does not depend on where it is mounted.
    for (property, value) in [
        ("bootstrap.servers", servers.join(",").as_str()),
        ("security.protocol", listener.security_protocol.to_string().as_str()),
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.key", key.as_str()),
        ("ssl.keystore.certificate.chain", chain.as_str()),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.certificates", trust.as_str()),
    ] {
        client.push_str(&Zeroizing::new(properties::render_line(property, value)));
        client.push('\n');
    }
    // The names have quotes, because YAML would read 123 as a number.
    let mut manifest = Zeroizing::new(format!(
        "apiVersion: v1\nkind: Secret\ntype: kubernetes.io/tls\nmetadata:\n  name: {object_name}\n  \
         namespace: {namespace:?}\n  labels: {{{CLUSTER}: {cluster:?}}}\ndata:\n"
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
    Ok((manifest, leaf.not_after()))
}

/// Keystore, truststore and their random password.
fn pkcs12_files(
    key: &PrivateKey,
    leaf: &Certificate,
    issuer: &IssuingCa,
    trust_pem: &str,
) -> Result<[SecretFile; 3], ReportedError> {
    let random = random_hex().map_err(|error| ReportedError::new(error.reason(), error.to_string()))?;
    let password = StorePassword::new(Zeroizing::new(random))?;
    let keystore = stores::keystore_pkcs12(key, std::iter::once(leaf).chain(&issuer.intermediates), &password)?;
    let truststore = stores::truststore_pkcs12(&chain::parse_pem(trust_pem.as_bytes())?, &password)?;
    let files =
        [("keystore.p12", keystore), ("truststore.p12", truststore), ("store.password", password.expose().into())];
    Ok(files.map(|(name, content)| (name, Zeroizing::new(content))))
}

/// Reads the CA of the cluster, or the one that the person has named.
async fn read_ca(session: &ClusterSession, named: Option<&(String, String)>) -> Result<IssuingCa, CommandError> {
    let owner = CaOwner::Cluster { namespace: session.api.namespace().to_owned(), cluster: session.cluster.clone() };
    let (namespace, name) = named.cloned().unwrap_or_else(|| (CA_NAMESPACE.to_owned(), owner.to_string()));
    let object = format!("Secret {name} in namespace {namespace}");
    let failure = |error: ApiError| CommandAccess::Change.api_failure(&format!("cannot read {object}"), &error);
    let path = ApiResource::SECRETS.named(&namespace, &name).map_err(failure)?;
    let found = session.api.find::<CaSecret>(&path).await.map_err(failure)?;
    let mut secret = found.ok_or_else(|| {
        let want = "want the CA that the signer has created for the cluster, or another one with --ca-secret";
        CommandError::new(Exit::ActionRequired, Reason::CaSecretMissing, format!("there is no {object}; {want}"))
    })?;
    if named.is_some() {
        // The label marks the Secrets that the signer may use. Here the person has chosen the Secret.
        secret.metadata.labels.insert(ca_secret::COMPONENT.to_owned(), ca_secret::COMPONENT_CA.to_owned());
    }
    ca_secret::parse(&secret).map_err(|error| CommandError::from_reported(&error))
}

fn sign(ca: &CertificateAuthority, args: &KubectlClientArgs) -> Result<(PrivateKey, Certificate), SignerRefusal> {
    let key = generate_key(KeyAlgorithm::default())?;
    let request = LeafRequest {
        public_key_info: &public_key_info(&key)?,
        common_name: &args.name,
        hosts: &[],
        lifetime: args.lifetime,
        backdated_by: MAX_BACKDATED_BY,
    };
    let leaf = ca.sign(&request, random_serial()?, SystemTime::now())?;
    Ok((key, leaf))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_one_dns_label() {
        assert_eq!(parse_name("shop-2").as_deref(), Ok("shop-2"));
        for name in ["", "Shop", "shop.eu", "shop,O=x", "-shop", "a".repeat(64).as_str()] {
            assert!(parse_name(name).is_err(), "{name:?}");
        }
    }
}
