"""TLS and SASL on one broker with many listeners. Each principal may use only the topics with its own prefix, so a
record that makes the round trip also proves which principal the broker saw."""
import contextlib
import http.client
import os
import re
import shutil
import socket
import ssl
import time
import types

import identity_provider
import pytest
import raw
import secured
import stores
from mirroring import run
from secured import (
    MECHANISMS,
    Login,
    LoginRefused,
    SecuredBroker,
    password,
    plain_jaas,
    prefixed,
)
from secured_clients import ROUND_TRIPS, VALUE, ClientError, client_properties
from stores import KEY_PASSWORD, STORE_PASSWORD

TOPIC_AUTHORIZATION_FAILED, UNSUPPORTED_SASL_MECHANISM, SASL_AUTHENTICATION_FAILED = 29, 33, 58
BROKER_RESOURCE = 4
SASL_FRAME_BYTES_MAX = 512 * 1024
SESSION_LIFETIME_MS = 2000
WRONG_PASSWORD = "wrong-password-5Tb"
USERS = {"anonymous": "ANONYMOUS", "alice": "alice", "subject": stores.CLIENT_NAME, "mapped": "CAROL"}
PROTOCOLS = {
    "PEM": "SSL", "INLINE": "SSL", "PKCS12": "SSL", "JKS": "SSL", "RELOAD": "SSL",
    "SASL": "SASL_PLAINTEXT", "SASL_TLS": "SASL_SSL", "REAUTH": "SASL_PLAINTEXT",
}
# Each way to connect, and the key in USERS of its principal.
LOGINS = {
    "pem": (Login("PEM", ca="ca"), "anonymous"),
    "inline-pem": (Login("INLINE", ca="ca"), "anonymous"),
    "inline-pem-certificate": (Login("INLINE", ca="ca", certificate="client"), "subject"),
    "pkcs12-certificate": (Login("PKCS12", ca="ca", certificate="client"), "subject"),
    "jks-certificate": (Login("JKS", ca="ca", certificate="client"), "mapped"),
    **{f"sasl_plaintext-{name}": (Login("SASL", name), "alice") for name in MECHANISMS},
    **{f"sasl_ssl-{name}": (Login("SASL_TLS", name, ca="ca"), "alice") for name in MECHANISMS},
}


def store(kind, file, store_type, store_password=None):
    return {f"ssl.{kind}.location": stores.path(file), f"ssl.{kind}.type": store_type,
            f"ssl.{kind}.password": store_password}


def sasl_settings():
    return {
        "sasl.enabled.mechanisms": ",".join(MECHANISMS),
        "plain.sasl.jaas.config": plain_jaas("alice", "bob"),
        "scram-sha-256.sasl.jaas.config": f"{secured.SCRAM_MODULE} required;",
        "scram-sha-512.sasl.jaas.config": f"{secured.SCRAM_MODULE} required;",
        "oauthbearer.sasl.jaas.config": f"{secured.OAUTH_MODULE} required;",
        "oauthbearer.sasl.server.callback.handler.class":
            f"{secured.OAUTH_PACKAGE}.OAuthBearerValidatorCallbackHandler",
    }


def oauth_settings():
    return {
        "sasl.oauthbearer.jwks.endpoint.url": identity_provider.url("jwks"),
        "sasl.oauthbearer.expected.issuer": identity_provider.ISSUER,
        "sasl.oauthbearer.expected.audience": identity_provider.AUDIENCE,
    }


