//! Exit codes, which scripts rely on, and errors for people.

use std::fmt;

/// The result of a command, as an exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Success.
    Ok,
    /// Wrong usage, or the API server failed or rejected the request.
    Error,
    /// The config, revision, key, lock or counter does not exist.
    NotFound,
    /// The config is not ready, its rollout was rolled back, `lint` found problems, or a counter or
    /// queue does not allow the operation.
    Failed,
    /// Timed out, a rollout is in progress, or the result of an operation is unknown.
    InProgress,
    /// `diff --exit-code` found differences.
    Different,
    /// `lock run`: the exit code of the command.
    Command(u8),
    /// `lock run`: the API server is not available, or rejects the request.
    ServerUnavailable,
    /// `lock run`: the lock was lost before the command had ended.
    LockLost,
    /// `lock run`: the lock was not acquired in time.
    LockTimeout,
    /// `lock run`: wrong usage.
    LockRunUsage,
}

impl Exit {
    /// The exit code of the process.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Ok => 0,
            Self::Error => 1,
            Self::NotFound => 2,
            Self::Failed => 3,
            Self::InProgress => 4,
            Self::Different => 5,
            Self::Command(code) => code,
            // 124 to 127 as in timeout(1) and env(1); 122 and 123 are free.
            Self::ServerUnavailable => 122,
            Self::LockLost => 123,
            Self::LockTimeout => 124,
            Self::LockRunUsage => 125,
        }
    }
}

/// The reason why a command failed, for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CliError {
    /// The exit code.
    pub exit: Exit,
    /// The problem, its object, and what to do.
    pub message: String,
}

impl CliError {
    /// An error with exit code 1: wrong usage, or a failed call.
    #[must_use]
    pub fn new(message: impl Into<String>) -> Self {
        Self {
            exit: Exit::Error,
            message: message.into(),
        }
    }

    /// An error with exit code 3: the state of an object does not allow the command.
    #[must_use]
    pub fn failed(message: impl Into<String>) -> Self {
        Self {
            exit: Exit::Failed,
            message: message.into(),
        }
    }

    /// An error with exit code 2: something does not exist.
    #[must_use]
    pub fn not_found(message: impl Into<String>) -> Self {
        Self {
            exit: Exit::NotFound,
            message: message.into(),
        }
    }
}

impl fmt::Display for CliError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for CliError {}

/// The result of a command.
pub type Result<T = Exit> = std::result::Result<T, CliError>;
