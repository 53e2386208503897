//! The variables that make a measurement shorter or longer. An empty one counts as unset.

use anyhow::{Context, Result};

/// Returns the numbers of a variable such as `SIZES=100,1000`.
pub fn numbers(name: &str, default: &[usize]) -> Result<Vec<usize>> {
    let text = std::env::var(name).unwrap_or_default();
    if text.is_empty() {
        return Ok(default.to_vec());
    }
    let numbers: Result<_, _> = text.split(',').map(str::parse).collect();
    numbers.with_context(|| format!("{name}={text}: write whole numbers, with commas between"))
}

/// Returns the number of a variable such as `SAMPLES=5`.
pub fn number(name: &str, default: usize) -> Result<usize> {
    Ok(numbers(name, &[default])?[0])
}
