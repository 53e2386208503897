//! Shows the outputs, restarts, pins and live sources of a config.

use std::collections::BTreeMap;

use jiff::Timestamp;
use quorate_crds::{DistributedConfig, OutputStatus, PinStatus, RestartStatus};
use serde::Serialize;

use crate::format::{Cell, Style, age, table};

/// How revisions reach applications, other than by sidecars that follow the head.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct DeliveryView {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    outputs: Vec<OutputStatus>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    restarts: Vec<RestartStatus>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pins: Vec<PinStatus>,
    #[serde(rename = "liveSources", skip_serializing_if = "BTreeMap::is_empty")]
    live_sources: BTreeMap<String, String>,
}

impl DeliveryView {
    /// Takes them from the status.
    #[must_use]
    pub fn of(config: &DistributedConfig) -> Self {
        let status = config.status.clone().unwrap_or_default();
        Self {
            outputs: status.outputs,
            restarts: status.restarts,
            pins: status.pins,
            live_sources: status.live_sources,
        }
    }

    /// A table for each part that the config has.
    #[must_use]
    pub fn text(&self, style: Style, now: Timestamp) -> String {
        let number = |number: Option<i64>| number.map_or_default(|n| n.to_string());
        let outputs = self.outputs.iter().map(|output| {
            [
                format!("{:?}/{}", output.kind, output.name),
                number(output.revision),
                output.message.clone().unwrap_or_default(),
            ]
        });
        let restarts = self.restarts.iter().map(|restart| {
            [
                format!("{:?}/{}", restart.workload.kind, restart.workload.name),
                number(restart.pinned),
                format!("{:?}", restart.state),
                age(restart.since.0, now),
            ]
        });
        let pins = self.pins.iter().map(|pin| {
            let note = if pin.missing {
                " (not in the history)"
            } else {
                ""
            };
            [
                pin.template.clone(),
                format!("{}{note}", pin.revision),
                number(pin.pods),
            ]
        });
        let live = self.live_sources.clone().into_iter().map(Into::into);
        section(style, ["OUTPUT", "REVISION", "MESSAGE"], outputs)
            + &section(style, ["WORKLOAD", "REVISION", "STATE", "SINCE"], restarts)
            + &section(style, ["TEMPLATE", "REVISION", "PODS"], pins)
            + &section(style, ["LIVE SOURCE", "REASON"], live)
    }
}

fn section<const N: usize>(
    style: Style,
    head: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let rows: Vec<Vec<Cell>> = rows.map(|row| row.map(Cell::from).into()).collect();
    if rows.is_empty() {
        return String::new();
    }
    format!("\n{}", table(style, &head, &rows))
}
