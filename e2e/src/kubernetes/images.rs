//! The images of the test cluster: pause, kraftlet, and Kafka with the files, owner and volumes of Apache's image.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::cache::{TestCache, hash_of};
use crate::cluster::files::walk;
use crate::process::{output_of, retried};
use crate::repository;
use crate::testbed::context::CaseContext;
use crate::testbed::release::{CONSOLE_LOG_2, KafkaRelease};

pub const KRAFTLET_IMAGE: &str = "localhost/kraftlet:test";

const KRAFTLET_ARCHIVE: &str = "kraftlet.tar";

/// The modules that Kafka and the JMX agent need. A runtime with only these has a fifth of the size of the JDK.
const JAVA_MODULES: &str = "java.base,java.logging,java.management,java.naming,java.security.jgss,java.security.sasl,\
    java.sql,java.xml,jdk.unsupported,jdk.crypto.ec,jdk.management,jdk.security.jgss,jdk.zipfs,java.instrument,\
    java.desktop,jdk.httpserver";

/// Files of the checkout, and their paths in the image.
const FILES: [(&str, &str); 4] = [
    ("e2e/kubernetes/kafka-image/kafka-server-start.sh", "/opt/kafka/bin/kafka-server-start.sh"),
    ("e2e/kubernetes/kafka-image/log4j.properties", "/opt/kafka/config/log4j.properties"),
    ("e2e/kubernetes/kafka-image/log4j2.yaml", "/opt/kafka/config/log4j2.yaml"),
    // Apache's image does not have this file. It is for the test clients and the storage tool.
    (CONSOLE_LOG_2, "/opt/kafka/config/log4j2.properties"),
];

/// As in docker/jvm/Dockerfile of apache/kafka.
const VOLUMES: [&str; 3] = ["/etc/kafka/secrets", "/var/lib/kafka/data", "/mnt/shared/config"];

/// The image has it under the name of each tool.
const TOOL_SCRIPT: &str = "e2e/kubernetes/kafka-image/kafka-tool.sh";
const TOOLS: [&str; 8] = [
    "acls",
    "cluster",
    "configs",
    "console-consumer",
    "console-producer",
    "get-offsets",
    "reassign-partitions",
    "topics",
];

/// Returns the archive of `localhost/pause:1`. Its process only keeps the namespaces of a pod open.
pub fn pause(context: &CaseContext<'_>) -> Result<PathBuf> {
    let image = context.folder.join("pause.tar");
    let mut archive = archive_command(&image, "localhost/pause:1");
    archive.args(["--cmd", "/bin/busybox,sleep,2147483647", "/bin/busybox=/bin/busybox"]);
    context.run(&mut archive)?;
    Ok(image)
}

/// Returns the archive of `localhost/clients:1`, with kcat and this kubectl.
pub fn clients(context: &CaseContext<'_>, kubectl: &Path) -> Result<PathBuf> {
    let image = context.folder.join("clients.tar");
    let mut archive = archive_command(&image, "localhost/clients:1");
    archive.args(["--cmd", "/bin/busybox,sleep,2147483647", "--user", "1000:1000", "--env", "PATH=/bin"]);
    archive.args([
        "/bin/busybox=/bin/busybox",
        "/usr/bin/kcat=/bin/kcat",
        &format!("{}=/bin/kubectl", kubectl.display()),
    ]);
    let mut libraries = shared_libraries(&context.folder, ["/usr/bin/kcat"])?;
    // `ldd` fails for a static program.
    libraries.extend(shared_libraries(&context.folder, [kubectl]).unwrap_or_default());
    context.run(archive.args(libraries))?;
    Ok(image)
}

/// Returns the archive of kraftlet's image, built as for a release.
pub fn kraftlet_release(context: &CaseContext<'_>) -> Result<PathBuf> {
    once_for_the_run(context, "release", |folder| {
        let mut build = Command::new(repository().join("images/build.sh"));
        build.env("KRAFTLET", context.testbed.release_binary()?);
        context.run(build.arg(folder.join(KRAFTLET_ARCHIVE)).arg(KRAFTLET_IMAGE))
    })
}