def listener_settings(reloaded_store):
    listeners = {
        "PEM": store("keystore", "encrypted.pem", "PEM") | {"ssl.key.password": KEY_PASSWORD},
        "INLINE": {
            "ssl.keystore.type": "PEM", "ssl.keystore.key": stores.text("node.key"),
            "ssl.keystore.certificate.chain": stores.text("node.crt"), "ssl.truststore.type": "PEM",
            "ssl.truststore.certificates": stores.text("ca.crt"), "ssl.client.auth": "requested",
        },
        "PKCS12": {
            **store("keystore", "node.p12", "PKCS12", STORE_PASSWORD),
            **store("truststore", "keytool-trust.p12", "PKCS12", STORE_PASSWORD),
            "ssl.client.auth": "required", "ssl.enabled.protocols": "TLSv1.2",
        },
        # JKS is the default type.
        "JKS": {
            **store("keystore", "keytool-key.jks", None, STORE_PASSWORD), "ssl.key.password": KEY_PASSWORD,
            **store("truststore", "keytool-trust.jks", None, STORE_PASSWORD), "ssl.client.auth": "required",
            "ssl.principal.mapping.rules": r"RULE:^CN=other$/other/,RULE:^.*,CN=([a-z]{1,9}),.*$/$1/U",
        },
        "RELOAD": {"ssl.keystore.type": "PEM", "ssl.keystore.location": reloaded_store},
        "SASL": sasl_settings(),
        "SASL_TLS": {
            **sasl_settings(), **store("keystore", "keytool-key.p12", "PKCS12", STORE_PASSWORD),
            **store("truststore", "ca.crt", "PEM"), "ssl.client.auth": "requested",
        },
        "REAUTH": {
            "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256", "plain.sasl.jaas.config": plain_jaas("alice", "bob"),
            "scram-sha-256.sasl.jaas.config": f"{secured.SCRAM_MODULE} required;",
            "plain.connections.max.reauth.ms": SESSION_LIFETIME_MS,
            "scram-sha-256.connections.max.reauth.ms": SESSION_LIFETIME_MS,
        },
    }
    return {key: value for name, settings in listeners.items() for key, value in prefixed(name, settings).items()}


@pytest.fixture(scope="module")
def server(kind, tmp_path_factory):
    directory = tmp_path_factory.mktemp("authentication")
    reloaded_store = shutil.copy(stores.path("node.pem"), directory / "reloaded.pem")
    server = SecuredBroker(kind, directory, PROTOCOLS, listener_settings(reloaded_store) | oauth_settings())
    try:
        with server.start().connect() as admin:
            for prefix, user in USERS.items():
                admin.allow(user, secured.TOPIC, f"{prefix}.", pattern=secured.PREFIXED)
            admin.allow("*", secured.GROUP, "*", secured.READ)
            admin.create_user("alice", "SCRAM-SHA-256")
            admin.create_user("alice", "SCRAM-SHA-512")
        server.eventually("alice can log in", lambda: ping(server, Login("SASL", "SCRAM-SHA-512")))
        yield server
    finally:
        server.close()


def ping(server, login):
    with server.connect(login) as connection:
        return connection.ok("Metadata", Topics=[])


def new_topic(server, login, prefix, topic):
    """Creates a topic and checks that `login` may use it. This fails sooner and more clearly than a real client."""
    name = f"{prefix}.{topic}"
    with server.connect() as admin:
        admin.create_topic(name)
        server.eventually(f"{name} has a leader", lambda: raw.list_offsets(admin, name, -1)[0] == 0)
    with server.connect(login) as connection:
        assert raw.list_offsets(connection, name, -1)[0] == 0, f"{login} is not User:{USERS[prefix]}"
        assert raw.list_offsets(connection, "another-topic", -1)[0] == TOPIC_AUTHORIZATION_FAILED
    return name


@pytest.mark.parametrize(("client", "case"), [
    (client, case) for client in ROUND_TRIPS for case in LOGINS if client != "kcat" or "OAUTHBEARER" not in case])
def test_round_trip(server, topic, client, case):
    login, prefix = LOGINS[case]
    if server.kind == "kafka" and client == "kcat" and "SCRAM" in case:
        pytest.skip("Kafka 4 refuses the SCRAM nonce of librdkafka before 2.6.1, which kqd accepts")
    assert ROUND_TRIPS[client](server.address(login), login, new_topic(server, login, prefix, topic)) == VALUE


