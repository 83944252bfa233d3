//! `kq user`, `kq acl` and `kq quota`.

use crate::broker::start_kqd;
use crate::transcript::{check, check_kqd, check_on};
use expect_test::expect;

#[test]
fn users_are_created_changed_and_deleted() {
    check(
        "user create alice
         '\\n' | user create alice --password-stdin
         'secret\\n' | user create alice --password-stdin --iterations 8192
         user create alice --generate
         user create alice --generate --if-not-exists
         'other' | user passwd alice --password-stdin --mechanism scram-sha-512
         user list
         user delete alice
         user delete alice -y
         user passwd alice --generate",
        expect![[r#"
            $ kq user create alice
            ! error: cannot prompt for a password without a terminal
            !   hint:  use --password-stdin with a pipe, --password-file or --generate
            exit 2
            $ kq '\n' | user create alice --password-stdin
            ! error: the password from standard input is empty
            exit 2
            $ kq 'secret\n' | user create alice --password-stdin --iterations 8192
            USER   MECHANISMS                   RESULT   PASSWORD
            alice  SCRAM-SHA-256,SCRAM-SHA-512  created  -
            exit 0
            $ kq user create alice --generate
            ! error: user alice already exists
            !   hint:  change the password with `kq user passwd`, or add --if-not-exists
            exit 1
            $ kq user create alice --generate --if-not-exists
            USER   MECHANISMS                   RESULT  PASSWORD
            alice  SCRAM-SHA-256,SCRAM-SHA-512  exists  -
            exit 0
            $ kq 'other' | user passwd alice --password-stdin --mechanism scram-sha-512
            USER   MECHANISMS     RESULT   PASSWORD
            alice  SCRAM-SHA-512  changed  -
            ! warning: the previous password still works with SCRAM-SHA-256
            exit 0
            $ kq user list
            USER   MECHANISM      ITERATIONS
            alice  SCRAM-SHA-256  8192
            alice  SCRAM-SHA-512  8192
            exit 0
            $ kq user delete alice
            ! error: delete the SCRAM credentials of alice: cannot ask for confirmation without a terminal
            !   hint:  add -y to proceed without confirmation
            exit 2
            $ kq user delete alice -y
            USER   MECHANISMS                   RESULT
            alice  SCRAM-SHA-256,SCRAM-SHA-512  deleted
            exit 0
            $ kq user passwd alice --generate
            ! error: user alice: no such SCRAM credential
            !   hint:  run `kq user list` to see the existing users
            exit 1
        "#]],
    );
}

#[test]
fn quotas_are_set_listed_and_deleted() {
    check(
        "quota set --user bob producer_byte_rate=2e6 request_percentage=12.5
         ~ quota set --user bob --default-client-id consumer_byte_rate=1024
         ~ quota set --ip 192.0.2.1 connection_creation_rate=5 --dry-run
         quota set --ip 192.0.2.1 producer_byte_rate=1
         quota set --user bob producer_byte_rate=0.5
         quota list
         quota delete --user bob consumer_byte_rate -y
         ~ quota delete --user bob -y
         quota delete --user bob --default-client-id -y
         quota list --user bob",
        expect![[r#"
            $ kq quota set --user bob producer_byte_rate=2e6 request_percentage=12.5
            USER  CLIENT-ID  IP  QUOTA               LIMIT    RESULT
            bob   -          -   producer_byte_rate  2000000  set
            bob   -          -   request_percentage  12.5     set
            exit 0
            $ kq quota set --ip 192.0.2.1 producer_byte_rate=1
            ! error: ip 192.0.2.1 cannot have the quota producer_byte_rate
            !   hint:  use connection_creation_rate
            exit 2
            $ kq quota set --user bob producer_byte_rate=0.5
            ! error: producer_byte_rate cannot be a fractional value.
            exit 2
            $ kq quota list
            USER  CLIENT-ID  IP  QUOTA               LIMIT
            bob   -          -   producer_byte_rate  2000000
            bob   -          -   request_percentage  12.5
            bob   <default>  -   consumer_byte_rate  1024
            exit 0
            $ kq quota delete --user bob consumer_byte_rate -y
            ! error: user bob has no consumer_byte_rate
            !   hint:  see `kq quota list`
            exit 1
            $ kq quota delete --user bob --default-client-id -y
            USER  CLIENT-ID  IP  QUOTA               LIMIT  RESULT
            bob   <default>  -   consumer_byte_rate  1024   deleted
            exit 0
            $ kq quota list --user bob
            USER  CLIENT-ID  IP  QUOTA  LIMIT
            ! no quotas found
            exit 0
        "#]],
    );
}

#[test]
fn without_an_authorizer_everything_is_allowed() {
    check_kqd(
        "acl check alice --operation read -t orders",
        expect![[r#"
            $ kq acl check alice --operation read -t orders
            OPERATION  RESOURCE-TYPE  RESOURCE  ALLOWED  REASON
            READ       TOPIC          orders    true     the cluster has no authorizer
            exit 0
        "#]],
    );
}

#[test]
fn acls_are_added_explained_and_removed() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    check_on(
        &start_kqd("access", &[authorizer, "super.users=User:ANONYMOUS"]),
        "acl add alice --operation write -t g -g g
         ~ acl add alice --operation read -t ord --prefixed
         acl add alice --consumer -t ord -g app --prefixed
         ~ acl add * --deny --operation read -t orders --host 192.0.2.1
         acl list alice -t orders
         acl check alice --consumer -t orders -g other
         acl check alice --operation read -t orders --host 192.0.2.1
         acl check ANONYMOUS --operation alter --kafka-cluster
         acl remove * -y
         acl remove alice -g app --prefixed
         ~ acl remove alice -y
         acl list",
        expect![[r#"
            $ kq acl add alice --operation write -t g -g g
            ! error: a group has no operation write
            !   hint:  use --operation with read, delete, describe, describe-configs, alter-configs or all
            exit 2
            $ kq acl add alice --consumer -t ord -g app --prefixed
            PRINCIPAL   PERMISSION  OPERATION  RESOURCE-TYPE  RESOURCE  PATTERN   HOST  RESULT
            User:alice  ALLOW       READ       TOPIC          ord       PREFIXED  *     exists
            User:alice  ALLOW       DESCRIBE   TOPIC          ord       PREFIXED  *     added
            User:alice  ALLOW       READ       GROUP          app       PREFIXED  *     added
            exit 0
            $ kq acl list alice -t orders
            PRINCIPAL   PERMISSION  OPERATION  RESOURCE-TYPE  RESOURCE  PATTERN   HOST
            User:*      DENY        READ       TOPIC          orders    LITERAL   192.0.2.1
            User:alice  ALLOW       READ       TOPIC          ord       PREFIXED  *
            User:alice  ALLOW       DESCRIBE   TOPIC          ord       PREFIXED  *
            exit 0
            $ kq acl check alice --consumer -t orders -g other
            OPERATION  RESOURCE-TYPE  RESOURCE  ALLOWED  REASON
            READ       TOPIC          orders    true     ALLOW User:alice READ on TOPIC:PREFIXED:ord from *
            DESCRIBE   TOPIC          orders    true     implied by ALLOW User:alice READ on TOPIC:PREFIXED:ord from *
            READ       GROUP          other     false    no ACL allows it
            ! warning: READ on TOPIC orders: denied from 192.0.2.1; give the client's address with --host
            ! error: 1 of 3 denied
            exit 3
            $ kq acl check alice --operation read -t orders --host 192.0.2.1
            OPERATION  RESOURCE-TYPE  RESOURCE  ALLOWED  REASON
            READ       TOPIC          orders    false    DENY User:* READ on TOPIC:LITERAL:orders from 192.0.2.1
            ! error: 1 of 1 denied
            exit 3
            $ kq acl check ANONYMOUS --operation alter --kafka-cluster
            OPERATION  RESOURCE-TYPE  RESOURCE       ALLOWED  REASON
            ALTER      CLUSTER        kafka-cluster  true     the principal is in super.users
            exit 0
            $ kq acl remove * -y
            ! error: no ALLOW ACL matches
            !   hint:  see `kq acl list`; a PREFIXED ACL needs --prefixed, and a DENY needs --deny
            exit 1
            $ kq acl remove alice -g app --prefixed
            ! ALLOW User:alice READ on GROUP:PREFIXED:app from *
            ! error: remove 1 ACL: cannot ask for confirmation without a terminal
            !   hint:  add -y to proceed without confirmation
            exit 2
            $ kq acl list
            PRINCIPAL  PERMISSION  OPERATION  RESOURCE-TYPE  RESOURCE  PATTERN  HOST
            User:*     DENY        READ       TOPIC          orders    LITERAL  192.0.2.1
            exit 0
        "#]],
    );
}

#[test]
fn a_rule_that_would_match_nobody_is_refused() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    check_on(
        &start_kqd("access-unmatched", &[authorizer, "super.users=User:ANONYMOUS"]),
        "acl add a:b --deny --operation write -t orders
         acl check a:b --operation write -t orders
         acl add alice --deny --operation write -t orders --host 0.0.0.0
         acl add alice --deny --operation write -t orders,billing
         quota set --user User:alice producer_byte_rate=1
         quota set --user * producer_byte_rate=1
         ~ acl add User:a:b --deny --operation write -t orders
         acl list",
        expect![[r#"
            $ kq acl add a:b --deny --operation write -t orders
            ! error: a:b matches no client: its type is not User
            !   hint:  for a user whose name has a colon, write User:a:b
            exit 2
            $ kq acl check a:b --operation write -t orders
            ! error: a:b matches no client: its type is not User
            !   hint:  for a user whose name has a colon, write User:a:b
            exit 2
            $ kq acl add alice --deny --operation write -t orders --host 0.0.0.0
            ! error: no client has the address 0.0.0.0
            !   hint:  omit --host to match all addresses
            exit 2
            $ kq acl add alice --deny --operation write -t orders,billing
            ! error: orders,billing matches no topic
            !   hint:  a topic's name has only letters, digits, '.', '_' and '-'; repeat --topic for several
            exit 2
            $ kq quota set --user User:alice producer_byte_rate=1
            ! error: --user User:alice is not a user's name
            !   hint:  give the name without the principal type: --user alice
            exit 2
            $ kq quota set --user * producer_byte_rate=1
            ! error: --user * is not a user's name
            !   hint:  use --default-user for each user that has no quota of its own
            exit 2
            $ kq acl list
            PRINCIPAL  PERMISSION  OPERATION  RESOURCE-TYPE  RESOURCE  PATTERN  HOST
            User:a:b   DENY        WRITE      TOPIC          orders    LITERAL  *
            exit 0
        "#]],
    );
}
