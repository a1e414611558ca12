"""Answers of commands, as clusters give them that are too large or too broken for a test.

`answers()` has the answer of each command that the console runs, and `metrics()` that of
`strongroom metrics --all`. Both are the same for the same arguments, apart from the present time.
"""

import math
import random
import time

TIB = 2**40
DAY = 86400
PEOPLE = ["alice", "bob", "carla", "ingest", "training"]
BUCKETS = ["books", "checkpoints", "code", "corpus", "embeddings", "images", "speech", "web-crawl"]


def disk(number, server, dice):
    size = int(16.2 * TIB)
    used = int(size * dice.uniform(0.55, 0.67))
    return {
        "disk": number,
        "disk_text": f"disk{number}",
        "engine": "io_uring",
        "folder": f"/srv/disk-{number % 24}",
        "free": size - used,
        "node": server,
        "node_name": f"node{server - 3}",
        "node_text": f"server{server}",
        "serial": f"ZL2{dice.randrange(16**5):05X}",
        "shards": used // 2**21,
        "state": "Serving",
        "state_text": "serving",
        "used": used,
        "why": "",
    }


def lose(disk, why="its folder is empty; another file system may be mounted there"):
    disk.update(state={"Absent": why}, state_text="absent", why=why, used=0, free=0, shards=0)


def slots(disk, dice):
    known = {name: disk[name] for name in ["disk", "disk_text", "node", "node_text"]}
    return {**known, "capacity": 16 * TIB, "draining": False, "slots": dice.randrange(95, 107)}


def scrub(disk, dice, now):
    done = dice.random()
    return {
        "disk": disk["disk"],
        "disk_text": disk["disk_text"],
        "doing": "steady",
        "round": 9,
        "bytes": int(done * disk["used"]),
        "all_bytes": disk["used"],
        "bytes_a_second": 3e7,
        "seconds_left": (1 - done) * 7 * DAY,
        "found": 0,
        "ended": now - int(dice.uniform(0, 7 * DAY * 1000)),
        "next": None,
    }


def bucket(number, dice, now):
    name = BUCKETS[number % len(BUCKETS)]
    if number >= len(BUCKETS):
        name += f"-{number // len(BUCKETS)}"
    size = min(int(dice.paretovariate(0.6) * 2**37), 60 * TIB)
    objects = size // dice.randrange(2**20, 2**25) + 1
    limited = number % 5 == 3
    quota = int(size * (1.06 if number == 3 else dice.uniform(1.5, 4))) if limited else None
    return {
        "bucket": {
            "id": number + 1,
            "id_text": f"bucket{number + 1}",
            "name": name,
            "created": now - int(dice.uniform(0, 400 * DAY * 1000)),
            "created_text": "2026-02-11 09:28 UTC",
            "label_text": "level 0",
            "owner_text": PEOPLE[number * number % len(PEOPLE)],
            "profile_text": "8+3",
        },
        "bytes": size,
        "objects": objects,
        "key": {"older": [], "present": 1},
        "quota": {"bytes": quota, "objects": None},
        "quota_text": f"{quota / TIB:.1f} TiB" if limited else "none",
        "usage": {"Counted": {"bytes": size, "objects": objects, "versions": objects}},
    }


