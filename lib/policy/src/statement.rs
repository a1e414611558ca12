//! Statements: their elements, and whether they apply to a request.

use crate::PolicyKind;
use crate::action;
use crate::condition::{self, Condition};
use crate::document::Node;
use crate::error::{PolicyError, Within};
use crate::lookup::{Key, Keys, Lookup};
use crate::pattern::{Pattern, Syntax};
use crate::pattern_lists::{Compared, ListIndex, PatternList, PatternLists};
use crate::principal::{self, Principals};
use crate::request::{Effect, NoKeys, Principal};
use crate::resource::{self, ResourceNames};
use crate::text::Text;
use std::collections::BTreeSet;

#[derive(Debug)]
pub(crate) struct Statement {
    pub(crate) effect: Effect,
    pub(crate) principals: Principals,
    pub(crate) actions: ListIndex,
    pub(crate) resources: ListIndex,
    pub(crate) conditions: Vec<Condition>,
    /// The keys in its conditions and variables.
    pub(crate) keys: Vec<Key>,
}

/// What several statements of a policy may have in common.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub(crate) keys: Keys,
    pub(crate) actions: PatternLists,
    pub(crate) resources: PatternLists,
    /// Whether a value of `Action` or `NotAction` matches only actions that were added at feature level 11.
    pub(crate) names_level_11_action: bool,
}

/// A request, as statements see it.
pub(crate) struct Asked<'r> {
    pub(crate) principal: Principal<'r>,
    /// In lower case.
    pub(crate) action: Compared<'r>,
    pub(crate) resource: ResourceNames<'r>,
    pub(crate) lookup: Lookup<'r>,
}

impl Statement {
    /// Whether it applies to a request. `by_name` is for [`Principals::include`].
    pub(crate) fn applies(&self, asked: &Asked<'_>, by_name: bool) -> bool {
        let lookup = &asked.lookup;
        let holds = |condition: &Condition| {
            if lookup.is_waived(condition.key) {
                self.effect == Effect::Allow
            } else {
                condition.holds(lookup)
            }
        };
        asked.action.is_in(self.actions, lookup)
            && self.principals.include(asked.principal, by_name)
            && asked.resource.is_in(self.resources, self.effect, lookup)
            && self.conditions.iter().all(holds)
    }
}

/// Reads the statements of a document.
pub(crate) fn parse_all(
    document: Node,
    kind: PolicyKind<'_>,
    shared: &mut Shared,
) -> Result<Vec<Statement>, PolicyError> {
    let mut variables = false;
    let mut statements = None;
    for (name, node) in document.object()? {
        match name.as_str() {
            "Version" => match node.text().within("Version")?.as_str() {
                "2012-10-17" => variables = true,
                "2008-10-17" => {}
                _ => {
                    let problem = "the versions are 2012-10-17 and 2008-10-17";
                    return Err(PolicyError::new(problem).within("Version"));
                }
            },
            "Id" => drop(node.text().within("Id")?),
            "Statement" => statements = Some(node.list().within("Statement")?),
            _ => {
                let problem = "a policy has only the elements Version, Id and Statement";
                return Err(PolicyError::new(problem));
            }
        }
    }
    let statements = statements.ok_or_else(|| PolicyError::new("Statement is missing"))?;
    let mut names = BTreeSet::new();
    let mut all = Vec::with_capacity(statements.len());
    for (at, node) in (1..).zip(statements) {
        let read = parse(node, kind, variables, shared).and_then(|(name, statement)| {
            match name.is_some_and(|name| !names.insert(name)) {
                true => Err(PolicyError::new("another statement has the same Sid")),
                false => Ok(statement),
            }
        });
        all.push(read.within(format!("statement {at}"))?);
    }
    Ok(all)
}

