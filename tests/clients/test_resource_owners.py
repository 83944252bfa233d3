"""What `kq apply` leaves to other owners, and the access that it ends."""
import contextlib
import json

import pytest
from conftest import KIND
from mirroring import SMALL
from registry import RegistryBroker
from test_resources import AUTHORIZER, Client

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="only kqd records owners")


@pytest.fixture
def kq(tmp_path):
    settings = SMALL | AUTHORIZER | {"remote.log.storage.url": f"file://{tmp_path}/bucket"}
    with contextlib.closing(RegistryBroker(tmp_path / "broker", settings=settings)) as broker:
        broker.start()
        yield Client(broker.dir, "-b", broker.bootstrap, "-X", f"schema.registry.url={broker.registry.url}")


def team(name, *topics, more=""):
    acls = ", ".join(f'{{ topic = "{topic}", operations = ["read"] }}' for topic in topics)
    return f'owner = "{name}"\n[users.warehouse]\nacls = [{acls}]\n[topics.{name}]\n{more}'


def grants(kq):
    return sorted(name for name in ("billing", "shop", "both", "manual") if f'"{name}"' in kq.export("--only", "acls"))


def test_teams_share_a_principal_and_a_topic(kq):
    kq.apply(team("billing", "billing", "both", more='config."retention.ms" = "9d"'))
    kq.apply(team("shop", "shop", "both"))
    assert grants(kq) == ["billing", "both", "shop"]
    assert "keeps what billing manages" in kq("diff", text=team("shop", "shop", "both")).stderr
    kq.apply(team("billing", more='config."retention.ms" = "9d"'))
    assert grants(kq) == ["both", "shop"]

    longer = team("shop", "shop", more='[topics.billing]\nconfig."retention.ms" = "10d"')
    assert "its retention.ms is managed by billing" in kq.refuse(longer)
    prune = ("--prune", "topics", "--scope", ".*", "--allow-data-loss")
    assert ("delete", "billing") not in kq.apply(team("shop", "shop"), *prune)
    kq.apply(team("billing", "billing", more='config."retention.ms" = "9d"'))
    kq.apply(longer, "--take-over", "billing")
    assert grants(kq) == ["billing", "shop"]
    assert kq.data("diff", text=longer) == []


def test_entries_without_an_owner_at_the_first_apply_stay_until_claimed_or_pruned(kq):
    ownerless = team("billing", "shop", "manual", more='config."retention.ms" = "9d"').split("\n", 1)[1]
    kq.apply(ownerless)
    billing = team("billing", "billing", more="config = {}")
    kq.apply(billing)
    messages = kq("apply", "-y", text=billing).stderr
    assert all(entry in messages for entry in (":shop", ":manual", "retention.ms"))
    kq("diff", text=billing, code=3)

    # A later grant is drift.
    kq.apply(ownerless.replace("acls = [", 'acls = [{ topic = "both", operations = ["read"] }, '))
    kq.apply(billing)
    assert grants(kq) == ["billing", "manual", "shop"]

    kq.apply(team("shop", "shop"))
    kq.apply(billing, "--prune", "acls,topics", "--scope", ".*", "--allow-data-loss")
    assert grants(kq) == ["billing", "shop"]
    assert "retention.ms" not in kq.export("--only", "topics")
    kq("diff", text=billing)
    kq("diff", text=team("shop", "shop"))

    # An empty list has only one first apply as well.
    kq.apply(team("billing"))
    kq.apply(ownerless)
    kq.apply(team("billing"))
    assert grants(kq) == ["shop"]


def test_an_omission_removes_no_protection_and_no_login(kq):
    text = 'owner = "shop"\n[topics.ledger]\nconfig = {{ {} }}\n[users.shop]\n{}'
    kq.apply(text.format('"deletion.protection.enable" = true', 'password_env = "SHOP_PASSWORD"'))
    before = kq.export()
    kq.apply(text.format("", ""), "--prune", "topics,users", "--scope", ".*", "--allow-data-loss")
    assert kq.export() == before
    changes = kq.apply(text.format('"deletion.protection.enable" = false', "mechanisms = []"))
    assert {("update", "ledger"), ("delete", "shop")} <= set(changes)


