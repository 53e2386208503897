//! Builds OCI archives from Containerfiles, without a container engine.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::{Mutex, PoisonError},
};

use anyhow::{Context, Result, bail, ensure};
use flate2::{Compression, write::GzEncoder};
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};

const PARTS: [&str; 2] = ["operator", "sidecar"];
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
const LAYER: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

/// An image in an archive.
#[derive(Clone, Debug)]
pub struct Archive {
    /// The image's name in pods.
    pub name: String,
    /// The archive's path. `docker load`, `podman load` and `ctr images import` read it.
    pub path: PathBuf,
    /// The uncompressed size in bytes.
    pub unpacked: usize,
    /// The compressed size in bytes.
    pub packed: usize,
}

/// The build profile of releases.
pub const SHIPPED: &str = "release";

/// Returns the folder of this program's build, such as `target/debug`.
///
/// # Errors
/// When the path of this program is unknown.
pub fn own_build() -> Result<PathBuf> {
    let program = std::env::current_exe()?;
    let beside = program.parent().context("no folder")?;
    // Cargo leaves a test program in `build/PACKAGE/HASH/out`.
    let depth = if beside.ends_with("out") { 4 } else { 0 };
    Ok(beside.ancestors().nth(depth).context("no folder")?.into())
}

/// Returns the build profile of this program. Tests use images that are quick to build, and
/// benchmarks use the released ones.
#[must_use]
pub fn own_profile() -> &'static str {
    // Only the folder tells `quick` from `dev`.
    if own_build().is_ok_and(|folder| folder.ends_with("quick")) {
        "quick"
    } else if cfg!(debug_assertions) {
        "dev"
    } else {
        SHIPPED
    }
}

/// Builds the images of operator and sidecar from this checkout into `target/images`.
///
/// # Errors
/// When they cannot be built.
pub fn ours(profile: &str) -> Result<Vec<Archive>> {
    // One build for all tests of this process: another one would overwrite archives that a node may
    // be reading.
    static BUILT: Mutex<Vec<Archive>> = Mutex::new(Vec::new());
    let mut built = BUILT.lock().unwrap_or_else(PoisonError::into_inner);
    if built.is_empty() {
        let version = env!("CARGO_PKG_VERSION");
        let names = PARTS.map(|part| format!("docker.io/quorate/quorate-{part}:{version}"));
        *built = build(profile, names.each_ref().map(String::as_str))?;
    }
    Ok(built.clone())
}

fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../.."))
}

/// Builds the images of operator and sidecar with these names into `target/images`.
///
/// # Errors
/// When they cannot be built.
pub fn build(profile: &str, names: [&str; 2]) -> Result<Vec<Archive>> {
    let script = root().join("hack/release/static.sh");
    let build = Command::new(script)
        .env("PROFILE", profile)
        .stderr(Stdio::inherit())
        .output()?;
    ensure!(
        build.status.success(),
        "operator and sidecar were not built; the reason is above"
    );
    let programs = PathBuf::from(String::from_utf8_lossy(&build.stdout).trim());
    let commit = Command::new("git")
        .args(["rev-parse", "HEAD"])
        .current_dir(root())
        .output();
    let commit = commit
        .ok()
        .filter(|git| git.status.success())
        .map(|git| String::from_utf8_lossy(&git.stdout).into());
    let revision: String = commit.unwrap_or_else(|| "unknown".to_owned());
    let version = env!("CARGO_PKG_VERSION");
    let arguments = [("VERSION", version), ("REVISION", revision.trim())];
    PARTS
        .into_iter()
        .zip(names)
        .map(|(part, name)| {
            let containerfile = root().join(part).join("Containerfile");
            let path = root().join(format!("target/images/quorate-{part}.tar"));
            Image::from_containerfile(&containerfile, &programs, &arguments)
                .with_context(|| containerfile.display().to_string())?
                .write(name, &path)
        })
        .collect()
}

/// An image that is being built.
pub struct Image {
    /// The architecture as OCI names it, by default that of this machine.
    pub architecture: &'static str,
    layer: tar::Builder<Vec<u8>>,
    config: Map<String, Value>,
}

impl Default for Image {
    fn default() -> Self {
        Self {
            architecture: match std::env::consts::ARCH {
                "x86_64" => "amd64",
                "aarch64" => "arm64",
                other => other,
            },
            layer: tar::Builder::new(Vec::new()),
            config: Map::new(),
        }
    }
}

