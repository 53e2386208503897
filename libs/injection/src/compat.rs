//! The deprecated annotation of the oldest release. The chart's `_compat.tpl` does the same in CEL.

use std::collections::BTreeMap;

/// The deprecated annotation.
const HOOK_SECONDS: &str = "quorate.io/hook-seconds";

/// Gives annotations without their prefix their current names. Beside its successor, a deprecated
/// one stays, and is then rejected as unknown.
pub fn rename(annotations: &mut BTreeMap<String, String>) {
    let old = HOOK_SECONDS.trim_start_matches(crate::request::PREFIX);
    if !annotations.contains_key("hook-timeout")
        && let Some(seconds) = annotations.remove(old)
    {
        annotations.insert("hook-timeout".to_owned(), seconds + "s");
    }
}
