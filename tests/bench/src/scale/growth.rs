//! Prints the exponent of each series, and draws the series on logarithmic axes.

use std::{collections::BTreeMap, fs};

use anyhow::Result;
use quorate_harness::cluster::root;
use serde_json::Value;

const COLOURS: [&str; 6] = [
    "#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#000",
];

pub fn draw(part: &str, rows: &[Value]) -> Result<()> {
    let mut series: BTreeMap<&str, Vec<(f64, f64)>> = BTreeMap::new();
    for row in rows {
        if let (Some(name), Some(size), Some(time)) = (
            row["series"].as_str(),
            row["size"].as_f64(),
            row["p50"].as_f64(),
        ) {
            series
                .entry(name)
                .or_default()
                .push((size.log10(), time.max(1.0).log10()));
        }
    }
    let (x, y) = (
        |size: f64| size * 160.0 - 70.0,
        |time: f64| 320.0 - time * 50.0,
    );
    let mut lines = String::new();
    for (((name, points), colour), place) in series.iter().zip(COLOURS.iter().cycle()).zip(0..) {
        // Fixed costs would hide the growth between the smaller sizes.
        let [.., from, to] = points[..] else { continue };
        let label = format!("{name}: exponent {:.2}", (to.1 - from.1) / (to.0 - from.0));
        println!("{label}");
        let points: Vec<_> = points
            .iter()
            .map(|point| format!("{:.0},{:.0}", x(point.0), y(point.1)))
            .collect();
        let (points, top) = (points.join(" "), 365 + 18 * place);
        lines += &format!(
            "<polyline points='{points}' fill='none' stroke='{colour}' stroke-width='2'/>\n"
        );
        lines += &format!("<text x='90' y='{top}' fill='{colour}'>{label}</text>\n");
    }
    if lines.is_empty() {
        return Ok(());
    }
    let mut svg = "<svg xmlns='http://www.w3.org/2000/svg' width='620' height='470' font-family='sans-serif' \
        font-size='13'>\n<rect width='620' height='470' fill='#fff'/>\n".to_owned();
    for power in 0..=6 {
        let (left, top, number) = (x(power.into()), y(power.into()), 10_u32.pow(power));
        svg += &format!("<path d='M90 {top}H570' stroke='#ddd'/>\n");
        svg += &format!("<text x='84' y='{top}' text-anchor='end'>{number} ms</text>\n");
        if (1..=4).contains(&power) {
            svg += &format!("<text x='{left}' y='338' text-anchor='middle'>{number}</text>\n");
        }
    }
    let folder = root().join("target/bench");
    fs::create_dir_all(&folder)?;
    Ok(fs::write(
        folder.join(format!("{part}.svg")),
        svg + &lines + "</svg>\n",
    )?)
}
