//! Runs `kraftlet signer` with a fake API server, and fetches certificates from it.

use std::net::IpAddr;
use std::process::Command;
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use kraftlet::base::{HasReason, system_time};
use kraftlet::certificates::BundleSource;
use kraftlet::pki;
use kraftlet::pki::{ExtendedKeyUsage, KeyAlgorithm, generate_key};
use kraftlet::signer::new_client_request;
use serde_json::{Value, json};

use crate::support::signer_bench::{
    BUNDLE, CONFIG_MAP, POD, SECRET, SETTINGS, SignerTestBench, TRUST, create_user_ca, request, token,
};
use crate::support::wait::wait_for;

#[test]
fn pod_gets_only_the_address_of_its_own_machine() {
    let bench = SignerTestBench::start(&[]);
    let set_name = |name: &str| {
        let settings = SETTINGS.replace("lifetime: 2h", &format!("lifetime: 2h, names: ['{name}']"));
        bench.objects.edit(CONFIG_MAP, |config_map| config_map["data"]["cluster.yaml"] = json!(settings));
    };
    bench.fetch().unwrap();
    set_name("{hostIp}");
    assert!(bench.fetch_error().ends_with("[PodAddressUnknown]"));

    bench.objects.edit(POD, |pod| pod["status"]["hostIP"] = json!("192.0.2.11"));
    assert_eq!(bench.fetch().unwrap().leaf().ip_addresses(), [IpAddr::from([192, 0, 2, 11])]);
    set_name("192.0.2.12");
    assert!(bench.fetch_error().ends_with("[NameNotPermitted]"));
}

#[test]
fn pod_gets_the_leaf_of_its_settings_and_published_trust() {
    let bench = SignerTestBench::start(&[]);
    let stores = bench.home.path().join("stores");
    let bundle = bench.fetch().unwrap();
    let leaf = bundle.leaf();
    assert_eq!(leaf.subject(), "CN=events-node");
    let of_service = ["events.prod.svc.cluster.local", "events.prod.svc", "events.prod", "events"];
    assert_eq!(leaf.dns_names(), [&["kafka-0.events.prod.svc.cluster.local"][..], &of_service].concat());
    assert!(bundle.key().matches(leaf));
    let life = leaf.validity().lifetime();
    assert_eq!(life, Duration::from_secs(7200 + 300));
    pki::verify_chain(leaf, &[], bundle.anchors(), SystemTime::now(), None).unwrap();
    let published = bench.objects.get(TRUST).unwrap()["data"]["events.crt"].clone();
    assert_eq!(pki::parse_pem(published.as_str().unwrap().as_bytes()).unwrap(), bundle.anchors());
    assert_eq!(bench.objects.get(BUNDLE).unwrap()["spec"]["trustBundle"], published);
    let secret = bench.objects.get(SECRET).unwrap();
    assert!(secret["metadata"]["annotations"]["kraftlet.dev/leaves-until"].is_string(), "{secret}");
    // The source caches the trust anchors only when the folder of the stores exists.
    assert!(!stores.exists());
    assert_eq!(bench.source(Duration::ZERO).current_anchors(&request()).unwrap(), None);
    std::fs::create_dir(&stores).unwrap();
    let trusted = bench.source(Duration::ZERO).current_anchors(&request()).unwrap();
    assert_eq!(trusted.as_deref(), Some(bundle.anchors()));
    assert!(stores.join("signer.json").exists());
    let log = bench.log();
    assert!(log.contains("CertificateIssued") && log.contains("\"names\":\"kafka-0.events.prod"), "{log}");
    assert!(!log.contains(&token("token-0")) && !log.contains("PRIVATE"), "{log}");
}

#[test]
fn signer_with_an_unknown_ca_is_rejected() {
    let bench = SignerTestBench::start(&[]);
    let _ = bench.fetch().unwrap();
    let stranger = rcgen::generate_simple_self_signed(["x".to_owned()]).unwrap().cert.pem();
    let ask = |ca: &str| {
        let mut source = bench.source(Duration::ZERO);
        source.first_anchors = ca.to_owned();
        std::fs::create_dir_all(bench.home.path().join("stores")).unwrap();
        source.current_anchors(&request()).unwrap_err().reason().name()
    };
    assert_eq!(ask(&stranger), "SignerNotTrusted");
    assert_eq!(ask(""), "SignerCaMissing");
}

