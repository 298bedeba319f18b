#!/usr/bin/env python3
"""The steps of a release, in their order. .github/workflows/release.yaml runs them; `e2e/test.sh --all --only release-steps`
tests them.

    images/release.py build FOLDER               images, their SBOMs, and the kubectl plugin for Linux and macOS, for amd64
                                                 and arm64; the jar of the SSL engine
    images/release.py push FOLDER REPOSITORY     the images as REPOSITORY/kraftlet, the charts below REPOSITORY/charts;
                                                 writes install.yaml, and their digests to references.txt
    images/release.py describe FOLDER URL        krew's manifest and the checksums; URL is where the files will be
    images/release.py sign FOLDER [OPTION...]    signs references and checksums; the options are for cosign

They need cross compilers (gcc-aarch64-linux-gnu on amd64, zig for macOS), and crane, helm and cosign, which must be
logged in.
"""

import hashlib
import inspect
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parent.parent
PACKAGE = tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["package"]
VERSION = PACKAGE["version"]

# The names of processors in images, and in `uname -m`.
MACHINES = {"amd64": "x86_64", "arm64": "aarch64"}

# The operating systems of the plugin, as krew names them.
SYSTEMS = ("linux", "darwin")

# The names of manifests/chart and manifests/kafka.
CHARTS = ("kraftlet", "kraftlet-kafka")


def run(*command, **variables):
    """Returns the standard output. Ends the script if the command fails."""
    command = [str(part) for part in command]
    print("+", *command, file=sys.stderr)
    finished = subprocess.run(command, env=os.environ | variables, stdout=subprocess.PIPE, text=True, check=False)
    if finished.returncode != 0:
        raise SystemExit(f"error: {command[0]} exited with {finished.returncode}")
    return finished.stdout.strip()


def sha256(file):
    return hashlib.sha256(file.read_bytes()).hexdigest()


def image_archive(folder, architecture):
    return folder / f"kraftlet-{VERSION}-{architecture}.tar"


def plugin_archive(folder, system, architecture):
    return folder / f"kubectl-kraftlet-{VERSION}-{system}-{architecture}.tar.gz"


def build(folder):
    if os.environ.get("GITHUB_REF_TYPE") == "tag" and os.environ["GITHUB_REF_NAME"] != f"v{VERSION}":
        raise SystemExit(f"error: the tag is {os.environ['GITHUB_REF_NAME']}; want v{VERSION}, as in Cargo.toml")
    folder.mkdir(parents=True)
    shutil.copy(REPOSITORY / "images/ssl-engine/ssl-engine.jar", folder / f"kraftlet-ssl-engine-{VERSION}.jar")
    for architecture, machine in MACHINES.items():
        binaries = {system: run(REPOSITORY / "images/binary.sh", system, KRAFTLET_MACHINE=machine) for system in SYSTEMS}
        image = image_archive(folder, architecture)
        run(REPOSITORY / "images/build.sh", image, KRAFTLET=binaries["linux"], KRAFTLET_MACHINE=machine)
        for system, binary in binaries.items():
            pack_plugin(Path(binary), plugin_archive(folder, system, architecture))


def pack_plugin(binary, archive):
    run("tar", "-czf", archive, "--owner=0", "--group=0", "--mtime=@0", "--transform=s/^kraftlet$/kubectl-kraftlet/",
        "-C", binary.parent, binary.name, "-C", REPOSITORY, "LICENSE")


def push(folder, repository):
    name = f"{repository}/kraftlet:{VERSION}"
    images = [run("crane", "push", image_archive(folder, one), f"{name}-{one}") for one in MACHINES]
    run("crane", "index", "append", "--docker-empty-base", "--tag", name, *(f"--manifest={image}" for image in images))
    image = f"{name}@{run('crane', 'digest', name)}"
    with tempfile.TemporaryDirectory() as temporary:
        chart = shutil.copytree(REPOSITORY / "manifests/chart", Path(temporary) / "kraftlet")
        metadata = chart / "Chart.yaml"
        metadata.write_text(re.sub("kraftlet.dev/image: .*", f"kraftlet.dev/image: {image}", metadata.read_text()))
        run("helm", "package", chart, "--destination", folder)
    run("helm", "package", REPOSITORY / "manifests/kafka", "--destination", folder)
    package = folder / f"kraftlet-{VERSION}.tgz"
    # crane and cosign use HTTP on loopback by themselves.
    is_loopback = repository.startswith(("127.0.0.1:", "localhost:"))
    for chart in CHARTS:
        run("helm", "push", folder / f"{chart}-{VERSION}.tgz", f"oci://{repository}/charts", f"--plain-http={is_loopback}")
    # A separate file, because `kubectl delete -f install.yaml` must not delete the CAs with their namespace.
    shutil.copy(REPOSITORY / "manifests/namespaces.yaml", folder)
    objects = run("helm", "template", "kraftlet", package, "--namespace", "kraftlet-system", "--kube-version=1.30.0",
                  "--set=createCaNamespace=false")
    (folder / "install.yaml").write_text(re.sub("(?m)^ +app.kubernetes.io/managed-by: Helm\n", "", objects) + "\n")
    charts = [f"{repository}/charts/{chart}:{VERSION}" for chart in CHARTS]
    references = [image] + [f"{chart}@{run('crane', 'digest', chart)}" for chart in charts]
    (folder / "references.txt").write_text("\n".join(references) + "\n")


def describe(folder, url):
    platforms = [{
        "selector": {"matchLabels": {"os": system, "arch": architecture}},
        "uri": f"{url}/{plugin_archive(folder, system, architecture).name}",
        "sha256": sha256(plugin_archive(folder, system, architecture)),
        "bin": "kubectl-kraftlet",
    } for system in SYSTEMS for architecture in MACHINES]
    spec = {"version": f"v{VERSION}", "shortDescription": "Operate Kafka clusters that run with kraftlet",
            "description": PACKAGE["description"], "platforms": platforms}
    plugin = {"apiVersion": "krew.googlecontainertools.github.com/v1alpha2", "kind": "Plugin",
              "metadata": {"name": "kraftlet"}, "spec": spec}
    # JSON is YAML too. krew takes the name of the plugin from that of the file.
    (folder / "kraftlet.yaml").write_text(json.dumps(plugin, indent=2) + "\n")
    files = sorted(file for file in folder.iterdir() if not file.name.startswith("SHA256SUMS"))
    (folder / "SHA256SUMS").write_text("".join(f"{sha256(file)}  {file.name}\n" for file in files))


def sign(folder, *options):
    for reference in (folder / "references.txt").read_text().split():
        run("cosign", "sign", "--yes", *options, reference)
    run("cosign", "sign-blob", "--yes", *options, "--bundle", folder / "SHA256SUMS.sigstore.json", folder / "SHA256SUMS")


def main():
    try:
        _, name, folder, *rest = sys.argv
        step = {step.__name__: step for step in (build, push, describe, sign)}[name]
        call = inspect.signature(step).bind(Path(folder).resolve(), *rest)
    except (KeyError, TypeError, ValueError):
        print(__doc__, file=sys.stderr)
        sys.exit(0 if "--help" in sys.argv else 64)
    step(*call.args)


if __name__ == "__main__":
    main()
