//! Models of the lock and the quorum register, which are searched for states that must not be.
//! There are only tests here.

#[cfg(test)]
mod lock;
#[cfg(test)]
mod lock_waiters;
#[cfg(test)]
mod quorum;
#[cfg(test)]
mod reconfigure;
#[cfg(test)]
mod search;