fn parse(
    node: Node,
    kind: PolicyKind<'_>,
    variables: bool,
    shared: &mut Shared,
) -> Result<(Option<String>, Statement), PolicyError> {
    let keys = &mut shared.keys;
    let mut name = None;
    let mut effect = None;
    let mut principals = None;
    let mut actions = None;
    let mut resources = None;
    let mut conditions = Vec::new();
    for (element, node) in node.object()? {
        match element.as_str() {
            "Sid" => name = Some(node.text().within("Sid")?).filter(|name| !name.is_empty()),
            "Effect" => {
                effect = Some(match node.text().within("Effect")?.as_str() {
                    "Allow" => Effect::Allow,
                    "Deny" => Effect::Deny,
                    _ => {
                        let problem = "this must be Allow or Deny";
                        return Err(PolicyError::new(problem).within("Effect"));
                    }
                });
            }
            "Principal" => {
                let only = Principals::Only(principal::parse(node).within("Principal")?);
                set(&mut principals, only, "Principal and NotPrincipal")?;
            }
            "NotPrincipal" => {
                let but = Principals::AllBut(principal::parse(node).within("NotPrincipal")?);
                set(&mut principals, but, "Principal and NotPrincipal")?;
            }
            "Action" | "NotAction" => {
                let negated = element == "NotAction";
                let (any_of, has_new) = parse_actions(node, kind, keys).within(element)?;
                shared.names_level_11_action |= has_new;
                let list = PatternList { negated, any_of };
                set(&mut actions, list, "Action and NotAction")?;
            }
            "Resource" | "NotResource" => {
                let negated = element == "NotResource";
                let any_of = parse_resources(node, kind, variables, keys).within(element)?;
                let list = PatternList { negated, any_of };
                set(&mut resources, list, "Resource and NotResource")?;
            }
            "Condition" => {
                conditions = condition::parse(node, variables, keys).within("Condition")?
            }
            _ => {
                let problem = "an element has an unknown name. A statement has Sid, Effect, Principal, Action, \
                     Resource, Condition, and NotPrincipal, NotAction or NotResource";
                return Err(PolicyError::new(problem));
            }
        }
    }
    let missing = |element: &str| PolicyError::new(format!("{element} is missing"));
    let effect = effect.ok_or_else(|| missing("Effect"))?;
    let principals = match (kind, principals) {
        (PolicyKind::Bucket { .. } | PolicyKind::Trust, None) => return Err(missing("Principal")),
        (PolicyKind::Bucket { .. } | PolicyKind::Trust, Some(Principals::AllBut(_)))
            if effect == Effect::Allow =>
        {
            let problem = "with Allow, this would allow nearly everybody. Use Principal";
            return Err(PolicyError::new(problem).within("NotPrincipal"));
        }
        (PolicyKind::Bucket { .. } | PolicyKind::Trust, Some(principals)) => principals,
        (PolicyKind::User, None) => Principals::Owner,
        (PolicyKind::User, Some(_)) => {
            let problem = "the policy of a user or group names no principals";
            return Err(PolicyError::new(problem));
        }
    };
    let resources = match (kind, resources) {
        // It belongs to the role, which is the only resource.
        (PolicyKind::Trust, None) => PatternList {
            negated: true,
            any_of: Vec::new(),
        },
        (PolicyKind::Trust, Some(_)) => {
            return Err(PolicyError::new("a trust policy has no Resource"));
        }
        (_, resources) => resources.ok_or_else(|| missing("Resource"))?,
    };
    let actions = actions.ok_or_else(|| missing("Action"))?;
    let statement = Statement {
        effect,
        principals,
        actions: shared.actions.add(actions),
        resources: shared.resources.add(resources),
        conditions,
        keys: shared.keys.take_used(),
    };
    Ok((name, statement))
}

fn set<T>(slot: &mut Option<T>, value: T, elements: &str) -> Result<(), PolicyError> {
    match slot.replace(value) {
        None => Ok(()),
        Some(_) => Err(PolicyError::new(format!("{elements} exclude each other"))),
    }
}