@pytest.mark.parametrize("mechanism", MECHANISMS)
@pytest.mark.parametrize("client", ROUND_TRIPS)
def test_a_client_reports_a_wrong_password_or_token(server, client, mechanism):
    wrong = identity_provider.token_with_wrong_signature() if mechanism == "OAUTHBEARER" else WRONG_PASSWORD
    login = Login("SASL_TLS", mechanism, ca="ca", override=wrong)
    with pytest.raises(LoginRefused):
        ping(server, login)
    # kafka-python drops the error response if it reads the close along with it.
    expected = {"java": "SaslAuthenticationException", "kafka-python": "SaslAuthentication|socket disconnected",
                "kq": "exit status 6"}.get(client, "SASL authentication error")
    with pytest.raises(ClientError, match=expected):
        ROUND_TRIPS[client](server.address(login), login, "alice.unused")


@pytest.mark.parametrize("client", ROUND_TRIPS)
def test_a_client_reports_a_wrong_ca(server, client):
    login = Login("PEM", ca="other-ca")
    with pytest.raises(ssl.SSLCertVerificationError):
        ping(server, login)
    with pytest.raises(ClientError, match="SslAuthenticationException|certificate verify failed|exit status 6"):
        ROUND_TRIPS[client](server.address(login), login, "anonymous.unused")


@pytest.mark.parametrize("login", [
    Login("PKCS12", ca="ca"), Login("JKS", ca="ca"), Login("PKCS12", ca="ca", certificate="untrusted"),
    Login("JKS", ca="ca", certificate="untrusted"), Login("INLINE", ca="ca", certificate="untrusted"),
    # No principal mapping rule matches this subject.
    Login("JKS", ca="ca", certificate="node"),
    Login("SASL"), Login("SASL_TLS", ca="ca", certificate="client"),
], ids=lambda login: f"{login.listener}-{login.certificate}")
def test_a_connection_without_valid_credentials_is_closed(server, login):
    with pytest.raises((ssl.SSLError, ConnectionResetError, BrokenPipeError, raw.Closed)):
        ping(server, login)


def test_a_large_frame_before_the_login_closes_the_connection(server):
    with server.connect(Login("SASL")) as connection:
        connection.s.sendall(raw.W().i32(SASL_FRAME_BYTES_MAX + 1).b)
        # This is shorter than connection.authentication.timeout.ms, which would also close it.
        connection.s.settimeout(8)
        assert connection.closed()


def test_the_principal_on_sasl_ssl_is_not_the_certificate(server, topic):
    new_topic(server, Login("SASL_TLS", "PLAIN", ca="ca", certificate="client"), "alice", topic)


def test_enabled_protocols_apply_per_listener(server):
    for listener, version in [("PKCS12", "TLSv1.2"), ("JKS", "TLSv1.3")]:
        with server.connect(Login(listener, ca="ca", certificate="client")) as connection:
            assert connection.s.version() == version


def refusal(server, login):
    with pytest.raises(LoginRefused) as refused:
        ping(server, login)
    return refused.value.args


@pytest.mark.parametrize("mechanism", MECHANISMS[:3])
def test_an_unknown_user_gets_the_error_of_a_wrong_password(server, mechanism):
    code, message = refusal(server, Login("SASL", mechanism, override=WRONG_PASSWORD))
    assert code == SASL_AUTHENTICATION_FAILED
    assert refusal(server, Login("SASL", mechanism, "unknown")) == (code, message)


@pytest.mark.parametrize("changes", [
    {"lifetime_s": -300}, {"iss": "https://other.example"}, {"aud": "other"}, {"algorithm": "none"}, {"sub": ""},
], ids=lambda changes: next(iter(changes)))
def test_an_invalid_token_is_refused(server, changes):
    login = Login("SASL", "OAUTHBEARER", override=identity_provider.token(**changes))
    assert refusal(server, login)[0] == SASL_AUTHENTICATION_FAILED


