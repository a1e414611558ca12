//! Tests against a stand-in over https. `tests/sign_in/` has real providers.

mod directory;
mod gateway;
mod logins;
mod stand_in;

use crate::IdentityError;
use messages::sign_in::SignInRefusal;
use std::fmt::Debug;
use std::time::Duration;

/// Lets time pass for what is cached. The clock has to run while sockets are used.
async fn pass(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

#[track_caller]
fn refusal<T: Debug>(answer: Result<T, IdentityError>) -> SignInRefusal {
    match answer {
        Err(IdentityError::Refused(refusal)) => refusal,
        other => panic!("not refused: {other:?}"),
    }
}

#[track_caller]
fn assert_unreachable<T: Debug>(answer: Result<T, IdentityError>, expected: &str) {
    match answer {
        Err(IdentityError::Unreachable(reason)) if reason.contains(expected) => {
            assert!(!reason.contains(char::is_control), "{reason:?}");
            assert!(!reason.contains("hush"), "a secret is in {reason}");
        }
        other => panic!("expected {expected:?}: {other:?}"),
    }
}
