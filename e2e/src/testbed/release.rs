//! A release of Kafka: its jars from Maven, the harness's Java programs compiled against it, and the commands to
//! start them.
//!
//! The JVMs use a class data sharing archive (JEP 350), which reduces the time and CPU to start a node by a third.
//! The JVM uses an archive only if the class path starts as it did when the archive was created, and contains no
//! folders. So the harness's classes are in a jar, and additional jars of a node come after Kafka's jars.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, bail};
use kraftlet::inject::DNS_CACHE_OPTION;

use crate::cache::{TestCache, hash_of};
use crate::machine::jdk;
use crate::machine::jdk::OLDEST_JAVA;
use crate::process::{output_of, retried, run_command, run_with_log};
use crate::repository;

/// The configurations of log4j 1 and 2 that `init` writes. The harness writes the console of each node to a file.
const CONSOLE_LOG_1: &str = "src/cluster/image/log4j.properties";
pub const CONSOLE_LOG_2: &str = "src/cluster/image/log4j2.properties";

/// For small JVMs that start fast. Several share two cores, and none runs long enough for the second compiler.
const JVM: [&str; 4] = ["-Xms64m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"];

/// Kafka converts a PEM keystore to PKCS12 in memory, for each channel and each client. By default, that derives a key
/// with 10,000 iterations (`sun.security.pkcs12.PKCS12KeyStore`), which takes longer than a handshake.
const FAST_KEYSTORES: &str = "-Dkeystore.pkcs12.keyPbeIterationCount=1";

/// 256 MB are not enough, because a broker's log cleaner alone uses 128 MB by default.
const NODE_HEAP: &str = "-Xmx512m";

const CLIENT_HEAP: &str = "-Xmx160m";

/// The Java programs in `e2e/java/src`. Each may use those before it.
const CLASSES: [&str; 4] = ["ClusterClient", "LoadClient", "ReloadTimer", "FormatMany"];

const CLIENTS_JAR: &str = "clients.jar";

#[derive(Debug, Clone)]
pub struct KafkaRelease {
    pub version: String,
    /// The JDK that runs this release.
    pub java_home: PathBuf,
    /// The folder with Kafka's jars.
    pub libs: PathBuf,
    /// The folder with `clients.jar`, which contains the harness's Java programs.
    pub classes: PathBuf,
    /// Whether JVMs load keystores faster than by default. Benchmarks that compare with Kafka turn that off.
    pub has_fast_keystores: bool,
    archive: ClassArchive,
}

/// How JVMs use a class data sharing archive.
#[derive(Debug, Clone)]
pub enum ClassArchive {
    Unused,
    /// They write it to this folder when they end.
    Written(PathBuf),
    /// They load it from this folder.
    Used(PathBuf),
}

impl KafkaRelease {
    /// Fetches the jars and compiles the harness's classes, unless they are in the cache.
    pub fn prepare(cache: &TestCache, version: &str, logs: &Path) -> Result<Self> {
        let libs = jars(cache, version, logs)?;
        let mut parts = Vec::new();
        for class in CLASSES {
            parts.push(fs::read(source_of(class))?);
        }
        let parts: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
        let key = format!("kafka-{version}-clients-java-{OLDEST_JAVA}-{}", hash_of(&parts));
        let classes = cache.entry(&key, |folder| compile(&libs, folder))?;
        let java_home = jdk::for_release(cache, version)?;
        Ok(Self {
            version: version.to_owned(),
            java_home,
            libs,
            classes,
            has_fast_keystores: true,
            archive: ClassArchive::Unused,
        })
    }

    #[must_use]
    pub fn with_archive(self, archive: ClassArchive) -> Self {
        Self { archive, ..self }
    }

    /// The cache key of an archive, which depends on the JVM and on the class path.
    pub fn archive_key(&self) -> Result<String> {
        let java = run_command(Command::new(self.java_home.join("bin/java")).arg("-version"))?.output();
        Ok(hash_of(&[java.as_bytes(), self.class_path().as_bytes()]))
    }

    pub fn class_path(&self) -> String {
        format!("{}/{CLIENTS_JAR}:{}/*", self.classes.display(), self.libs.display())
    }

    /// A command that runs a Kafka node. `engine` is the CLASSPATH that init prints. Kafka's scripts put it before
    /// Kafka's jars, here it comes after them. The order does not matter, because the jars have no classes in common.
    pub fn server(&self, engine: Option<&str>, properties: &Path, logs: &Path) -> Command {
        self.server_by("kafka.Kafka", engine, properties, logs)
    }

    /// The same, with a main class that starts Kafka.
    pub fn server_by(&self, main: &str, engine: Option<&str>, properties: &Path, logs: &Path) -> Command {
        let mut command = self.java(NODE_HEAP, "node.jsa");
        command.arg(DNS_CACHE_OPTION);
        command.arg(self.logging_to(CONSOLE_LOG_1)).arg(format!("-Dkafka.logs.dir={}", logs.display()));
        let engine = engine.map(|engine| format!(":{engine}")).unwrap_or_default();
        command.args(["-cp", &format!("{}/*{engine}", self.libs.display()), main]).arg(properties);
        command
    }

    /// The file with the names of the classes that a node loads.
    pub fn class_list(&self) -> Result<PathBuf> {
        let ClassArchive::Used(folder) = &self.archive else { bail!("Kafka {} has no class archive", self.version) };
        Ok(folder.join("node.jsa.classes"))
    }

