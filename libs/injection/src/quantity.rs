//! Reads the quantities of Kubernetes, such as `500m` and `64Mi`.

/// Returns the thousandths of a quantity in any of the forms that a manifest may have.
#[must_use]
pub fn thousandths(quantity: &str) -> Option<f64> {
    let binary = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"].into_iter().zip(1..);
    let decimal = ["n", "u", "m"].into_iter().zip(-3..);
    let decimal = decimal.chain(["k", "M", "G", "T", "P", "E"].into_iter().zip(1..));
    let (number, factor) = binary
        .map(|(unit, power)| (unit, 1024_f64.powi(power)))
        .chain(decimal.map(|(unit, power)| (unit, 1000_f64.powi(power))))
        .find_map(|(unit, factor)| Some((quantity.strip_suffix(unit)?, factor)))
        .unwrap_or((quantity, 1.0));
    // Kubernetes keeps no finer amounts, and two forms of one amount must compare as equal.
    Some((number.parse::<f64>().ok()? * factor * 1e3).round())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_compare_by_value() {
        let rising = [
            "1m", "999m", "1", "1.5", "2", "1k", "1Ki", "1500k", "1536Ki", "2M", "2Mi", "1G", "1Gi",
        ];
        let rising = rising.map(|text| thousandths(text).unwrap());
        assert!(rising.is_sorted_by(|less, more| less < more));
        for (one, other) in [("0.5", "500m"), ("1.001", "1001m"), ("1024Ki", "1Mi")] {
            assert_eq!(thousandths(one), thousandths(other), "{one}");
        }
        assert_eq!(thousandths("many"), None);
    }
}
