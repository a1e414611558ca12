//! The root key wrapped by HashiCorp Vault or OpenBao, with a key of their transit engine, which never leaves them.

use anyhow::{Context, Result, anyhow, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::{Certificate, Method, Url};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fs;
use std::io;
use std::path::PathBuf;
use std::time::Duration;
use zeroize::Zeroizing;

const TIMEOUT: Duration = Duration::from_secs(10);

/// A key of a transit engine.
#[derive(Clone, Debug, clap::Args, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct VaultKey {
    /// The address, such as `https://vault.example.org:8200`
    #[arg(long, value_name = "URL")]
    address: String,
    /// The name of the key in the transit engine
    #[arg(long, value_name = "NAME")]
    key: String,
    /// Where the transit engine is mounted
    #[arg(long, value_name = "PATH", default_value = "transit")]
    mount: String,
    /// A file with a token that may encrypt and decrypt with the key. A running server renews it
    #[arg(long, value_name = "FILE")]
    token: PathBuf,
    /// The authority that signed its certificate, in PEM [default: those of the system]
    #[arg(long, value_name = "FILE")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ca: Option<PathBuf>,
}

impl VaultKey {
    /// The same with paths that hold from any folder.
    pub fn absolute(self) -> io::Result<Self> {
        Ok(Self {
            token: std::path::absolute(self.token)?,
            ca: self.ca.map(std::path::absolute).transpose()?,
            ..self
        })
    }

    pub(super) fn describe(&self) -> String {
        format!("Vault at {}", self.address)
    }

    pub(super) async fn wrap(&self, key: &[u8; 32]) -> Result<String> {
        let key = Zeroizing::new(STANDARD.encode(key));
        let answer = self
            .transit("encrypt", &json!({ "plaintext": *key }))
            .await?;
        let wrapped = answer.pointer("/data/ciphertext").and_then(Value::as_str);
        Ok(wrapped.context("it gave no ciphertext")?.to_owned())
    }

    pub(super) async fn unwrap(&self, wrapped: &str) -> Result<Zeroizing<Vec<u8>>> {
        let wrapped = json!({ "ciphertext": wrapped });
        let answer = self.transit("decrypt", &wrapped).await?;
        let key = answer.pointer("/data/plaintext").and_then(Value::as_str);
        let key = STANDARD.decode(key.context("it gave no plaintext")?);
        Ok(Zeroizing::new(key.context("it gave no base64")?))
    }

    async fn transit(&self, what: &str, body: &Value) -> Result<Value> {
        let path = format!("{}/{what}/{}", self.mount, self.key);
        self.ask(Method::POST, &path, Some(body)).await
    }

    pub(super) fn read_token(&self) -> Result<Zeroizing<String>> {
        let token = fs::read_to_string(&self.token).map(Zeroizing::new);
        token.with_context(|| format!("reading {}", self.token.display()))
    }

    /// Calls a path of Vault's API.
    pub(super) async fn ask(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value> {
        let mut http = rpc::direct_client().timeout(TIMEOUT);
        if let Some(path) = &self.ca {
            let read = || -> Result<_> { Ok(Certificate::from_pem_bundle(&fs::read(path)?)?) };
            http =
                http.tls_certs_only(read().with_context(|| format!("reading {}", path.display()))?);
        }
        let token = self.read_token()?;
        let address = self.address.trim_end_matches('/');
        ensure!(
            is_private(address),
            "{address} is not https, so others could read the key on its way"
        );
        let mut request = http
            .build()?
            .request(method, format!("{address}/v1/{path}"))
            .header("X-Vault-Token", token.trim());
        if let Some(body) = body {
            request = request
                .header("Content-Type", "application/json")
                .body(body.to_string());
        }
        let response = request.send().await?;
        let status = response.status();
        ensure!(
            !status.is_redirection(),
            "it answered {status}, and redirects are not followed; name the active server, or a server that forwards \
             requests to it"
        );
        let answer: Value = serde_json::from_slice(&response.bytes().await?).unwrap_or_default();
        match status.is_success() {
            true => Ok(answer),
            false => Err(anyhow!("it answered {status}: {}", answer["errors"])),
        }
    }
}

/// Whether an address has TLS, or is on this machine.
fn is_private(address: &str) -> bool {
    Url::parse(address).is_ok_and(|url| {
        let is_here = matches!(url.host_str(), Some("127.0.0.1" | "[::1]" | "localhost"));
        url.scheme() == "https" || (url.scheme() == "http" && is_here)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The token and the key never cross a network in the clear.
    #[test]
    fn addresses_are_checked() {
        for (address, is_taken) in [
            ("https://vault.example.org:8200", true),
            ("http://127.0.0.1:8200", true),
            ("http://[::1]:8200", true),
            ("http://localhost:8200", true),
            ("http://vault.example.org:8200", false),
            ("http://localhost:8200@vault.example.org", false),
            ("localhost:8200", false),
        ] {
            assert_eq!(is_private(address), is_taken, "{address}");
        }
    }
}
