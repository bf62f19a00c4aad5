"""Pushes images to a registry. The available libraries need a daemon, or minutes to build."""
import base64
import gzip
import hashlib
import json
import os
import pathlib
import re
import subprocess
import tarfile
import urllib.error
import urllib.parse
import urllib.request

INDEX = "application/vnd.oci.image.index.v1+json"
MANIFEST = "application/vnd.oci.image.manifest.v1+json"
CONFIG = "application/vnd.oci.image.config.v1+json"
LAYER = "application/vnd.oci.image.layer.v1.tar+gzip"
TIMEOUT_SECONDS = 300
DOCKER_HUB = "https://index.docker.io/v1/"


class RegistryError(Exception):
    """Something that the user must solve."""


def split(reference):
    """Splits HOST/PATH:TAG into its three parts."""
    match = re.fullmatch(r"([^/\s]+)/([a-z0-9][a-z0-9._/-]*):([\w.-]+)", reference)
    if not match or not re.search(r"[.:]|^localhost$", match.group(1)):
        raise RegistryError(f"{reference} is not the name of an image in a registry, such as registry.example.com/team/taffrail:1.0")
    return match.groups()


def login_files():
    """Returns the files in which podman and docker store logins."""
    home, environment = pathlib.Path.home(), os.environ
    docker = pathlib.Path(environment.get("DOCKER_CONFIG", home / ".docker")) / "config.json"
    runtime = pathlib.Path(environment.get("XDG_RUNTIME_DIR", f"/run/user/{os.getuid()}")) / "containers/auth.json"
    own = [pathlib.Path(environment["REGISTRY_AUTH_FILE"])] if "REGISTRY_AUTH_FILE" in environment else []
    return [*own, docker, runtime, pathlib.Path(f"/run/containers/{os.getuid()}/auth.json"), home / ".config/containers/auth.json"]


def login(host, repository):
    """Returns the user's name and password for a registry, or None. `<token>` as the name stands for an identity token."""
    for path in login_files():
        try:
            config = json.loads(path.read_text())
        except (OSError, ValueError):
            continue
        helper = config.get("credHelpers", {}).get(host) or config.get("credsStore")
        found = login_from_helper(helper, host) if helper else None
        if found := found or login_from_file(config.get("auths", {}), host, repository):
            return found
    return None


def login_from_helper(helper, host):
    server = DOCKER_HUB if host == "docker.io" else host
    try:
        command = [f"docker-credential-{helper}", "get"]
        answer = subprocess.run(command, input=server, capture_output=True, text=True, check=True)
        found = json.loads(answer.stdout)
        return found["Username"], found["Secret"]
    except (OSError, subprocess.CalledProcessError, ValueError, KeyError):
        return None


def login_from_file(logins, host, repository):
    for server, entry in sorted(logins.items(), key=lambda item: ("://" in item[0], -len(item[0]))):
        # docker writes URLs for some registries, and podman may add a path. The longest one counts.
        if f"{host}/{repository}/".startswith(f"{server}/") or urllib.parse.urlsplit(server).netloc == host or (host, server) == ("docker.io", DOCKER_HUB):
            if entry.get("identitytoken"):
                return "<token>", entry["identitytoken"]
            if entry.get("auth"):
                return tuple(base64.b64decode(entry["auth"]).decode().split(":", 1))
    return None


class WithoutRedirects(urllib.request.HTTPRedirectHandler):
    """The storage behind a registry refuses requests that carry the registry's login."""

    def redirect_request(self, *_):
        return None


