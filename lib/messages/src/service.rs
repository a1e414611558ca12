//! How a service of the metadata servers and its calls are declared.
//!
//! ```text
//! service! {
//!     /// What the service is for.
//!     pub trait UsageService at "/usages/" in usage_calls {
//!         /// What the call does.
//!         #[call(Idempotent, by: Metadata | Operator, audit: Command, scope: read(bucket))]
//!         fn rotate_key(bucket: BucketId, from: u32) -> BucketKeyVersions;
//!     }
//! }
//! ```
//!
//! | part | says |
//! | --- | --- |
//! | `Idempotent` | whether the call may be repeated, and which servers answer it: a [`RetrySafety`] |
//! | `by` | whose certificates may make the call: [`CertificateRole`]s |
//! | `audit` | how the audit records the call: an [`AuditRule`] |
//! | `scope` | what limits a gateway to its label, or a storage server to its disks: see [`scoped_call`](crate::scoped_call) |
//!
//! No part has a default. The names of a call and of its arguments are sent, so they never change. An argument that is added
//! later has `#[serde(default, skip_serializing_if = …)]` before it. Servers of the previous release ignore it.
//!
//! The declaration becomes the trait, whose methods return a [`MetadataFuture`](super::metadata::MetadataFuture), and its
//! implementation for [`RemoteServices`](super::calls::RemoteServices). A module and a macro, both named `usage_calls`
//! here, have the rest:
//!
//! | item | is |
//! | --- | --- |
//! | `usage_calls::answer` | the dispatch of an encoded call |
//! | `usage_calls::rotate_key` | the path, arguments and answer of one call |
//! | `usage_calls::Fake` | the trait for tests, in which every call that is left out answers `NoSuchCall` |
//! | `usage_calls!(answered by T)` | the implementation by the `async fn`s of `T` that are named like the calls |
//! | `usage_calls!(answered by T through parts)` | the same by parts of `T`: the function `parts::rotate_key` returns the part that has `rotate_key` |
//! | `usage_calls!(scoped by T)` | the implementation that applies each `scope` and then calls `T`'s field `server` |

use super::calls::RetrySafety;
use super::certificates::CertificateRole;

/// What is declared about a call.
#[derive(Clone, Copy, Debug)]
pub struct CallSpec {
    pub path: &'static str,
    pub retry: RetrySafety,
    pub callers: &'static [CertificateRole],
    pub audit: AuditRule,
    /// As it is written in the declaration.
    pub scope: &'static str,
    /// Shows encoded arguments without secrets: `id: "AKIA", state: Disabled`. `None` if they cannot be decoded.
    pub describe: fn(&[u8]) -> Option<String>,
}

/// How the audit records a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditRule {
    /// Not at all. The call hands out nothing of a user's, and changes nothing that a user or an operator decides.
    Routine,
    /// With its result, before it is answered.
    Read,
    /// As a read, but once in a while for each gateway and access key: gateways ask for a secret twice a second.
    Secret,
    /// Before it is carried out, and its outcome afterwards. An answer `Waiting { .. }` is recorded as waiting for a second
    /// operator.
    Command,
    /// As a command about all of the bucket in the argument `bucket`, in these words.
    BucketCommand(&'static str),
    /// As a command that always waits for a second operator.
    Request,
    /// As a command that waits for a second operator if it answers `false`.
    Approval,
}

