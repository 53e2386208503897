//! JSON responses, and integers in requests.

use axum::response::{IntoResponse, Response};
use http::{HeaderValue, header};
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{DeserializeOwned, Error},
};
use serde_json::Value;

/// The media type of JSON.
pub const JSON: &str = "application/json";

/// Beyond 2^53, a double may be another integer than the client meant.
const MAX_EXACT: f64 = 9_007_199_254_740_992.0;

/// Reads an integer as JSON Schema defines it, which includes `2.0`.
#[expect(
    clippy::cast_possible_truncation,
    reason = "the number is whole and in range"
)]
pub fn integer<'de, D: Deserializer<'de>, T: DeserializeOwned>(from: D) -> Result<T, D::Error> {
    let number =
        Option::<serde_json::Number>::deserialize(from)?.map_or(Value::Null, Value::Number);
    let whole = number
        .as_f64()
        .filter(|n| n.fract() == 0.0 && n.abs() <= MAX_EXACT);
    T::deserialize(whole.map_or(number, |whole| Value::from(whole as i64))).map_err(Error::custom)
}

/// A JSON body. It is used for this crate's types only, which always serialize.
pub struct Json<T>(pub T);

impl<T: Serialize> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        let body = serde_json::to_vec(&self.0).unwrap_or_default();
        (
            [(header::CONTENT_TYPE, HeaderValue::from_static(JSON))],
            body,
        )
            .into_response()
    }
}
