//! Both formats, from their text to the declared resources or to the message for a mistake.

use super::*;
use crate::resources::declared::Password;
use expect_test::expect;

const TOPIC: &str = "apiVersion: kafka.strimzi.io/v1\nkind: KafkaTopic\n";
const USER: &str = "apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaUser\n";

fn parse(text: &str) -> Result<Declared, Failure> {
    let mut reader = Reader::default();
    reader.add(Path::new("f"), &text.replace("TOPIC\n", TOPIC).replace("USER\n", USER))?;
    reader.finish(None)
}

#[test]
fn names_and_numbers_keep_their_exact_value() {
    for (name, written, expected) in [
        ("no", "9223372036854775807", "9223372036854775807"),
        ("'null'", "9.223372036854775807e+18", "9223372036854775807"),
        ("007", "6.048e+08", "604800000"),
        ("1e3", "'7d'", "604800000"),
        ("true", "-1", "-1"),
        ("a", "86_400_000", "86400000"),
    ] {
        for text in [
            format!("TOPIC\nmetadata: {{name: {name}}}\nspec: {{config: {{retention.ms: {written}}}}}"),
            format!("[topics.{name}]\nconfig.retention.ms = {written}"),
        ] {
            let (topic, _) = &parse(&text).unwrap().topics[name.trim_matches('\'')];
            assert_eq!(topic.config.as_ref().unwrap()["retention.ms"].0, expected, "{text}");
        }
    }
}