#[test]
fn requests_that_do_not_match_are_refused() {
    let refused = |change: &dyn Fn(&mut Value), path: &str, want: &str| {
        let bench = SignerTestBench::start(&[]);
        bench.fetch().unwrap();
        bench.objects.edit(path, change);
        let found = bench.fetch_error();
        assert!(found.contains(want), "{found}");
        bench
    };
    let settings = |yaml: &str, want: &str| {
        refused(&|map| map["data"]["cluster.yaml"] = json!(yaml), CONFIG_MAP, want);
    };
    // The number of the pod's Events.
    let event = |bench: &SignerTestBench, reason: &'static str| {
        let events = "/apis/events.k8s.io/v1/namespaces/prod/events";
        wait_for(reason, || bench.objects.objects_below(events).into_iter().find(|one| one["reason"] == reason))
    };
    std::thread::scope(|scope| {
        scope.spawn(|| refused(&|pod| pod["metadata"]["uid"] = json!("u-9"), POD, "[PodNotFound]"));
        scope.spawn(|| {
            let bench = refused(&|pod| pod["metadata"]["annotations"] = json!({}), POD, "[PodNotInjected]");
            assert_eq!(event(&bench, "PodNotInjected")["regarding"]["uid"], "u-0");
            assert_eq!(event(&bench, "CertificateIssued")["type"], "Normal");
        });
        scope.spawn(|| {
            let other = json!("10.1.2.3");
            let bench = refused(&|pod| pod["status"]["podIP"] = other.clone(), POD, "[PodAddressMismatch]");
            let note = event(&bench, "PodAddressMismatch")["note"].to_string();
            assert!(note.contains("sent from 127.0.0.1"), "{note}");
        });
        scope.spawn(|| {
            settings(&SETTINGS.replace("signer: {}", "localCa: {folder: /ca}"), "[CertificateSourceMismatch]")
        });
        scope.spawn(|| settings("a: b", "[SettingsInvalid]"));
        scope.spawn(|| {
            settings(&SETTINGS.replace("lifetime: 2h", "keyAlgorithm: ecdsa-p384"), "[KeyAlgorithmMismatch]")
        });
        scope.spawn(|| refused(&|map| map["data"] = json!({}), CONFIG_MAP, "[SettingsMissing]"));
        // An unknown token belongs to no pod, so its Event is about the signer's Lease.
        scope.spawn(|| {
            let bench = SignerTestBench::start(&[]);
            bench.fetch().unwrap();
            std::fs::write(bench.home.path().join("pod-token"), token("of a pod that is gone")).unwrap();
            let found = bench.fetch_error();
            assert!(found.contains("[TokenInvalid]"), "{found}");
            let of_signer = "/apis/events.k8s.io/v1/namespaces/system/events";
            let event = wait_for("an Event", || bench.objects.objects_below(of_signer).into_iter().next());
            assert_eq!((&event["reason"], &event["regarding"]["kind"]), (&json!("TokenInvalid"), &json!("Lease")));
        });
    });
}

#[test]
fn invalid_tokens_cause_few_token_reviews() {
    let bench = SignerTestBench::start(&[]);
    bench.fetch().unwrap();
    let before = bench.objects.token_reviews();
    let source = bench.source(Duration::ZERO);
    let refused = |name: &str, token: &str, want: &str| {
        let mut source = source.clone();
        source.token = bench.home.path().join(name);
        std::fs::write(&source.token, token).unwrap();
        for _ in 0..5 {
            let found = kraftlet::base::error_chain(&source.fetch(&request(), SystemTime::now()).unwrap_err());
            assert!(found.contains("[TokenInvalid]") && found.contains(want), "{found}");
        }
    };
    let claims = json!({"aud": ["other"], "exp": 4_102_444_800_u64}).to_string();
    let other = format!("e30.{}.c2ln", URL_SAFE_NO_PAD.encode(claims));
    std::thread::scope(|scope| {
        scope.spawn(|| refused("a", "no-token-at-all", "it is not a JSON Web Token"));
        scope.spawn(|| refused("b", &other, "it is for another audience"));
        scope.spawn(|| refused("c", &token("stranger"), ""));
    });
    let reviews = bench.objects.token_reviews() - before;
    assert!((1..=2).contains(&reviews), "{reviews} reviews");
}

