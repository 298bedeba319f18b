//! The guides that restore and replace the CA, with a client outside Kubernetes.

use anyhow::Result;

use crate::cases::kubernetes::getting_started::continue_with;
use crate::cases::kubernetes::guides::clients::prepare_outside_client;
use crate::cases::kubernetes::page_reader::{PageReader, read_page};
use crate::kubernetes::kafka::KafkaPods;

const CONSUME: &str = "kcat -F librdkafka.conf -X bootstrap.servers=kafka.example.com:30100 -C -t orders -e";

const NEW_CLIENT_FILES: &str = "how-to/other-clients.md#A certificate in a Secret";

pub(crate) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    continue_with(kafka, |kafka, reader| {
        prepare_outside_client(reader)?;
        reader.follow("how-to/other-clients.md#Node ports")?;
        restore_ca(kafka, reader)?;
        change_to_own_ca(kafka, reader)?;
        refuse_same_key_after_leak(reader)?;
        restore_old_backup(kafka, reader)?;
        reader.follow("reference/backups.md#Order a new CA")?;
        kafka.renew_all()
    })
}

fn expect_record(reader: &PageReader<'_>) -> Result<()> {
    reader.run(&format!("cd billing; {CONSUME}\n"), "first order")
}

/// Deletes the CA between the backup and the restore. The running signer must not replace it.
fn restore_ca(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    reader.follow("how-to/back-up-and-restore.md#Back up")?;
    reader.run("kubectl delete secret kafka.events -n kraftlet-ca\n", "")?;
    let events = "kubectl events --for configmap/kraftlet-trust\n";
    kafka.context.eventually("the signer reports the loss", || reader.run(events, "CaLost"))?;
    reader.run("kubectl create -f kraftlet-cas.yaml || true\n", "events created")?;
    let renew = "kubectl kraftlet renew --all\n";
    kafka.context.eventually("the signer issues again", || reader.run(renew, "events-2: LeafRenewed"))?;
    expect_record(reader)?;
    let forget = "kubectl exec events-0 -c kraftlet -- kraftlet forget-old-trust --certificate node\n";
    reader.run(forget, "TrustAnchorsCurrent: no CA was removed")
}

/// The client has files of its own, so the command waits for it twice. Its old certificate works until the last stage.
fn change_to_own_ca(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    // Each timeout leaves the rotation where it is, and the same command continues it.
    let rotate_until = |options: &str, want: &str| {
        let command = format!("! kubectl kraftlet rotate-ca {options} --timeout 15s\n");
        kafka.context.eventually(&format!("rotate-ca {options} prints {want:?}"), || reader.run(&command, want))
    };

    reader.follow("how-to/own-ca.md#Prerequisites")?;
    reader.follow("how-to/own-ca.md#1. Store the CA")?;
    rotate_until("--to events-ca", "waiting for User:CN=billing")?;
    reader.follow(NEW_CLIENT_FILES)?;
    rotate_until("--trusted-outside", "stage 3 of 3")?;
    expect_record(reader)?;

    reader.run("cp -r billing old\n", "")?;
    reader.follow(NEW_CLIENT_FILES)?;
    // The client would count as gone only after ten minutes.
    reader.follow_text(
        &read_page("how-to/own-ca.md#2. Rotate")?.replace("--to events-ca", "--to events-ca --lock-out all"),
    )?;
    reader.run("cp root.crt billing/ca.crt\n", "")?;
    expect_record(reader)?;
    reader.run(&format!("cd old; ! {CONSUME}\n"), "alert")
}

/// The nodes take the renewed certificate, and its clients stay.
fn refuse_same_key_after_leak(reader: &PageReader<'_>) -> Result<()> {
    reader.run("openssl req -x509 -key issuer.key -subj '/DC=com/DC=example/CN=Example Kafka' -days 2000 -CA root.crt -CAkey root.key -out issuer.crt\n", "")?;
    reader.follow("how-to/own-ca.md#1. Store the CA")?;
    reader.run("! kubectl kraftlet rotate-ca --lock-out all --timeout 2m\n", "put a CA with a new key into")?;
    expect_record(reader)
}

/// The backup is from before the change to one's own CA.
fn restore_old_backup(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    reader
        .run("kubectl delete secret kafka.events -n kraftlet-ca; kubectl create -f kraftlet-cas.yaml || true\n", "")?;
    let renew = "! kubectl kraftlet renew events-0 --wait\n";
    kafka.context.eventually("the signer waits", || reader.run(renew, "has used a newer CA"))?;
    expect_record(reader)?;
    reader.run(&format!("cd old; ! {CONSUME}\n"), "alert")
}