def test_mechanisms_and_users_apply_per_listener(server):
    assert refusal(server, Login("INTERNAL", "SCRAM-SHA-256")) == (UNSUPPORTED_SASL_MECHANISM, ["PLAIN"])
    assert refusal(server, Login("INTERNAL", "PLAIN", "alice"))[0] == SASL_AUTHENTICATION_FAILED


@pytest.mark.parametrize(("client", "mechanism"), [("java", "SCRAM-SHA-256"), ("confluent-kafka", "PLAIN")])
def test_a_client_reauthenticates(server, topic, client, mechanism):
    login = Login("REAUTH", mechanism)
    name = new_topic(server, login, "alice", topic)
    assert ROUND_TRIPS[client](server.address(login), login, name, pause_ms=SESSION_LIFETIME_MS + 100) == VALUE


def test_an_expired_session_serves_only_a_login_of_the_same_user(server):
    login = Login("REAUTH", "PLAIN")
    with server.connect(login) as renewed, server.connect(login) as expired, server.connect(login) as changed:
        assert renewed.session_lifetime_ms == SESSION_LIFETIME_MS
        time.sleep(SESSION_LIFETIME_MS / 1000 + 0.1)
        renewed.log_in(login)
        renewed.ok("Metadata", Topics=[])
        with pytest.raises(raw.Closed):
            expired.request("Metadata", Topics=[])
        with pytest.raises(LoginRefused, match=str(SASL_AUTHENTICATION_FAILED)):
            changed.log_in(login.but(user="bob"))


def test_a_session_ends_with_its_token(server):
    with server.connect(Login("SASL", "OAUTHBEARER", override=identity_provider.token(lifetime_s=600))) as connection:
        assert 0 < connection.session_lifetime_ms <= 600_000


def http_request(server, method, path):
    """The status and the body."""
    address = re.search(r"(?m)^http\.listener=(.*)$", server.config.read_text())[1]
    with contextlib.closing(http.client.HTTPConnection(address, timeout=secured.TIMEOUT_S)) as connection:
        connection.request(method, path)
        response = connection.getresponse()
        return response.status, response.read().decode()


def test_a_renewed_certificate_is_served_without_a_restart(server):
    login, location = Login("RELOAD", ca="ca"), server.dir / "reloaded.pem"

    def serves(name):
        with server.connect(login) as connection:
            return connection.s.getpeercert(binary_form=True) == ssl.PEM_cert_to_DER_cert(stores.text(f"{name}.crt"))

    def replace_store(name):
        """Kafka reloads a store when its location is set again. kqd accepts that, and watches the file itself."""
        os.replace(shutil.copy(stores.path(name), server.dir / "new.pem"), location)
        change = {"Name": "listener.name.reload.ssl.keystore.location", "Value": str(location)}
        with server.connect() as admin:
            resource = {"ResourceType": BROKER_RESOURCE, "ResourceName": "1", "Configs": [change]}
            admin.ok("IncrementalAlterConfigs", Resources=[resource])

    with server.connect(login) as earlier:
        # This certificate has another subject, so the old one must stay in use.
        replace_store("client.pem")
        if server.kind == "kafka":
            server.eventually("the store is rejected", lambda: "DistinguishedName does not match" in server.log())
        else:
            status, body = http_request(server, "POST", "/config/reload")
            assert status == 422 and "ssl.allow.dn.changes" in body, body
        assert serves("node")
        replace_store("renewed.pem")
        server.eventually("the renewed certificate is served", lambda: serves("renewed"))
        earlier.ok("Metadata", Topics=[])


