//! Runs Kafka's storage tool for all golden cases, and saves its files or compares them with the saved ones.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;

use crate::cache::TestCache;
use crate::cluster::files::walk;
use crate::golden::case::{GoldenCase, GoldenEntry};
use crate::golden::normalisation;
use crate::machine::jdk;
use crate::process::output_of;
use crate::repository;

/// The release of Java that has written the golden files. From 18 on, `Properties.store` sorts the lines of
/// `meta.properties`.
pub const GOLDEN_JAVA: u32 = 17;

/// Formats every case with one JVM. The files of a case are then in `work/<case>/disk`.
///
/// `class_path` must contain the release's jars and the class `FormatMany`.
pub fn format_all(cache: &TestCache, cases: &mut [GoldenCase], class_path: &str, work: &Path) -> Result<()> {
    let jobs = work.join("jobs");
    fs::create_dir_all(&jobs)?;
    for case in cases.iter() {
        let folder = work.join(&case.name);
        let disk = folder.join("disk");
        for dir in case.log_dirs.iter().chain(&case.metadata_log_dir) {
            fs::create_dir_all(disk.join(dir))?;
        }
        let settings = folder.join("server.properties");
        fs::write(&settings, case.server_properties(&disk.display().to_string()))?;
        let arguments = case.arguments(&settings.display().to_string());
        fs::write(jobs.join(format!("{}.args", case.name)), arguments.join("\n") + "\n")?;
    }
    let home = jdk::find(cache, GOLDEN_JAVA).with_context(|| format!("there is no JDK {GOLDEN_JAVA}"))?;
    let mut java = Command::new(home.join("bin/java"));
    java.args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dfile.encoding=UTF-8", "-cp", class_path]);
    output_of(java.arg("FormatMany").arg(&jobs))?;
    for case in cases {
        let output = fs::read_to_string(jobs.join(format!("{}.out", case.name)))?;
        let (name, version) = (&case.name, &case.kafka_version);
        ensure!(output.starts_with("0\n"), "{name} of Kafka {version}: exit code and output of the tool: {output}");
        case.written = list_entries(&work.join(name).join("disk"))?;
    }
    Ok(())
}

/// Replaces the golden folder of a case with the formatted files.
pub fn save(case: &GoldenCase, work: &Path) -> Result<()> {
    let target = golden_folder(&case.kafka_version).join(&case.name);
    if target.exists() {
        fs::remove_dir_all(&target)?;
    }
    fs::create_dir_all(&target)?;
    for written in case.written.iter().filter(|written| written.kind == "file") {
        let to = target.join("disk").join(&written.path);
        fs::create_dir_all(to.parent().unwrap_or(&target))?;
        // Not `fs::copy`, which would keep mode 0400. git does not store modes, so they are in case.json.
        fs::write(&to, fs::read(work.join(&case.name).join("disk").join(&written.path))?)?;
    }
    Ok(fs::write(target.join("case.json"), serde_json::to_string_pretty(case)? + "\n")?)
}

/// The differences between the formatted cases of a release and its golden folder. Times, checksums and random ids are
/// ignored.
pub fn differences(cases: &[GoldenCase], version: &str, work: &Path) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for case in cases {
        found.extend(differences_of_case(case, work)?);
    }
    for entry in fs::read_dir(golden_folder(version)).into_iter().flatten() {
        let path = entry?.path();
        if cases.iter().all(|case| !path.ends_with(&case.name)) {
            found.push(format!("{} belongs to no case", path.display()));
        }
    }
    Ok(found)
}

fn differences_of_case(case: &GoldenCase, work: &Path) -> Result<Vec<String>> {
    let golden_folder = golden_folder(&case.kafka_version).join(&case.name);
    let Ok(saved) = fs::read_to_string(golden_folder.join("case.json")) else {
        return Ok(vec![format!("{} is missing", golden_folder.display())]);
    };
    let saved: GoldenCase = serde_json::from_str(&saved)?;
    let mut found = Vec::new();
    if serde_json::to_value(&saved)? != serde_json::to_value(case)? {
        found.push(format!("{}: case.json differs", golden_folder.display()));
    }
    let new_disk = work.join(&case.name).join("disk");
    let golden_disk = golden_folder.join("disk");
    let new_ids = directory_ids(case, &new_disk)?;
    let golden_ids = directory_ids(&saved, &golden_disk)?;
    for written in case.written.iter().filter(|written| written.kind == "file") {
        let path = &written.path;
        let new_content = normalisation::normalise(path, &fs::read(new_disk.join(path))?, &new_ids);
        match fs::read(golden_disk.join(path)) {
            Ok(saved) if normalisation::normalise(path, &saved, &golden_ids) == new_content => {}
            Ok(_) => found.push(format!("{}: the bytes differ", golden_disk.join(path).display())),
            Err(_) => found.push(format!("{} is missing", golden_disk.join(path).display())),
        }
    }
    Ok(found)
}

fn golden_folder(version: &str) -> PathBuf {
    repository().join(format!("tests/golden/kafka-{version}"))
}

/// All directory ids in the `meta.properties` files of a case.
fn directory_ids(case: &GoldenCase, disk: &Path) -> Result<Vec<(String, Vec<u8>)>> {
    let mut ids = Vec::new();
    for written in case.written.iter().filter(|written| written.path.ends_with("meta.properties")) {
        let text = fs::read_to_string(disk.join(&written.path))?;
        for id in text.lines().filter_map(|line| line.strip_prefix("directory.id=")) {
            ids.push((id.to_owned(), BASE64_URL_SAFE_NO_PAD.decode(id)?));
        }
    }
    Ok(ids)
}

fn list_entries(disk: &Path) -> Result<Vec<GoldenEntry>> {
    let mut written = Vec::new();
    for (path, metadata) in walk(&[disk.to_owned()])? {
        let path = path.strip_prefix(disk)?.display().to_string();
        let kind = if metadata.is_dir() { "directory" } else { "file" }.to_owned();
        let mode = format!("{:04o}", metadata.permissions().mode() & 0o7777);
        written.push(GoldenEntry { path, kind, mode });
    }
    written.retain(|entry| !entry.path.is_empty());
    written.sort_by(|left, right| left.path.cmp(&right.path));
    Ok(written)
}