#[test]
fn foreign_error_texts_are_short_and_escaped_in_the_log() {
    let bench = SignerTestBench::start(&[]);
    bench.fetch().unwrap();
    let error = format!("\u{1b}[31m\n{}", "x".repeat(100_000));
    bench.objects.add_token(&token("stranger"), json!({"authenticated": false, "error": error}));
    std::fs::write(bench.home.path().join("pod-token"), token("stranger")).unwrap();
    bench.fetch_error();
    let log = bench.log();
    let lines: Vec<&str> = log.lines().filter(|line| line.contains("TokenInvalid")).collect();
    assert!(!lines.is_empty(), "{log}");
    for line in lines {
        assert!(line.len() < 1000 && !line.contains("\\u001b") && !line.contains("\\n"), "{line}");
        assert!(line.contains("\"left_out\":0"), "{line}");
    }
}

#[test]
fn additional_names_need_an_annotation_at_the_ca_secret() {
    let bench = SignerTestBench::start(&["--max-leaf-lifetime", "2h"]);
    let (certificate, key) = create_user_ca("own");
    bench.objects.put(
        SECRET,
        json!({
            "metadata": {
                "name": "prod.events", "namespace": "system", "labels": {"kraftlet.dev/component": "signer-ca"},
                "annotations": {"kraftlet.dev/allowed-names": "events-node .example.com"},
            },
            "data": {"tls.crt": STANDARD.encode(certificate), "tls.key": STANDARD.encode(key)},
        }),
    );
    let settings = |more: &str| {
        let yaml = SETTINGS.replace("lifetime: 2h", more);
        bench.objects.edit(CONFIG_MAP, |map| map["data"]["cluster.yaml"] = json!(yaml));
    };
    settings("lifetime: 2h, names: [b0.example.com]");
    // This CA is the user's, so the Service has no short names.
    let names =
        ["kafka-0.events.prod.svc.cluster.local", "b0.example.com", "events.prod.svc.cluster.local", "events.prod.svc"];
    assert_eq!(bench.fetch().unwrap().leaf().dns_names(), names);
    settings("lifetime: 2h, names: [kafka-0.events.other.svc.cluster.local]");
    let found = bench.fetch_error();
    assert!(found.contains("[NameNotPermitted]"), "{found}");
    settings("lifetime: 3h");
    let found = bench.fetch_error();
    assert!(found.contains("[LifetimeNotPermitted]"), "{found}");
}

#[test]
fn flag_allows_a_name_for_one_cluster_before_it_has_a_ca() {
    let bench = SignerTestBench::start(&[
        "--allowed-name=prod.events=.example.com",
        "--allowed-name=test.events=test.example.org",
        "--allowed-name=prod.logs=logs.example.org",
    ]);
    let set_name = |name: &str| {
        let yaml = SETTINGS.replace("lifetime: 2h", &format!("names: [{name}]"));
        bench.objects.edit(CONFIG_MAP, |map| map["data"]["cluster.yaml"] = json!(yaml));
    };
    set_name("b0.example.com");
    assert_eq!(bench.fetch().unwrap().leaf().dns_names()[1], "b0.example.com");
    for name in ["test.example.org", "logs.example.org"] {
        set_name(name);
        let found = bench.fetch_error();
        assert!(found.contains("[NameNotPermitted]"), "{found}");
    }
}

#[test]
fn allowed_name_that_could_never_match_is_a_usage_error() {
    for value in ["a.test", "events=a.test", "prod.events=", "prod.events=*.test", "prod.events=a.test,b.test"] {
        let mut signer = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
        let output = signer.env_clear().args(["signer", "--allowed-name", value]).output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(error.contains("invalid value") && error.contains("expected "), "{value}: {error}");
    }
}

