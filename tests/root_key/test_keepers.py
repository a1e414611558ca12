"""The root key of a metadata server, kept by real key services.

`cargo xtask root-keys` installs these, and names the programs in the environment.
"""

import contextlib
import datetime
import ipaddress
import json
import os
import socket
import subprocess
import sys
import time
import urllib.error
import urllib.request
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

KMIP = Path(__file__).parents[2] / "examples/root-key/in_kmip.py"


def strongroom(*arguments, **options):
    command = [os.environ["STRONGROOM"], *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, check=False, **options)


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


@contextlib.contextmanager
def running(port, *command, **options):
    """Runs a server until it is no longer needed. It has started when it takes connections."""
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, **options) as process:
        try:
            for _ in range(300):
                with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)):
                    break
                time.sleep(0.1)
            yield
        finally:
            process.terminate()


@pytest.fixture
def home(tmp_path):
    """The folder of a stopped metadata server."""
    home = tmp_path / "metadata"
    ports = (f"127.0.0.1:{free_port()}" for _ in range(2))
    addresses = ["--listen", next(ports), "--admin", next(ports)]
    made = strongroom(
        "init", "--data", home, *addresses, "--recovery-key", tmp_path / "recovery.key"
    )
    assert made.returncode == 0, made.stderr
    return home


def opens(home):
    """Whether a command can open the server's keys, and what it says."""
    certificate = home / "made.pem"
    certificate.unlink(missing_ok=True)
    make = ["certificate", "--role=operator", "--node=2", "--data", home]
    tried = strongroom(*make, "--out", certificate)
    return tried.returncode == 0, tried.stderr


def moved(home, *arguments):
    done = strongroom("root-key", *arguments[:1], "--data", home, *arguments[1:])
    assert done.returncode == 0, done.stderr
    assert not (home / "root.key").exists()


@contextlib.contextmanager
def metadata_server(home):
    """Runs the server of a folder. Yields a function that waits until its output has a text."""
    log = home.parent / "server.log"

    def wait_for(text):
        wait_until(lambda: text in log.read_text())

    command = [os.environ["STRONGROOM"], "metadata", "--config", home / "metadata.toml"]
    with log.open("w") as out, subprocess.Popen(command, stdout=out, stderr=out) as process:
        try:
            yield wait_for
        finally:
            process.kill()


def wait_until(holds):
    deadline = time.monotonic() + 90
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def ask_vault(address, path, body):
    headers = {"X-Vault-Token": "root-token"}
    request = urllib.request.Request(f"{address}/v1/{path}", json.dumps(body).encode(), headers)
    with urllib.request.urlopen(request) as answer:
        return json.loads(answer.read() or "{}")


@contextlib.contextmanager
def vault_keeping(home, token):
    """Runs a Vault that keeps the root key, with its root token in a file. Yields its address."""
    port = free_port()
    address = f"http://127.0.0.1:{port}"
    token.write_text("root-token\n")
    dev = ["-dev", f"-dev-listen-address=127.0.0.1:{port}", "-dev-root-token-id=root-token"]

    def is_mounted():
        with contextlib.suppress(urllib.error.HTTPError):
            ask_vault(address, "sys/mounts/transit", {"type": "transit"})
            return True

    with running(port, os.environ["VAULT"], "server", *dev, "-dev-no-store-token"):
        # It takes connections before it is unsealed.
        wait_until(is_mounted)
        ask_vault(address, "transit/keys/root", {})
        moved(home, "vault", "--address", address, "--key=root", "--token", token)
        yield address


def test_vault(home, tmp_path):
    """The key is wrapped by Vault. Without it nothing opens, and the message says why."""
    with vault_keeping(home, tmp_path / "token") as address:
        assert opens(home)[0]
    is_open, why = opens(home)
    assert not is_open and address in why


def test_vault_token_is_renewed(home, tmp_path):
    """A server keeps a periodic token alive, and warns of each kind of token that will expire."""
    token = tmp_path / "token"
    with vault_keeping(home, token) as address, metadata_server(home) as wait_for:
        policy = 'path "transit/decrypt/root" { capabilities = ["update"] }'
        ask_vault(address, "sys/policy/unwrap", {"policy": policy})

        def new_token(**options):
            made = ask_vault(address, "auth/token/create", {"policies": ["unwrap"], **options})
            return made["auth"]["client_token"]

        def has_expired(other):
            try:
                ask_vault(address, "auth/token/lookup", {"token": other})
            except urllib.error.HTTPError as error:
                return error.code == 403
            return False

        wait_for("ready")
        token.write_text(new_token(period="9s"))
        younger = new_token(ttl="12s")
        wait_until(lambda: has_expired(younger))
        assert not has_expired(token.read_text())
        assert "token" not in (tmp_path / "server.log").read_text()
        for options, warning in [
            ({"type": "batch"}, "is not renewable"),
            ({"num_uses": 9}, "has a limit of uses"),
            # Vault counts whole seconds, so only the second renewal is sure to exceed the limit.
            ({"explicit_max_ttl": "30s"}, "warns about its token"),
        ]:
            token.write_text(new_token(ttl="30s", **options))
            wait_for(warning)