/// Declares a service. The module's documentation has the syntax.
macro_rules! service {
    (
        $(#[doc = $service_doc:literal])+
        pub trait $service:ident $(: $parent:ident)? at $prefix:literal in $calls:ident {$(
            $(#[doc = $doc:literal])+
            #[call($retry:ident, by: $($role:ident)|+, audit: $audit:ident $(($words:literal))?, scope: $($scope:tt)+)]
            fn $name:ident($($(#[$encoding:meta])? $argument:ident: $type:ty),* $(,)?) -> $output:ty;
        )+}
    ) => {
        $(#[doc = $service_doc])+
        pub trait $service: $($parent +)? Send + Sync + 'static {$(
            $(#[doc = $doc])+
            fn $name(&self, $($argument: $type),*) -> $crate::metadata::MetadataFuture<'_, $output>;
        )+}

        #[doc = concat!("The calls of [`", stringify!($service), "`].")]
        #[allow(non_camel_case_types, unused_imports, reason = "the types are named after the calls, which need not use the imports")]
        pub mod $calls {
            use super::*;
            use ::types::codec;
            use $crate::calls::{self as encoded, DispatchResult, RemoteServices, RetrySafety, Transport};
            use $crate::metadata::{MetadataError, MetadataFuture};
            use $crate::service::{AuditRule, CallSpec};

            pub const PREFIX: &str = $prefix;

            pub(crate) const CALLS: &[CallSpec] = &[$(CallSpec {
                path: $name::PATH,
                retry: RetrySafety::$retry,
                callers: &[$($crate::certificates::CertificateRole::$role),+],
                audit: AuditRule::$audit $(($words))?,
                scope: stringify!($($scope)+),
                describe: |body| {
                    let $name::Arguments { $($argument),* } = codec::decode(body).ok()?;
                    let parts: &[String] = &[$(format!(concat!(stringify!($argument), ": {:?}"), $argument)),*];
                    Some(parts.join(", "))
                },
            }),+];

            $(pub mod $name {
                use super::super::*;

                pub const PATH: &str = concat!($prefix, stringify!($name));

                #[derive(serde::Deserialize)]
                pub struct Arguments { $($(#[$encoding])? pub $argument: $type),* }
                // By these names the macro below finds the types from another crate.
                pub type Answer = $output;
                $(pub type $argument = $type;)*
            })+

            /// Answers the call with this body. `name` is its path without the prefix.
            pub fn answer<'a>(service: &'a dyn $service, name: &str, body: &[u8]) -> DispatchResult<'a> {
                match name {
                    $(stringify!($name) => Some(codec::decode(body).map(|$name::Arguments { $($argument),* }| {
                        encoded::encode_answer(service.$name($($argument),*))
                    })),)+
                    _ => None,
                }
            }

            impl<C: Transport> $service for RemoteServices<C> {$(
                fn $name(&self, $($argument: $type),*) -> MetadataFuture<'_, $output> {
                    use $crate::origin::Origins;
                    #[derive(serde::Serialize)]
                    struct Arguments {
                        $($(#[$encoding])? $argument: $type,)*
                        #[serde(skip_serializing_if = "Origins::is_unknown")]
                        asked_by: Origins,
                    }
                    // This function is not generic, so it is compiled once and not for each transport.
                    fn send(transport: &dyn Transport, arguments: Arguments) -> MetadataFuture<'_, $output> {
                        let (path, repeat) = ($name::PATH, RetrySafety::$retry);
                        encoded::ask(transport, encoded::Call { path, body: codec::encode(&arguments), repeat })
                    }
                    send(&self.0, Arguments { $($argument,)* asked_by: Origins::current() })
                }
            )+}

            /// For tests only: a service that answers `NoSuchCall` to every call that it leaves out.
            pub trait Fake: $($parent +)? Send + Sync + 'static {$(
                fn $name(&self, $(_: $type),*) -> MetadataFuture<'_, $output> {
                    Box::pin(async { Err(MetadataError::NoSuchCall) })
                }
            )+}

            #[diagnostic::do_not_recommend]
            impl<T: Fake> $service for T {$(
                fn $name(&self, $($argument: $type),*) -> MetadataFuture<'_, $output> {
                    Fake::$name(self, $($argument),*)
                }
            )+}
        }

        #[doc = concat!("Implements [`", stringify!($service), "`], as [`service`](mod@crate::service) explains.")]
        #[macro_export]
        macro_rules! $calls {
            (answered by $server:ident) => { const _: () = {
                use $crate::{$calls as calls, metadata::MetadataFuture};
                // The trait is not in scope here. So a missing function is an error, and not a method that calls itself.
                mod every_call_has_a_function {
                    const _: () = { $(let _ = super::$server::$name;)+ };
                }
                impl $crate::$service for $server {$(
                    fn $name(&self, $($argument: calls::$name::$argument),*) -> MetadataFuture<'_, calls::$name::Answer> {
                        Box::pin($server::$name(self, $($argument),*))
                    }
                )+}
            }; };
            (answered by $server:ident through $parts:ident) => { const _: () = {
                use $crate::{$calls as calls, metadata::MetadataFuture};
                impl $crate::$service for $server {$(
                    fn $name(&self, $($argument: calls::$name::$argument),*) -> MetadataFuture<'_, calls::$name::Answer> {
                        Box::pin($parts::$name(self).$name($($argument),*))
                    }
                )+}
            }; };
            (scoped by $limits:ident) => { const _: () = {
                use $crate::{$calls as calls, metadata::MetadataFuture};
                #[allow(unused_mut, reason = "a scope changes only some arguments")]
                impl $crate::$service for $limits {$(
                    fn $name(&self, $(mut $argument: calls::$name::$argument),*) -> MetadataFuture<'_, calls::$name::Answer> {
                        Box::pin(async move { $crate::scoped_call!(self, $name($($argument),*), $($scope)+) })
                    }
                )+}
            }; };
        }
    };
}
pub(super) use service;

/// Makes a call within its `scope`, which is a list of steps. Each step names a method of the type that limits callers:
/// `LabelScoped` or `NodeScoped` in the metadata service.
///
/// | step | does |
/// | --- | --- |
/// | `none` | nothing: the call touches nothing that has a label, or its callers have no limits |
/// | `check(argument.field)` | gets a `&mut` to part of the arguments, and refuses the call or changes that part |
/// | `then filter` | comes last, gets the answer, and returns what the caller may see of it |
/// | `instead method` | comes last, gets all arguments, and answers the call itself |
#[macro_export]
macro_rules! scoped_call {
    ($limits:ident, $name:ident $arguments:tt, $(none)?) => {
        $limits.server.$name $arguments.await
    };
    ($limits:ident, $name:ident $arguments:tt, then $filter:ident) => {
        $limits.$filter($limits.server.$name $arguments.await?).await
    };
    ($limits:ident, $name:ident $arguments:tt, instead $method:ident) => {
        $limits.$method $arguments.await
    };
    ($limits:ident, $name:ident $arguments:tt, $check:ident($($part:expr),*) $(, $($rest:tt)+)?) => {{
        $limits.$check($(&mut $part),*).await?;
        $crate::scoped_call!($limits, $name $arguments, $($($rest)+)?)
    }};
}
