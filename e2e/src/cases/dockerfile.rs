//! Builds the Dockerfile of the root folder with Buildah, which `podman build` uses too.
//!
//! No base image can be pulled here. Its stand-in is an empty image in which this machine's compilers and Maven are mounted.

use std::process::Command;

use anyhow::Result;

use crate::harness::case::{CaseContext, CaseTag, RELEASE_BUILD, TestCase, WHOLE_MACHINE};
use crate::machine::apt;
use crate::process::{BUILD_DEADLINE, output_within};
use crate::repository;

/// Runs in the folder of the case. `$SOURCE` is the checkout.
const SCRIPT: &str = r#"
buildah() { command buildah --root "$PWD/storage" --runroot "$PWD/run" --storage-driver vfs "$@"; }
sysroot=$(cd "$SOURCE" && rustc --print sysroot)
crates=${CARGO_HOME:-$HOME/.cargo}
"$SOURCE/images/jmx-exporter.sh" fetched
mkdir -p base/tmp
for folder in bin lib lib64; do ln -s "usr/$folder" "base/$folder"; done
base=$(buildah from scratch)
buildah add --quiet "$base" base /
buildah config --env "PATH=$sysroot/bin:/usr/bin" --env "CARGO_HOME=$crates" --env CARGO_NET_OFFLINE=true "$base"
buildah config --env MAVEN_OPTS=-Duser.home=/ "$base"
buildah commit --quiet "$base" localhost/rust-stand-in
buildah build --quiet --isolation chroot --pull-never --tag localhost/kraftlet \
    --build-arg RUST_IMAGE=localhost/rust-stand-in --build-arg MAVEN_IMAGE=localhost/rust-stand-in \
    $(for folder in /usr /etc/alternatives /etc/maven /etc/java-*; do echo "-v $folder:$folder:ro"; done) \
    -v "$HOME/.m2:/.m2" -v "$sysroot:$sysroot:ro" -v "$crates:$crates" "$SOURCE"
buildah run --isolation chroot "$(buildah from --pull-never localhost/kraftlet)" -- /kraftlet --version
"#;

pub(crate) fn cases() -> Vec<TestCase> {
    let case = TestCase::standalone(CaseTag::Source, "source/dockerfile", WHOLE_MACHINE, run);
    vec![case.needs_programs(&[apt::BUILDAH, apt::MAVEN]).exclusive(RELEASE_BUILD)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut bash = Command::new("bash");
    bash.args(["-e", "-c", SCRIPT]).current_dir(&context.folder).env("SOURCE", repository());
    let output = output_within(&mut bash, BUILD_DEADLINE)?;
    let want = format!("kraftlet {}", env!("CARGO_PKG_VERSION"));
    context.verify_observed("the image runs its binary without a C library", output.trim().ends_with(&want), &output)
}
