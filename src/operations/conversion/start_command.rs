//! The command of Kafka's container in an image whose folders are unknown.

use serde_json::{Value, json};

use crate::base::reporting::quoted;
use crate::cluster;
use crate::kubernetes::text;
use crate::operations::conversion::changes::{Concern, ManifestChanges, set_field};
use crate::operations::conversion::former_pool::FormerPool;
use crate::operations::conversion::scripts::is_in_key;

const START_SCRIPT: &str = "kafka-server-start";

/// Where the makers of images put Kafka.
const USUAL_FOLDERS: &str = "$KAFKA_HOME/bin /opt/kafka/bin /opt/bitnami/kafka/bin /usr/lib/kafka/bin /usr/local/kafka/bin /opt/kafka*/bin /kafka/bin";

/// The injection gives a known image its command.
pub(super) fn add(changes: &mut ManifestChanges, pool: &FormerPool<'_>, container: &mut Value) {
    if !pool.is_own_image {
        return;
    }
    let image = text(pool.container, "image").unwrap_or_default();
    let scripts = &pool.config.scripts;
    let script = pool.profile.start_script();
    let is_copy = image.contains("bitnami") && scripts.has("/opt/bitnami/") && script.starts_with("/opt/bitnami/");

    let place = if is_copy {
        format!("the image must contain {script}")
    } else {
        let is_plain = |path: &&str| path.starts_with('/') && path.chars().all(|char| is_in_key(char) || char == '/');
        let former = scripts.words().filter(is_plain).find_map(|path| Some(path.split_once(START_SCRIPT)?.0));
        set_field(container, &["command"], json!(["/bin/bash", "-c", search_script(former.unwrap_or_default())]));
        format!("the new command looks for {START_SCRIPT} in the usual folders")
    };
    let (image, profile) = (quoted(image), pool.profile);
    let message = format!(
        "the image {image} is unknown, and is assumed to read variables as the {profile} profile does \
         (--image-profile); {place}; properties that are built into the image are lost"
    );
    changes.warn(Concern::Start, pool.set, message);
}

/// It has no `$(…)`, which the kubelet would replace.
fn search_script(former_folder: &str) -> String {
    let folders = format!("{} {USUAL_FOLDERS} ${{PATH//:/ }}", former_folder.trim_end_matches('/'));
    let properties = format!("{}/server.properties", cluster::default_run_folder());
    format!(
        "for folder in {}; do\n\
         for script in \"$folder\"/{START_SCRIPT}{{.sh,}}; do test -x \"$script\" && exec \"$script\" {properties}; done\n\
         done\n\
         echo 'error: the image has no {START_SCRIPT}.sh in PATH or in a usual folder; set KAFKA_HOME' >&2\n\
         exit 2\n",
        folders.trim_start()
    )
}