def test_doctor_warns_once_about_each_certificate_that_expires_soon(server, tmp_path):
    """The certificates of these tests are valid for two days. This listener does not send its CA's."""
    login, config = Login("INLINE", ca="ca"), tmp_path / "client.properties"
    listener = types.SimpleNamespace(bootstrap=server.address(login))

    def warnings(login):
        config.write_text(client_properties(login))
        rows = run(listener, "doctor", "--command-config", config)["data"]
        return [row["value"].partition(", expires at 2")[0].split(", in the chain of ")
                for row in rows if (row["check"], row["result"]) == ("certificate expiry", "Warn")]

    node = [stores.NODE_NAME, listener.bootstrap]
    assert warnings(login) == [node, ["CN=kq test CA", listener.bootstrap]]
    assert warnings(login.but(certificate="client")) == [
        [stores.CLIENT_NAME, "this client"], ["CN=kq test CA", "this client"], node]


def test_health_warns_once_about_each_certificate_that_expires_soon(server, tmp_path):
    if server.kind == "kafka":
        pytest.skip("Kafka has no health warnings")
    config = tmp_path / "client.properties"
    config.write_text(client_properties(server.admin))
    listener = types.SimpleNamespace(bootstrap=server.address(server.admin))
    warnings = run(listener, "cluster", "health", "--command-config", config)["stderr"]
    assert warnings.count(f'the certificate "{stores.NODE_NAME}" expires within') == 1, warnings
    assert warnings.count('the CA "CN=kq test CA" expires within') == 1, warnings

    _, metrics = http_request(server, "GET", "/metrics")
    [expiry] = re.findall(r'kqd_certificate_expiry_timestamp_seconds\{subject="CN=kq test CA"\} (\S+)', metrics)
    assert 0 < float(expiry) - time.time() <= 2 * 86_400


def test_the_client_list_shows_a_failed_handshake(server, tmp_path):
    if server.kind == "kafka":
        pytest.skip("Kafka does not list its clients")
    host, port = server.address(Login("RELOAD", ca="ca")).rsplit(":", 1)
    with socket.create_connection((host, int(port))) as scanner:
        scanner.sendall(b"GET / HTTP/1.1\r\n\r\n")
        scanner.recv(100)
    config = tmp_path / "client.properties"
    config.write_text(client_properties(server.admin))
    listener = types.SimpleNamespace(bootstrap=server.address(server.admin))
    refused = run(listener, "client", "list", "--command-config", config)["data"]["refused"]
    assert any(row["reason"].startswith("TLS failed") for row in refused), refused


def leaked_secrets(text):
    secrets = [STORE_PASSWORD, KEY_PASSWORD, WRONG_PASSWORD, *map(password, ("admin", "alice", "bob")),
               identity_provider.token().rpartition(".")[2][:40], stores.text("node.key").splitlines()[2]]
    return [line[:300] for line in text.splitlines() if any(secret in line for secret in secrets)]


def test_no_secret_is_logged_or_described(server):
    for mechanism in MECHANISMS:
        ping(server, Login("SASL", mechanism))
        refusal(server, Login("SASL", mechanism, override=WRONG_PASSWORD))
    with server.connect() as admin:
        resource = {"ResourceType": BROKER_RESOURCE, "ResourceName": "1", "ConfigurationKeys": None}
        response = admin.ok("DescribeConfigs", Resources=[resource], IncludeSynonyms=True)
    configs = {config["Name"]: config for config in response["Results"][0]["Configs"]}
    assert leaked_secrets("\n".join(map(repr, configs.values()))) == []
    assert (configs["ssl.keystore.password"]["Value"], configs["ssl.keystore.password"]["IsSensitive"]) == (None, True)
    if server.kind == "kqd":
        server.eventually("the failed login is audited", lambda: 'audit: failed_login user="alice"' in server.log())
        status, metrics = http_request(server, "GET", "/metrics")
        assert (status, leaked_secrets(metrics)) == (200, [])
    assert leaked_secrets(server.log()) == []


