"""The facts of the Java client, which JavaApi.java reads from its classes by reflection."""

import re
import subprocess
from pathlib import Path
from zipfile import ZipFile

from facts import Facts

HERE = Path(__file__).resolve().parent
# A short run gains nothing from the optimizing compiler, or from threads that collect garbage.
QUICK = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
# The version of a class file is that of Java plus this.
CLASS_VERSION_OFFSET = 44


def built() -> Path:
    """Returns the folder with the client's jar and its libraries, which is cached."""
    script = HERE.parents[1] / "sdk/contract/java.sh"
    return Path(subprocess.check_output([script], text=True).strip())


def of_classes(class_path: str, files: list[str]) -> Facts:
    """Describes the class files among these, whose names are relative to the class path."""
    names = [file[:-6].replace("/", ".") for file in files if re.fullmatch(r"[^-]+\.class", file)]
    command = ["java", *QUICK, "-cp", class_path, str(HERE / "JavaApi.java"), *names]
    facts: Facts = {}
    for line in subprocess.check_output(command, text=True).splitlines():
        subject, name, *value = line.split("\t")
        facts.setdefault(f"java {subject}", {})[name] = value[0] if value else True
    return facts


def of_packaging(jar: ZipFile) -> Facts:
    """Describes the names by which a build refers to a jar, and the Java that it needs."""
    files = jar.namelist()
    (pom,) = (file for file in files if file.endswith("/pom.xml"))
    module = re.findall(r"Automatic-Module-Name: (\S+)", jar.read("META-INF/MANIFEST.MF").decode())
    versions = [jar.read(file)[7] for file in files if file.endswith(".class")]
    artifact = ":".join(pom.split("/")[2:4])
    java = max(versions) - CLASS_VERSION_OFFSET
    return {"java": {"artifact": artifact, "module": module, "min Java": java}}


def of_checkout() -> Facts:
    """Describes the client's jar."""
    folder = built()
    (file,) = folder.glob("quorate-client-*.jar")
    with ZipFile(file) as jar:
        return of_packaging(jar) | of_classes(f"{folder}/*:{folder}/shedlock/*", jar.namelist())
