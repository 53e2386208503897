//! Numbers of all syntaxes. A number is kept exactly as readers of the syntax take it, or rejected.

use serde_json::Number;

/// Why a number cannot be kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NumberError {
    /// An integer that neither `i64` nor `u64` holds.
    #[error("the integer is beyond 64 bits; write it as a string, in quotes")]
    BeyondInteger,
    /// A float such as `1e400`.
    #[error("the number is beyond the range of doubles; write it as a string, in quotes")]
    BeyondDouble,
    /// Infinity, or not a number.
    #[error(
        "the number is not finite, which other formats cannot represent; write it as a string, in quotes"
    )]
    NotFinite,
    /// A YAML integer such as `0123`.
    #[error(
        "readers disagree about the leading zero: some take the number as octal; write an octal \
         number such as 0o644, a decimal one without the zero, and a string in quotes"
    )]
    LeadingZero,
    /// An inline integer that the API server has stored as a double.
    #[error(
        "the API server rounds integers beyond 63 bits, so this may not be the number that was \
         written; write it as a string, in quotes, or keep it in a document of a ConfigMap"
    )]
    Rounded,
}

/// Parses the digits of an integer.
pub fn integer(digits: &str, radix: u32) -> Result<Number, NumberError> {
    i64::from_str_radix(digits, radix)
        .map(Number::from)
        .or_else(|_| u64::from_str_radix(digits, radix).map(Number::from))
        .map_err(|_| NumberError::BeyondInteger)
}

/// Parses a float, which may be `inf` or `nan`.
pub fn float(text: &str) -> Result<Number, NumberError> {
    let number = text.parse().ok().and_then(Number::from_f64);
    number.ok_or_else(|| {
        if text.contains(|c: char| c.is_ascii_digit()) {
            NumberError::BeyondDouble
        } else {
            NumberError::NotFinite
        }
    })
}

/// 2^63, the first integer that `i64` does not hold.
pub const BEYOND_I64: f64 = 9_223_372_036_854_775_808.0;

/// Whether an inline number may have been an integer that the API server has rounded: it stores
/// integers beyond 63 bits as doubles. Below -2^63, the nearest double is -2^63 itself. From 2^128
/// on, nobody means an exact integer.
pub fn may_be_rounded(number: &Number) -> bool {
    const BEYOND_INTEGERS: f64 = BEYOND_I64 * BEYOND_I64 * 4.0;
    match number.as_i64() {
        Some(integer) => integer == i64::MIN,
        None => number
            .as_f64()
            .is_some_and(|float| (BEYOND_I64..BEYOND_INTEGERS).contains(&float.abs())),
    }
}
