//! A real Keycloak with the realm and the client of the guide, and its administration API.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::cases::sasl::issuer::{REALM_PATH, TOKEN_PATH};
use crate::harness::case::CaseContext;
use crate::openssl::{KeyFormat, OpensslPki, TWENTY_DAYS};
use crate::process::{ChildProcess, output_of, retried};
use crate::{repository, wait};

const VERSION: &str = "26.7.3";

/// The placeholder of the guide. It is also the administrator's password.
const SECRET: &str = "SECRET";

/// Short, so that running clients soon need a new token.
const TOKEN_LIFETIME_S: u32 = 30;

pub(super) struct KeycloakServer {
    pub url: String,
    ca: PathBuf,
    process: ChildProcess,
}

impl KeycloakServer {
    /// Writes its CA to `issuer/ca.crt`. Only the client `analytics` has the guide's mapper; the client `other` has none.
    pub(super) fn start(context: &CaseContext<'_>, ip: &str) -> Result<Self> {
        let pki = OpensslPki::new(&context.folder.join("keycloak-pki"), KeyFormat::EcPkcs8)?;
        pki.root("ca")?;
        pki.leaf("ca", "keycloak", "keycloak", &format!("IP:{ip}"), TWENTY_DAYS)?;
        fs::copy(pki.certificate("ca"), context.folder.join("issuer/ca.crt"))?;

        // Keycloak writes into its own folder.
        let home = context.folder.join("keycloak");
        context.run(Command::new("cp").arg("--recursive").arg(built_home(context)?).arg(&home))?;

        let url = format!("https://{ip}:8443");
        let mut start = script(&home);
        start.args(["start", "--optimized", "--cache=local", "--hostname", &url, "--http-host", ip]);
        start.arg("--https-certificate-file").arg(pki.certificate("keycloak"));
        start.arg("--https-certificate-key-file").arg(pki.key("keycloak"));
        start.env("KC_BOOTSTRAP_ADMIN_USERNAME", "admin").env("KC_BOOTSTRAP_ADMIN_PASSWORD", SECRET);
        let process = ChildProcess::start("Keycloak", &mut start, &context.folder.join("keycloak.log"))?;

        let server = Self { url, ca: pki.certificate("ca"), process };
        wait::poll(2 * wait::DEADLINE, "Keycloak serves", || {
            server.process.check_running()?;
            Ok(server.admin_token())
        })?;
        server.administer("POST", "/realms", &realm())?;
        context.note(format_args!("Keycloak {VERSION} has the realm"));
        Ok(server)
    }

    pub(super) fn token(&self, client: &str) -> Result<String> {
        self.request_token(
            TOKEN_PATH,
            &format!("grant_type=client_credentials&client_id={client}&client_secret={SECRET}"),
        )
    }

    /// Publishes a key that has a higher priority than the first one, and does not sign yet.
    pub(super) fn add_passive_key(&self) -> Result<()> {
        self.administer("POST", &format!("{REALM_PATH}/components"), &key_provider(false))
    }

    pub(super) fn activate_key(&self) -> Result<()> {
        self.administer("PUT", &format!("{REALM_PATH}/components/next"), &key_provider(true))
    }

    fn administer(&self, method: &str, path: &str, body: &Value) -> Result<()> {
        let mut curl = self.curl(&format!("/admin{path}"));
        curl.args(["--request", method, "--oauth2-bearer", &self.admin_token()?]);
        output_of(curl.args(["--header", "Content-Type: application/json", "--data", &body.to_string()])).map(drop)
    }

    fn admin_token(&self) -> Result<String> {
        let form = format!("grant_type=password&client_id=admin-cli&username=admin&password={SECRET}");
        self.request_token(&TOKEN_PATH.replace(REALM_PATH, "/realms/master"), &form)
    }

    fn request_token(&self, path: &str, form: &str) -> Result<String> {
        let response: Value = serde_json::from_str(&output_of(self.curl(path).args(["--data", form]))?)?;
        Ok(response["access_token"].as_str().context("the response has no token")?.to_owned())
    }

    fn curl(&self, path: &str) -> Command {
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--fail-with-body", "--noproxy", "*", "--cacert"]).arg(&self.ca);
        curl.arg(format!("{}{path}", self.url));
        curl
    }
}

fn realm() -> Value {
    let client = |name: &str, mappers: &[Value]| json!({"clientId": name, "secret": SECRET, "serviceAccountsEnabled": true, "protocolMappers": mappers});
    let audience = json!({
        "name": "kafka", "protocol": "openid-connect", "protocolMapper": "oidc-audience-mapper",
        "config": {"included.custom.audience": "kafka", "access.token.claim": "true"},
    });
    let clients = [client("analytics", &[audience]), client("other", &[])];
    json!({"realm": "main", "enabled": true, "accessTokenLifespan": TOKEN_LIFETIME_S, "clients": clients})
}

fn key_provider(is_active: bool) -> Value {
    json!({
        "id": "next", "name": "next", "providerId": "rsa-generated", "providerType": "org.keycloak.keys.KeyProvider",
        "config": {"priority": ["200"], "active": [is_active.to_string()]},
    })
}

/// The distribution from Maven, built for a database in memory.
fn built_home(context: &CaseContext<'_>) -> Result<PathBuf> {
    let name = format!("keycloak-{VERSION}");
    let entry = context.testbed.cache.entry(&name, |folder| {
        let mut maven = Command::new("mvn");
        maven.args(["--batch-mode", "-f"]).arg(repository().join("e2e/java/pom.xml")).arg("dependency:copy");
        maven.arg(format!("-Dartifact=org.keycloak:keycloak-quarkus-dist:{VERSION}:tar.gz"));
        maven.arg(format!("-DoutputDirectory={}", folder.display()));
        retried(|| output_of(&mut maven))?;

        let archive = folder.join(format!("keycloak-quarkus-dist-{VERSION}.tar.gz"));
        context.run(Command::new("tar").arg("-xf").arg(&archive).current_dir(folder))?;
        fs::remove_file(archive)?;
        context.run(script(&folder.join(&name)).args(["build", "--db=dev-mem"]))
    })?;
    Ok(entry.join(name))
}

fn script(home: &Path) -> Command {
    let mut script = Command::new(home.join("bin/kc.sh"));
    script.env("JAVA_OPTS", "-Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1");
    // Keycloak would look for SSSD on the machine's D-Bus.
    script.env("DBUS_SYSTEM_BUS_ADDRESS", format!("unix:path={}/no-bus", home.display()));
    script
}
