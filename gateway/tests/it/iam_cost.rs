//! What requests to IAM read, beside many other accounts.

use crate::cluster::{ACCESS_KEY, OTHER_KEY, World};
use crate::iam::{ALL, allow, iam};
use crate::memory_log::MemoryLog;
use crate::wire::Reply;

const TRUST: &str = r#"{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"arn:aws:iam::000000000001:root"}}}"#;
const ARN: &str = "arn:aws:iam::000000000001:policy";

/// `request` is the action, and then parameters as `NAME=VALUE`.
async fn ask(world: &World, request: &str) -> Reply {
    let request = format!("Action={request}");
    let parameters = Vec::from_iter(request.split(' ').filter_map(|it| it.split_once('=')));
    let reply = iam(ACCESS_KEY, &parameters).send(world.address).await;
    assert_eq!(reply.status, 200, "{request}");
    reply
}

/// For each number a user with a key, a group, a role and a policy, which all belong together.
async fn add_accounts(world: &World, numbers: std::ops::Range<u32>) {
    for name in numbers.map(|number| format!("a{number:03}")) {
        for request in [
            format!("CreateUser UserName={name}"),
            format!("CreateAccessKey UserName={name}"),
            format!("CreateGroup GroupName={name}"),
            format!("AddUserToGroup GroupName={name} UserName={name}"),
            format!("CreateRole RoleName={name} AssumeRolePolicyDocument={TRUST}"),
            format!("CreatePolicy PolicyName={name} PolicyDocument={ALL}"),
            format!("AttachUserPolicy UserName={name} PolicyArn={ARN}/{name}"),
        ] {
            ask(world, &request).await;
        }
    }
}

/// A request reads no rows of the accounts that it does not name. To find members or attachments takes one more row
/// for each. Method: the fewest rows of three tries, because the service's jobs read rows, too.
#[tokio::test]
async fn requests_read_only_the_accounts_that_they_name() {
    const ADDED: u32 = 60;
    let world = World::new().await;
    allow(&world, "tester", ALL).await;
    let store = &world.service.core.log_as::<MemoryLog>().unwrap().store;
    let requests = [
        ("GetUser UserName=a001".to_owned(), 0),
        ("ListUsers MaxItems=2".to_owned(), 0),
        ("ListGroups MaxItems=2".to_owned(), 0),
        ("ListRoles MaxItems=2".to_owned(), 0),
        ("ListGroupsForUser UserName=a001".to_owned(), 0),
        ("ListGroupPolicies GroupName=a001".to_owned(), 0),
        ("AddUserToGroup GroupName=a001 UserName=a001".to_owned(), 0),
        (format!("GetAccessKeyLastUsed AccessKeyId={OTHER_KEY}"), 0),
        (format!("ListPolicyVersions PolicyArn={ARN}/a001"), 0),
        ("GetGroup GroupName=a001".to_owned(), 1),
        (format!("GetPolicy PolicyArn={ARN}/a001"), 1),
        ("ListPolicies MaxItems=2".to_owned(), 1),
    ];
    let rows_of = async |request: &str| {
        let mut fewest = u64::MAX;
        for _ in 0..3 {
            let before = store.rows_read();
            ask(&world, request).await;
            fewest = fewest.min(store.rows_read() - before);
        }
        fewest
    };
    add_accounts(&world, 0..4).await;
    let mut before = Vec::new();
    for (request, _) in &requests {
        before.push(rows_of(request).await);
    }
    add_accounts(&world, 4..4 + ADDED).await;
    for ((request, each), before) in requests.iter().zip(before) {
        let (rows, most) = (rows_of(request).await, each * ADDED + ADDED / 2);
        assert!(
            rows <= before + u64::from(most),
            "{request}: {before}, then {rows}"
        );
    }
}

/// Pages of one item give each list in full, without the accounts of other tenants.
#[tokio::test]
async fn pages_have_every_item_once() {
    let world = World::new().await;
    allow(&world, "tester", ALL).await;
    add_accounts(&world, 0..3).await;
    for user in ["a001", "a002"] {
        ask(
            &world,
            &format!("AddUserToGroup GroupName=a000 UserName={user}"),
        )
        .await;
    }
    for (list, element, expected) in [
        ("ListUsers", "UserName", "a000 a001 a002 neighbour tester"),
        ("ListGroups", "GroupName", "a000 a001 a002"),
        ("ListRoles", "RoleName", "a000 a001 a002"),
        ("ListPolicies", "PolicyName", "a000 a001 a002"),
        ("ListPolicies", "AttachmentCount", "1 1 1"),
        ("GetGroup GroupName=a000", "UserName", "a000 a001 a002"),
        ("ListGroupsForUser UserName=a001", "GroupName", "a000 a001"),
    ] {
        let (mut found, mut marker) = (Vec::new(), String::new());
        loop {
            let page = ask(&world, &format!("{list} MaxItems=1{marker}")).await;
            found.push(page.all(element).concat());
            marker = match page.all("Marker").first() {
                Some(next) => format!(" Marker={next}"),
                None => break,
            };
        }
        assert_eq!(found.join(" "), expected, "{list}");
    }
}
