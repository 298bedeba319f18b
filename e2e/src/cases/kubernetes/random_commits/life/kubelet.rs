//! A stand-in for the kubelet. It runs the real `init` of a pod that is not scheduled, with the pod's variables, mounted
//! ConfigMaps and token. So an attempt takes a fraction of a second, and has no back-off.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cases::kubernetes::random_commits::life::disks::{ClaimDisk, write_file};
use crate::cases::kubernetes::random_commits::objects::{ReleaseObjects, items, text};
use crate::kubernetes::SYSTEM_NAMESPACE;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::manifests::object_key;
use crate::process::run_command;
use crate::wait;

pub(super) struct KubeletStandIn<'a, 'b> {
    kafka: &'a KafkaPods<'b>,
    signer_ip: String,
}

pub(super) struct PreparedPod {
    pub name: String,
    pub disk: ClaimDisk,
    root: TempDir,
    variables: Vec<(String, String)>,
}

/// The trust anchors that `init` has installed, or its refusal.
pub(super) type InitResult = Result<String, String>;

/// The address from which a pod sees the connections of its machine to a Service.
const SOURCE_IP: &str = "10.244.0.1";

/// Its arguments are the disk and the program. The mounts end with it.
const RUN_INIT: &str = "mount -n --bind \"$0\" var/lib/kafka/data; mount -n --rbind var/lib /var/lib; \
                        mount -n --bind run /run; mount -n --bind etc /etc; exec \"$1\" init";

impl PreparedPod {
    /// As `init` has written them.
    pub(super) fn server_properties(&self) -> Result<String> {
        Ok(fs::read_to_string(self.root.path().join("run/kraftlet/server.properties"))?)
    }
}

impl<'a, 'b> KubeletStandIn<'a, 'b> {
    pub(super) fn new(kafka: &'a KafkaPods<'b>) -> Result<Self> {
        let signer_ip = kafka.cluster.field(SYSTEM_NAMESPACE, "service", "kraftlet-signer", "{.spec.clusterIP}")?;
        Ok(Self { kafka, signer_ip })
    }

    /// Waits until each of these pods exists, with an owner and a claim.
    pub(super) fn prepare(&self, names: &[String]) -> Result<Vec<PreparedPod>> {
        let objects = wait::until("the pods and their claims exist", || {
            let listed = self.kafka.list("pods,persistentvolumeclaims,configmaps")?;
            let objects = ReleaseObjects(listed.into_iter().map(|object| (object_key(&object), object)).collect());
            let exists = |name: &String| {
                let owners = &objects.get(&format!("Pod/{name}"))["metadata"]["ownerReferences"];
                owners.is_array() && claim_of(&objects, name).is_object()
            };
            if names.iter().all(exists) {
                return Ok(objects);
            }
            // A change ends the back-off of the controller.
            let change = format!("attempt={}", fastrand::u32(..));
            bail!(self.kafka.kubectl(&["annotate", "statefulsets", "--all", "--overwrite", &change])?)
        })?;
        let mut hosts = format!("{} kraftlet-signer.{SYSTEM_NAMESPACE}.svc\n", self.signer_ip);
        for name in names {
            hosts += &format!("127.0.0.1 {name}.events.{}.svc.cluster.local\n", self.kafka.namespace);
        }
        names.iter().map(|name| self.prepare_pod(name, &objects, &hosts)).collect()
    }

    pub(super) fn run_init(&self, pod: &PreparedPod) -> Result<InitResult> {
        let mut init = self.kafka.cluster.node.in_network("unshare".as_ref());
        init.args(["--mount", "sh", "-ec", RUN_INIT]).arg(&pod.disk.0).arg(&self.kafka.cluster.kraftlet);
        let finished = run_command(init.current_dir(&pod.root).envs(pod.variables.clone()))?;
        self.kafka.context.note(format_args!("init of {}:\n{}", pod.name, finished.output()));
        if !finished.status.success() {
            return Ok(Err(finished.stderr));
        }
        Ok(Ok(fs::read_to_string(pod.root.path().join("run/kraftlet/tls/node/truststore.pem"))?))
    }

    fn prepare_pod(&self, name: &str, objects: &ReleaseObjects, hosts: &str) -> Result<PreparedPod> {
        let status = json!({"status": {"podIP": SOURCE_IP, "podIPs": [{"ip": SOURCE_IP}]}}).to_string();
        let pod = self.kafka.kubectl(&["patch", "pod", name, "--subresource=status", "-p", &status, "-o", "json"])?;
        let pod: Value = serde_json::from_str(&pod)?;
        let init = named(&pod["spec"]["initContainers"], "kraftlet-init")?;
        let root = tempfile::tempdir_in(&self.kafka.context.folder)?;
        write_file(&root.path().join("etc/hosts"), hosts)?;
        for mount in items(&init["volumeMounts"]) {
            let folder = root.path().join(&text(&mount["mountPath"]).replace("/var/run/", "/run/")[1..]);
            fs::create_dir_all(&folder)?;
            let volume = named(&pod["spec"]["volumes"], text(&mount["name"]))?;
            for source in items(&volume["projected"]["sources"]) {
                match source.get("serviceAccountToken") {
                    Some(token) => write_file(&folder.join(text(&token["path"])), self.token(&pod, token)?)?,
                    None => project_config_map(&source["configMap"], objects, &folder)?,
                }
            }
        }
        let variables = items(&init["env"]).iter().map(|variable| resolve(variable, &pod)).collect();
        let disk = ClaimDisk::of(self.kafka, claim_of(objects, name))?;
        Ok(PreparedPod { name: name.to_owned(), disk, root, variables })
    }

    fn token(&self, pod: &Value, source: &Value) -> Result<String> {
        let account = text(&pod["spec"]["serviceAccountName"]);
        let audience = format!("--audience={}", text(&source["audience"]));
        let name = format!("--bound-object-name={}", text(&pod["metadata"]["name"]));
        self.kafka.kubectl(&["create", "token", account, &audience, "--bound-object-kind=Pod", &name])
    }
}

fn project_config_map(source: &Value, objects: &ReleaseObjects, folder: &Path) -> Result<()> {
    let config_map = objects.get(&format!("ConfigMap/{}", text(&source["name"])));
    for (key, content) in config_map["data"].as_object().into_iter().flatten() {
        let path = match source["items"].as_array() {
            Some(chosen) => chosen.iter().find(|item| item["key"] == *key).map(|item| text(&item["path"])),
            None => Some(key.as_str()),
        };
        if let Some(path) = path {
            write_file(&folder.join(path), text(content))?;
        }
    }
    Ok(())
}

/// The name and the value of a variable.
fn resolve(variable: &Value, pod: &Value) -> (String, String) {
    let field = text(&variable["valueFrom"]["fieldRef"]["fieldPath"]).replace('.', "/");
    let value = pod.pointer(&format!("/{field}")).unwrap_or(&variable["value"]);
    (text(&variable["name"]).to_owned(), text(value).to_owned())
}

fn claim_of<'a>(objects: &'a ReleaseObjects, pod: &str) -> &'a Value {
    objects.get(&format!("PersistentVolumeClaim/data-{pod}"))
}

fn named<'a>(list: &'a Value, name: &str) -> Result<&'a Value> {
    items(list).iter().find(|item| item["name"] == name).with_context(|| format!("the pod has no {name}"))
}
