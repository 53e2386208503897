//! One type for all fake registers. Locks, counters and quorums are generic, so each type of
//! register compiles them again, which takes longer than their tests run.

use std::{sync::Arc, time::Duration};

use futures::{future::BoxFuture, stream::BoxStream};
use quorate_coordination::{Register, RegisterError, Version, Versioned};

/// Any register with this state and version. Clones are the same register.
#[derive(Clone)]
pub struct Boxed<S, V = u64>(Arc<dyn DynRegister<S, V>>);

pub fn boxed<R: Register>(register: R) -> Boxed<R::State, R::Version> {
    Boxed(Arc::new(register))
}

type Reply<'a, T> = BoxFuture<'a, Result<T, RegisterError>>;
type Events<S, V> = BoxStream<'static, Option<Versioned<S, V>>>;

/// All methods of [`Register`], also those with a default, for a trait object.
trait DynRegister<S, V>: Send + Sync {
    fn read(&self) -> Reply<'_, Versioned<S, V>>;
    fn compare_and_swap<'a>(&'a self, base: &'a V, next: &'a S) -> Reply<'a, V>;
    fn watch(&self, from: &V) -> Events<S, V>;
    fn watch_for(&self, from: &V, concerned: &str) -> Events<S, V>;
    fn is_selective(&self) -> bool;
    fn retry_after(&self) -> Option<Duration>;
    fn name(&self) -> String;
}

impl<S: 'static, V: 'static, R: Register<State = S, Version = V>> DynRegister<S, V> for R {
    fn read(&self) -> Reply<'_, Versioned<S, V>> {
        Box::pin(Register::read(self))
    }

    fn compare_and_swap<'a>(&'a self, base: &'a V, next: &'a S) -> Reply<'a, V> {
        Box::pin(Register::compare_and_swap(self, base, next))
    }

    fn watch(&self, from: &V) -> Events<S, V> {
        Register::watch(self, from)
    }

    fn watch_for(&self, from: &V, concerned: &str) -> Events<S, V> {
        Register::watch_for(self, from, concerned)
    }

    fn is_selective(&self) -> bool {
        Register::is_selective(self)
    }

    fn retry_after(&self) -> Option<Duration> {
        Register::retry_after(self)
    }

    fn name(&self) -> String {
        Register::name(self)
    }
}

impl<S: Clone + Send + Sync + 'static, V: Version> Register for Boxed<S, V> {
    type State = S;
    type Version = V;

    async fn read(&self) -> Result<Versioned<S, V>, RegisterError> {
        self.0.read().await
    }

    async fn compare_and_swap(&self, base: &V, next: &S) -> Result<V, RegisterError> {
        self.0.compare_and_swap(base, next).await
    }

    fn watch(&self, from: &V) -> Events<S, V> {
        self.0.watch(from)
    }

    fn watch_for(&self, from: &V, concerned: &str) -> Events<S, V> {
        self.0.watch_for(from, concerned)
    }

    fn is_selective(&self) -> bool {
        self.0.is_selective()
    }

    fn retry_after(&self) -> Option<Duration> {
        self.0.retry_after()
    }

    fn name(&self) -> String {
        self.0.name()
    }
}