impl Image {
    /// Builds an image from a Containerfile that begins with `FROM scratch`. Supports ARG, LABEL,
    /// COPY of single files, ENV, USER, EXPOSE and ENTRYPOINT.
    ///
    /// # Errors
    /// When the Containerfile has another instruction, or a file is missing.
    pub fn from_containerfile(
        file: &Path,
        context: &Path,
        arguments: &[(&str, &str)],
    ) -> Result<Self> {
        let text = fs::read_to_string(file)?;
        let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        let mut image = Self::default();
        let (mut labels, mut environment) = (Map::new(), Vec::new());
        let mut known: Vec<(String, String)> = Vec::new();
        for line in lines
            .join("\n")
            .replace("\\\n", " ")
            .lines()
            .filter(|line| !line.trim().is_empty())
        {
            let filled = known.iter().fold(line.to_owned(), |line, (name, value)| {
                line.replace(name, value)
            });
            let (instruction, rest) = filled
                .split_once(' ')
                .context("an instruction without arguments")?;
            let args: Vec<String> = rest.split_whitespace().map(str::to_owned).collect();
            match (instruction, &args[..]) {
                ("FROM", [scratch]) if scratch == "scratch" => {}
                ("ARG", [argument]) => {
                    let (name, default) = argument.split_once('=').unwrap_or((argument, ""));
                    let given = arguments.iter().find(|(given, _)| *given == name);
                    known.push((
                        format!("${{{name}}}"),
                        given.map_or(default, |(_, value)| *value).to_owned(),
                    ));
                }
                ("LABEL", _) => labels.extend(quoted_pairs(rest)?),
                ("COPY", [source, target]) => image.file(&context.join(source), target)?,
                ("ENV", [variable]) => environment.push(variable.clone()),
                ("USER", [user]) => image.set("User", json!(user)),
                ("EXPOSE", [port]) => image.set("ExposedPorts", json!({format!("{port}/tcp"): {}})),
                ("ENTRYPOINT", _) => image.set("Entrypoint", serde_json::from_str(rest)?),
                _ => bail!("{line}: hack/release/images does not know this"),
            }
        }
        image.set("Labels", json!(labels));
        image.set("Env", json!(environment));
        Ok(image)
    }

    /// Adds an executable file, owned by root. Equal files produce equal images.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn file(&mut self, source: &Path, path: &str) -> Result<()> {
        let bytes = fs::read(source).with_context(|| source.display().to_string())?;
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o755);
        self.layer
            .append_data(&mut header, path.trim_start_matches('/'), &bytes[..])?;
        Ok(())
    }

    /// Adds a symbolic link.
    ///
    /// # Errors
    /// When the path is too long.
    pub fn link(&mut self, path: &str, target: &str) -> Result<()> {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(tar::EntryType::Symlink);
        header.set_size(0);
        header.set_mode(0o777);
        self.layer
            .append_link(&mut header, path.trim_start_matches('/'), target)?;
        Ok(())
    }

    /// Adds the content of a folder with its modes, owned by root.
    ///
    /// # Errors
    /// When an entry cannot be read, or is neither a file, a folder nor a link.
    pub fn tree(&mut self, folder: &Path) -> Result<()> {
        self.below(folder, Path::new(""))
    }

    fn below(&mut self, source: &Path, path: &Path) -> Result<()> {
        let mut names = fs::read_dir(source)?
            .map(|entry| Ok(entry?.file_name()))
            .collect::<Result<Vec<_>>>()?;
        names.sort();
        for name in names {
            let (source, path) = (source.join(&name), path.join(&name));
            let about = fs::symlink_metadata(&source)?;
            if about.is_symlink() {
                self.link(
                    &path.display().to_string(),
                    &fs::read_link(&source)?.display().to_string(),
                )?;
                continue;
            }
            let mut header = tar::Header::new_gnu();
            header.set_mode(about.permissions().mode() & 0o7777);
            if about.is_dir() {
                header.set_entry_type(tar::EntryType::Directory);
                header.set_size(0);
                self.layer.append_data(&mut header, &path, io::empty())?;
                self.below(&source, &path)?;
            } else {
                ensure!(
                    about.is_file(),
                    "{} is neither a file nor a folder nor a link",
                    source.display()
                );
                let bytes = fs::read(&source)?;
                header.set_size(bytes.len() as u64);
                self.layer.append_data(&mut header, &path, &bytes[..])?;
            }
        }
        Ok(())
    }

    /// Sets a field of the image's configuration, named as in the OCI specification.
    pub fn set(&mut self, field: &str, value: Value) {
        self.config.insert(field.to_owned(), value);
    }

    /// Writes the image to an archive.
    ///
    /// # Errors
    /// When the archive cannot be written.
    pub fn write(self, name: &str, path: &Path) -> Result<Archive> {
        let layer = self.layer.into_inner()?;
        let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
        packer.write_all(&layer)?;
        let packed = packer.finish()?;
        let config = json!({
            "architecture": self.architecture,
            "os": "linux",
            "config": self.config,
            "rootfs": {"type": "layers", "diff_ids": [digest(&layer)]},
        });
        let config = serde_json::to_vec(&config)?;
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": descriptor(CONFIG, &config),
            "layers": [descriptor(LAYER, &packed)],
        });
        let manifest = serde_json::to_vec(&manifest)?;
        let mut entry = descriptor(MANIFEST, &manifest);
        // containerd reads the name from the first annotation, podman from the second.
        entry["annotations"] =
            json!({"io.containerd.image.name": name, "org.opencontainers.image.ref.name": name});
        let index = serde_json::to_vec(&json!({"schemaVersion": 2, "manifests": [entry]}))?;

        fs::create_dir_all(path.parent().context("no folder")?)?;
        // Another process may be importing the archive that this one replaces.
        let unfinished = path.with_extension(format!("{}.unfinished", std::process::id()));
        let file = File::create(&unfinished).with_context(|| path.display().to_string())?;
        let mut archive = tar::Builder::new(file);
        let mut add = |name: &str, bytes: &[u8]| {
            let mut header = tar::Header::new_gnu();
            header.set_size(bytes.len() as u64);
            header.set_mode(0o644);
            archive.append_data(&mut header, name, bytes)
        };
        add("oci-layout", br#"{"imageLayoutVersion":"1.0.0"}"#)?;
        add("index.json", &index)?;
        // Without containerd's image store, as in minikube, Docker reads only this list.
        let for_docker = json!([
            {"Config": blob_path(&config), "RepoTags": [name], "Layers": [blob_path(&packed)]}
        ]);
        add("manifest.json", &serde_json::to_vec(&for_docker)?)?;
        for blob in [&config, &manifest, &packed] {
            add(&blob_path(blob), blob)?;
        }
        archive.finish()?;
        fs::rename(unfinished, path)?;
        Ok(Archive {
            name: name.to_owned(),
            path: path.to_owned(),
            unpacked: layer.len(),
            packed: packed.len(),
        })
    }
}

