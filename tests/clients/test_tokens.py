"""Delegation tokens on a cluster with each metadata backend. `KQ_BROKER=kafka` verifies the expected answers."""
import base64
import hmac
import json
import re
import subprocess

import pytest
import secured
from conftest import KIND
from scripts import drop_in, kafka_tool
from secured import TIMEOUT_S, LoginRefused
from secured_clients import ROUND_TRIPS, VALUE, ClientError, client_properties
from secured_cluster import MECHANISM, SecuredCluster, login

from broker import BIN

SECRET_KEY = "token-key-7Hq2"
DAY_MS = 86_400_000
NOT_FOUND, OWNER_MISMATCH, NOT_ALLOWED, AUTHORIZATION_FAILED, EXPIRED, INVALID_PRINCIPAL_TYPE = range(62, 68)
TOKEN_RESOURCE, USER_RESOURCE = 6, 7
DESCRIBE, CREATE_TOKENS, DESCRIBE_TOKENS = 8, 13, 14


class TokenCluster(SecuredCluster):
    @staticmethod
    def common_settings(kind):
        return SecuredCluster.common_settings(kind) | {"delegation.token.secret.key": SECRET_KEY}


@pytest.fixture(scope="module", params=["raft", "zookeeper"] if KIND == "kqd" else ["raft"])
def cluster(request, kind, tmp_path_factory):
    cluster = TokenCluster(kind, tmp_path_factory.mktemp(f"tokens-{request.param}"), request.param)
    try:
        with cluster.start().nodes[0].connect() as admin:
            admin.allow("alice", secured.TOPIC, "alice.", pattern=secured.PREFIXED)
            admin.allow("proxy", USER_RESOURCE, "User:alice", CREATE_TOKENS)
            for user in ("alice", "proxy", "renewer", "auditor"):
                admin.create_user(user, MECHANISM)
        await_logins(cluster, login("auditor"))
        yield cluster
    finally:
        cluster.close()


def await_logins(cluster, credentials, expected=True):
    def can_log_in(node):
        try:
            with node.connect(credentials):
                return True
        except LoginRefused:
            return False
    cluster.eventually(f"logging in gives {expected}", lambda: set(map(can_log_in, cluster.nodes)) == {expected})


def token_login(token):
    return login(token["TokenId"]).but(override=base64.b64encode(token["Hmac"]).decode(), is_token=True)


def principals(*names, kind="User"):
    return [{"PrincipalType": kind, "PrincipalName": name} for name in names]


def ask(cluster, user, verb, node=0, **fields):
    with cluster.nodes[node].connect(login(user)) as connection:
        return connection.request(f"{verb}DelegationToken", **fields)


def create(cluster, user="alice", **fields):
    token = ask(cluster, user, "Create", **fields)
    assert token["ErrorCode"] == 0
    await_logins(cluster, token_login(token))
    return token


def owned_by(name):
    return {"OwnerPrincipalType": "User", "OwnerPrincipalName": name}


def connection_options(cluster, directory, credentials):
    config = directory / "client.properties"
    config.write_text(client_properties(credentials))
    return ["--bootstrap-server", cluster.nodes[0].address(credentials), "--command-config", config]


@pytest.mark.parametrize("client", ["java", "kq"])
def test_a_client_has_the_owners_rights_until_the_token_is_deleted(cluster, client):
    topic = f"alice.{client}"
    with cluster.nodes[0].connect() as admin:
        admin.create_topic(topic)
    token = create(cluster, "proxy", **owned_by("alice"))
    credentials = token_login(token)
    address = cluster.nodes[1].address(credentials)
    assert ROUND_TRIPS[client](address, credentials, topic) == VALUE
    assert ask(cluster, "alice", "Expire", Hmac=token["Hmac"], ExpiryTimePeriodMs=-1)["ErrorCode"] == 0
    await_logins(cluster, credentials, False)
    with pytest.raises(ClientError, match="invalid credentials"):
        ROUND_TRIPS[client](address, credentials, topic)