def test_hsm(home, tmp_path, monkeypatch):
    """The key is wrapped by an HSM, here SoftHSM, and needs the right PIN.

    A wrong PIN reaches it once, and each use ends with C_Finalize. OpenSC's spy shows the calls.
    """
    (tmp_path / "tokens").mkdir()
    config = tmp_path / "softhsm.conf"
    config.write_text(f"directories.tokendir = {tmp_path}/tokens\n")
    monkeypatch.setenv("SOFTHSM2_CONF", str(config))
    token = ["--label", "hall", "--pin", "1234", "--so-pin", "5678"]
    subprocess.run(["softhsm2-util", "--init-token", "--free", *token], check=True)
    module = os.environ["SOFTHSM"]
    tool = ["pkcs11-tool", "--module", module, "--token-label", "hall", "--login", "--pin", "1234"]
    subprocess.run([*tool, "--keygen", "--key-type", "AES:32", "--label", "root"], check=True)
    spy, calls = next(Path("/usr/lib").glob("*/pkcs11-spy.so")), tmp_path / "calls"
    monkeypatch.setenv("PKCS11SPY", module)
    monkeypatch.setenv("PKCS11SPY_OUTPUT", str(calls))
    pin = tmp_path / "pin"
    pin.write_text("1234\n")
    moved(home, "pkcs11", "--module", spy, "--token=hall", "--key=root", "--pin", pin)
    assert opens(home)[0]
    pin.write_text("4321\n")
    is_open, why = opens(home)
    assert not is_open and "logging in" in why
    with metadata_server(home) as wait_for:
        wait_for("waits for its root key")
        assert calls.read_text().count("CKR_PIN_INCORRECT") == 1
        pin.write_text("1234\n")
        wait_for("ready")
    assert calls.read_text().count(": C_Finalize") == calls.read_text().count(": C_Initialize") > 0


def certificates(folder):
    """An authority, and a certificate for server and client."""
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "strongroom")])
    now = datetime.datetime.now(datetime.UTC)
    key = ec.generate_private_key(ec.SECP256R1())
    here = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))])
    uses = [ExtendedKeyUsageOID.CLIENT_AUTH, ExtendedKeyUsageOID.SERVER_AUTH]
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(days=1))
        .not_valid_after(now + datetime.timedelta(days=1))
        .add_extension(here, critical=False)
        .add_extension(x509.ExtendedKeyUsage(uses), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    (folder / "cert.pem").write_bytes(certificate.public_bytes(pem))
    private = serialization.PrivateFormat.TraditionalOpenSSL
    plain = serialization.NoEncryption()
    (folder / "key.pem").write_bytes(key.private_bytes(pem, private, plain))


def test_kmip(home, tmp_path):
    """The key is kept in a KMIP server, by the program in `examples/`."""
    certificates(tmp_path)
    port = free_port()
    files = f"certfile={tmp_path}/cert.pem\nkeyfile={tmp_path}/key.pem\n"
    client = f"host=127.0.0.1\nport={port}\n{files}ca_certs={tmp_path}/cert.pem\n"
    (tmp_path / "client.conf").write_text(f"[client]\n{client}username=\npassword=\n")
    (tmp_path / "policies").mkdir()
    arguments = {
        "hostname": "127.0.0.1",
        "port": port,
        "certificate_path": f"{tmp_path}/cert.pem",
        "key_path": f"{tmp_path}/key.pem",
        "ca_path": f"{tmp_path}/cert.pem",
        "auth_suite": "TLS1.2",
        "config_path": None,
        "log_path": f"{tmp_path}/kmip.log",
        "policy_path": f"{tmp_path}/policies",
        "enable_tls_client_auth": True,
        "database_path": f"{tmp_path}/kmip.db",
    }
    script = (
        "from kmip.services.server import KmipServer\n"
        f"with KmipServer(**{arguments!r}) as server: server.serve()\n"
    )
    with running(port, sys.executable, "-c", script):
        moved(home, "program", "--", sys.executable, KMIP, tmp_path / "client.conf")
        assert opens(home)[0]
    assert not opens(home)[0]
