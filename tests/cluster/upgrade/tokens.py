"""Delegation tokens of the user alice from features.py: writes them for a fixture, and logs in with them."""

import base64
import sys
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from features import JOBS, PAYMENTS
from services import ServiceCluster

sys.path.append(str(Path(__file__).parents[2] / "clients"))
from secured import Connection, Login, LoginRefused

OWNER = Login("SASL", "SCRAM-SHA-256", "alice", override="password 1")
RENEWERS = [{"PrincipalType": "User", "PrincipalName": "yarn"}]
CENTURY_MS = 100 * 365 * 86_400_000


def connect(cluster: ServiceCluster, token: dict[str, Any] | None = None) -> Connection:
    """Logs in with the token, or else with its owner's password."""
    login = OWNER.but(user=token["TokenId"], override=token["Hmac"], is_token=True) if token else OWNER
    return Connection(SimpleNamespace(host=cluster.first.host, ports={"SASL": cluster.first.sasl_port}), login)


def call(cluster: ServiceCluster, verb: str, version: int, **fields: Any) -> dict[str, Any]:
    with connect(cluster) as connection:
        return connection.ok(f"{verb}DelegationToken", version, **fields)


def describe(cluster: ServiceCluster) -> list[dict[str, Any]]:
    found = call(cluster, "Describe", 3, Owners=None)["Tokens"]
    return [token | {"Hmac": base64.b64encode(token["Hmac"]).decode()} for token in found]


def renew(cluster: ServiceCluster, token: dict[str, Any], period_ms: int) -> dict[str, Any]:
    reply = call(cluster, "Renew", 2, Hmac=base64.b64decode(token["Hmac"]), RenewPeriodMs=period_ms)
    return token | {"ExpiryTimestamp": reply["ExpiryTimestampMs"]}


def delete(cluster: ServiceCluster, token: dict[str, Any]) -> None:
    call(cluster, "Expire", 2, Hmac=base64.b64decode(token["Hmac"]), ExpiryTimePeriodMs=-1)


def can_log_in(cluster: ServiceCluster, token: dict[str, Any]) -> bool:
    """Also checks that the session has the owner's rights, which cover only some topics."""
    try:
        with connect(cluster, token) as connection:
            visible = {topic["Name"] for topic in connection.ok("Metadata", 12, Topics=None)["Topics"]}
    except LoginRefused:
        return False
    assert {JOBS, PAYMENTS} <= visible and "orders" not in visible, visible
    return True


def write(cluster: ServiceCluster) -> dict[str, Any]:
    for _ in range(2):
        call(cluster, "Create", 2, Renewers=RENEWERS, MaxLifetimeMs=-1)
    live, deleted = describe(cluster)
    assert (live["PrincipalName"], live["Renewers"]) == (OWNER.user, RENEWERS), live
    delete(cluster, deleted)
    return {"live": renew(cluster, live, CENTURY_MS), "deleted": deleted}