def answers(servers=12, disks=24, buckets=40, trouble=True):
    """The answers of a cluster with so many servers, disks in each of them, and buckets."""
    dice = random.Random(31)
    now = int(time.time() * 1000)
    all_disks = [disk(1 + at, 4 + at // disks, dice) for at in range(servers * disks)]
    all_slots = [slots(disk, dice) for disk in all_disks]
    repairs = []
    verdict = {
        "level": "good",
        "title": "All your data is safe",
        "text": "3 more disks may fail, and every object can still be read.",
        "out_of_reach": {"shards": 0, "bytes": 0},
        "servers_away": [],
    }
    if trouble:
        verdict.update(
            level="warn",
            title="Redundancy is reduced",
            text="2 more disks may fail, and every object can still be read.",
            out_of_reach={"shards": 5_211_904, "bytes": 10 * TIB},
        )
        away, slow = all_disks[17], all_disks[40]
        lose(away)
        slow["slow"] = slow["why"] = "reads take 9 times as long as on its peers"
        slow["state_text"] = "slow"
        all_slots[70].update(draining=True, slots=38)
        repairs = [{"disk": 18, "disk_text": "disk18", "runs": 61234, "shards": 1843211}]
    metadata = [
        {
            "node": node,
            "node_text": f"server{node}",
            "address": f"10.0.0.{node}:9011",
            "leader": node == 1,
            "voter": True,
            "behind": 0,
            "silent_ms": 12 * node,
        }
        for node in [1, 2, 3]
    ]
    made = [bucket(number, dice, now) for number in range(buckets)]
    version = {"id": 90, "name": f"{made[0]['bucket']['name']}--v1", "created": now - 30 * DAY}
    sent = {"number": 1, "site": "hall-b", "version": 1, "exported": now - DAY, "confirmed": None}
    lag = {"site": "hall-b", "lag_seconds": 12, "lag_bytes": 3 << 20}
    about = {"datasets": [{**version, "size": {"objects": 9, "bytes": 9}}]}
    about["transfers"] = {"exports": [sent], "replications": [lag], "mirror": None}
    operator = {"role": "Operator", "number": 1, "expires": now + 76 * DAY * 1000}
    return {
        "status": {
            "capacity": {
                "usable": 11 * TIB * len(all_disks),
                "usable_free": 4 * TIB * len(all_disks),
            },
            "verdict": verdict,
            "disks": all_disks,
            "health": {
                "tolerates": 2 if trouble else 3,
                "repairs": repairs,
                "deletes": 0,
                "waiting": 1211,
            },
            "metadata": [],
            "profile_text": "8+3",
            "upkeep": {"bytes_a_second": 0, "shards_a_second": 0},
        },
        "rebalance status": {
            "balancing": False,
            "disks": all_slots,
            "moving": 12 if trouble else 0,
        },
        "scrub status": {"disks": [scrub(disk, dice, now) for disk in all_disks], "silent": []},
        "metadata status": metadata,
        "metadata level": {"known": {"1": 7, "2": 7, "3": 7}, "level": 7},
        "server ls": [
            {
                "node_name": f"node{node - 3}",
                "node_text": f"server{node}",
                "role": "Storage",
                "rack": f"rack {'abc'[node % 3]}",
            }
            for node in range(4, 4 + servers)
        ],
        "events": events(now),
        "jobs": [jobs(node) for node in range(4, 4 + servers)],
        "operator ls": [{**operator, "withdrawn": None}],
        "bucket ls": made,
        "tenant ls": [],
        "bucket stat": [made[0] | about],
        "user ls": [{"name": name, "created": now} for name in PEOPLE],
        "user group ls": [{"name": "research", "members": PEOPLE[:3]}],
        "directory ls": [
            {
                "name": "corp",
                "rules": [{"role": "analyst", "label_text": "level 2"}],
                "missing_roles": [],
                "untrusting_roles": ["analyst"],
                "changed": 0,
            }
        ],
        "key ls": [
            {
                "id": f"SRSBJIWXDT7J3D4KD{at:03}",
                "user": name,
                "state": "Active",
                "label_text": "level 0",
                "created": now,
            }
            for at, name in enumerate(PEOPLE)
        ],
        "kms-key ls": [
            {"name": "payroll", "state": "Active", "label_text": "level 0", "created": now}
        ],
        "label ls": [{"kind": "level", "number": 2, "name": "RESTRICTED"}],
        "top": top([one["bucket"]["name"] for one in made], dice),
    }


def jobs(node):
    scrubs = {"name": "scrubs", "state": "working", "seconds": 86400, "note": "disks in a round: 2"}
    repairs = {"name": "repairs", "state": "idle", "seconds": 60, "note": None}
    return {"node_name": f"node{node - 3}", "node_text": f"server{node}", "jobs": [scrubs, repairs]}


def events(now):
    """One of each kind, ten minutes apart."""
    happened = [
        ("recovery", "node7 is back"),
        ("change", "operator 1: drain disk: disk71"),
        ("action", "slots are moving to other disks"),
        ("failure", "disk18 of node1 is away; about 5211904 shards are out of reach"),
    ]
    return [
        {
            "number": number,
            "time": (at := now - (5 - number) * 600_000),
            "time_text": time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(at / 1000)),
            "kind": kind,
            "text": text,
        }
        for number, (kind, text) in enumerate(happened, 1)
    ]


def top(buckets, dice):
    """Each person runs one job on one bucket, and the first one has to wait."""
    rows = [
        {
            "kind": "user",
            "user": name,
            "tenant_text": "tenant1",
            "bucket": bucket,
            "bucket_id": buckets.index(bucket) + 1,
            "job": f"pretrain-{name}",
            "read_bytes": dice.randrange(10**9),
            "written_bytes": dice.randrange(10**7),
            "requests": dice.randrange(900),
            "refused": 0,
            "waits": name == PEOPLE[0],
            "at_ceiling": False,
        }
        for name, bucket in zip(PEOPLE, buckets, strict=False)
    ]
    share = {"holder": f"user {PEOPLE[0]}", "weight": 3, "bytes": None, "requests": 500}
    lists = dict.fromkeys(["users", "buckets", "jobs"], rows)
    return {"seconds": 5, "left_out": 0, "shares": [share], **lists}


def counters(name, at, phase):
    """Counters of a gateway whose load rises and falls. `at` is in seconds."""
    grown = at + 8 * -math.cos(at / 23 + phase) + 0.7 * -math.cos(at / 7 + 2 * phase)
    lines = [
        f"strongroom_gateway_sent_bytes_total {grown * 2.6e9:.0f}",
        f"strongroom_gateway_received_bytes_total {grown * 0.7e9:.0f}",
    ]
    within = {0.001: 0, 0.005: 0.4, 0.01: 0.7, 0.05: 0.96, 0.1: 0.985, 0.5: 1, "+Inf": 1}
    for operation, rate in [("GetObject", 900), ("PutObject", 120)]:
        labels = f'operation="{operation}"'
        requests = f'strongroom_gateway_requests_total{{{labels},status="200"}}'
        lines.append(f"{requests} {grown * rate:.0f}")
        for bound, share in within.items():
            bucket = f'strongroom_gateway_first_byte_seconds_bucket{{{labels},le="{bound}"}}'
            lines.append(f"{bucket} {grown * rate * share:.0f}")
    return [f"# {name}", *lines]


def process(name, role, now):
    return [
        f'strongroom_server_info{{name="{name}",role="{role}",version="0.1.0"}} 1',
        "strongroom_certificate_expires_timestamp_seconds"
        f'{{certificate="own"}} {now + 60 * DAY:.0f}',
        f"process_start_time_seconds {now - 12 * DAY:.0f}",
        "process_resident_memory_bytes 9123456789",
    ]


def metrics(servers=12, at=None):
    """The metrics of three gateways, of storage servers and of a metadata server."""
    now = time.time()
    at = now % 1e6 if at is None else at
    lines = []
    for number in range(3):
        name = f"server{100 + number}"
        lines += [*counters(name, at, number), *process(name, "gateway", now)]
    for number in range(4, 4 + servers):
        name = f"server{number}"
        lines += [f"# {name}", *process(name, "storage", now)]
        lines.append(f"strongroom_repair_shards_total {at * 45:.0f}")
        lines.append(f"strongroom_repair_bytes_total {at * 45e6:.0f}")
    lines += ["# server1", *process("server1", "metadata", now)]
    lines.append(f"strongroom_metadata_backup_timestamp_seconds {now - 1.3 * DAY:.0f}")
    return "\n".join(lines)
