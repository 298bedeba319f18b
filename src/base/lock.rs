//! Locks a mutex without an error case.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// No caller can panic halfway through a change, so a poisoned lock is still consistent.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
