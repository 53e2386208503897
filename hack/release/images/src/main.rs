//! `make images`: builds the images with the profile PROFILE, by default `release`.

use quorate_images as images;

fn main() -> anyhow::Result<()> {
    let mib = |bytes: usize| {
        format!(
            "{:.1} MiB",
            f64::from(u32::try_from(bytes / 1024).unwrap_or(u32::MAX)) / 1024.0
        )
    };
    println!(
        "{:<48} {:>10} {:>10}  archive",
        "image", "unpacked", "packed"
    );
    let profile = std::env::var("PROFILE").unwrap_or_else(|_| images::SHIPPED.to_owned());
    for image in images::ours(&profile)? {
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