    /// The folder with the jar of `kafka-tools`, which is fetched if it is not in the cache.
    pub fn tool_jars(&self, cache: &TestCache) -> Result<PathBuf> {
        cache.entry(&format!("kafka-{}-tool-jars", self.version), |folder| {
            let mut maven = Command::new("mvn");
            maven.args(["--batch-mode", "-f"]).arg(repository().join("e2e/java/pom.xml")).arg("dependency:copy");
            maven.arg(format!("-Dartifact=org.apache.kafka:kafka-tools:{}", self.version));
            maven.arg(format!("-DoutputDirectory={}", folder.display()));
            retried(|| output_of(&mut maven).map(drop))
        })
    }

    /// A command that runs a class of `kafka-tools`.
    pub fn tool(&self, cache: &TestCache, class: &str) -> Result<Command> {
        let tools = self.tool_jars(cache)?;
        let mut command = self.java(CLIENT_HEAP, "client.jsa");
        command.arg(self.silent_logging()).args([
            "-cp",
            &format!("{}:{}/*", self.class_path(), tools.display()),
            class,
        ]);
        Ok(command)
    }

    /// A command that runs one of the harness's Java programs or one of Kafka's tools. It prints no log lines.
    pub fn program(&self, class: &str) -> Command {
        let mut command = self.java(CLIENT_HEAP, "client.jsa");
        command.arg(self.silent_logging()).args(["-cp", &self.class_path(), class]);
        command
    }

    /// Compiles a program of `e2e/java/src` that few cases need, and returns the folder with its class.
    pub fn compile_program(&self, cache: &TestCache, class: &str) -> Result<PathBuf> {
        let source = source_of(class);
        let key = format!("java-program-{}", hash_of(&[&fs::read(&source)?, self.class_path().as_bytes()]));
        cache.entry(&key, |folder| {
            let mut javac = Command::new("javac");
            javac.args(["--release", &OLDEST_JAVA.to_string(), "-encoding", "UTF-8", "-proc:none"]);
            output_of(javac.args(["-cp", &self.class_path(), "-d"]).arg(folder).arg(&source)).map(drop)
        })
    }

    /// A command that runs a class in the folder of [`Self::compile_program`].
    pub fn program_in(&self, folder: &Path, class: &str) -> Command {
        // Of two class paths, the JVM uses the later one.
        let mut command = self.program("-cp");
        command.arg(format!("{}:{}", self.class_path(), folder.display())).arg(class);
        command
    }

    fn java(&self, heap: &str, archive: &str) -> Command {
        let mut command = Command::new(self.java_home.join("bin/java"));
        command.arg(heap).args(JVM).args(self.has_fast_keystores.then_some(FAST_KEYSTORES));
        match &self.archive {
            ClassArchive::Unused => {}
            ClassArchive::Written(folder) => {
                command.arg(format!("-XX:ArchiveClassesAtExit={}/{archive}", folder.display()));
                command.arg(format!("-XX:DumpLoadedClassList={}/{archive}.classes", folder.display()));
            }
            ClassArchive::Used(folder) => {
                command.arg(format!("-XX:SharedArchiveFile={}/{archive}", folder.display()));
                // Java 25 reports on standard output that a program with other modules uses only a part of the archive.
                command.arg("-Xlog:cds=off");
            }
        }
        command
    }

    /// Kafka 4.0 replaced log4j 1 with log4j 2.
    fn is_log4j_1(&self) -> bool {
        self.version.starts_with("3.")
    }

    /// `log4j_1_file` is a path in the checkout.
    fn logging_to(&self, log4j_1_file: &str) -> String {
        if self.is_log4j_1() {
            format!("-Dlog4j.configuration=file:{}", repository().join(log4j_1_file).display())
        } else {
            format!("-Dlog4j2.configurationFile=file:{}", repository().join(CONSOLE_LOG_2).display())
        }
    }

    /// Turns off the clients' warnings, for example about a broker that is starting. They would hide the results.
    fn silent_logging(&self) -> String {
        if self.is_log4j_1() {
            self.logging_to("e2e/java/log4j-quiet.properties")
        } else {
            "-Dlog4j2.level=OFF".to_owned()
        }
    }
}

/// The folder with Kafka's jars. They are fetched if they are not in the cache.
pub fn jars(cache: &TestCache, version: &str, logs: &Path) -> Result<PathBuf> {
    cache.entry(&format!("kafka-{version}-jars"), |folder| {
        retried(|| copy_jars(version, folder, &logs.join(format!("maven-{version}.log"))))
    })
}

fn source_of(class: &str) -> PathBuf {
    repository().join("e2e/java/src").join(format!("{class}.java"))
}

fn copy_jars(version: &str, folder: &Path, log: &Path) -> Result<()> {
    let major = version.split('.').next().unwrap_or_default();
    let mut maven = Command::new("mvn");
    maven.args(["--batch-mode", "--no-transfer-progress", "-f"]).arg(repository().join("e2e/java/pom.xml"));
    maven.args([format!("-Pkafka-{major}"), format!("-Dkafka.version={version}")]);
    maven.arg(format!("-DoutputDirectory={}", folder.display()));
    maven.args(["-DincludeScope=runtime", "dependency:copy-dependencies"]);
    run_with_log(&mut maven, log)
}

/// Needs a JDK, not only a JRE.
fn compile(libs: &Path, folder: &Path) -> Result<()> {
    let class_path = format!("{}/*", libs.display());
    let classes = tempfile::tempdir()?;
    let mut javac = Command::new("javac");
    // The cache outlives a change of the JDK, and not all cases use the same one.
    javac.args(["--release", &OLDEST_JAVA.to_string()]);
    javac.args(["-encoding", "UTF-8", "-nowarn", "-Xlint:none", "-cp", &class_path, "-d"]).arg(classes.path());
    output_of(javac.args(CLASSES.map(source_of)))?;
    let mut jar = Command::new("jar");
    jar.args(["--create", "--file"]).arg(folder.join(CLIENTS_JAR)).arg("-C").arg(classes.path()).arg(".");
    output_of(&mut jar).map(drop)
}
