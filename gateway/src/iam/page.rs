//! The page of a list that a request asks for.

use super::IamResult;
use super::answer::Listing;
use super::form::Form;
use messages::accounts::Selection;
use types::TenantId;

pub(super) struct Page {
    after: Option<String>,
    most: usize,
}

impl Page {
    pub(super) fn take(form: &mut Form) -> IamResult<Self> {
        Ok(Self {
            most: form.count("MaxItems", 1..=1000)?.unwrap_or(1000),
            after: form.take("Marker"),
        })
    }

    /// One item more than the page has, which tells whether another page follows.
    pub(super) fn selection(&self, tenant: TenantId) -> Selection {
        Selection::Page {
            tenant,
            after: self.after.clone(),
            most: self.most + 1,
        }
    }

    /// `name` gives what the list is sorted by.
    pub(super) fn cut<T>(&self, mut items: Vec<T>, name: impl Fn(&T) -> String) -> Listing<T> {
        items.sort_by_key(&name);
        items.retain(|item| self.after.as_ref().is_none_or(|after| name(item) > *after));
        let marker = (items.len() > self.most).then(|| name(&items[self.most - 1]));
        items.truncate(self.most);
        Listing { items, marker }
    }
}

/// Cuts a list that is at hand.
pub(super) fn page<T>(
    items: Vec<T>,
    form: &mut Form,
    name: impl Fn(&T) -> String,
) -> IamResult<Listing<T>> {
    Ok(Page::take(form)?.cut(items, name))
}