/// Returns the archive of an image from the same Dockerfile, with the binary of the dev profile.
pub fn kraftlet_dev(context: &CaseContext<'_>) -> Result<PathBuf> {
    let jar = repository().join("images/ssl-engine/ssl-engine.jar");
    of_dev_binary(context, KRAFTLET_IMAGE, &context.testbed.programs()?.kraftlet, &jar)
}

/// Returns the archive of the image `name`, with a binary that is not static and its shared libraries.
pub fn of_dev_binary(context: &CaseContext<'_>, name: &str, binary: &Path, jar: &Path) -> Result<PathBuf> {
    once_for_the_run(context, &hash_of(&[binary.as_os_str().as_encoded_bytes()]), |folder| {
        context.run(Command::new("strip").arg(binary).arg("-o").arg(folder.join("kraftlet")))?;
        fs::copy(jar, folder.join("ssl-engine.jar"))?;
        retried(|| context.run(Command::new(repository().join("images/jmx-exporter.sh")).arg(folder)))?;

        let mut archive = archive_command(&folder.join(KRAFTLET_ARCHIVE), name);
        archive.arg("--dockerfile").arg(repository().join("images/Dockerfile"));
        archive.args(["--build-arg", "VERSION=test", "--context"]).arg(folder);
        context.run(archive.args(shared_libraries(folder, ["./kraftlet"])?))
    })
}

/// Returns the [`KRAFTLET_ARCHIVE`] that `build` has written to its folder, for this case or an earlier one.
fn once_for_the_run(context: &CaseContext<'_>, key: &str, build: impl FnOnce(&Path) -> Result<()>) -> Result<PathBuf> {
    let images = TestCache::at(&context.testbed.run_folder.join("images"))?;
    Ok(images.entry(&format!("kraftlet-image-{key}"), build)?.join(KRAFTLET_ARCHIVE))
}

/// Returns the archive of `localhost/apache/kafka:<version>`, from the cache if its sources are unchanged.
pub fn kafka(context: &CaseContext<'_>, version: &str) -> Result<PathBuf> {
    let release = context.testbed.release(version)?;
    // The path of the class list changes with the JDK and with the test clients.
    let mut sources = release.class_list()?.display().to_string() + include_str!("images.rs");
    for file in FILES.map(|(source, _)| source).into_iter().chain([TOOL_SCRIPT, "images/archive.py"]) {
        sources += &fs::read_to_string(repository().join(file))?;
    }
    let key = format!("kafka-{version}-image-{}", hash_of(&[sources.as_bytes()]));
    let entry =
        context.testbed.cache.entry(&key, |folder| build_kafka(context, &release, &folder.join("kafka.tar")))?;
    Ok(entry.join("kafka.tar"))
}

fn build_kafka(context: &CaseContext<'_>, release: &KafkaRelease, image: &Path) -> Result<()> {
    let opt = tempfile::tempdir()?;
    let (opt, source) = (opt.path(), repository().display());
    let mut jlink = Command::new(release.java_home.join("bin/jlink"));
    jlink.args(["--add-modules", JAVA_MODULES, "--strip-debug", "--no-header-files", "--no-man-pages", "--output"]);
    context.run(jlink.arg(opt.join("java")))?;
    add_jars(context, release, &opt.join("kafka"))?;
    add_class_archive(release, opt)?;
    let mut archive = archive_command(image, &format!("localhost/apache/kafka:{}", release.version));
    archive.args(["--cmd", "/opt/kafka/bin/kafka-server-start.sh,/opt/kafka/config/server.properties"]);
    archive.args(["--user", "1000:1000", "--env", "JAVA_HOME=/opt/java", "--env", "PATH=/bin:/opt/java/bin"]);
    archive.args(["--folder", "/tmp", "--own", "/opt/kafka", "/bin/bash=/bin/bash"]);
    archive.args(VOLUMES.into_iter().flat_map(|folder| ["--folder", folder, "--volume", folder]));
    let tools = release.tool_jars(&context.testbed.cache)?;
    for (folder, target) in [(opt, "/opt"), (&release.classes, "/opt/tests"), (&tools, "/opt/kafka/tools")] {
        archive.arg(format!("{}={target}", folder.display()));
    }
    archive.args(FILES.map(|(file, target)| format!("{source}/{file}={target}")));
    archive.args(TOOLS.map(|tool| format!("{source}/{TOOL_SCRIPT}=/opt/kafka/bin/kafka-{tool}.sh")));
    archive.args(["busybox", "sh", "sed", "cp", "rm", "mkdir"].map(|name| format!("/bin/busybox=/bin/{name}")));
    let libraries = ["java", "net", "nio", "zip", "jli", "management"].map(|name| format!("lib/lib{name}.so"));
    let programs = ["/bin/bash", "bin/java", "lib/server/libjvm.so"].map(str::to_owned);
    context.run(archive.args(shared_libraries(&opt.join("java"), programs.iter().chain(&libraries))?))
}