fn digest(bytes: &[u8]) -> String {
    let hash = Sha256::digest(bytes);
    hash.iter().fold("sha256:".to_owned(), |text, byte| {
        format!("{text}{byte:02x}")
    })
}

fn blob_path(bytes: &[u8]) -> String {
    format!("blobs/{}", digest(bytes).replace(':', "/"))
}

fn descriptor(media_type: &str, bytes: &[u8]) -> Value {
    json!({"mediaType": media_type, "digest": digest(bytes), "size": bytes.len()})
}

/// Parses `a="x y" b="z"`.
fn quoted_pairs(text: &str) -> Result<Vec<(String, Value)>> {
    let parts: Vec<&str> = text.trim().split('"').collect();
    ensure!(
        parts.last().is_some_and(|rest| rest.is_empty()),
        "write labels as name=\"value\""
    );
    let pairs = parts.as_chunks::<2>().0.iter().map(|pair| {
        let name = pair[0]
            .trim()
            .strip_suffix('=')
            .context("write labels as name=\"value\"")?;
        Ok((name.to_owned(), json!(pair[1])))
    });
    pairs.collect()
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, io::Read};

    use super::*;

    #[test]
    fn a_reader_keeps_its_archive_when_that_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("image.tar");
        Image::default().write("localhost/p:1", &path).unwrap();
        let (first, mut reader) = (fs::read(&path).unwrap(), File::open(&path).unwrap());
        Image::default().write("localhost/p:2", &path).unwrap();
        let mut read = Vec::new();
        reader.read_to_end(&mut read).unwrap();
        assert!(read == first && fs::read(&path).unwrap() != first);
    }

    #[test]
    fn an_archive_reproducibly_follows_the_containerfile() {
        let folder = tempfile::tempdir().unwrap();
        let containerfile = folder.path().join("Containerfile");
        let text = "# A comment\nFROM scratch\nARG VERSION=none\nLABEL a=\"x y\" \\\n  v=\"${VERSION}\"\nCOPY program /bin/p\nENV E=1\n\
                    USER 65532:65532\nEXPOSE 80\nENTRYPOINT [\"/bin/p\", \"-x\"]\n";
        fs::write(&containerfile, text).unwrap();
        fs::write(folder.path().join("program"), "the program").unwrap();
        let build = |out: &str| {
            let image =
                Image::from_containerfile(&containerfile, folder.path(), &[("VERSION", "1.2")])
                    .unwrap();
            image
                .write("localhost/p:1", &folder.path().join(out))
                .unwrap()
                .path
        };
        let (path, again) = (build("a.tar"), build("b.tar"));
        assert_eq!(fs::read(&path).unwrap(), fs::read(again).unwrap());

        let mut files = BTreeMap::new();
        for entry in tar::Archive::new(File::open(path).unwrap())
            .entries()
            .unwrap()
        {
            let mut entry = entry.unwrap();
            let name = entry.path().unwrap().display().to_string();
            let mut bytes = Vec::new();
            entry.read_to_end(&mut bytes).unwrap();
            files.insert(name, bytes);
        }
        let blob = |descriptor: &Value| {
            let bytes = &files[&format!(
                "blobs/{}",
                descriptor["digest"].as_str().unwrap().replace(':', "/")
            )];
            assert_eq!(
                (descriptor["size"].as_u64(), digest(bytes)),
                (
                    Some(bytes.len() as u64),
                    descriptor["digest"].as_str().unwrap().to_owned()
                )
            );
            bytes.clone()
        };
        let json = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).unwrap();
        let index = json(&files["index.json"]);
        assert_eq!(
            index["manifests"][0]["annotations"]["io.containerd.image.name"],
            "localhost/p:1"
        );
        let manifest = json(&blob(&index["manifests"][0]));
        let for_docker = &json(&files["manifest.json"])[0];
        let file = |path: &Value| files[path.as_str().unwrap()].clone();
        assert_eq!(for_docker["RepoTags"], json!(["localhost/p:1"]));
        assert_eq!(file(&for_docker["Config"]), blob(&manifest["config"]));
        assert_eq!(file(&for_docker["Layers"][0]), blob(&manifest["layers"][0]));
        let config = json(&blob(&manifest["config"]));
        assert_eq!(
            config["config"],
            json!({"Labels": {"a": "x y", "v": "1.2"}, "Env": ["E=1"], "User": "65532:65532", "ExposedPorts": {"80/tcp": {}},
                   "Entrypoint": ["/bin/p", "-x"]})
        );
        let mut layer = Vec::new();
        flate2::read::GzDecoder::new(&blob(&manifest["layers"][0])[..])
            .read_to_end(&mut layer)
            .unwrap();
        assert_eq!(config["rootfs"]["diff_ids"], json!([digest(&layer)]));
        let mut layer = tar::Archive::new(&layer[..]);
        let mut program = layer.entries().unwrap().next().unwrap().unwrap();
        assert_eq!(
            (
                program.path().unwrap().display().to_string(),
                program.header().mode().unwrap()
            ),
            ("bin/p".into(), 0o755)
        );
        let mut text = String::new();
        program.read_to_string(&mut text).unwrap();
        assert_eq!(text, "the program");
    }

    #[test]
    fn a_tree_keeps_its_links_and_modes() {
        let folder = tempfile::tempdir().unwrap();
        let tree = folder.path().join("tree");
        fs::create_dir_all(tree.join("usr/lib")).unwrap();
        fs::write(tree.join("usr/lib/x"), "the library").unwrap();
        for (path, mode) in [("usr", 0o750), ("usr/lib", 0o755), ("usr/lib/x", 0o640)] {
            fs::set_permissions(tree.join(path), fs::Permissions::from_mode(mode)).unwrap();
        }
        std::os::unix::fs::symlink("usr/lib", tree.join("lib")).unwrap();
        let mut image = Image::default();
        image.tree(&tree).unwrap();
        let layer = image.layer.into_inner().unwrap();
        let mut layer = tar::Archive::new(&layer[..]);
        let found = layer.entries().unwrap().map(|entry| {
            let entry = entry.unwrap();
            let target = entry
                .link_name()
                .unwrap()
                .map_or_else(String::new, |target| target.display().to_string());
            (
                entry.path().unwrap().display().to_string(),
                entry.header().mode().unwrap(),
                target,
            )
        });
        let expected = [
            ("lib", 0o777, "usr/lib"),
            ("usr", 0o750, ""),
            ("usr/lib", 0o755, ""),
            ("usr/lib/x", 0o640, ""),
        ];
        let expected =
            expected.map(|(path, mode, target)| (path.to_owned(), mode, target.to_owned()));
        assert_eq!(found.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn unsupported_instructions_are_rejected() {
        let folder = tempfile::tempdir().unwrap();
        let containerfile = folder.path().join("Containerfile");
        for line in [
            "FROM debian:12",
            "RUN make",
            "COPY . /all/of it",
            "LABEL a=b c",
        ] {
            fs::write(&containerfile, format!("FROM scratch\n{line}\n")).unwrap();
            let result = Image::from_containerfile(&containerfile, folder.path(), &[]);
            assert!(result.is_err(), "{line}");
        }
    }
}