#[test]
fn pod_certificate_request_stays_open_if_it_can_still_succeed() {
    let bench = SignerTestBench::start(&[]);
    bench.create_pod_certificate_request("req-a", "u-0");
    let issued = wait_for("an answer to the kubelet", || bench.status_of_request("req-a"));
    assert_eq!(issued["conditions"][0]["type"], "Issued", "{issued}");
    let chain = pki::parse_pem(issued["certificateChain"].as_str().unwrap().as_bytes()).unwrap();
    assert_eq!(chain[0].validity().lifetime(), Duration::from_secs(7200));
    bench.create_pod_certificate_request("req-b", "u-9");
    let denied = wait_for("a denial", || bench.status_of_request("req-b"));
    assert_eq!(
        (&denied["conditions"][0]["type"], &denied["conditions"][0]["reason"]),
        (&json!("Denied"), &json!("PodNotFound"))
    );
    let events = "/apis/events.k8s.io/v1/namespaces/prod/events";
    let event = wait_for("the Event about a missing pod", || {
        bench.objects.objects_below(events).into_iter().find(|one| one["reason"] == "PodNotFound")
    });
    assert_eq!(
        (&event["regarding"]["kind"], &event["regarding"]["name"]),
        (&json!("PodCertificateRequest"), &json!("req-b"))
    );
    // The settings are created after the request.
    let settings = bench.objects.get(CONFIG_MAP).unwrap();
    bench.objects.edit(CONFIG_MAP, |map| map["data"] = json!({}));
    bench.create_pod_certificate_request("req-c", "u-0");
    wait_for("the word that settings are missing", || {
        bench.objects.objects_below(events).into_iter().find(|one| one["reason"] == "SettingsMissing")
    });
    assert_eq!(bench.status_of_request("req-c"), None);
    bench.objects.put(CONFIG_MAP, settings);
    let issued = wait_for("a late answer", || bench.status_of_request("req-c"));
    assert_eq!(issued["conditions"][0]["type"], "Issued");
    // The request of a running pod is not denied, because the kubelet would not repeat it.
    bench.objects.edit(POD, |pod| {
        pod["status"]["containerStatuses"] = json!([{"state": {"running": {}}}]);
        pod["metadata"]["deletionTimestamp"] = json!("2026-11-23T12:00:00Z");
    });
    bench.create_pod_certificate_request("req-d", "u-0");
    wait_for("the word that the pod ends", || {
        bench.objects.objects_below(events).into_iter().find(|one| one["reason"] == "PodTerminating")
    });
    assert_eq!(bench.status_of_request("req-d"), None);
}

#[test]
fn second_signer_becomes_leader_when_the_first_stops() {
    let mut bench = SignerTestBench::start(&[]);
    bench.objects.set_not_served("/apis/certificates.k8s.io");
    bench.fetch().unwrap();
    bench.start_signer("two", &[]);
    // The source retries until the second signer has become the leader.
    let (mut first, log, _) = bench.signers.remove(0);
    // Its further output is discarded.
    drop(log);
    assert!(Command::new("kill").arg(first.id().to_string()).status().unwrap().success());
    assert!(first.wait().unwrap().success());
    let bundle = bench.fetch().unwrap();
    assert_eq!(bundle.anchors().len(), 1);
    let holder = &bench.objects.get("/apis/coordination.k8s.io/v1/namespaces/system/leases/kraftlet-signer");
    assert_eq!(holder.as_ref().unwrap()["spec"]["holderIdentity"], "two");
}

#[test]
fn next_ca_is_published_before_it_signs() {
    let bench = SignerTestBench::start(&["--ca-lifetime", "1m", "--ca-renew-at-percent", "10", "--trust-first", "1m"]);
    let first = bench.fetch().unwrap();
    // The CA is due after six seconds. The next check advances it by one stage.
    let both = wait_for("a second CA in what is published", || {
        let text = bench.objects.get(TRUST)?["data"]["events.crt"].as_str()?.to_owned();
        let anchors = pki::parse_pem(text.as_bytes()).ok()?;
        (anchors.len() == 2).then_some(anchors)
    });
    let second = bench.fetch().unwrap();
    assert_eq!(second.anchors().len(), 2);
    assert!(both.contains(&first.anchors()[0]));
    pki::verify_chain(second.leaf(), &[], first.anchors(), SystemTime::now(), None).unwrap();
    let noted =
        |found: Value| found["metadata"]["annotations"]["kraftlet.dev/next-trusted-since"].is_string().then_some(());
    wait_for("the note that it is published", || bench.objects.get(SECRET).and_then(noted));
}

