"""Pushes images to the registry of the test's node, without a container engine."""

import hashlib
import io
import json
import os
import tarfile
from collections.abc import Mapping
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

OCI = "application/vnd.oci.image"
# The node reaches the registry at this address, and the test at REGISTRY.
ON_NODE = "localhost:5000"
REPOSITORY = "test"
Blob = dict[str, object]


def request(method: str, path: str, body: bytes = b"", kind: str = "") -> str:
    """Returns the location that the registry answers with."""
    link = HTTPConnection(os.environ["REGISTRY"], timeout=600)
    link.request(method, path, body, {"Content-Type": kind or "application/octet-stream"})
    response = link.getresponse()
    text = response.read()
    link.close()
    assert response.status in (201, 202), (path, response.status, text)
    return response.headers["Location"]


def upload(content: bytes, kind: str) -> Blob:
    digest = f"sha256:{hashlib.sha256(content).hexdigest()}"
    target = urlsplit(request("POST", f"/v2/{REPOSITORY}/blobs/uploads/"))
    request("PUT", f"{target.path}?{target.query}&digest={digest}", content)
    return {"mediaType": f"{OCI}.{kind}", "digest": digest, "size": len(content)}


def layer(files: Mapping[str, Path]) -> Blob:
    """Uploads files or folders under their paths in the image."""
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w") as archive:
        for name, path in files.items():
            archive.add(path, name)
    return upload(content.getvalue(), "layer.v1.tar")


def push(tag: str, layers: list[Blob], **settings: object) -> str:
    """Returns the name by which pods use the image."""
    config = {
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine],
        "os": "linux",
        "config": settings,
        "rootfs": {"type": "layers", "diff_ids": [one["digest"] for one in layers]},
    }
    kind = f"{OCI}.manifest.v1+json"
    manifest = {
        "schemaVersion": 2,
        "mediaType": kind,
        "config": upload(json.dumps(config).encode(), "config.v1+json"),
        "layers": layers,
    }
    request("PUT", f"/v2/{REPOSITORY}/manifests/{tag}", json.dumps(manifest).encode(), kind)
    return f"{ON_NODE}/{REPOSITORY}:{tag}"
