//! Identity providers (OpenID Connect) of the caller's tenant.
//!
//! Registering one lets trust policies name it. It does not make this gateway send anything anywhere: the keys of a
//! provider come from where the operator has said.

use super::answer::{Element, IamError, elements, text, time};
use super::form::Form;
use super::{IamResult, Session};
use messages::policies::{HeldPolicy, MAX_PROVIDER_NAME, PolicyHolder, is_provider_name};
use serde::{Deserialize, Serialize};

/// Client ids of one provider, as on AWS.
const MAX_CLIENTS: usize = 100;
const MAX_CLIENT_LENGTH: usize = 255;
/// Providers of a tenant, as on AWS.
const MAX_PROVIDERS: usize = 100;
const MAX_THUMBPRINTS: usize = 5;

/// The document of a provider. It is stored for ever, so fields are only added.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Provider {
    /// The clients whose tokens count.
    pub(super) clients: Vec<String>,
    /// Kept for clients that ask for them. Certificates are checked as for every other connection.
    thumbprints: Vec<String>,
}

impl Session {
    pub(super) async fn create_provider(&self, form: &mut Form) -> IamResult {
        let url = form.required("Url")?;
        let name = url.strip_prefix("https://").unwrap_or_default().to_owned();
        if !is_provider_name(&name) {
            let text = format!(
                "Url must begin with https:// and have at most {MAX_PROVIDER_NAME} characters after that, without a query."
            );
            return Err(IamError::invalid(&text));
        }
        let provider = Provider {
            clients: clients(form)?,
            thumbprints: thumbprints(form)?,
        };
        form.finish()?;
        self.allow("CreateOpenIDConnectProvider", "oidc-provider", &name)?;
        let known = self.accounts.policies(self.providers(), None).await?;
        if known.iter().any(|known| known.name == name) {
            return Err(IamError::exists("provider"));
        }
        if known.len() >= MAX_PROVIDERS {
            return Err(IamError::limit("There are 100 providers already."));
        }
        let arn = self.arn("oidc-provider", &name);
        self.store_provider(name, Some(&provider)).await?;
        Ok(vec![text("OpenIDConnectProviderArn", arn)])
    }

    pub(super) async fn get_provider(&self, form: &mut Form) -> IamResult {
        let name = self.provider_name(form)?;
        form.finish()?;
        self.allow("GetOpenIDConnectProvider", "oidc-provider", &name)?;
        let (held, provider) = self.provider(&name).await?;
        let list = |name, texts: Vec<String>| {
            let member = |one| text("member", one);
            elements(name, texts.into_iter().map(member).collect())
        };
        Ok(vec![
            text("Url", name),
            list("ClientIDList", provider.clients),
            list("ThumbprintList", provider.thumbprints),
            time("CreateDate", held.created),
        ])
    }

    pub(super) async fn list_providers(&self, form: &mut Form) -> IamResult {
        form.finish()?;
        self.allow("ListOpenIDConnectProviders", "oidc-provider", "")?;
        let known = self.accounts.policies(self.providers(), None).await?;
        let member = |one: HeldPolicy| -> Element {
            let arn = self.arn("oidc-provider", &one.name);
            elements("member", vec![text("Arn", arn)])
        };
        let members = known.into_iter().map(member).collect();
        Ok(vec![elements("OpenIDConnectProviderList", members)])
    }

    pub(super) async fn delete_provider(&self, form: &mut Form) -> IamResult {
        let name = self.provider_name(form)?;
        form.finish()?;
        self.allow("DeleteOpenIDConnectProvider", "oidc-provider", &name)?;
        // As on AWS, deleting one that does not exist succeeds.
        if self.provider(&name).await.is_ok() {
            self.store_provider(name, None).await?;
        }
        Ok(Vec::new())
    }

    pub(super) async fn add_client_id(&self, form: &mut Form) -> IamResult {
        let action = "AddClientIDToOpenIDConnectProvider";
        self.change_client(form, action, |clients, id| {
            if !clients.contains(&id) {
                clients.push(id);
            }
        })
        .await
    }

