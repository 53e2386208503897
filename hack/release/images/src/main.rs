//! `images [OPERATOR SIDECAR]`: builds the images with the profile PROFILE, by default `release`.
//! The arguments replace their names.

use quorate_images as images;

/// How the program is linked. Cargo links it again when this changes: hack/release/static.sh.
const _: Option<&str> = option_env!("QUORATE_LINK");

fn main() -> anyhow::Result<()> {
    let mib = |bytes: usize| {
        format!(
            "{:.1} MiB",
            f64::from(u32::try_from(bytes / 1024).unwrap_or(u32::MAX)) / 1024.0
        )
    };
    let profile = std::env::var("PROFILE").unwrap_or_else(|_| images::SHIPPED.to_owned());
    let archives = match &std::env::args().skip(1).collect::<Vec<_>>()[..] {
        [] => images::ours(&profile)?,
        [operator, sidecar] => images::build(&profile, [operator, sidecar])?,
        _ => anyhow::bail!("usage: images [OPERATOR SIDECAR]"),
    };
    println!(
        "{:<48} {:>10} {:>10}  archive",
        "image", "unpacked", "packed"
    );
    for image in archives {
        let path = image.path.canonicalize()?;
        println!(
            "{:<48} {:>10} {:>10}  {}",
            image.name,
            mib(image.unpacked),
            mib(image.packed),
            path.display()
        );
    }
    Ok(())
}
