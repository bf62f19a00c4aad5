"""What the scripts of a release have in common: version, platform and the folder that they fill."""
import hashlib
import os
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent
# The workflow collects in it what the machines of all platforms have built.
OUT = pathlib.Path(os.environ.get("RELEASE_OUT", ROOT / "target/release-files"))
# Where cargo puts what it builds.
TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
# Where e2e/tools/build puts etcdctl.
TOOLS = pathlib.Path(os.environ.get("TAFFRAIL_TOOLS", ROOT / "target/tools/bin"))
# The names that Go, Kubernetes and container images use.
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


def version() -> str:
    text = (ROOT / "Cargo.toml").read_text()
    return re.search(r'^version = "([^"]+)"', text, re.MULTILINE).group(1)


def platform() -> tuple[str, str]:
    """Returns the operating system and architecture of this machine, such as linux and amd64."""
    machine = os.uname().machine
    return sys.platform, ARCHITECTURES.get(machine, machine)


def image_names() -> dict[str, str]:
    """Returns the name and tag of each kind of image that contains a binary."""
    etcd = re.findall(r"etcd:v(\S+)", (ROOT / "images/kubeadm.Dockerfile").read_text())[0]
    return {
        "server": f"taffrail:{version()}",
        "operator": f"taffrail-operator:{version()}",
        # kubeadm requires the name etcd, and reads the version of etcd from the tag.
        "kubeadm": f"etcd:{etcd}-taffrail.{version()}",
    }


def image_file(kind: str) -> pathlib.Path:
    """Returns the docker-archive of an image for this platform."""
    return OUT / f"image-{kind}-{platform()[1]}.tar"


def unpack(name: str, folder: pathlib.Path) -> pathlib.Path:
    """Unpacks this platform's archive of a binary, and returns the path of the binary."""
    archive = "-".join([name, version(), *platform()])
    run("tar", "-xzf", OUT / f"{archive}.tar.gz", "-C", folder)
    return folder / archive / name


def sha256(path):
    return hashlib.sha256(path.read_bytes()).hexdigest()


def changes(release):
    """Returns the text of a release in the changelog, or None."""
    section = re.search(rf"^## {re.escape(release)}(?: [^\n]*)?\n(.*?)(?=^## |\Z)", (ROOT / "CHANGELOG.md").read_text(), re.M | re.S)
    return section and section.group(1).strip()


def run(*command: object, **options: object) -> str:
    """Runs a program and returns its output. If it fails, it has said why, and this script ends."""
    try:
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True, **options)
    except FileNotFoundError:
        sys.exit(f"{command[0]} is not installed")
    if done.returncode != 0:
        print(done.stdout, file=sys.stderr)
        sys.exit(f"failed: {' '.join(map(str, command))}")
    return done.stdout