    pub(super) async fn remove_client_id(&self, form: &mut Form) -> IamResult {
        let action = "RemoveClientIDFromOpenIDConnectProvider";
        self.change_client(form, action, |clients, id| {
            clients.retain(|known| *known != id)
        })
        .await
    }

    pub(super) async fn update_thumbprints(&self, form: &mut Form) -> IamResult {
        let name = self.provider_name(form)?;
        let thumbprints = thumbprints(form)?;
        form.finish()?;
        let action = "UpdateOpenIDConnectProviderThumbprint";
        self.allow(action, "oidc-provider", &name)?;
        let (_, provider) = self.provider(&name).await?;
        let changed = Provider {
            thumbprints,
            ..provider
        };
        self.store_provider(name, Some(&changed)).await?;
        Ok(Vec::new())
    }

    async fn change_client(
        &self,
        form: &mut Form,
        action: &str,
        change: impl FnOnce(&mut Vec<String>, String),
    ) -> IamResult {
        let name = self.provider_name(form)?;
        let id = form.required("ClientID")?;
        form.finish()?;
        self.allow(action, "oidc-provider", &name)?;
        let (_, mut provider) = self.provider(&name).await?;
        change(&mut provider.clients, id);
        check_clients(&provider.clients)?;
        self.store_provider(name, Some(&provider)).await?;
        Ok(Vec::new())
    }

    fn providers(&self) -> PolicyHolder {
        PolicyHolder::Providers(self.caller.tenant())
    }

    /// The name of the provider whose ARN a request has: its URL without `https://`.
    fn provider_name(&self, form: &mut Form) -> IamResult<String> {
        let arn = form.required("OpenIDConnectProviderArn")?;
        let name = arn.strip_prefix(&self.arn("oidc-provider", ""));
        name.map(str::to_owned)
            .ok_or_else(|| IamError::no_such("provider"))
    }

    async fn provider(&self, name: &str) -> IamResult<(HeldPolicy, Provider)> {
        let known = self.accounts.policies(self.providers(), None).await?;
        let held = known.into_iter().find(|known| known.name == name);
        let held = held.ok_or_else(|| IamError::no_such("provider"))?;
        let provider = read(&held).ok_or_else(|| IamError::no_such("provider"))?;
        Ok((held, provider))
    }

    async fn store_provider(&self, name: String, provider: Option<&Provider>) -> IamResult<()> {
        let document = provider.map(serde_json::to_string).transpose();
        let document = document.map_err(|_| IamError::invalid("The provider cannot be stored."))?;
        self.set_policy(self.providers(), name, document).await
    }
}

/// Reads the stored document of a provider.
pub(super) fn read(held: &HeldPolicy) -> Option<Provider> {
    serde_json::from_str(&held.document).ok()
}

fn clients(form: &mut Form) -> IamResult<Vec<String>> {
    let clients = form.members("ClientIDList", MAX_CLIENTS)?;
    check_clients(&clients)?;
    Ok(clients)
}

fn check_clients(clients: &[String]) -> IamResult<()> {
    let is_long = |id: &String| id.len() > MAX_CLIENT_LENGTH;
    match clients.len() > MAX_CLIENTS || clients.iter().any(is_long) {
        true => Err(IamError::limit(
            "A provider has at most 100 client ids of 255 characters.",
        )),
        false => Ok(()),
    }
}

fn thumbprints(form: &mut Form) -> IamResult<Vec<String>> {
    let thumbprints = form.members("ThumbprintList", MAX_THUMBPRINTS)?;
    let is_right = |one: &String| one.len() == 40 && one.bytes().all(|b| b.is_ascii_hexdigit());
    match thumbprints.iter().all(is_right) {
        true => Ok(thumbprints),
        false => Err(IamError::invalid("A thumbprint has 40 hexadecimal digits.")),
    }
}
