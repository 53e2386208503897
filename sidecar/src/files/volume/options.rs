//! The options that describe replaced volumes. Injection writes them.
// The doc comments are the help text, in which backticks would be noise.
#![allow(clippy::doc_markdown)]

use std::path::{Component, Path, PathBuf};

use super::{Item, Volume};

/// The ConfigMap and Secret volumes of the pod that configs replace.
#[derive(clap::Args, Clone, Debug)]
pub struct VolumeOptions {
    /// A volume that gets the files of a config, with this decimal mode; repeatable. Unless it is
    /// optional, a revision must have the files of its items and sub-paths.
    #[arg(long = "volume", value_name = "NAME:CONFIG:MODE[:optional]", value_parser = volume)]
    volumes: Vec<Volume>,

    /// A file of the config, and its path in a volume; repeatable. A volume with items has no other
    /// files.
    #[arg(long = "volume-item", value_name = "NAME:FILE:MODE:PATH", value_parser = item)]
    items: Vec<(String, Item)>,

    /// A part of a volume that a container mounts; repeatable.
    #[arg(long = "volume-sub-path", value_name = "NAME:PATH", value_parser = place)]
    sub_paths: Vec<(String, PathBuf)>,

    /// A directory in a volume on which a container mounts another volume; repeatable.
    #[arg(long = "volume-mount-point", value_name = "NAME:PATH", value_parser = place)]
    mount_points: Vec<(String, PathBuf)>,

    /// The volumes that only the sidecar's user reads, with commas between. Their files keep a mode
    /// such as 0400. In all others, the group can read too.
    #[arg(
        long,
        env = "QUORATE_PRIVATE_VOLUMES",
        value_name = "NAMES",
        value_delimiter = ','
    )]
    private_volumes: Vec<String>,

    /// Directory in which each volume is mounted, under its name. Containers mount its folder
    /// "files".
    #[arg(long, default_value = "/.quorate/volumes")]
    volume_directory: PathBuf,

    /// Directory for the copies of the volumes that the companion mounts.
    #[arg(long, default_value = "/.quorate/checked")]
    checked_directory: PathBuf,
}

impl VolumeOptions {
    /// Returns the volumes.
    #[must_use]
    pub fn all(&self) -> Vec<Volume> {
        let complete = |volume: &Volume| Volume {
            is_private: self.private_volumes.contains(&volume.name),
            items: of_volume(&self.items, &volume.name),
            sub_paths: of_volume(&self.sub_paths, &volume.name),
            mount_points: of_volume(&self.mount_points, &volume.name),
            directory: self.volume_directory.join(&volume.name).join("files"),
            checked: self.checked_directory.join(&volume.name),
            ..volume.clone()
        };
        self.volumes.iter().map(complete).collect()
    }

    /// Returns the volumes that this config replaces.
    #[must_use]
    pub fn of(&self, config: &str) -> Vec<Volume> {
        let mut volumes = self.all();
        volumes.retain(|volume| volume.config == config);
        volumes
    }
}

fn of_volume<T: Clone>(all: &[(String, T)], name: &str) -> Vec<T> {
    let own = all.iter().filter(|(volume, _)| volume == name);
    own.map(|(_, value)| value.clone()).collect()
}

fn volume(text: &str) -> Result<Volume, String> {
    let required = text.strip_suffix(":optional");
    let parts: Vec<_> = required.unwrap_or(text).split(':').collect();
    let [name, config, number] = parts[..] else {
        return Err("write NAME:CONFIG:MODE, such as files:web:420".into());
    };
    inside(name)?;
    Ok(Volume {
        name: name.to_owned(),
        config: config.to_owned(),
        mode: mode(number)?,
        is_optional: required.is_some(),
        ..Volume::default()
    })
}

fn item(text: &str) -> Result<(String, Item), String> {
    let [name, file, number, path] = text.splitn(4, ':').collect::<Vec<_>>()[..] else {
        return Err("write NAME:FILE:MODE:PATH, such as files:site.conf:420:conf.d/a.conf".into());
    };
    let item = Item {
        file: file.to_owned(),
        mode: mode(number)?,
        path: inside(path)?,
    };
    Ok((name.to_owned(), item))
}

fn place(text: &str) -> Result<(String, PathBuf), String> {
    let (name, path) = text.split_once(':').ok_or("write NAME:PATH")?;
    Ok((name.to_owned(), inside(path)?))
}

fn mode(text: &str) -> Result<u32, String> {
    let mode = text.parse().ok().filter(|mode| *mode <= 0o777);
    mode.ok_or_else(|| "the mode must be 0 to 511, which is 0777".into())
}

/// Returns a path without redundant parts.
fn inside(path: &str) -> Result<PathBuf, String> {
    let parts = Path::new(path).components();
    parts
        .filter(|part| *part != Component::CurDir)
        .map(|part| match part {
            Component::Normal(name) => Ok(name),
            _ => Err(format!("{path} must be a path within the volume")),
        })
        .collect()
}
