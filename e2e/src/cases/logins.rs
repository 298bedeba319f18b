//! Logins and passwords: SCRAM users that init writes when it formats a disk, stores with a password, and a SASL login
//! from an environment variable. Kafka must be able to use each secret, and `secrets.properties` must be the only file
//! with it.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use anyhow::{Result, bail};

use crate::cluster::TestCluster;
use crate::cluster::files::files_with;
use crate::cluster::settings::SmallLayout::Combined;
use crate::cluster::settings::{LOCAL_CA, dynamic_quorum_settings, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::java_client::KafkaClient;
use crate::process::{ChildProcess, run_command};
use crate::wait;

/// Contains all characters with a special meaning in JAAS, in properties files or in a shell.
const SCRAM_PASSWORD: &str = "Rosen=Tür, \"fünf\" ${x}";

const STORE_PASSWORD: &str = "store-password-81f3";
const LOGIN_PASSWORD: &str = "login-password-c2a7";

const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

/// The environment variable of init with the login of the listener LOGIN.
const LOGIN_VARIABLE: &str = "KAFKA_LISTENER_NAME_LOGIN_PLAIN_SASL_JAAS_CONFIG";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Kafka, "kafka/scram/4.4.0-static", 2, |context| scram(context, "4.4.0", false)),
        TestCase::standalone(CaseTag::Kafka, "kafka/scram/3.9.2-dynamic", 2, |context| scram(context, "3.9.2", true)),
        TestCase::standalone(CaseTag::Kafka, "kafka/secrets/4.4.0", 2, |context| secrets(context, "4.4.0")),
        TestCase::standalone(CaseTag::Kafka, "kafka/secrets/3.9.2", 2, |context| secrets(context, "3.9.2")),
    ]
}

fn scram(context: &CaseContext<'_>, release: &str, dynamic: bool) -> Result<()> {
    // The line break at the end, as `echo` writes it, is not part of the password.
    fs::write(context.folder.join("admin.password"), format!("{SCRAM_PASSWORD}\n"))?;
    let settings = "listeners:
- {name: CONTROLLER, port: 9093, for: [controllers]}
- {name: INTERNAL, port: 9091, for: [brokers]}
- {name: CLIENT, port: 9092, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]}
scramUsers:
- {name: admin, mechanism: SCRAM-SHA-512, passwordFile: \"@/admin.password\"}
superUsers: [\"User:admin\"]
";
    let quorum = if dynamic { dynamic_quorum_settings(context, 0..1)? } else { String::new() };
    let mut cluster = small_cluster(context, release, Combined(1), &format!("{quorum}{settings}{LOCAL_CA}"))?;
    cluster.init_all()?;
    cluster.start_all()?;
    let client = scram_client(&cluster, "admin", SCRAM_PASSWORD)?;
    cluster.wait_for_brokers_as(&client, 1)?;
    context.verify_that("a super user produces and consumes", client.round_trip("scram", 100))?;
    for (user, password) in [("admin", "Rosen=Tuer"), ("nobody", SCRAM_PASSWORD)] {
        expect_login_rejected(context, &scram_client(&cluster, user, password)?)?;
    }
    Ok(())
}

fn scram_client<'a>(cluster: &'a TestCluster, user: &str, password: &str) -> Result<KafkaClient<'a>> {
    let module = "org.apache.kafka.common.security.scram.ScramLoginModule required";
    let login = format!("{module} username=\"{}\" password=\"{}\";", escaped(user), escaped(password));
    cluster.client_with(|written| format!("{written}sasl.jaas.config={login}\n"))
}

/// Escapes a text for a quoted JAAS value in a properties file (ISO-8859-1). Both formats have their own escapes.
fn escaped(text: &str) -> String {
    let jaas = text.replace('\\', "\\\\").replace('"', "\\\"");
    jaas.replace('\\', "\\\\").replace('ü', "\\u00fc")
}

fn expect_login_rejected(context: &CaseContext<'_>, client: &KafkaClient<'_>) -> Result<()> {
    let claim = "Kafka rejects a wrong login";
    // An attempt without a response proves nothing, and is repeated. Any other result ends the wait.
    let rejected = wait::poll(wait::DEADLINE, claim, || match client.brokers_registered(1)? {
        Ok(()) => bail!("the login has succeeded"),
        Err(error) if error.to_string().contains("SaslAuthenticationException") => Ok(Ok(())),
        Err(error) if error.to_string().contains("TimeoutException") => Ok(Err(error)),
        Err(error) => Err(error),
    });
    context.verify_that(claim, rejected)
}