#[test]
fn user_provided_ca_and_its_successor_are_published() {
    // The next check of all CAs is in ten minutes, so only the watch notices the changes.
    let bench = SignerTestBench::start(&[]);
    let (first, next) = (create_user_ca("first"), create_user_ca("next"));
    let put = |trust: &str| {
        let data = [("tls.crt", first.0.as_str()), ("tls.key", first.1.as_str()), ("ca.crt", trust)];
        let data: serde_json::Map<String, Value> =
            data.map(|(key, pem)| (key.to_owned(), json!(STANDARD.encode(pem)))).into_iter().collect();
        let labels = json!({"kraftlet.dev/component": "signer-ca"});
        let allowed = json!({"kraftlet.dev/allowed-names": "events-node"});
        let metadata = json!({"name": "prod.events", "namespace": "system", "labels": labels, "annotations": allowed});
        bench.objects.put(SECRET, json!({"metadata": metadata, "data": data}));
    };
    let published = |count: usize| {
        wait_for("what is published", || {
            let bundle = bench.objects.get(BUNDLE)?["spec"]["trustBundle"].as_str()?.to_owned();
            let anchors = pki::parse_pem(bundle.as_bytes()).ok()?;
            (anchors.len() == count).then_some(())
        });
    };
    put(&first.0);
    published(1);
    put(&format!("{}{}", first.0, next.0));
    published(2);
    let bundle = bench.fetch().unwrap();
    assert_eq!(bundle.anchors().len(), 2);
    let annotations = bench.objects.get(SECRET).unwrap()["metadata"]["annotations"].clone();
    assert_eq!(annotations.as_object().unwrap().len(), 1, "it is not ours to write: {annotations}");
}

#[test]
fn approved_requests_of_clients_are_signed() {
    let bench = SignerTestBench::start(&["--max-client-lifetime", "200d"]);
    let bundle = bench.fetch().unwrap();
    let path = |name: &str| format!("/apis/certificates.k8s.io/v1/certificatesigningrequests/{name}");
    let (key, day) = (generate_key(KeyAlgorithm::default()).unwrap(), Duration::from_secs(86400));
    let approved = json!([{"type": "Approved", "status": "True"}]);
    bench.objects.set_refusal(&path("a-refused/status"), 403, "denied by a policy");
    // The signer takes them in this order, and none may block the last one.
    for (name, cluster, conditions) in [
        ("A_invalid", "events", &approved),
        ("a-pending", "events", &json!([])),
        ("a-refused", "events", &approved),
        ("b-unknown", "other", &approved),
        ("c-shop", "events", &approved),
    ] {
        let mut request =
            new_client_request("prod", cluster, &pki::create_csr_with_names(&key, name, &[]).unwrap(), 365 * day);
        (request["metadata"]["name"], request["status"]) = (json!(name), json!({"conditions": conditions}));
        bench.objects.put(&path(name), request);
    }
    let status = |name: &str| bench.objects.get(&path(name)).unwrap()["status"].clone();
    let pem = wait_for("the certificate", || STANDARD.decode(status("c-shop")["certificate"].as_str()?).ok());
    let leaf = pki::parse_pem(&pem).unwrap().remove(0);
    assert_eq!((leaf.subject(), leaf.issuer(), key.matches(&leaf)), ("CN=c-shop", bundle.leaf().issuer(), true));
    assert!(!leaf.allows(ExtendedKeyUsage::ServerAuth));
    assert!((SystemTime::now() + 199 * day..=SystemTime::now() + 200 * day).contains(&leaf.not_after()));
    let secret = bench.objects.get(SECRET).unwrap();
    let until: jiff::Timestamp =
        secret["metadata"]["annotations"]["kraftlet.dev/leaves-until"].as_str().unwrap().parse().unwrap();
    assert!(
        (leaf.not_after()..leaf.not_after() + 2 * day).contains(&system_time(until)),
        "the CA is trusted until {until}"
    );
    assert_eq!(status("a-pending"), json!({"conditions": []}));
    let conditions = &status("b-unknown")["conditions"];
    assert_eq!([&conditions[0]["type"], &conditions[1]["reason"]], ["Approved", "CaSecretMissing"]);
    assert_eq!(bench.objects.get("/api/v1/namespaces/system/secrets/prod.other"), None);
}
