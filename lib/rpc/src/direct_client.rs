//! Where every HTTP client of the program begins.
//!
//! Requests carry tokens, keys and records. They go to the configured address and nowhere else: `reqwest` alone would
//! send them to a proxy that a variable such as `HTTP_PROXY` names, and repeat them wherever a redirect points.

use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder};

/// A builder of clients that ignore proxy variables, and return a redirect as the response.
pub fn direct_client() -> ClientBuilder {
    Client::builder().redirect(Policy::none()).no_proxy()
}