fn secrets(context: &CaseContext<'_>, release: &str) -> Result<()> {
    fs::write(context.folder.join("store.password"), format!("{STORE_PASSWORD}\n"))?;
    let listeners = "listeners:
- {name: CONTROLLER, port: 9093, for: [controllers]}
- {name: INTERNAL, port: 9091, for: [brokers]}
- {name: CLIENT, port: 9092, for: [clients]}
- {name: LOGIN, port: 9094, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [PLAIN]}
superUsers: [\"User:alice\"]
";
    let store = "    store: pkcs12\n    storePasswordFile: \"@/store.password\"\n";
    let mut cluster = small_cluster(context, release, Combined(1), &format!("{listeners}{LOCAL_CA}{store}"))?;
    let login = format!("{PLAIN_MODULE} user_alice=\"{LOGIN_PASSWORD}\";");
    // Only init gets the environment variable. Kafka starts without it.
    let settings = cluster.settings_file();
    cluster.try_init("demo-0", &settings, &[(LOGIN_VARIABLE, &login)])?.require_success("kraftlet init")?;
    for flags in [&[][..], &["--output", "json"]] {
        expect_explained_without_secrets(context, &cluster, &login, flags)?;
    }
    let keystore = cluster.node("demo-0")?.store_folder().join("keystore.p12");
    context.verify("the run folder has a PKCS12 keystore", fs::metadata(keystore)?.len() > 0)?;
    cluster.start_all()?;
    cluster.wait_for_all_brokers()?;
    cluster.client()?.round_trip("by-certificate", 100)?;
    expect_secrets_in_one_file(context, &cluster)?;

    let client = alice_client(&cluster, LOGIN_PASSWORD)?;
    context.verify_that("a client with a SASL login produces and consumes", client.round_trip("by-login", 100))?;
    expect_login_rejected(context, &alice_client(&cluster, "login-password-0000")?)
}

/// `kraftlet explain` must show the source of a password, but not the password.
fn expect_explained_without_secrets(
    context: &CaseContext<'_>,
    cluster: &TestCluster,
    login: &str,
    flags: &[&str],
) -> Result<()> {
    let mut command = cluster.kraftlet_command("demo-0");
    command.arg("explain").args(flags).arg("--settings").arg(cluster.settings_file());
    let output = run_command(command.env(LOGIN_VARIABLE, login))?.output();
    context.verify("explain shows the key", output.contains("listener.name.login.plain.sasl.jaas.config"))?;
    context.verify("explain does not show the password of the login", !output.contains(LOGIN_PASSWORD))?;
    context.verify("explain does not show the store password", !output.contains(STORE_PASSWORD))
}

fn expect_secrets_in_one_file(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    let node = cluster.node("demo-0")?;
    let secrets_file = node.run_folder().join("secrets.properties");
    let mode = fs::metadata(&secrets_file)?.permissions().mode() & 0o7777;
    context.verify("only user and group can read secrets.properties", mode == 0o440)?;
    let kafka = node.kafka.pid()?;
    context.verify("Kafka's command line can be read", process_file_contains(kafka, "cmdline", "kafka.Kafka")?)?;
    // Starts another client, whose properties contain the paths of the stores.
    let mut command = cluster.release.program("ClusterClient");
    command.arg(node.run_folder().join("client.properties")).args(["in-sync", "by-certificate", "9", "30"]);
    let client = ChildProcess::start("a client", &mut command, &cluster.folder.join("one-client.log"))?;
    // A new process has no command line at first.
    context.eventually("the client's command line can be read", || {
        let found = process_file_contains(client.pid, "cmdline", "ClusterClient")?;
        wait::holds(found, || "it does not contain ClusterClient".to_owned())
    })?;
    let secrets = [STORE_PASSWORD, LOGIN_PASSWORD];
    for (process, pid) in [("Kafka", kafka), ("the client", client.pid)] {
        for file in ["cmdline", "environ"] {
            let mut found = false;
            for secret in secrets {
                found |= process_file_contains(pid, file, secret)?;
            }
            context.verify(&format!("/proc/PID/{file} of {process} contains no secret"), !found)?;
        }
    }
    context.verify_that("the client is still running", client.check_running())?;
    let searched = [cluster.folder.join("pods"), node.kafka.log.clone(), cluster.folder.join("demo-0.init.log")];
    for secret in secrets {
        let found = files_with(&searched, secret)?;
        let claim = "secrets.properties is the only file or log with the secret";
        context.verify_observed(claim, found == [secrets_file.as_path()], format_args!("{found:?}"))?;
    }
    Ok(())
}

fn process_file_contains(pid: u32, file: &str, text: &str) -> Result<bool> {
    Ok(String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/{file}"))?).contains(text))
}

/// A client for the listener LOGIN, with the login of `alice`.
fn alice_client<'a>(cluster: &'a TestCluster, password: &str) -> Result<KafkaClient<'a>> {
    let login = format!("{PLAIN_MODULE} username=\"alice\" password=\"{password}\";");
    cluster.client_with(|written| {
        let changed = written.replace(":9092", ":9094").replace("security.protocol=SSL", "security.protocol=SASL_SSL");
        format!("{changed}sasl.mechanism=PLAIN\nsasl.jaas.config={login}\n")
    })
}