def test_schemas_and_their_settings_have_owners(kq):
    subject = "[schemas.amount]\n"
    kq.apply(subject + 'compatibility = "none"\n[registry]\ncompatibility = "full"', "--owner", "platform")
    for schema in ("int", "long"):
        kq.apply(f"{subject}schema = '\"{schema}\"'", "--owner", "billing")
    for owner, text in [("billing", subject + "schema = '\"string\"'"),
                        ("platform", subject + 'compatibility = "full"'),
                        ("platform", '[registry]\ncompatibility = "none"')]:
        assert f"managed by {owner}" in kq.refuse(text, "--owner", "shop")
        kq.apply(text, "--owner", "shop", "--take-over", owner)


def test_a_worker_keeps_its_delay_and_its_waiting_jobs(kq):
    text = '[topics.orders]\n[groups.unpaid]\nconfig."share.auto.offset.reset" = "earliest"'
    kq.apply(text)
    (kq.dir / "jobs").write_text("job\n")
    kq("produce", "orders", "--file", kq.dir / "jobs")
    kq("group", "seek", "unpaid", "--share", "--topic", "orders", "--to", "earliest", "-y")
    kq("consume", "orders", "--queue", "unpaid", "--delay", "30m", "--from-beginning", "-n", 0)
    assert kq.apply("[groups.unpaid]\nconfig = {}") == []
    assert kq.apply(text) == []
    assert "managed by worker-flags" in kq.refuse(text + '\nconfig."share.delivery.delay.ms" = 1')
    kq("config", "set", "group", "unpaid", "share.delivery.delay.ms=1h")
    assert kq.apply(text) == []
    assert kq.apply("[topics.other]", "--prune", "topics", "--scope", ".*", "--allow-data-loss") == [("create", "other")]


def strimzi_user(secret, login="scram-sha-512", has_acls=True):
    source = {"password": {"valueFrom": {"secretKeyRef": {"name": "logins", "key": "app"}}}}
    spec = {"authentication": {"type": login} | (source if login != "tls" else {})} if login else {}
    if has_acls:
        spec["quotas"] = {"producerByteRate": 1000}
        spec["authorization"] = {"type": "simple", "acls": [{"resource": {"type": "topic", "name": "shop"}, "operations": ["Read"]}]}
    return (f"kind: Secret\nmetadata: {{name: logins}}\nstringData: {{app: {secret}}}\n---\n"
            f"apiVersion: kafka.strimzi.io/v1\nkind: KafkaUser\nmetadata: {{name: app}}\nspec: {json.dumps(spec)}\n")


def test_an_empty_diff_means_that_the_old_access_has_ended(kq):
    kq.apply(strimzi_user("first-password"))
    assert kq.apply(strimzi_user("second-password")) == [("update", "app")]
    stderr = kq("diff", text=strimzi_user("x", login=None, has_acls=False)).stderr
    assert "the user app also has SCRAM-SHA-512" in stderr and "User:app has ACLs" in stderr
    assert ("delete", "app") in kq.apply(strimzi_user("x", login="tls"))

    kq.apply(strimzi_user("third-password"), "--owner", "shop")
    kq.apply(strimzi_user("x", login=None, has_acls=False), "--owner", "shop")
    assert "[users.app]" not in kq.export()


def test_a_patch_of_kustomize_is_refused(kq):
    overlay = kq.dir / "overlay"
    overlay.mkdir()
    (overlay / "patch.yaml").write_text("apiVersion: kafka.strimzi.io/v1\nkind: KafkaTopic\nmetadata: {name: a}\nspec: {partitions: 2}\n")
    (kq.dir / "prod").mkdir()
    (kq.dir / "prod" / "kustomization.yaml").write_text("resources: [../base]\npatches:\n- path: ../overlay/patch.yaml\n")
    assert "does not apply the patches" in kq.refuse(None, "-f", kq.dir / "prod", code=2)
    for path in (overlay, overlay / "patch.yaml"):
        assert "is a patch of kustomize" in kq.refuse(None, "-f", path, code=2)


def test_a_topic_keeps_its_schema_and_gets_no_untyped_record(kq):
    schema = '[schemas.{}-value]\nschema = \'"string"\'\n'
    kq.apply("[topics.typed]\n" + schema.format("typed") + schema.format("unused"))
    assert kq.apply(schema.format("other"), "--prune", "schemas", "--scope", ".*") == [("create", "other-value"), ("delete", "unused-value")]
    kq("topic", "alter", "_schemas", "--set", "cleanup.policy=delete", "--set", "retention.ms=-1")
    kq("topic", "delete", "_schemas", "-y")
    (kq.dir / "input").write_text('"text"\n')
    assert "kq restore _schemas" in kq("produce", "typed", "--file", kq.dir / "input", code=1).stderr
