//! Who asks: what a gateway says about the requests that it serves, beside each of its calls to the metadata servers.
//!
//! ```text
//! permit --scope--> its call, and tasks that take `Origins::current()` along --> a call has `asked_by`
//! ```
//!
//! A gateway's permit owns the origin, and opens a scope around each use of the data path. Below that, the origin is no
//! argument, because every call needs it and only the audit reads it. It decides nothing.
//! A call for several requests names the origin of each.

use serde::{Deserialize, Serialize, Serializer};
use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, OnceLock};

/// Where a request comes from. What is not known is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestOrigin {
    /// The id of the request, which its response has as `x-amz-request-id`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub request: String,
    /// What was asked for, such as `GetObject`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub operation: String,
    /// The id of the access key.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub key: String,
    /// The name of the user, or of the role and its session: `trainer/job-17`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub user: String,
    /// The address of the client, or of the proxy before the gateway.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub address: String,
    /// Who assumed the role: the name of a user, `PROVIDER:SUBJECT` of a web identity, or `DIRECTORY:PERSON`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub via: String,
    /// The label of the access key; the default one for an anonymous request. `None`: the sender is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<types::Label>,
}

/// The origins of the requests for which something is done.
#[derive(Clone, Default)]
pub enum Origins {
    /// It is done for no request.
    #[default]
    None,
    /// One request. Its origin is set once its signature was checked.
    One(Arc<OnceLock<RequestOrigin>>),
    /// Several, in the order in which the call names what they want.
    Several(Vec<Self>),
}

thread_local! {
    static CURRENT: RefCell<Origins> = const { RefCell::new(Origins::None) };
}

/// Makes origins the current ones until it is dropped, by exchanging both. Work may panic.
struct Current<'a>(&'a mut Origins);

impl<'a> Current<'a> {
    fn new(origins: &'a mut Origins) -> Self {
        CURRENT.with_borrow_mut(|current| std::mem::swap(current, origins));
        Self(origins)
    }
}

impl Drop for Current<'_> {
    fn drop(&mut self) {
        CURRENT.with_borrow_mut(|current| std::mem::swap(current, self.0));
    }
}

impl Origins {
    /// A request whose origin is not known yet.
    pub fn new_request() -> Self {
        Self::One(Arc::default())
    }

    /// The origins of the work that calls this.
    pub fn current() -> Self {
        CURRENT.with_borrow(Self::clone)
    }

    /// Sets the origin of the request, if this is one. Only the first call counts.
    pub fn identify(&self, origin: impl FnOnce() -> RequestOrigin) {
        if let Self::One(known) = self {
            known.get_or_init(origin);
        }
    }

    /// Does work for these requests.
    pub async fn scope<F: Future>(mut self, work: F) -> F::Output {
        let mut work = pin!(work);
        poll_fn(|context| {
            let _current = Current::new(&mut self);
            work.as_mut().poll(context)
        })
        .await
    }

    /// Whether there is nothing to say.
    pub(crate) fn is_unknown(&self) -> bool {
        match self {
            Self::None => true,
            Self::One(known) => known.get().is_none(),
            Self::Several(all) => all.iter().all(Self::is_unknown),
        }
    }

    /// The origin of the request, if this is one and it is known.
    pub fn origin(&self) -> Option<&RequestOrigin> {
        match self {
            Self::One(known) => known.get(),
            _ => None,
        }
    }
}

/// As a list, in which an unknown origin is nil.
impl Serialize for Origins {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Several(all) => to.collect_seq(all.iter().map(Self::origin)),
            one => to.collect_seq([one.origin()]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::executor::block_on;
    use futures::future::join;

    fn request(id: &str) -> Origins {
        let request = Origins::new_request();
        request.identify(|| RequestOrigin {
            request: id.to_owned(),
            ..RequestOrigin::default()
        });
        request
    }

    fn current() -> String {
        let current = Origins::current();
        current
            .origin()
            .map_or_else(String::new, |origin| origin.request.clone())
    }

    /// Work sees the origin of its own request, also when one thread does several things in turn.
    #[test]
    fn work_keeps_its_origin() {
        let work = |id: &'static str| {
            request(id).scope(async move {
                for _ in 0..3 {
                    assert_eq!(current(), id);
                    // Lets the other work run.
                    let mut waited = false;
                    poll_fn(|context| {
                        context.waker().wake_by_ref();
                        match std::mem::replace(&mut waited, true) {
                            true => std::task::Poll::Ready(()),
                            false => std::task::Poll::Pending,
                        }
                    })
                    .await;
                }
            })
        };
        block_on(join(work("a"), work("b")));
        assert_eq!(current(), "");
    }

    /// The first identity counts, and requests without one are nil among others.
    #[test]
    fn origins_are_listed_in_order() {
        let first = request("a");
        first.identify(|| unreachable!("it is known"));
        let all = Origins::Several(vec![first, Origins::new_request(), request("b")]);
        let sent = types::codec::encode(&all);
        let read: Vec<Option<RequestOrigin>> = types::codec::decode(&sent).unwrap();
        let ids: Vec<_> = read
            .iter()
            .map(|one| one.as_ref().map(|one| &*one.request))
            .collect();
        assert_eq!(ids, [Some("a"), None, Some("b")]);
        assert!(Origins::new_request().is_unknown() && !all.is_unknown());
    }
}
