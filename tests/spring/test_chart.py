"""Renders the guide's chart, and works out which files and variables a pod would get."""

import base64
import json
import shutil
import subprocess
import tarfile
import tempfile
import unittest
from functools import cache
from pathlib import Path

import yaml
from jars import ROOT

HOME = "/etc/quorate/app/"
KINDS = {"restart": {}, "refresh": {"refresh": "http://127.0.0.1:9090/actuator/refresh"}}


@cache
def helm():
    return subprocess.check_output(ROOT / "hack/helm.sh", text=True).strip()


class Release:
    """The objects and notes of a release whose only service is `app`."""

    def __init__(self, printed):
        release = json.loads(printed)
        self.notes = release["info"].get("notes", "").strip()
        objects = list(filter(None, yaml.safe_load_all(release["manifest"])))
        self.objects = {(one["kind"], one["metadata"]["name"]): one for one in objects}
        assert len(self.objects) == len(objects), "two objects have the same name"
        self.pod = self.objects["Deployment", "app"]["spec"]["template"]["spec"]
        self.variables = {one["name"]: one["value"] for one in self.pod["containers"][0]["env"]}
        locations = self.variables["SPRING_CONFIG_ADDITIONALLOCATION"].split(";")
        self.folders = [location.removeprefix(HOME) for location in locations]

    def content(self, reference):
        config_map = self.objects["ConfigMap", reference["name"]]
        binary = config_map.get("binaryData", {})
        files = {key: text.encode() for key, text in (config_map["data"] or {}).items()}
        return files | {key: base64.b64decode(text) for key, text in binary.items()}

    def files(self):
        """Returns the pod's files, by their path below its folder."""
        if config := self.objects.get(("DistributedConfig", "app")):
            files = self.content(config["spec"]["filesFrom"][0]["configMapRef"])
            for file in config["spec"].get("files", []):
                source = file["configMapKeyRef"]
                files[file["path"]] = self.content(source)[source["key"]]
            return files
        volumes = {one["name"]: self.content(one["configMap"]) for one in self.pod["volumes"]}
        return {
            f"{mount['mountPath']}/{key}".removeprefix(HOME): content
            for mount in self.pod["containers"][0]["volumeMounts"]
            for key, content in volumes[mount["name"]].items()
        }


def named(*paths):
    """Returns files that differ in their content."""
    return {path: f"from: {path}\n".encode() for path in paths}