def test_a_dynamic_listener_setting_is_described_unless_it_is_a_secret(server):
    values = {"listener.name.other.ssl.truststore.type": "PKCS12", "listener.name.other.ssl.key.password": "x"}
    resource = {"ResourceType": BROKER_RESOURCE, "ResourceName": "1"}
    changes = [{"Name": name, "ConfigOperation": 0, "Value": value} for name, value in values.items()]
    with server.connect() as admin:
        admin.ok("IncrementalAlterConfigs", Resources=[resource | {"Configs": changes}])

        def described():
            result = admin.ok("DescribeConfigs", Resources=[resource | {"ConfigurationKeys": None}])["Results"][0]
            return [config["Value"] for name in values for config in result["Configs"] if config["Name"] == name]

        server.eventually("both settings are described", lambda: len(described()) == len(values))
        assert described() == ["PKCS12", None]


def test_a_key_with_openssls_default_encryption(kind, tmp_path):
    if kind == "kafka":
        pytest.skip("Java 17 cannot decrypt a PEM key that uses PBES2")
    settings = store("keystore", "pbes2.pem", "PEM") | {"ssl.key.password": KEY_PASSWORD}
    server = SecuredBroker(kind, tmp_path, {"CLIENT": "SSL"}, settings)
    try:
        assert ping(server.start(), Login("CLIENT", ca="ca"))["Brokers"]
    finally:
        server.close()


def test_a_silent_connection_is_closed(kind, tmp_path):
    if kind == "kafka":
        pytest.skip("Kafka has no limit on the time before a login")
    settings = store("keystore", "node.pem", "PEM") | {"connection.authentication.timeout.ms": 500}
    server = SecuredBroker(kind, tmp_path, {"CLIENT": "SSL"}, settings)
    try:
        with server.start().connect(Login("CLIENT")) as no_tls, server.connect(Login("INTERNAL")) as no_sasl:
            assert no_tls.closed() and no_sasl.closed()
    finally:
        server.close()


# The client listener's protocol, a function that returns the settings, and a text that kqd's error must have.
BROKEN_SETTINGS = {
    "pkcs12-password": ("SSL", lambda: store("keystore", "node.p12", "PKCS12", WRONG_PASSWORD), "node.p12"),
    "jks-password": ("SSL", lambda: store("keystore", "keytool-key.jks", "JKS", WRONG_PASSWORD), "keytool-key.jks"),
    "key-password": (
        "SSL", lambda: store("keystore", "encrypted.pem", "PEM") | {"ssl.key.password": WRONG_PASSWORD},
        "encrypted.pem"),
    "missing-truststore": (
        "SSL", lambda: store("keystore", "node.pem", "PEM") | store("truststore", "missing.crt", "PEM"), "missing.crt"),
    "jaas-syntax": (
        "SASL_PLAINTEXT", lambda: prefixed("CLIENT", {"plain.sasl.jaas.config": plain_jaas("alice").rstrip(";")}),
        "sasl.jaas.config"),
    "no-jwks": ("SASL_PLAINTEXT", lambda: prefixed("CLIENT", sasl_settings()), "sasl.oauthbearer.jwks.endpoint.url"),
    "kerberos": ("SASL_PLAINTEXT", lambda: prefixed("CLIENT", {"sasl.enabled.mechanisms": "GSSAPI"}), "GSSAPI"),
    "authorizer-class": ("PLAINTEXT", lambda: {"authorizer.class.name": "com.example.Authorizer"}, "authorizer.class"),
}


@pytest.mark.parametrize("case", BROKEN_SETTINGS)
def test_a_broken_setting_stops_the_start(kind, tmp_path, case):
    protocol, settings, explanation = BROKEN_SETTINGS[case]
    server = SecuredBroker(kind, tmp_path, {"CLIENT": protocol}, settings())
    try:
        with pytest.raises(AssertionError, match="exited"):
            server.start()
        output = server.output.read_text()
        assert server.process.returncode in (1, 2) and leaked_secrets(output) == [], output
        assert kind == "kafka" or explanation in output, output
    finally:
        server.close()
