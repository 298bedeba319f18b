#!/usr/bin/env python3
"""Writes a container image archive with one layer, without a daemon. Equal files give an equal archive.

    images/archive.py OUT.tar NAME:TAG --architecture amd64 [--entrypoint /a] [--cmd a,b] [--user 1] [--env K=V]
        SOURCE=TARGET...
    images/archive.py OUT.tar NAME:TAG --architecture amd64 --dockerfile FILE [--build-arg K=V] --context FOLDER

The archive is for `ctr images import` and `docker load`. If SOURCE is a folder, its whole content is added. Symbolic links
are kept. From a Dockerfile, only the instructions for an image `FROM scratch` are supported; others are an error.
Prints the size of the layer in bytes, and the digest of the image configuration, which identifies the image.
"""

import argparse
import hashlib
import io
import json
import os
import shlex
import string
import tarfile
import tempfile


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("out")
    parser.add_argument("name")
    parser.add_argument("files", nargs="*", metavar="SOURCE=TARGET")
    parser.add_argument("--entrypoint")
    parser.add_argument("--cmd", default="")
    parser.add_argument("--user", default="")
    parser.add_argument("--architecture", required=True, choices=["amd64", "arm64"])
    parser.add_argument("--env", action="append", default=[])
    parser.add_argument("--folder", action="append", default=[], help="adds an empty folder with mode 1777")
    parser.add_argument("--own", action="append", default=[], help="gives a folder and its content to the --user")
    parser.add_argument("--volume", action="append", default=[], help="declares a folder as VOLUME does")
    parser.add_argument("--dockerfile")
    parser.add_argument("--build-arg", action="append", default=[])
    parser.add_argument("--context", default=".")
    options = parser.parse_intermixed_args()
    options.entrypoint = [options.entrypoint] if options.entrypoint else None
    options.labels = {}
    if options.dockerfile:
        read_dockerfile(options)
    return options


def read_dockerfile(options):
    """Adds the instructions of the Dockerfile to the options."""
    build_args, variables = dict(pair.split("=", 1) for pair in options.build_arg), {}
    with open(options.dockerfile, encoding="utf-8") as file:
        lines = "".join(line for line in file if not line.startswith("#")).replace("\\\n", " ").splitlines()
    for line in filter(str.strip, lines):
        instruction, rest = line.split(maxsplit=1)
        rest = string.Template(rest).substitute(variables)
        if instruction == "ARG":
            if rest not in build_args:
                raise SystemExit(f"{options.dockerfile} needs --build-arg {rest}=...")
            variables[rest] = build_args[rest]
        elif instruction == "COPY":
            source, target = rest.split()
            options.files.append(os.path.join(options.context, source) + "=" + target)
        elif instruction == "LABEL":
            options.labels.update(label.split("=", 1) for label in shlex.split(rest))
        elif instruction == "ENV":
            options.env.append(rest)
        elif instruction == "USER":
            options.user = rest
        elif instruction == "ENTRYPOINT":
            options.entrypoint = json.loads(rest)
        elif line != "FROM scratch":
            raise SystemExit(f"{options.dockerfile}: unsupported instruction: {line}")


def normalize(entry):
    """Removes owner and time, and sets one of two modes, so that the archive does not depend on the build machine."""
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = ""
    entry.mtime = 0
    if entry.isfile():
        entry.mode = 0o755 if entry.mode & 0o100 else 0o644
    elif entry.isdir():
        entry.mode = 0o755
    return entry


def write_layer(path, files, folders, owned, user):
    added = set()

    def with_owner(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry = normalize(entry)
        if any(f"/{entry.name}/".startswith(folder + "/") for folder in owned):
            entry.uid, entry.gid = map(int, user.split(":"))
        return entry

    def make_folders(tar, path, mode):
        parts = path.strip("/").split("/")
        for end in range(1, len(parts) + 1):
            name = "/".join(parts[:end])
            if name and name not in added:
                added.add(name)
                entry = tarfile.TarInfo(name)
                entry.type = tarfile.DIRTYPE
                entry = with_owner(entry)
                entry.mode = mode if end == len(parts) else 0o755
                tar.addfile(entry)

    with tarfile.open(path, "w", format=tarfile.GNU_FORMAT) as tar:
        for folder in folders:
            make_folders(tar, folder, 0o1777)
        for file in files:
            source, _, target = file.partition("=")
            make_folders(tar, os.path.dirname(target), 0o755)
            tar.add(source, target.strip("/"), filter=with_owner)


def main():
    options = parse_arguments()
    with tempfile.NamedTemporaryFile(suffix=".tar", dir=os.path.dirname(os.path.abspath(options.out))) as layer:
        write_layer(layer.name, options.files, options.folder, options.own, options.user)
        checksum = hashlib.sha256()
        with open(layer.name, "rb") as content:
            while block := content.read(io.DEFAULT_BUFFER_SIZE):
                checksum.update(block)
        digest = checksum.hexdigest()
        size = os.path.getsize(layer.name)
        config = {
            "architecture": options.architecture,
            "os": "linux",
            "created": "1970-01-01T00:00:00Z",
            "config": {
                "User": options.user,
                "Env": options.env,
                "Entrypoint": options.entrypoint,
                "Cmd": options.cmd.split(",") if options.cmd else None,
                "WorkingDir": "/",
                "Labels": options.labels,
            },
            "rootfs": {"type": "layers", "diff_ids": ["sha256:" + digest]},
        }
        if options.volume:
            config["config"]["Volumes"] = {folder: {} for folder in options.volume}
        config = json.dumps(config, sort_keys=True).encode()
        name = hashlib.sha256(config).hexdigest()
        manifest = [{"Config": name + ".json", "RepoTags": [options.name], "Layers": ["layer.tar"]}]
        with tarfile.open(options.out, "w", format=tarfile.GNU_FORMAT) as tar:
            for file, content in ((name + ".json", config), ("manifest.json", json.dumps(manifest).encode())):
                entry = tarfile.TarInfo(file)
                entry.size = len(content)
                tar.addfile(entry, io.BytesIO(content))
            tar.add(layer.name, "layer.tar", filter=normalize)
    print(size, "sha256:" + name)


if __name__ == "__main__":
    main()
