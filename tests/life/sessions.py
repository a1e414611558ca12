"""The judge of a directory: tries each session that was kept, and a new token of each person."""

import time
from typing import TYPE_CHECKING

from . import provider
from .findings import Promise
from .judge import READ_PATIENCE, BucketReader
from .model import Bucket, Name
from .people import DIRECTORY, GROUPS, RULES, Session
from .s3 import S3, Keys, Response

if TYPE_CHECKING:
    from .life import Life


def judge_sessions(life: "Life", name: str) -> None:
    hall = life.halls[name]
    people, sessions = hall.people, list(hall.people.sessions)
    if not people.had_directory or not hall.is_serving:
        return
    for person, then in people.signed_out.items():
        refuses_token(life, name, person, then, "a token from before the sign-out")
    for person in GROUPS:
        if not people.rule_for(person):
            refuses_token(life, name, person, time.time(), "no rule")
        elif time.time() > people.waits_until.get(person, 0):
            sessions.append(begin_session(life, name, person, f"the new session of {person}"))
    for bucket in hall.buckets.values():
        for session in sessions:
            check_reads(life, bucket, session)


def begin_session(life: "Life", name: str, person: str, client: str) -> Session:
    """For a person whom a rule fits."""
    site, people = life.sites[name], life.halls[name].people
    if people.exposed_ring_key and site.ring_key() > people.exposed_ring_key:
        people.exposed_ring_key = 0
    response = present_token(life, name, person, time.time())
    given = life.must(name, response, f"signing {person} in").fields["Credentials"]
    keys = Keys(given["AccessKeyId"], given["SecretAccessKey"], given["SessionToken"])
    site.clients[client] = S3(site.url, site.ca, keys)
    rule, expires = people.rule_for(person), given["Expiration"].timestamp()
    return Session(client, person, rule, expires, may_have_ended=bool(people.exposed_ring_key))


def present_token(life: "Life", name: str, person: str, issued: float) -> Response:
    rule = life.halls[name].people.rule_for(person)
    request = {
        "RoleArn": life.sites[name].role_file.read_text(),
        "RoleSessionName": f"label=level_{RULES[rule]}" if rule else "job",
        "WebIdentityToken": provider.token(person, issued),
    }
    return life.sites[name].sts.call("assume_role_with_web_identity", READ_PATIENCE, **request)


def refuses_token(life: "Life", name: str, person: str, issued: float, why: str) -> None:
    if present_token(life, name, person, issued).ok:
        detail = f"{person} gets a session at {name} with {why}"
        life.report(Promise.CLOSED, "nobody signs in without a right to", detail)


def check_reads(life: "Life", bucket: Bucket, session: Session) -> None:
    """Tries an object of the bucket and of each data set version. The role may read them all."""
    reader, hall = BucketReader(life, bucket), life.hall(bucket)
    is_deleting = hall.destruction is not None and hall.destruction.stage == "deleting"
    for dataset in (0, *bucket.datasets):
        for key in [key for key, entry in bucket.view(dataset).items() if not entry.key][:1]:
            name = Name(key, dataset)
            if not hall.people.may_read(session, bucket.level):
                reader.refuses(name, session.client)
            elif (response := reader.get(name, who=session.client)).ok:
                hall.readings.add((f"{DIRECTORY}:{session.person}", bucket.s3_name(dataset), key))
            elif session.is_certain and not is_deleting:
                detail = f"{bucket.describe(name)} answers {response} to {session}"
                reader.report("a session works", detail)
