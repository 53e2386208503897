"""Builds the recipe's application, and variants of it that use a config server or ShedLock."""

import re
import shutil
import subprocess
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
VERSIONS = {"3": ("3.5.16", "2025.0.0"), "4": ("4.2.1", "2026.0.1")}
CLOUD = "org.springframework.cloud:spring-cloud"
CLIENT = f"{CLOUD}-starter-config"
# What each service adds to the recipe's application, beside its folder in `services`.
LIBRARIES = {
    "recipe": [],
    "plain": [],
    "server": [f"{CLOUD}-config-server"],
    "shop": [CLIENT, "org.springframework.boot:spring-boot-starter-security"],
    "billing": [CLIENT],
    "legacy": [CLIENT, f"{CLOUD}-starter-bootstrap"],
    "jobs": ["net.javacrumbs.shedlock:shedlock-spring:7.12.0"],
}


def maven(folder: Path, *arguments: str) -> None:
    subprocess.run([ROOT / "hack/maven.sh", "--file", folder, *arguments], check=True)


def dependency(coordinates: str) -> str:
    parts = zip(("groupId", "artifactId", "version"), coordinates.split(":"), strict=False)
    return f"<dependency>{''.join(f'<{tag}>{text}</{tag}>' for tag, text in parts)}</dependency>"


def add_service(name: str, source: Path) -> None:
    """Adds the files and libraries of a service to a copy of the recipe's application."""
    for file in [*HERE.glob("services/common/*"), *HERE.glob(f"services/{name}/*")]:
        folder = source / "src/main" / ("java/shop" if file.suffix == ".java" else "resources")
        folder.mkdir(exist_ok=True)
        shutil.copy(file, folder)
    added = "".join(map(dependency, LIBRARIES[name]))
    if name == "jobs":
        maven(ROOT / "sdk/java", "install")
        page = (ROOT / "docs/coordination/java.md").read_text()
        added += re.findall(r"```xml\n(.*?)```", page, re.S)[0]
        (relay,) = re.findall(r"```java\n([^`]*class Relay [^`]*)```", page)
        (source / "src/main/java/shop/Relay.java").write_text(f"package shop;\n{relay}")
    pom = source / "pom.xml"
    pom.write_text(pom.read_text().replace("\n  </dependencies>", f"{added}</dependencies>"))


def build(name: str, boot: str, out: Path) -> None:
    """Writes NAME.jar into a folder."""
    source = out / "source"
    shutil.copytree(
        ROOT / "docs/examples/spring-boot", source, ignore=shutil.ignore_patterns("target")
    )
    if name != "recipe":
        add_service(name, source)
    boot_version, cloud_version = VERSIONS[boot]
    maven(source, f"-Dboot.version={boot_version}", f"-Dcloud.version={cloud_version}", "package")
    shutil.move(source / "target/shop-1.jar", out / f"{name}.jar")
    shutil.rmtree(source)