class Repository:
    """A repository of a registry. Without a login it is only read."""

    def __init__(self, host, path, credentials=None):
        self.host, self.path, self.credentials = host, path, credentials
        is_local = re.match(r"(localhost|127\.[\d.]+|\[::1\])(:\d+)?$", host)
        scheme = "http" if is_local or host in os.environ.get("REGISTRY_PLAIN_HTTP", "").split(",") else "https"
        self.url = f"{scheme}://{'registry-1.docker.io' if host == 'docker.io' else host}/v2/{path}"
        self.authorization = None
        self.opener = urllib.request.build_opener(WithoutRedirects)

    def request(self, method, url, body=None, content_type="application/octet-stream"):
        """Returns the response. If the registry asks for authentication, authenticates and tries once more."""
        for is_first in (True, False):
            request = urllib.request.Request(url, data=body, method=method, headers={"Accept": f"{INDEX}, {MANIFEST}"})
            if body is not None:
                request.add_header("Content-Type", content_type)
            if self.authorization:
                request.add_header("Authorization", self.authorization)
            try:
                return self.opener.open(request, timeout=TIMEOUT_SECONDS)
            except urllib.error.HTTPError as error:
                if error.code != 401 or not is_first or not self.authorize(error.headers.get("WWW-Authenticate", "")):
                    return error
            except (urllib.error.URLError, OSError) as error:
                raise RegistryError(f"{self.host} cannot be reached: {getattr(error, 'reason', error)}") from error

    def authorize(self, challenge):
        """Answers an authentication challenge. Returns whether the request should be repeated."""
        scheme, _, parameters = challenge.partition(" ")
        basic = self.credentials and "Basic " + base64.b64encode(":".join(self.credentials).encode()).decode()
        if scheme.lower() == "basic":
            self.authorization = basic
            return bool(basic)
        asked_for = dict(re.findall(r'(\w+)="([^"]*)"', parameters))
        if scheme.lower() != "bearer" or "realm" not in asked_for:
            return False
        query = {name: asked_for[name] for name in ("service", "scope") if name in asked_for}
        if self.credentials and self.credentials[0] == "<token>":
            form = {**query, "grant_type": "refresh_token", "client_id": "taffrail", "refresh_token": self.credentials[1]}
            request = urllib.request.Request(asked_for["realm"], data=urllib.parse.urlencode(form).encode())
        else:
            request = urllib.request.Request(f"{asked_for['realm']}?{urllib.parse.urlencode(query)}")
            if basic:
                request.add_header("Authorization", basic)
        try:
            with urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS) as answer:
                answer = json.load(answer)
        except (urllib.error.URLError, OSError, ValueError):
            return False
        self.authorization = f"Bearer {answer.get('token') or answer.get('access_token')}"
        return True

    def expect(self, answer, what):
        if answer.status in (401, 403):
            known = "refuses your login" if self.credentials else "requires a login"
            raise RegistryError(f"{self.host} {known} for {self.path}: run `docker login {self.host}` or `podman login {self.host}`")
        if answer.status >= 300:
            said = answer.read().decode(errors="replace")[:500]
            raise RegistryError(f"{self.host} did not accept {what} of {self.path}: {answer.status} {said}")
        return answer

    def has(self, reference):
        """Whether a manifest can be read."""
        return self.request("GET", f"{self.url}/manifests/{reference}").status == 200

    def push_blob(self, content):
        digest = digest_of(content)
        if self.request("HEAD", f"{self.url}/blobs/{digest}").status < 400:
            return
        upload = self.expect(self.request("POST", f"{self.url}/blobs/uploads/", b""), "an upload")
        place = urllib.parse.urljoin(self.url, upload.headers["Location"])
        place += ("&" if "?" in place else "?") + urllib.parse.urlencode({"digest": digest})
        self.expect(self.request("PUT", place, content), "a layer")

    def push_manifest(self, tag, manifest):
        """Returns the digest and size. Without a tag, the manifest is stored under its digest."""
        content = json.dumps(manifest, sort_keys=True).encode()
        digest = digest_of(content)
        answer = self.request("PUT", f"{self.url}/manifests/{tag or digest}", content, manifest["mediaType"])
        self.expect(answer, "the manifest")
        return digest, len(content)

    def push_image(self, tag, archive):
        """Pushes a docker-archive with one image. Returns its entry for an index of several platforms, and its size."""
        with tarfile.open(archive) as files:
            names = json.load(files.extractfile("manifest.json"))[0]
            config = files.extractfile(names["Config"]).read()
            layers = [compressed(files.extractfile(name).read()) for name in names["Layers"]]
        for content in (*layers, config):
            self.push_blob(content)
        manifest = {
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": descriptor(CONFIG, config),
            "layers": [descriptor(LAYER, layer) for layer in layers],
        }
        digest, size = self.push_manifest(tag, manifest)
        platform = {name: json.loads(config)[name] for name in ("architecture", "os")}
        entry = {"mediaType": MANIFEST, "digest": digest, "size": size, "platform": platform}
        return entry, sum(map(len, layers))


def compressed(layer):
    """Returns a layer as gzip. With the containerd image store, `docker save` has compressed it already."""
    return layer if layer.startswith(b"\x1f\x8b") else gzip.compress(layer, compresslevel=6, mtime=0)


def digest_of(content):
    return "sha256:" + hashlib.sha256(content).hexdigest()


def descriptor(media_type, content):
    return {"mediaType": media_type, "digest": digest_of(content), "size": len(content)}


def push(reference, archives):
    """Pushes one image, built for one or several platforms. Returns the digest, and the bytes to pull for each platform."""
    host, path, tag = split(reference)
    repository = Repository(host, path, login(host, path))
    if len(archives) == 1:
        entry, size = repository.push_image(tag, archives[0])
        return entry["digest"], [size]
    images = [repository.push_image(None, archive) for archive in archives]
    index = {"schemaVersion": 2, "mediaType": INDEX, "manifests": [entry for entry, _ in images]}
    digest, _ = repository.push_manifest(tag, index)
    return digest, [size for _, size in images]


def is_public(reference):
    """Whether everybody can pull the image."""
    host, path, tag = split(reference)
    return Repository(host, path).has(tag)