def test_every_node_issues_tokens_but_not_to_a_token(cluster):
    for index, node in enumerate(cluster.nodes):
        token = create(cluster, node=index, version=index + 1, MaxLifetimeMs=2**63 - 1)
        assert token["Hmac"] == hmac.digest(SECRET_KEY.encode(), token["TokenId"].encode(), "sha512")
        issued = token["IssueTimestampMs"]
        assert (token["ExpiryTimestampMs"] - issued, token["MaxTimestampMs"] - issued) == (DAY_MS, 7 * DAY_MS)
        with node.connect(token_login(token)) as connection:
            assert DAY_MS / 2 < connection.session_lifetime_ms <= DAY_MS
            for verb in ("Create", "Renew", "Expire", "Describe"):
                assert connection.request(f"{verb}DelegationToken")["ErrorCode"] == NOT_ALLOWED


def test_only_the_owner_and_the_renewers_change_a_token(cluster):
    assert ask(cluster, "proxy", "Create", **owned_by("admin"))["ErrorCode"] == AUTHORIZATION_FAILED
    groups = principals("g", kind="Group")
    assert ask(cluster, "alice", "Create", Renewers=groups)["ErrorCode"] == INVALID_PRINCIPAL_TYPE
    token = create(cluster, "proxy", Renewers=principals("renewer"), **owned_by("alice"))
    for user, code in [("admin", OWNER_MISMATCH), ("proxy", OWNER_MISMATCH), ("renewer", 0), ("alice", 0)]:
        renewed = ask(cluster, user, "Renew", 1, Hmac=token["Hmac"], RenewPeriodMs=9 * DAY_MS)
        expiring = ask(cluster, user, "Expire", 2, Hmac=token["Hmac"], ExpiryTimePeriodMs=9 * DAY_MS)
        assert (renewed["ErrorCode"], expiring["ErrorCode"]) == (code, code), user
    assert 0 < renewed["ExpiryTimestampMs"] - token["ExpiryTimestampMs"] < DAY_MS
    assert expiring["ExpiryTimestampMs"] == token["MaxTimestampMs"]


def test_an_expired_token_can_only_be_deleted(cluster):
    token = ask(cluster, "alice", "Create", MaxLifetimeMs=1)

    def code(verb, **fields):
        return ask(cluster, "alice", verb, Hmac=token["Hmac"], **fields)["ErrorCode"]

    cluster.eventually("the token has expired", lambda: code("Renew") == EXPIRED)
    assert (code("Expire", ExpiryTimePeriodMs=1000), code("Expire", ExpiryTimePeriodMs=-1)) == (EXPIRED, 0)
    cluster.eventually("the token is gone", lambda: code("Renew") == NOT_FOUND)


def test_a_token_is_shown_to_its_principals_and_by_acl(cluster):
    first = create(cluster, "proxy", Renewers=principals("renewer"), **owned_by("alice"))["TokenId"]
    second = create(cluster)["TokenId"]

    def shown(user, owners=None):
        return {token["TokenId"] for token in ask(cluster, user, "Describe", Owners=owners)["Tokens"]} & {first, second}

    assert shown("alice") == shown("admin") == shown("admin", principals("alice")) == {first, second}
    assert shown("proxy") == shown("renewer") == shown("admin", principals("renewer")) == {first}
    assert shown("auditor") == shown("auditor", principals("alice")) == shown("admin", []) == set()
    with cluster.nodes[0].connect() as admin:
        admin.allow("auditor", TOKEN_RESOURCE, second, DESCRIBE)
        cluster.eventually("one token is shown", lambda: shown("auditor") == {second})
        admin.allow("auditor", USER_RESOURCE, "User:alice", DESCRIBE_TOKENS)
        cluster.eventually("both tokens are shown", lambda: shown("auditor") == {first, second})


