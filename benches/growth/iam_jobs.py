"""The operations of IAM and STS. Lists are asked for one page of ten."""

from __future__ import annotations

from cluster import Cluster
from stock import ACCOUNT, READING, TRUST

ABOUT_A_USER = """
    GetUser ListUserTags ListMFADevices ListSSHPublicKeys ListSigningCertificates
    ListServiceSpecificCredentials ListGroupsForUser ListAccessKeys
"""


def accounts(c: Cluster, turn: int) -> None:
    name = f"new-{turn}"
    arn = f"{ACCOUNT}:policy/{name}"
    c.iam("CreateUser", UserName=name)
    c.iam("CreateGroup", GroupName=name)
    c.iam("CreateRole", RoleName=name, AssumeRolePolicyDocument=TRUST)
    c.iam("CreatePolicy", PolicyName=name, PolicyDocument=READING)
    for action in ("ListUsers", "ListGroups", "ListRoles", "ListPolicies", "ListVirtualMFADevices"):
        c.iam(action, MaxItems=10)

    key = c.iam("CreateAccessKey", UserName=name).element("AccessKeyId")
    c.iam("AddUserToGroup", UserName=name, GroupName=name)
    for action in ABOUT_A_USER.split():
        c.iam(action, UserName=name)
    for action in ("GetLoginProfile", "DeleteLoginProfile"):
        c.iam(action, UserName=name, refused=True)
    c.iam("GetGroup", GroupName=name)
    c.iam("RemoveUserFromGroup", UserName=name, GroupName=name)
    c.iam("GetAccessKeyLastUsed", AccessKeyId=key)
    c.iam("UpdateAccessKey", UserName=name, AccessKeyId=key, Status="Inactive")
    c.iam("DeleteAccessKey", UserName=name, AccessKeyId=key)

    for action in ("GetRole", "ListRoleTags", "ListInstanceProfilesForRole"):
        c.iam(action, RoleName=name)
    for action in ("UpdateRole", "UpdateRoleDescription"):
        c.iam(action, RoleName=name, Description="new")
    c.iam("UpdateAssumeRolePolicy", RoleName=name, PolicyDocument=TRUST)
    c.iam("AssumeRole", service="sts", RoleArn=f"{ACCOUNT}:role/{name}", RoleSessionName="job")
    c.iam("GetCallerIdentity", service="sts")
    c.iam("GetSessionToken", service="sts")

    c.iam("CreatePolicyVersion", PolicyArn=arn, PolicyDocument=READING, SetAsDefault="true")
    for action in ("GetPolicy", "ListPolicyVersions", "ListEntitiesForPolicy"):
        c.iam(action, PolicyArn=arn)
    c.iam("GetPolicyVersion", PolicyArn=arn, VersionId="v2")
    c.iam("DeletePolicyVersion", PolicyArn=arn, VersionId="v1", refused=True)
    for kind in ("User", "Group", "Role"):
        policies_of(c, kind, name, arn)
    c.iam("DeletePolicy", PolicyArn=arn)


def policies_of(c: Cluster, kind: str, name: str, arn: str) -> None:
    """Sets and removes the policies of a user, group or role, and then deletes it."""

    def ask(action: str, **parameters: str) -> None:
        c.query(action, {f"{kind}Name": name, **parameters})

    ask(f"Put{kind}Policy", PolicyName="own", PolicyDocument=READING)
    ask(f"Get{kind}Policy", PolicyName="own")
    ask(f"List{kind}Policies")
    ask(f"Delete{kind}Policy", PolicyName="own")
    ask(f"Attach{kind}Policy", PolicyArn=arn)
    ask(f"ListAttached{kind}Policies")
    ask(f"Detach{kind}Policy", PolicyArn=arn)
    ask(f"Delete{kind}")


def providers(c: Cluster, _: int) -> None:
    # Only a token would make a gateway ask the provider.
    made = c.iam("CreateOpenIDConnectProvider", Url="https://provider.invalid")
    named = {"OpenIDConnectProviderArn": made.element("OpenIDConnectProviderArn")}
    c.iam("ListOpenIDConnectProviders")
    c.query("GetOpenIDConnectProvider", named)
    c.query("AddClientIDToOpenIDConnectProvider", {**named, "ClientID": "jobs"})
    c.query("RemoveClientIDFromOpenIDConnectProvider", {**named, "ClientID": "jobs"})
    c.query("UpdateOpenIDConnectProviderThumbprint", {**named, "ThumbprintList.member.1": "0" * 40})
    c.query("DeleteOpenIDConnectProvider", named)
    c.query("ListDirectories", {}, "sts", is_signed=False)


STORIES = [accounts, providers]