class Chart(unittest.TestCase):
    def chart(self, files):
        folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, folder)
        example = ROOT / "docs/examples/spring-config"
        shutil.copytree(example, folder / "chart", ignore=shutil.ignore_patterns("config-repo"))
        for path, content in files.items():
            file = folder / "chart/config-repo" / path
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(content)
        return folder / "chart"

    def attempt(self, files, service=None, **values):
        services = {"shop": None, "billing": None, "app": {"image": "app:1", **(service or {})}}
        text = json.dumps({"environment": "prod", "services": services, **values})
        options = ["--dry-run=client", "--kubeconfig=/dev/null", "--output=json", "--values=-"]
        command = [helm(), "install", "services", self.chart(files), *options]
        return subprocess.run(command, input=text, capture_output=True, text=True, check=False)

    def install(self, files, service=None, **values):
        done = self.attempt(files, service, **values)
        self.assertEqual(done.returncode, 0, done.stderr)
        return Release(done.stdout)

    def test_folders_keep_files_of_the_same_name_apart(self):
        wanted = named(
            "application.yml",
            "app/application.yml",
            "app/app-prod.xml",
            "a/b/app.yml",
            "a-b/app.yml",
            "My Ünits/app.yml",
        )
        files = wanted | named("app/app-staging.yml", "other/application.yml", "app/README.md")
        for kind, service in KINDS.items():
            with self.subTest(kind):
                paths = ["{application}", "a/b", "a-b", "My*"]
                release = self.install(files, service, searchPaths=paths)
                self.assertEqual(release.files(), wanted)
                self.assertEqual(release.folders, ["", "app/", "a/b/", "a-b/", "My Ünits/"])
                self.assertEqual(release.notes, "")

    def test_search_paths_give_the_folders_in_the_order_of_the_server(self):
        folders = "app", "db", "eu", "prod", "app/eu", "app/prod", "db/eu", "db/prod", "db/prod/old"
        files = named(*(f"{folder}/application.yml" for folder in folders))
        service = {"configName": "db, app", "profiles": "{environment},eu"}
        for paths, expected in {
            "/prod/, ./app, missing, prod": "prod/ app/",
            "{application}/{profile}": "db/prod/ app/prod/ db/eu/ app/eu/",
            "eu,*": "eu/ app/ db/ prod/",
            "db/**": "db/eu/ db/prod/ db/prod/old/",
            "**/eu": "app/eu/ db/eu/ eu/",
        }.items():
            with self.subTest(paths):
                release = self.install(files, service, searchPaths=paths)
                self.assertEqual(release.folders, ["", *expected.split()])
                self.assertEqual(release.variables["SPRING_CONFIG_NAME"], "application,db,app")
                self.assertEqual(release.variables["SPRING_PROFILES_ACTIVE"], "prod,eu")

    def test_files_keep_their_bytes(self):
        texts = {
            "app.yml": "city: Zürich 配置 😀 \ufffd\r\n".encode(),
            "app-empty.yml": b"",
            "app-controls.properties": b"a=\x00\x1b\x7f\xc2\x85\\u00fc\n---\n{{ b }}",
        }
        others = {
            "app.properties": "city=Zürich\n".encode("latin-1"),
            "app-wide.yml": "city: Zürich\n".encode("utf-16"),
            "app-chinese.properties": "name=配置\n".encode("gbk"),
            "app-words.yml": b"missing: <no value>\n",
        }
        release = self.install(texts | others)
        self.assertEqual(release.files(), texts | others)
        self.assertEqual(release.objects["ConfigMap", "app"]["data"].keys(), texts.keys())

    def test_imports_and_plain_files_are_delivered(self):
        wanted = named("lib/b.properties", "lib/b-prod.properties", "more/app.yml", "mails/a.html")
        wanted["app.yml"] = b"spring:\n  config:\n    import:\n    - lib/a.yml\n    # - old.yml\n"
        wanted["lib/a.yml"] = b"spring.config.import: optional:b.properties,../more/,../app.yml\n"
        files = wanted | named("old.yml", "lib/b-staging.properties", "lib/c.yml")
        release = self.install(files, {"files": ["mails/*"]}, searchPaths=["/"])
        self.assertEqual(release.files(), wanted)
        self.assertEqual(release.folders, [""])

    def test_an_environment_may_end_like_another(self):
        files = named("app-dev.yml", "app-aws-dev.yml")
        for environment in "dev", "aws-dev":
            values = {"environment": environment, "environments": ["dev", "aws-dev"]}
            release = self.install(files, searchPaths=["/"], **values)
            self.assertEqual(release.files(), named(f"app-{environment}.yml"))

    def test_without_search_paths_only_the_top_is_read_and_the_notes_say_so(self):
        top = named("application.yml") | {"app.yml": b"spring.config.import: more.yml\n"}
        unread = named("more.yml", "app.xml", "app/app-prod.yml", ".github/ci.yml", "notes/a.txt")
        release = self.install(top | unread)
        self.assertEqual(release.files(), top)
        self.assertEqual(release.pod["volumes"], [{"name": "config", "configMap": {"name": "app"}}])
        self.assertEqual(release.folders, [""])
        self.assertIn("does not get app.xml, more.yml,", release.notes)
        self.assertIn("these folders of config-repo: app/.", release.notes)
        self.assertEqual(self.install(top).notes, "")

    def test_the_notes_warn_of_a_service_that_may_get_the_wrong_files(self):
        service = {"env": [{"name": "SPRING_CLOUD_CONFIG_PROFILE", "value": "eu"}]}
        files = named("application.yml", "apps/app.yml")
        notes = self.install(files, service, searchPaths=["{application}"]).notes
        self.assertIn("The service app has no file of its own", notes)
        self.assertIn("SPRING_CLOUD_CONFIG_PROFILE of the service app has no effect", notes)

    def test_what_cannot_be_delivered_is_an_error(self):
        files = named("app/app.yml", "a,b/app.yml", "other/app-api.yml")
        for paths, service, message in [
            (["other"], {}, "service app matches no file"),
            (["{label}"], {}, "{label} has a placeholder"),
            (["*"], {}, "config-repo/a,b: Spring cannot be given"),
            (["app"], {"files": ["logback.xml"]}, "logback.xml matches no file"),
        ]:
            done = self.attempt(files, service, searchPaths=paths)
            self.assertNotEqual(done.returncode, 0, paths)
            self.assertIn(message, done.stderr)
        self.assertEqual(self.install(files).files(), {})

    def test_the_history_stays_out_of_the_chart(self):
        chart = self.chart(named("app.yml") | {".git/pack": b"history"})
        subprocess.run(
            [helm(), "package", chart], cwd=chart.parent, check=True, capture_output=True
        )
        with tarfile.open(next(chart.parent.glob("*.tgz"))) as package:
            stored = [name for name in package.getnames() if "config-repo" in name]
        self.assertEqual(stored, ["spring-services/config-repo/app.yml"])