def test_kq_manages_a_token_by_its_id(cluster, tmp_path):
    def kq(*args, user="alice", code=0):
        command = [BIN / "kq", "token", *args, "-o", "json", *connection_options(cluster, tmp_path, login(user))]
        done = subprocess.run(command, input="", capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        assert done.returncode == code, done.stdout + done.stderr
        return json.loads(done.stdout)["error" if code else "data"]

    (token,) = kq("create", "--owner", "alice", "--renewer", "yarn", "--max-lifetime", "2h", user="proxy")
    assert (token["owner"], token["requester"], token["renewers"]) == ("User:alice", "User:proxy", ["User:yarn"])
    await_logins(cluster, login(token["id"]).but(override=token["hmac"], is_token=True))
    assert kq("list", "yarn", "--show-hmac") == [token]
    deletion = [BIN / "kq", "user", "delete", "alice", "--dry-run", *connection_options(cluster, tmp_path, login("admin"))]
    planned = subprocess.run(deletion, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert "can still log in as alice" in planned.stderr, planned.stderr
    del token["hmac"]
    assert kq("list", "yarn") == kq("expire", token["id"], "--dry-run") == [token]
    assert kq("expire", token["id"], "--in", "1h", "-y")[0]["expires"] < token["expires"]
    assert kq("renew", token["id"]) == [token]
    assert kq("renew", token["id"], user="admin", code=1)["code"] == "DELEGATION_TOKEN_OWNER_MISMATCH"
    kq("expire", token["id"], code=2)
    kq("expire", token["id"], "-y")
    assert kq("renew", token["id"], code=1)["code"] == "DELEGATION_TOKEN_NOT_FOUND"


def script_outputs(cluster, run, options):
    """Takes a token through its life. Returns the outputs, without the values that differ between tokens."""
    def script(line, code=0):
        done = run("delegation-tokens", *options, *line.split())
        assert done.returncode == code, f"{line}\n{done.stderr[:2000]}"
        return done.stdout

    created = script("--create --max-life-time-period -1 --renewer-principal User:b --renewer-principal User:a")
    token_id, password = created.splitlines()[-1].split()[:2]
    credentials = login(token_id).but(override=password, is_token=True)
    await_logins(cluster, credentials)
    outputs = [created, script("--describe --owner-principal User:a --owner-principal User:c"),
               script(f"--renew --hmac {password} --renew-time-period 600000"),
               script(f"--expire --hmac {password} --expiry-time-period -1")]
    await_logins(cluster, credentials, False)
    outputs.append(script("--describe --owner-principal User:a"))
    outputs += [script(line, 1) for line in [
        f"--renew --hmac {password} --renew-time-period -1", "--expire --hmac ! --expiry-time-period 1", "", "--create",
        "--renew --describe", "--describe --hmac AA", "--describe --owner-principal a"]]
    return [re.sub(rf"{token_id}|{re.escape(password)}|\d{{4}}-\d\d-\d\dT\d\d:\d\d", "*", text) for text in outputs]


def test_the_script_prints_what_kafkas_tool_prints(cluster, tmp_path):
    options = connection_options(cluster, tmp_path, login("alice"))
    assert script_outputs(cluster, kafka_tool, options) == script_outputs(cluster, drop_in, options)
    assert create(cluster)["TokenId"] in drop_in("delegation-tokens", *options, "--describe").stdout


def test_tokens_survive_a_restart_and_their_secrets_are_not_stored(cluster):
    kept, deleted = create(cluster), create(cluster)
    assert ask(cluster, "alice", "Expire", Hmac=deleted["Hmac"], ExpiryTimePeriodMs=-1)["ErrorCode"] == 0
    cluster.restart()
    await_logins(cluster, token_login(kept))
    await_logins(cluster, token_login(deleted), False)
    for node in cluster.nodes:
        files = node.data.glob("__cluster_metadata-0/*.log")
        stored = node.log().encode() + b"".join(file.read_bytes() for file in files)
        assert cluster.zookeeper or kept["TokenId"].encode() in stored
        for secret in (SECRET_KEY.encode(), kept["Hmac"], base64.b64encode(kept["Hmac"])):
            assert secret not in stored