#[test]
fn a_list_from_kubectl_is_read_with_its_secrets_and_aliases() {
    let declared = parse(
        "kind: List
items:
- &topic
  apiVersion: kafka.strimzi.io/v1beta2
  kind: KafkaTopic
  metadata: {name: a, uid: x}
  spec: &spec {topicName: A_1, partitions: '3', replicas: 2}
  status: {conditions: []}
- {<<: *topic, spec: {topicName: b, <<: *spec}}
- {<<: *topic, metadata: {name: c, annotations: {strimzi.io/managed: 'false'}}, spec: {}}
- {kind: Deployment}
---
USER
metadata: {name: app}
spec:
  authentication: {type: tls-external}
  quotas: {requestPercentage: 12}
  authorization:
    acls:
    - {resource: {type: cluster}, operation: Describe}
    - {resource: {type: transactionalId, name: t-, patternType: prefix}, operations: [Write], type: deny, host: '::1'}
---
USER
metadata: {name: job}
spec: {authentication: {type: scram-sha-512, password: {valueFrom: {secretKeyRef: {name: s, key: k}}}}}
---
{kind: Secret, metadata: {name: s}, data: {k: MDA3}}",
    )
    .unwrap();
    let topics = declared.topics.iter().map(|(name, (it, _))| (&**name, it.partitions, it.is_paused));
    assert_eq!(Vec::from_iter(topics), [("A_1", Some(3), false), ("b", Some(3), false), ("c", None, true)]);
    assert_eq!(
        Vec::from_iter(declared.acls["User:CN=app"].0.keys().map(ToString::to_string)),
        [
            "ALLOW User:CN=app DESCRIBE on CLUSTER:LITERAL:kafka-cluster from *",
            "DENY User:CN=app WRITE on TRANSACTIONAL_ID:PREFIXED:t- from 0:0:0:0:0:0:0:1"
        ]
    );
    assert_eq!(format!("{:?}", declared.quotas.keys()), r#"[User("CN=app")]"#);
    assert!(matches!(&declared.users["job"].0.password, Some(Password::Secret(_, Some(it))) if it.expose() == "007"));
    assert_eq!(declared.warnings, ["skipped documents: Deployment"]);
}

#[test]
fn a_mistake_names_its_line_and_the_fix() {
    let doubling = (1..40).map(|n| format!("a{n}: &a{n} [*a{0}, *a{0}]\n", n - 1));
    let nesting = (1..99).map(|n| format!("a{n}: &a{n} [*a{}]\n", n - 1));
    let cases = [
        "\n",
        "# only a comment",
        "[topic.a]",
        "[[topics]]\nname = 'a'",
        "[topics.a]\npartitons = 1",
        "[topics.a]\n[topics.a]",
        "[topics.a.b.c]\npartitions = 1",
        "[topics.'a b']",
        "[topics.a]\nretention.ms = 1",
        "[topics.a]\npartitions = 1.000",
        "[topics.a.config]\nretention.ms = 7d",
        "[topics.a.config]\nretention.ms = 1.55e1",
        "[topics.a.config]\nretention.bytes = '30m'",
        "[topics.a.config]\nretention.ms = 1\n'retention.ms' = 2",
        "[users.a]\npassword = 'hunter2'",
        "[users.a]\nacls = [\n{ topic = 'a*', role = 'consumer' }]",
        "[users.a]\nacls = [{ group = 'g', operations = ['write'] }]",
        "[users.a]\nquotas = {}\n[[quotas]]\nuser = 'a'",
        "[[quotas]]\nip = '::1'\nproducer_byte_rate = 1",
        "[[nodes]]\nid = 1",
        &format!("a = {}{}", "[".repeat(70), "]".repeat(70)),
        &format!("a = {}", "[".repeat(100_000)),
        "TOPIC\nmetadata: {name: a}\nspec:\n  replica: 1",
        "TOPIC\nmetadata: {name: a}\nTOPIC\n",
        "TOPIC\nmetadata:\n  name: {{ .Values.name }}",
        "TOPIC\nmetadata: {name: a}\nspec:\n  config:\n    retention.ms:",
        "apiVersion: kafka.strimzi.io/v1\nkind: KafkaTopics",
        "kind: Secret\nstringData: {k: \"hunter2}",
        "TOPIC\nmetadata: {labels: {strimzi.io/cluster: a}}\n---\nTOPIC\nmetadata: {labels: {strimzi.io/cluster: b}}",
        &format!("a0: &a0 x\n{}", doubling.collect::<String>()),
        &format!("a0: &a0 x\n{}", nesting.collect::<String>()),
        &format!("a: {}", "[".repeat(100_000)),
    ];
    let line = |text: &str| {
        let failure = parse(text).unwrap_err();
        format!("{failure}{}\n", failure.hint.as_ref().map(|hint| format!("\n  {hint}")).unwrap_or_default())
    };
    expect![[r#"
        f is empty
          check the command that wrote it, or remove it
        the files declare no resources
          give TOML as `kq export` writes it, or Strimzi's KafkaTopic and KafkaUser
        f:1: unknown field "topic"
          did you mean topics?
        f:1: expected a table, but found a list
          start each resource with a line [topics.NAME]
        f:2: unknown field "partitons"
          did you mean partitions?
        f:2: invalid TOML: duplicate key
          merge the two, or remove one
        f:1: unknown field "b"
          a name with a dot needs quotes: [topics."a.b.c"]
        f:1: Topic name is invalid: 'a b' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'
        f:2: unknown field "retention"
          a setting belongs in config: config."retention.ms" = …
        f:2: "1.000": expected a number from 1 to 100000
        f:2: invalid TOML: string values must be quoted, expected literal string
          write NAME = VALUE, with quotes around text and units: "retention.ms" = "7d"
        f:2: Invalid value 1.55e1 for configuration retention.ms: Not a number of type LONG
        f:2: retention.bytes=30m: the unit is ambiguous, because m also means minutes; use M or MiB
        f:3: retention.ms is also declared at f:2
          merge the two, or remove one
        f:2: unknown field "password"
          keep passwords out of the file: use password_file or password_env
        f:3: * is a wildcard only as a whole literal name, and a prefix is written without it
        f:2: a group has no operation write, only read, delete, describe, describe-configs, alter-configs and all
        f:3: the quota of user a is also declared at f:2
          merge the two, or remove one
        f:1: ip ::1 cannot have the quota producer_byte_rate
          use connection_creation_rate
        f:1: this file describes hosts, not resources
          use `kq cluster apply` for cluster.toml, and keep it outside the directory of -f
        f:1: values are nested deeper than the limit of 64 levels
        f:1: invalid TOML: cannot recurse further; max recursion depth met
          write NAME = VALUE, with quotes around text and units: "retention.ms" = "7d"
        f:5: unknown field "replica"
          did you mean replicas?
        f:4: the field apiVersion appears twice
          remove one, or separate the resources by a line with ---
        f:4: expected the name of a field
          kq expands no templates; pipe in the output of `helm template` with -f -
        f:6: expected a single value, but found no value
        f:2: unknown kind KafkaTopics
          use KafkaTopic or KafkaUser
        f:2: invalid YAML: unclosed quote
          check the quotes, and indent with spaces
        the resources belong to several Strimzi clusters
          choose one with --strimzi-cluster
        f:19: aliases expand beyond the limit of 32 MiB
        f:64: values are nested deeper than the limit of 64 levels
        f:1: invalid YAML: recursion limit exceeded
          check the quotes, and indent with spaces
    "#]].assert_eq(&cases.map(line).concat());
}

#[test]
fn aliases_of_short_values_count_against_the_size_limit() {
    let config: String = (0..1_000).map(|n| format!("k{n}: 1, ")).collect();
    let aliases = "*config, ".repeat(1_000);
    let failure = parse(&format!("kind: Other\na: &config {{{config}}}\nb: [{aliases}]")).unwrap_err();
    assert!(failure.message.contains("aliases expand beyond the limit"), "{failure}");
}
