//! The operations of the API, each with its documentation and its handler.

use std::sync::Arc;

use axum::routing::MethodRouter;
use schemars::{JsonSchema, Schema, SchemaGenerator};

use super::{Api, backend::Backend, json::JSON};

/// Generates the schema of a type.
pub type SchemaOf = fn(&mut SchemaGenerator) -> Schema;

fn schema<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    generator.subschema_for::<T>()
}

/// The documentation of an operation.
pub struct Operation {
    /// The HTTP method, in lower case.
    pub method: &'static str,
    /// The path. The parameter `{*path}` may contain slashes.
    pub path: &'static str,
    /// The operation's id, for client generators.
    pub id: &'static str,
    /// The operation's summary.
    pub summary: &'static str,
    /// The headers that the operation reads.
    pub headers: &'static [&'static str],
    /// The schema of the query.
    pub query: Option<SchemaOf>,
    /// The schema of the request's body.
    pub body: Option<SchemaOf>,
    /// The successful response.
    pub response: ResponseSpec,
    /// Problems beside those of every operation.
    pub problems: &'static [u16],
}

/// A successful response.
pub struct ResponseSpec {
    /// The HTTP status code.
    pub status: u16,
    /// The description.
    pub description: &'static str,
    /// The media type; `None` without a body.
    pub media_type: Option<&'static str>,
    /// The schema of the body; `None` for any bytes.
    pub schema: Option<SchemaOf>,
}

/// An operation and its handler.
pub struct Route<B: Backend> {
    /// The operation.
    pub operation: Operation,
    /// Its handler.
    pub handler: MethodRouter<Arc<Api<B>>>,
}

impl<B: Backend> Route<B> {
    /// Creates an operation that responds with 204, unless another response is set.
    pub fn new(
        (method, path): (&'static str, &'static str),
        id: &'static str,
        summary: &'static str,
        handler: MethodRouter<Arc<Api<B>>>,
    ) -> Self {
        let response = ResponseSpec {
            status: 204,
            description: "Done",
            media_type: None,
            schema: None,
        };
        let (headers, problems) = (&[], &[]);
        let operation = Operation {
            method,
            path,
            id,
            summary,
            headers,
            query: None,
            body: None,
            response,
            problems,
        };
        Self { operation, handler }
    }

    /// Adds headers that the operation reads.
    pub fn headers(mut self, headers: &'static [&'static str]) -> Self {
        self.operation.headers = headers;
        self
    }

    /// Sets the type of the query.
    pub fn query<T: JsonSchema>(mut self) -> Self {
        self.operation.query = Some(schema::<T>);
        self
    }

    /// Sets the type of the request's body.
    pub fn body<T: JsonSchema>(mut self) -> Self {
        self.operation.body = Some(schema::<T>);
        self
    }

    /// Responds with JSON.
    pub fn returns<T: JsonSchema>(mut self, status: u16, description: &'static str) -> Self {
        self.operation.response = ResponseSpec {
            status,
            description,
            media_type: Some(JSON),
            schema: Some(schema::<T>),
        };
        self
    }

    /// Responds with bytes.
    pub fn returns_bytes(mut self, media_type: &'static str, description: &'static str) -> Self {
        self.operation.response = ResponseSpec {
            status: 200,
            description,
            media_type: Some(media_type),
            schema: None,
        };
        self
    }

    /// Responds with a stream of these values.
    pub fn returns_stream<T: JsonSchema>(
        mut self,
        media_type: &'static str,
        description: &'static str,
    ) -> Self {
        self.operation.response = ResponseSpec {
            status: 200,
            description,
            media_type: Some(media_type),
            schema: Some(schema::<T>),
        };
        self
    }

    /// Adds problems that the operation may return.
    pub fn problems(mut self, problems: &'static [u16]) -> Self {
        self.operation.problems = problems;
        self
    }
}