/// Also returns whether a value matches only actions that were added at feature level 11.
fn parse_actions(
    node: Node,
    kind: PolicyKind<'_>,
    keys: &mut Keys,
) -> Result<(Vec<Pattern>, bool), PolicyError> {
    let syntax = Syntax {
        wildcards: true,
        variables: false,
    };
    let (mut actions, mut has_new) = (Vec::new(), false);
    for (at, text) in (1..).zip(node.texts()?) {
        let text = text.to_ascii_lowercase();
        if let Some(problem) = action_problem(&text, kind) {
            return Err(PolicyError::new(format!("value {at} {problem}")));
        }
        let pattern = Pattern::parse(&text, syntax, keys)?;
        if let Some(name) = text.strip_prefix("s3:")
            && !exists(name, action::names_before_level_11())?
        {
            if !exists(name, action::names())? {
                return Err(PolicyError::new(format!(
                    "value {at} matches no action of S3"
                )));
            }
            has_new = true;
        }
        if kind == PolicyKind::Trust
            && !exists(
                text.strip_prefix("sts:").unwrap_or_default(),
                action::OF_TRUST,
            )?
        {
            let problem = format!("value {at} matches no action such as sts:AssumeRole");
            return Err(PolicyError::new(problem));
        }
        actions.push(pattern);
    }
    Ok((actions, has_new))
}

/// Whether any of these actions matches this pattern.
fn exists(
    name: &str,
    actions: impl IntoIterator<Item = &'static str>,
) -> Result<bool, PolicyError> {
    let syntax = Syntax {
        wildcards: true,
        variables: false,
    };
    let keys = Keys::default();
    let pattern = Pattern::parse(name, syntax, &mut Keys::default())?;
    let lookup = Lookup::new(&keys, &NoKeys);
    Ok(actions
        .into_iter()
        .any(|name| pattern.matches(&Text::new(name), &lookup)))
}

/// What is wrong with an action in lower case.
fn action_problem(text: &str, kind: PolicyKind<'_>) -> Option<&'static str> {
    if text == "*" {
        return None;
    }
    let Some((service, name)) = text.split_once(':') else {
        return Some("is no action such as s3:GetObject");
    };
    let of_service = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    let of_name = |byte: u8| byte.is_ascii_alphanumeric() || b"*?".contains(&byte);
    let formed = !service.is_empty() && service.bytes().all(of_service);
    if !formed || name.is_empty() || !name.bytes().all(of_name) {
        return Some("is no action such as s3:GetObject");
    }
    match kind {
        PolicyKind::Bucket { .. } if service != "s3" => Some("is no action of S3"),
        _ => None,
    }
}

fn parse_resources(
    node: Node,
    kind: PolicyKind<'_>,
    variables: bool,
    keys: &mut Keys,
) -> Result<Vec<Pattern>, PolicyError> {
    let syntax = Syntax {
        wildcards: true,
        variables,
    };
    let mut resources = Vec::new();
    for (at, mut text) in (1..).zip(node.texts()?) {
        let place = || format!("value {at}");
        if text != "*" && !text.starts_with("arn:") {
            let problem = "this must be \"*\" or an ARN such as arn:aws:s3:::bucket/*";
            return Err(PolicyError::new(problem).within(place()));
        }
        // AWS completes ARNs that lack fields.
        if text != "*" && text.matches(':').count() < 5 {
            text.push_str(":*");
        }
        let pattern = Pattern::parse(&text, syntax, keys).within(place())?;
        if let PolicyKind::Bucket { name } = kind
            && !resource::may_match_bucket(&pattern, name)
            && !resource::may_match_version(&pattern, name)
        {
            let problem = "this is neither the policy's bucket, a data set version of it, nor an object in them";
            return Err(PolicyError::new(problem).within(place()));
        }
        resources.push(pattern);
    }
    Ok(resources)
}