/// A class archive is valid for one order of the jars, but the order of `libs/*` depends on the file system. So `libs`
/// has a single jar, whose manifest lists the others.
fn add_jars(context: &CaseContext<'_>, release: &KafkaRelease, kafka: &Path) -> Result<()> {
    fs::create_dir_all(kafka.join("libs"))?;
    fs::create_dir(kafka.join("jars"))?;
    let mut manifest = String::from("Class-Path:");
    for jar in walk(std::slice::from_ref(&release.libs))?.into_keys().filter(|path| path.is_file()) {
        let copy = Path::new("jars").join(jar.strip_prefix(&release.libs)?);
        fs::copy(jar, kafka.join(&copy))?;
        // The first space of a line continues the line before it.
        manifest += &format!("  ../{}\n", copy.display());
    }
    fs::write(kafka.join("MANIFEST.MF"), manifest)?;
    let create = ["--create", "--file", "libs/kafka.jar", "--manifest", "MANIFEST.MF"];
    context.run(Command::new("jar").current_dir(kafka).args(create))
}

/// Writes the default class data sharing archive of the runtime. Each JVM whose class path starts with Kafka's jars
/// uses it. The archive records paths and times of the jars, so both must be those in the image.
fn add_class_archive(release: &KafkaRelease, opt: &Path) -> Result<()> {
    let script = "touch -d @0 kafka/*/*.jar && mount --bind . /opt && \
                  /opt/java/bin/java -Xshare:dump -XX:SharedClassListFile=\"$0\" -cp '/opt/kafka/libs/*'";
    let mut unshare = Command::new("unshare");
    output_of(unshare.current_dir(opt).args(["--mount", "sh", "-c", script]).arg(release.class_list()?)).map(drop)
}

/// The libraries outside `folder` that these files need, as arguments of `archive.py`. The image has no `ld.so.cache`,
/// so they go to `/lib`, which the dynamic linker always searches. The linker itself keeps its path.
fn shared_libraries(folder: &Path, files: impl IntoIterator<Item: AsRef<OsStr>>) -> Result<BTreeSet<String>> {
    let output = output_of(Command::new("ldd").current_dir(folder).args(files))?;
    let libraries = output.lines().filter_map(|line| match Vec::from_iter(line.split_whitespace())[..] {
        [name, "=>", path, _] if path.starts_with('/') => Some((path, Path::new("/lib").join(name))),
        [linker, _] if linker.starts_with('/') => Some((linker, linker.into())),
        _ => None,
    });

    libraries
        .filter(|(path, _)| !Path::new(path).starts_with(folder))
        .map(|(path, target)| Ok(format!("{}={}", fs::canonicalize(path)?.display(), target.display())))
        .collect()
}

fn archive_command(image: &Path, name: &str) -> Command {
    let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    let mut command = Command::new("python3");
    command.arg(repository().join("images/archive.py")).arg(image).args([name, "--architecture", architecture]);
    command
}
