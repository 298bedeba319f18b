//! Follows a page of the documentation as its reader does.
//!
//! | block | what happens |
//! |---|---|
//! | `sh` | The commands must succeed. If the paragraph before them has "Repeat", they may fail for some time |
//! | its pattern, or else its sample | The commands must print these lines in this order |
//! | `yaml` | If it is marked as an edit, its keys replace those in the settings of the cluster `events` |

use std::fmt::Write;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use regex::Regex;
use serde_json::json;

use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::network::NODE_IP;
use crate::manual::{check_output, code_blocks};
pub(super) use crate::manual::{read_page, split_page};
use crate::process::{output_of, run_command};
use crate::repository;
use crate::testbed::programs::write_script;

/// The images of the test cluster, and their names in the pages.
const IMAGES: [(&str, &str); 3] = [
    ("localhost/kraftlet:test", "docker.io/library/kraftlet:0.11.0"),
    ("localhost/kraftlet:test", "registry.example.com/kraftlet:0.11.0"),
    ("localhost/apache/kafka:4.4.0", "docker.io/apache/kafka:4.4.0"),
];

/// Only ends commands that hang. The waits of one block last at most fifteen minutes.
const TIMEOUT: &str = "20m";

pub(super) struct PageReader<'a> {
    kafka: &'a KafkaPods<'a>,
    /// The working directory, with the reader's programs and files.
    pub(super) folder: PathBuf,
}

impl<'a> PageReader<'a> {
    /// Provides what the reader has: images, kraftlet, a kubeconfig with a namespace, and a DNS name for the node. A second
    /// reader of a case continues with the files of the first.
    pub(super) fn new(kafka: &'a KafkaPods<'a>) -> Result<Self> {
        let reader = Self { kafka, folder: kafka.context.folder.join("reader") };
        if reader.folder.exists() {
            return Ok(reader);
        }

        let node = &kafka.cluster.node;
        let folder = &reader.folder;
        for (image, name) in IMAGES {
            output_of(&mut node.ctr(&["images", "tag", "--force", image, name]))?;
        }
        fs::create_dir(folder)?;
        for name in ["manifests", "images"] {
            symlink(repository().join(name), folder.join(name))?;
        }
        for name in ["kraftlet", "kubectl-kraftlet", "kubectl_complete-kraftlet"] {
            symlink(&kafka.cluster.kraftlet, folder.join(name))?;
        }
        // In place of `kind load image-archive --name NAME FILE`.
        write_script(&folder.join("kind"), &format!("exec {:?} \"$5\"", node.ctr(&["images", "import"])))?;
        fs::write(folder.join("hosts"), format!("127.0.0.1 localhost\n{NODE_IP} kafka.example.com\n"))?;
        fs::copy(node.kubeconfig("admin"), folder.join("kubeconfig"))?;
        reader.run(&format!("kubectl config set-context --current --namespace={}", kafka.namespace), "")?;
        reader.run("kubectl config rename-context $(kubectl config current-context) kind-kind", "")?;
        Ok(reader)
    }

    /// Follows what [`read_page`] returns for `link`.
    pub(super) fn follow(&self, link: &str) -> Result<()> {
        self.follow_text(&read_page(link)?).context(link.to_owned())
    }

    pub(super) fn follow_text(&self, text: &str) -> Result<()> {
        let text = text.replace("kafka.events", &format!("{}.events", self.kafka.namespace));
        for block in code_blocks(&text) {
            let run = || self.run(block.code, block.expected_output());
            match block.language {
                _ if block.is_marked("not run by the test:") => {}
                "sh" if block.introduction.contains("Repeat") => {
                    self.kafka.context.eventually(block.introduction, run)?;
                }
                "sh" => run()?,
                "yaml" if block.is_marked("not values: an edit of the settings") => self.edit_settings(block.code)?,
                "yaml" | "text" | "properties" => {}
                other => bail!("want a block of sh, yaml, text or properties; found {other:?}"),
            }
        }
        Ok(())
    }

    /// Runs commands, and checks that they print the lines of `want`.
    pub(super) fn run(&self, commands: &str, want: &str) -> Result<()> {
        let node = &self.kafka.cluster.node;
        let mut bash = node.in_network("unshare".as_ref());
        let script = format!("mount --bind hosts /etc/hosts\n{commands}");
        bash.args(["--mount", "timeout", TIMEOUT, "bash", "-e", "-c", &script]).current_dir(&self.folder);
        bash.env("PATH", format!("{}:{}", self.folder.display(), node.programs.search_path()));
        bash.env("KUBECONFIG", self.folder.join("kubeconfig")).env("PYTHONPATH", self.folder.join("python"));
        // So that `images/build.sh` does not build it again.
        bash.env("KRAFTLET", &self.kafka.cluster.kraftlet);
        let finished = run_command(&mut bash)?;
        self.kafka.context.note(format_args!("{commands}{}", finished.output()));
        let output = finished.require_success(commands)?.output();
        check_output(want, &output)
    }

    /// kcat runs outside the pods, so the names of Kubernetes are in its file of hosts.
    pub(super) fn publish_addresses(&self) -> Result<()> {
        let kafka = self.kafka;
        let namespace = &kafka.namespace;
        let service = kafka.field("service", "events-bootstrap", "{.spec.clusterIP}")?;
        let mut hosts = format!("127.0.0.1 localhost\n{service} events-bootstrap.{namespace}.svc.cluster.local\n");
        for pod in &kafka.pods {
            writeln!(
                hosts,
                "{} {pod}.events.{namespace}.svc.cluster.local",
                kafka.field("pod", pod, "{.status.podIP}")?
            )?;
        }
        Ok(fs::write(self.folder.join("hosts"), hosts)?)
    }

    /// `keys` has one key of the top level.
    pub(super) fn edit_settings(&self, keys: &str) -> Result<()> {
        let (key, _) = keys.split_once(':').context("the block has no key")?;
        let settings = self.kafka.field("configmap", "events", r"{.data.cluster\.yaml}")?;
        let others = Regex::new(&format!(r"(?m)^{key}:.*\n([- ].*\n)*"))?.replace(&settings, "");
        let patch = json!({"data": {"cluster.yaml": format!("{others}{keys}")}});
        self.kafka.kubectl(&["patch", "configmap", "events", "-p", &patch.to_string()]).map(drop)
    }
}
