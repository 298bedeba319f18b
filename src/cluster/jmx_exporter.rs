//! The files with which Kafka serves its own metrics: the Prometheus JMX exporter, and kraftlet's rules for it.

/// The folder of kraftlet's image that has them (images/Dockerfile).
pub const JMX_IMAGE_FOLDER: &str = "/usr/share/kraftlet";

/// Their names there, and in the run folder.
pub const JMX_FILES: [&str; 2] = ["jmx-agent.jar", "jmx-rules.yaml"];

/// For `kraftlet init`: the folder from which it copies them.
pub const JMX_EXPORTER_VARIABLE: &str = "KRAFTLET_JMX_EXPORTER";

/// Whether options of the JVM name one of these files in the run folder.
pub fn names_jmx_file(options: &str, run_folder: &str) -> bool {
    options.contains("-javaagent:") && JMX_FILES.iter().any(|name| options.contains(&format!("{run_folder}/{name}")))
}
