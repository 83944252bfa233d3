# Print an optspec for argparse to handle cmd's options that are independent of any subcommand.
function __fish_kq_global_optspecs
    string join \n h/help V/version
end

function __fish_kq_needs_command
    # Figure out if the current invocation already has a command.
    set -l cmd (commandline -opc)
    set -e cmd[1]
    argparse -s (__fish_kq_global_optspecs) -- $cmd 2>/dev/null
    or return
    if set -q argv[1]
        # Also print the command, so this can be used to figure out what it is.
        echo $argv[1]
        return 1
    end
    return 0
end

function __fish_kq_using_subcommand
    set -l cmd (__fish_kq_needs_command)
    test -z "$cmd"
    and return 1
    contains -- $cmd[1] $argv
end

complete -c kq -n "__fish_kq_needs_command" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_needs_command" -s V -l version -d 'Print version'
complete -c kq -n "__fish_kq_needs_command" -f -a "topic" -d 'Create, list, describe, alter, delete, copy, trim and move topics'
complete -c kq -n "__fish_kq_needs_command" -f -a "console-producer" -d 'Write records to a topic'
complete -c kq -n "__fish_kq_needs_command" -f -a "console-consumer" -d 'Read records from topics'
complete -c kq -n "__fish_kq_needs_command" -f -a "push" -d 'Deliver each record of a topic as an HTTP POST, as a member of a share group'
complete -c kq -n "__fish_kq_needs_command" -f -a "schema" -d 'List, register, check and delete the schemas of a schema registry'
complete -c kq -n "__fish_kq_needs_command" -f -a "dump-log" -d 'Print the contents of log segments, indexes and snapshots'
complete -c kq -n "__fish_kq_needs_command" -f -a "group" -d 'List and describe consumer groups, monitor their lag and reset their offsets'
complete -c kq -n "__fish_kq_needs_command" -f -a "txn" -d 'List, describe and abort transactions, and find hanging ones'
complete -c kq -n "__fish_kq_needs_command" -f -a "cluster" -d 'Deploy, start, stop, restart and monitor a cluster'
complete -c kq -n "__fish_kq_needs_command" -f -a "broker" -d 'List, describe, demote and decommission brokers'
complete -c kq -n "__fish_kq_needs_command" -f -a "mirror" -d 'Copy topics from another cluster with the same offsets, to migrate or to keep a standby'
complete -c kq -n "__fish_kq_needs_command" -f -a "backup" -d 'Show, update and check the backup in the remote store'
complete -c kq -n "__fish_kq_needs_command" -f -a "set-aside" -d 'List, copy and discard the records that brokers have set aside'
complete -c kq -n "__fish_kq_needs_command" -f -a "quorum" -d 'Show the metadata quorum and change its voters'
complete -c kq -n "__fish_kq_needs_command" -f -a "feature" -d 'Show and change cluster-wide feature levels'
complete -c kq -n "__fish_kq_needs_command" -f -a "config" -d 'Get, set, unset and compare settings'
complete -c kq -n "__fish_kq_needs_command" -f -a "user" -d 'List, create and delete SCRAM users, and change their passwords'
complete -c kq -n "__fish_kq_needs_command" -f -a "token" -d 'List, create, renew and expire delegation tokens'
complete -c kq -n "__fish_kq_needs_command" -f -a "acl" -d 'List, add and remove ACLs, and explain access decisions'
complete -c kq -n "__fish_kq_needs_command" -f -a "client" -d 'List the clients of the cluster'
complete -c kq -n "__fish_kq_needs_command" -f -a "quota" -d 'List, set and delete client quotas'
complete -c kq -n "__fish_kq_needs_command" -f -a "export" -d 'Print the topics, group settings, users, ACLs, quotas and schemas as TOML for `kq apply`'
complete -c kq -n "__fish_kq_needs_command" -f -a "diff" -d 'Show how the cluster\'s topics, users, ACLs, quotas and schemas differ from files'
complete -c kq -n "__fish_kq_needs_command" -f -a "apply" -d 'Create and change topics, users, ACLs, quotas and schemas as files declare them'
complete -c kq -n "__fish_kq_needs_command" -f -a "playground" -d 'Start local test brokers with a schema registry on 127.0.0.1; Ctrl-C stops them'
complete -c kq -n "__fish_kq_needs_command" -f -a "ui" -d 'Serve a web console for the cluster on 127.0.0.1; Ctrl-C stops it'
complete -c kq -n "__fish_kq_needs_command" -f -a "install" -d 'Install a kq release: broker, CLI, configuration, completions and man pages'
complete -c kq -n "__fish_kq_needs_command" -f -a "uninstall" -d 'Remove a release from this machine; the active one requires confirmation'
complete -c kq -n "__fish_kq_needs_command" -f -a "releases" -d 'Show which releases are installed on this machine, and which one is active'
complete -c kq -n "__fish_kq_needs_command" -f -a "release" -d 'Build releases and manage trusted signing keys'
complete -c kq -n "__fish_kq_needs_command" -f -a "ps" -d 'List the kqd processes on every host, with version, uptime, memory and ports'
complete -c kq -n "__fish_kq_needs_command" -f -a "resume" -d 'Continue a run that was interrupted by Ctrl-C, kq exiting, a lost connection or a host failure'
complete -c kq -n "__fish_kq_needs_command" -f -a "audit" -d 'List the runs that changed hosts, or show one run\'s command, plan and per-host results'
complete -c kq -n "__fish_kq_needs_command" -f -a "dist" -d 'Copy files and directories to the same path on all hosts; without paths, copy the active release and each host\'s configuration'
complete -c kq -n "__fish_kq_needs_command" -f -a "xcall" -d 'Run a command on all hosts in parallel'
complete -c kq -n "__fish_kq_needs_command" -f -a "top" -d 'Show live throughput and lag of brokers, topics and groups'
complete -c kq -n "__fish_kq_needs_command" -f -a "logs" -d 'Show server.log from all hosts, merged by timestamp'
complete -c kq -n "__fish_kq_needs_command" -f -a "restore" -d 'Restore topics, or a whole cluster, from the remote store'
complete -c kq -n "__fish_kq_needs_command" -f -a "doctor" -d 'Check connectivity to the cluster: DNS, ports, TLS, SASL, advertised addresses and leaders'
complete -c kq -n "__fish_kq_needs_command" -f -a "bench" -d 'Measure a cluster\'s produce and consume performance'
complete -c kq -n "__fish_kq_needs_command" -f -a "profile" -d 'Manage named clusters and their client settings'
complete -c kq -n "__fish_kq_needs_command" -f -a "completion" -d 'Print a shell completion script'
complete -c kq -n "__fish_kq_needs_command" -f -a "generate" -d 'Write completion scripts and man pages to a directory'
complete -c kq -n "__fish_kq_needs_command" -f -a "version" -d 'Print the version'
complete -c kq -n "__fish_kq_using_subcommand topic; and not __fish_seen_subcommand_from create list describe alter delete copy trim erase offsets elect-leaders move" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand topic; and not __fish_seen_subcommand_from create list describe alter delete copy trim erase offsets elect-leaders move" -f -a "create" -d 'Create topics'
complete -c kq -n "__fish_kq_using_subcommand topic; and not __fish_seen_subcommand_from create list describe alter delete copy trim erase offsets elect-leaders move" -f -a "list" -d 'List topics'
complete -c kq -n "__fish_kq_using_subcommand topic; and not __fish_seen_subcommand_from create list describe alter delete copy trim erase offsets elect-leaders move" -f -a "describe" -d 'Show the partitions, settings and durability guarantee of topics'
complete -c kq -n "__fish_kq_using_subcommand topic; and not __fish_seen_subcommand_from create list describe alter delete copy trim erase offsets elect-leaders move" -f -a "alter" -d 'Change the settings, partition count or replication factor of topics'
complete -c kq -n "__fish_kq_using_subcommand topic; and not __fish_seen_subcommand_from create list describe alter delete copy trim erase offsets elect-leaders move" -f -a "delete" -d 'Delete topics and all their records'
complete -c kq -n "__fish_kq_using_subcommand topic; and not __fish_seen_subcommand_from create list describe alter delete copy trim erase offsets elect-leaders move" -f -a "copy" -d 'Copy a topic\'s committed records to another topic, in this cluster or another'
complete -c kq -n "__fish_kq_using_subcommand topic; and not __fish_seen_subcommand_from create list describe alter delete copy trim erase offsets elect-leaders move" -f -a "trim" -d 'Delete a topic\'s oldest records'
complete -c kq -n "__fish_kq_using_subcommand topic; and not __fish_seen_subcommand_from create list describe alter delete copy trim erase offsets elect-leaders move" -f -a "erase" -d 'Permanently erase every copy of the records that were deleted from a topic'
complete -c kq -n "__fish_kq_using_subcommand topic; and not __fish_seen_subcommand_from create list describe alter delete copy trim erase offsets elect-leaders move" -f -a "offsets" -d 'Show the start and end offset of each partition, or the offset at a given time'
complete -c kq -n "__fish_kq_using_subcommand topic; and not __fish_seen_subcommand_from create list describe alter delete copy trim erase offsets elect-leaders move" -f -a "elect-leaders" -d 'Run a preferred leader election, or an unclean election for partitions without a leader'
complete -c kq -n "__fish_kq_using_subcommand topic; and not __fish_seen_subcommand_from create list describe alter delete copy trim erase offsets elect-leaders move" -f -a "move" -d 'Reassign partitions to other brokers. Shows the plan; -y runs it'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -s p -l partitions -d 'Number of partitions [default: the broker\'s num.partitions]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -s r -l replication-factor -d 'Number of replicas per partition [default: the broker\'s default.replication.factor]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -s c -l config -d 'Set a topic setting; can be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -l replica-assignment -d 'Replicas of each partition: 1:2,2:3 puts partition 0 on brokers 1 and 2, and partition 1 on 2 and 3' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -l if-not-exists -d 'Do not fail if a topic already exists'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -l wait -d 'Wait until every partition has a leader'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -l dry-run -d 'Validate the request on the broker without creating anything'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from create" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from list" -s r -l regex -d 'Only topics whose full name matches this regex' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from list" -l unused -d 'Only topics that no client has written or read for this long, and those for which that is unknown (preview)' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from list" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from list" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from list" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from list" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from list" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from list" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from list" -s d -l detailed -d 'Also show replica health, topic ids and sizes'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from list" -s i -l internal -d 'Include internal topics'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from list" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from list" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -s r -l regex -d 'Describe the topics whose full name matches this regex' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -l section -d 'Only these sections: summary, partitions, configs, offsets, size, remote, clients, storage' -r -f -a "summary\t'One row per topic, with its durability guarantee'
partitions\t'One row per partition'
configs\t'Settings that differ from the default'
offsets\t'Start and end offset of each partition'
size\t'Size of each replica'
remote\t'Local and remote size of each partition that is tiered or backed up'
clients\t'The applications that write or read each topic'
storage\t'Size and oldest record of each topic, and what retention or compaction waits for'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -l under-replicated -d 'Only partitions with out-of-sync replicas'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -l unavailable -d 'Only partitions without a leader'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -l under-min-isr -d 'Only partitions with fewer in-sync replicas than min.insync.replicas'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -l at-min-isr -d 'Only partitions with exactly min.insync.replicas in-sync replicas'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -l with-overrides -d 'Only topics with config overrides'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from describe" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -l set -d 'Set a topic setting' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -l unset -d 'Reset a setting to its default' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -l append -d 'Add values to a list setting' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -l subtract -d 'Remove values from a list setting' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -l partitions -d 'Increase the partition count to this total' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -l add-partitions -d 'Add this many partitions' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -s r -l replication-factor -d 'Add or remove replicas until each partition has this many, and wait for that, up to --timeout if given. After an interruption, run the same command again' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -l throttle -d 'Limit the copying of new replicas to this many bytes per second for each broker; 0 for no limit. It must exceed the rate at which the topics are written' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -l split-keys -d 'Add partitions to a compacted topic without asking, although its keys then move to other partitions'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -l dry-run -d 'Validate the change on the broker without applying it'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from alter" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from delete" -s r -l regex -d 'Delete the topics whose full name matches this regex, except internal topics' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from delete" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from delete" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from delete" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from delete" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from delete" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from delete" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from delete" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from delete" -l if-exists -d 'Do not fail if a topic does not exist'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from delete" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from delete" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from delete" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from delete" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from delete" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -l range -d 'Start position, or a range A:B without B itself: beginning, end, an offset, -1h, a date' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -s p -l partition -d 'Only these partitions' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -l max-rate -d 'Copy at most this many bytes per second, before compression' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -l resume -d 'The offsets that an interrupted copy has left, in place of --range and --partition' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -l to -d 'Bootstrap servers of the target\'s cluster [default: the source\'s cluster]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -l to-cluster -d 'Profile of the target\'s cluster' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -l to-config -d 'Client settings for the target\'s cluster, as a properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -l to-registry -d 'Schema registry of the target\'s cluster, to compare schema IDs with' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -l registry -d 'Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from copy" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from trim" -l to -d 'New log start offset: an offset, end, or a time such as -7d or a date (the first record at or after it)' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from trim" -s p -l partition -d 'Only these partitions' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from trim" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from trim" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from trim" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from trim" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from trim" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from trim" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from trim" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from trim" -l allow-unchecked -d 'Go on if a safety check cannot see its evidence, because a right or an answer is missing'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from trim" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from trim" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from trim" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from trim" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from trim" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from erase" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from erase" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from erase" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from erase" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from erase" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from erase" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from erase" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from erase" -l delete-topic -d 'Delete the topic first, so that all of its records are erased'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from erase" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from erase" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from erase" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from erase" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from erase" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from offsets" -l time -d 'Offset to look up: earliest, latest, max (the record with the largest timestamp), or @TIME (the first record at or after it)' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s p -l partition -d 'Only these partitions' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from offsets" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from offsets" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from offsets" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from elect-leaders" -s p -l partition -d 'Only these partitions; requires exactly one topic' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from elect-leaders" -l type -d 'Election type: preferred or unclean' -r -f -a "preferred\t'Elect the first replica, if it is in sync'
unclean\t'For partitions without a leader, elect any live replica. Records may be lost'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from elect-leaders" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from elect-leaders" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from elect-leaders" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from elect-leaders" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from elect-leaders" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from elect-leaders" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from elect-leaders" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from elect-leaders" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from elect-leaders" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from elect-leaders" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from elect-leaders" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from elect-leaders" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -s p -l partition -d 'Set a partition\'s replicas, preferred leader first; can be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -l brokers -d 'Spread the partitions over these brokers, moving as few replicas as possible' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -l plan -d 'Read the reassignments from this plan file' -r -F
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -l export -d 'Save the current assignment to this file, in the format of --plan' -r -F
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -l throttle -d 'Limit replication to this many bytes per second into and out of each broker, until the reassignments complete. A broker keeps a rate that you have set, or a lower one of another move. After an interruption, run the same command again' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -l status -d 'Show the reassignments in progress'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -l cancel -d 'Cancel reassignments in progress; the partitions keep their original replicas'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -l wait -d 'Wait until the reassignments complete, up to --timeout if given'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -s y -l yes -l execute -d 'Run the plan'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -l dry-run -d 'Show the plan without changing anything (the default without -y)'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand topic; and __fish_seen_subcommand_from move" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand console-producer" -s t -l topic -d 'Topic to write to; the flag may be left out, as in `kq produce orders`' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l value -d 'Write this value instead of reading the input; can be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -s k -l key -d 'Key for every record' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -s H -l header -d 'Header to add to every record; may be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -s p -l partition -d 'Partition for every record [default: by key hash, or sticky partitioning for records without a key]' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -s z -l compression-codec -l compress -d 'Compression codec: none, gzip, snappy, lz4 or zstd, with an optional level as in zstd:9' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l timestamp -d 'Timestamp for every record: epoch milliseconds, 2026-11-23T01:02:03Z or -1h [default: from the input, or now]' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l acks -l request-required-acks -d 'Required acknowledgements: all (-1), 1 or 0' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l file -d 'Read from a file instead of standard input' -r -F
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l rate -d 'Maximum number of records per second' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l repeat -d 'Send every record N times' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l ack-format -d 'Print a line for each acknowledged record: %t topic, %p partition, %o offset, %T append time; \\n' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l transactional-id -d 'Write all of the input or none, in one transaction. Fences any other producer with this ID' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l transaction-timeout -d 'Abort the transaction if it is still open this long after its first batch (30s, 10m) [default: 60s]' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l input -d 'Input format: raw (one record per line), json (as `kq consume -o json` writes it), or csv with a header row of key, value, partition, timestamp and header.NAME' -r -f -a "raw\t'One record per line, parsed according to the reader properties'
json\t'One JSON object per line, as written by `kq console-consumer --output json`'
csv\t'CSV (comma, semicolon or tab) with a header row: key, value, partition, timestamp, header.NAME'"
complete -c kq -n "__fish_kq_using_subcommand console-producer" -s f -l format -d 'Input template: %k key, %v value, %h headers (a=1,b=2), %p partition, %T timestamp; \\t and \\n are allowed as separators. The trailing literal text terminates a record' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l null-value -d 'Treat keys, values and header values equal to this text as null' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l reader-property -d 'Reader property: parse.key, parse.headers, ignore.error, key.separator, headers.delimiter, headers.separator, headers.key.separator, null.marker' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l property -d 'Old name of --reader-property' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l reader-config -d 'Properties file for the reader' -r -F
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l line-reader -d 'Kafka reader class; only LineMessageReader is supported' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l value-schema -d 'Encode values with this schema [default: the latest of TOPIC-value, if it exists]' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l key-schema -d 'Encode keys with this schema [default: the latest of TOPIC-key, if it exists]' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l value-message -d 'Protobuf message of the values [default: the schema\'s first]' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l key-message -d 'Protobuf message of the keys [default: the schema\'s first]' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l proto -d 'Values are Protobuf without a schema ID, as defined in this .proto file or descriptor set. Keys are too, with --key-message' -r -F
complete -c kq -n "__fish_kq_using_subcommand console-producer" -s I -l proto-path -d 'Directory with the files that --proto imports; can be repeated [default: those that contain the file]' -r -F
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l batch-size -d 'Batch size in bytes [default: 262144]' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l max-partition-memory-bytes -d 'Old name of --batch-size' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l timeout -d 'Milliseconds to wait for a batch to fill (linger.ms) [default: 5]' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l message-send-max-retries -d 'Maximum number of retries after a retriable error' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l retry-backoff-ms -d 'Delay before each retry' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l request-timeout-ms -d 'Timeout for each request' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l max-block-ms -d 'Maximum time to block, for example while waiting for topic metadata' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l max-memory-bytes -d 'Maximum bytes of buffered records waiting to be sent' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l metadata-expiry-ms -d 'Ignored, for Kafka compatibility. Metadata is refreshed when it is found to be stale' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l socket-buffer-size -d 'Ignored, for Kafka compatibility. The kernel sizes socket buffers' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l command-property -d 'Client setting, same as -X' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l producer-property -d 'Old name of --command-property' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l producer.config -d 'Old name of --command-config' -r -F
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l registry -d 'Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand console-producer" -s y -l yes -d 'Let the broker create the topic although its name is within a typo of an existing one'
complete -c kq -n "__fish_kq_using_subcommand console-producer" -s Z -l tombstone -d 'Send empty values as tombstones (null). CSV or a template without a value needs this'
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l whole -d 'Write all of the input as one record, such as a file or a JSON document of several lines'
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l no-registry -d 'Write the input as it is, although the topic has a schema'
complete -c kq -n "__fish_kq_using_subcommand console-producer" -l sync -d 'Send one record at a time and wait for its acknowledgement'
complete -c kq -n "__fish_kq_using_subcommand console-producer" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand console-producer" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand console-producer" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -s t -l topic -d 'Topic to read; the flag may be left out, as in `kq consume orders`' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l include -d 'Read every topic whose entire name matches this regular expression' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -s p -l partition -d 'Read only these partitions' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -s o -l offset -d 'Start position, or a range A:B: beginning, end, 42, -10 (before the end), +10 (after the start), -1h, a date. With the name of a format, as in `-o json`, -o is short for --output' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l tail -d 'Read the last N records of each partition, then exit' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -s n -l max-messages -d 'Exit after this many records' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l timeout-ms -d 'Exit if no record arrives for this many milliseconds' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -s g -l group -d 'Join this consumer group, sharing partitions with its members and resuming from its committed offsets' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l from-group -d 'Start at this group\'s committed offsets, without joining the group or moving it' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l queue -d 'Join this share group: each record goes to one member, and is accepted once it is printed' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l exec -d 'With --queue, run this shell command for each record. The value is on stdin, and KQ_TOPIC, KQ_PARTITION, KQ_OFFSET, KQ_TIMESTAMP, KQ_DELIVERY_COUNT, KQ_KEY and KQ_HEADERS (both percent-encoded) are set. Exit code 0 accepts the record; after any other, kq retries it, and gives it up if later records succeed or after --max-hold. This retry policy is a preview' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l reject-exit-code -d 'Exit codes with which the --exec command rejects a record at once. That needs a dead-letter topic, which a new group gets, or --drop-failed (preview)' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l max-backoff -d 'Longest pause after a failed --exec command. The pause starts at 100ms and doubles with each failure (preview)' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l max-hold -d 'Release a failing record that has blocked later records for this long, until its delivery attempts are used up. The default is 2m with a dead-letter topic. Without one it needs --drop-failed, and key order ignores it (preview)' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l isolation-level -d 'read_committed (the default), which hides aborted records and stops at the oldest open transaction, or read_uncommitted' -r -f -a "read_uncommitted\t'All records'
read_committed\t'Exclude records of open or aborted transactions'"
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l key -d 'Print only the records with exactly this key. Without a start position, kq searches all partitions from the beginning, then exits' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l grep -d 'Print only records that match k:REGEX (key), v:REGEX (value), h:NAME=REGEX (header) or a test of a JSON field, such as \'v.total>100\'; if repeated or joined with &&, all must match' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l output -d 'Output format: text, json (one object per line), pretty, hex or raw (values without separators)' -r -f -a "text\t'Like Kafka\'s console consumer: the value, plus any fields enabled by formatter properties'
json\t'One JSON object per line, readable by `kq console-producer --input json`'
pretty\t'Pretty-printed JSON'
hex\t'Key, headers and value in hex'
raw\t'Values only, without separators'"
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -s f -l format -d 'Template: %k key, %v value, %t topic, %p partition, %o offset, %T timestamp, %h headers, %K and %V lengths; \\t \\n' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l print -d 'Fields to print: topic, partition, offset, ts, epoch, headers, key, value' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l proto -d 'Values are Protobuf without a schema ID, as defined in this .proto file or descriptor set. Keys are too, with --key-message' -r -F
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -s I -l proto-path -d 'Directory with the files that --proto imports; can be repeated [default: those that contain the file]' -r -F
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l value-message -d 'Protobuf message of the values in --proto [default: its only one]' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l key-message -d 'Protobuf message of the keys in --proto' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l key-deserializer -d 'Kafka deserializer class for keys (String, Long, …)' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l value-deserializer -d 'Kafka deserializer class for values (String, Long, …)' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l formatter -d 'Kafka formatter class; DefaultMessageFormatter and NoOpMessageFormatter are supported' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l formatter-config -d 'Properties file for the formatter' -r -F
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l formatter-property -d 'Formatter property: print.key, print.timestamp, print.partition, print.offset, print.epoch, print.headers, print.value, key.separator, line.separator, headers.separator, null.literal, key.deserializer, value.deserializer, headers.deserializer' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l property -d 'Old name of --formatter-property' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l command-property -d 'Client setting, same as -X' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l consumer-property -d 'Old name of --command-property' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l consumer.config -d 'Old name of --command-config' -r -F
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l retry-backoff -d 'Set the group\'s share.retry.backoff.ms: a failed record waits this long on the broker, and twice as long each further time, while other records flow. If the broker lacks the setting, kq pauses as without this flag' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l retry-backoff-max -d 'Set the group\'s share.retry.backoff.max.ms, at which that wait stops doubling' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l delay -d 'Set the group\'s share.delivery.delay.ms: each record is delivered this long after it was written' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l ordering -d 'Set the group\'s share.ordering. With key, records with the same key are delivered one at a time and in order' -r -f -a "none\t''
key\t''"
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l registry -d 'Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l from-beginning -d 'Start from the earliest record'
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -s e -l exit-at-end -d 'Exit on reaching the current end of all partitions'
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l drop-failed -d 'Without a dead-letter topic, drop the records that are given up. By default they stay in the queue'
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l allow-data-loss -d 'Set a delay or a back-off without asking, although retention then deletes records while they wait'
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l wait-topic -d 'Wait for a topic that does not exist yet'
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l last -d 'With --key, print only the newest record, then exit'
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l embed-json -d 'In json and pretty, write a key or value that is a JSON object or array as that, and not as a string'
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l meta-only -d 'Print only the topic, partition, offset, timestamp, key size, value size and header count'
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l skip-message-on-error -d 'Skip records that the deserializer rejects and batches that cannot be read, with a warning'
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l no-registry -d 'Do not decode records with the schema registry'
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -l enable-systest-events -d 'Print a shutdown event, for Kafka\'s system tests'
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand console-consumer" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand push" -s t -l topic -d 'Topic to deliver' -r
complete -c kq -n "__fish_kq_using_subcommand push" -s g -l group -d 'Share group to join' -r
complete -c kq -n "__fish_kq_using_subcommand push" -l url -d 'The receiver\'s http or https URL. Use the variable for a URL with a key, which a command line would reveal' -r
complete -c kq -n "__fish_kq_using_subcommand push" -s H -l header -d 'Add a header to every request' -r
complete -c kq -n "__fish_kq_using_subcommand push" -l header-file -d 'Add the headers in this file, one per line. Use it for credentials, which a command line would reveal' -r -F
complete -c kq -n "__fish_kq_using_subcommand push" -l hmac-file -d 'Sign requests with HMAC-SHA256 in Kq-Signature, using the key in this file' -r -F
complete -c kq -n "__fish_kq_using_subcommand push" -l hmac-env -d 'Like --hmac-file, using the key in the environment variable of this name' -r
complete -c kq -n "__fish_kq_using_subcommand push" -l batch -d 'Send up to N records per request, as lines of JSON like those of `kq console-consumer --output json`' -r
complete -c kq -n "__fish_kq_using_subcommand push" -l max-in-flight -d 'Maximum number of concurrent requests. Fewer are sent while the receiver is slow or failing' -r
complete -c kq -n "__fish_kq_using_subcommand push" -l request-timeout -d 'Retry a request that has no response after this long' -r
complete -c kq -n "__fish_kq_using_subcommand push" -l max-backoff -d 'Longest pause between retries, unless Retry-After asks for more (preview)' -r
complete -c kq -n "__fish_kq_using_subcommand push" -l reject-status -d 'Statuses that reject a record, unless the response has Retry-After (preview)' -r
complete -c kq -n "__fish_kq_using_subcommand push" -l max-hold -d 'Release a failing record that has blocked later records for this long, until its delivery attempts are used up. The default is 2m with a dead-letter topic. Without one it needs --drop-failed, and key order ignores it (preview)' -r
complete -c kq -n "__fish_kq_using_subcommand push" -l retry-backoff -d 'Set the group\'s share.retry.backoff.ms: a failed record waits this long on the broker, and twice as long each further time, while other records flow. If the broker lacks the setting, kq pauses as without this flag' -r
complete -c kq -n "__fish_kq_using_subcommand push" -l retry-backoff-max -d 'Set the group\'s share.retry.backoff.max.ms, at which that wait stops doubling' -r
complete -c kq -n "__fish_kq_using_subcommand push" -l delay -d 'Set the group\'s share.delivery.delay.ms: each record is delivered this long after it was written' -r
complete -c kq -n "__fish_kq_using_subcommand push" -l ordering -d 'Set the group\'s share.ordering. With key, records with the same key are delivered one at a time and in order' -r -f -a "none\t''
key\t''"
complete -c kq -n "__fish_kq_using_subcommand push" -l registry -d 'Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]' -r
complete -c kq -n "__fish_kq_using_subcommand push" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand push" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand push" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand push" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand push" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand push" -l from-beginning -d 'Make a new group start at the earliest record instead of the next one'
complete -c kq -n "__fish_kq_using_subcommand push" -l decode -d 'Deliver keys and values that name a schema as JSON, as --registry also does. Delivery pauses while the registry is down'
complete -c kq -n "__fish_kq_using_subcommand push" -l reject-immediately -d 'Reject a record at the first such status. A receiver that returns it for every request then empties the queue (preview)'
complete -c kq -n "__fish_kq_using_subcommand push" -l drop-failed -d 'Without a dead-letter topic, drop the records that are given up. By default they stay in the queue'
complete -c kq -n "__fish_kq_using_subcommand push" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand push" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand push" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand push" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand schema; and not __fish_seen_subcommand_from list get register check diff delete config" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand schema; and not __fish_seen_subcommand_from list get register check diff delete config" -f -a "list" -d 'List the subjects with their latest versions, or all versions of one subject'
complete -c kq -n "__fish_kq_using_subcommand schema; and not __fish_seen_subcommand_from list get register check diff delete config" -f -a "get" -d 'Print a schema, by subject or by ID'
complete -c kq -n "__fish_kq_using_subcommand schema; and not __fish_seen_subcommand_from list get register check diff delete config" -f -a "register" -d 'Add a schema to a subject, unless the subject already has it'
complete -c kq -n "__fish_kq_using_subcommand schema; and not __fish_seen_subcommand_from list get register check diff delete config" -f -a "check" -d 'Check that a subject would accept a schema; exits with code 3 if it is incompatible'
complete -c kq -n "__fish_kq_using_subcommand schema; and not __fish_seen_subcommand_from list get register check diff delete config" -f -a "diff" -d 'Show the difference between two versions of a subject, or between a version and a file'
complete -c kq -n "__fish_kq_using_subcommand schema; and not __fish_seen_subcommand_from list get register check diff delete config" -f -a "delete" -d 'Delete a subject or one version. Its records can still be read, unless --permanent is given'
complete -c kq -n "__fish_kq_using_subcommand schema; and not __fish_seen_subcommand_from list get register check diff delete config" -f -a "config" -d 'Show or change the compatibility level and mode of a subject, or of the whole registry'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from list" -l prefix -d 'List only subjects that start with this text' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from list" -l registry -d 'Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from list" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from list" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from list" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from list" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from list" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from list" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from list" -l deleted -d 'Include soft-deleted subjects and versions'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from list" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from list" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from get" -l version -d 'Version to print, even if it is soft-deleted [default: the latest]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from get" -l id -d 'Schema ID, as in records' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from get" -l registry -d 'Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from get" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from get" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from get" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from get" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from get" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from get" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from get" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from get" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from get" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from get" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -l type -d 'avro, json or protobuf [default: by the file\'s extension and text]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -s r -l reference -d 'A schema that this one uses, by its Avro name, import path or $ref; can be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -l id -d 'ID to give the schema. The subject must be in IMPORT mode' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -l version -d 'Version to give the schema, with --id' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -l registry -d 'Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -l normalize -d 'Ignore the order of JSON keys, Avro properties, and Protobuf imports and fields'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from register" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from check" -l type -d 'avro, json or protobuf [default: by the file\'s extension and text]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from check" -s r -l reference -d 'A schema that this one uses, by its Avro name, import path or $ref; can be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from check" -l version -d 'Check against this version only [default: those that the subject\'s compatibility level selects]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from check" -l registry -d 'Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from check" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from check" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from check" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from check" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from check" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from check" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from check" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from check" -l normalize -d 'Ignore the order of JSON keys, Avro properties, and Protobuf imports and fields'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from check" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from check" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from check" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from diff" -l file -d 'Compare with the schema in this file, or - for standard input. It is given the version\'s references' -r -F
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from diff" -l registry -d 'Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from diff" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from diff" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from diff" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from diff" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from diff" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from diff" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from diff" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from diff" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from diff" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from diff" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from delete" -l version -d 'Delete only this version' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from delete" -l registry -d 'Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from delete" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from delete" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from delete" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from delete" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from delete" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from delete" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from delete" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from delete" -l permanent -d 'Erase the schemas. Records that use them can no longer be decoded, unless another subject has them'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from delete" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from delete" -l dry-run -d 'Show the versions that would be deleted, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from delete" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from delete" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from delete" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -l compatibility -d 'backward, forward or full, each optionally with _transitive, or none' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -l normalize -d 'Whether every schema is normalized before it is registered or looked up' -r -f -a "true\t''
false\t''"
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -l mode -d 'readwrite, readonly, readonly_override, or import to register schemas with their IDs' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -l registry -d 'Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -l force -d 'Allow --mode import although there are schemas'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -l reset -d 'Remove the subject\'s own settings, or give the registry its defaults'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand schema; and __fish_seen_subcommand_from config" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l files -d 'Comma-separated list of files to dump' -r -F
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l max-message-size -d 'Maximum size of a batch that an index entry may point to' -r
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l max-bytes -d 'Maximum number of bytes to read from each log file' -r
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l key-decoder-class -d 'Decoder for keys: StringDecoder, LongDecoder, IntegerDecoder' -r
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l value-decoder-class -d 'Decoder for values: StringDecoder, LongDecoder, IntegerDecoder' -r
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l print-data-log -d 'Print each record with its key and value'
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l deep-iteration -d 'Print each record as well as each batch'
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l skip-record-metadata -d 'Omit record metadata and print only keys and values'
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l verify-index-only -d 'Check indexes against the log without printing them'
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l index-sanity-check -d 'Run the broker\'s startup sanity check on indexes without printing them'
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l cluster-metadata-decoder -d 'Decode records as cluster metadata'
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l offsets-decoder -d 'Decode __consumer_offsets records (not supported by this version of kq)'
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l transaction-log-decoder -d 'Decode __transaction_state records'
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l remote-log-metadata-decoder -d 'Decode tiered storage metadata records (not supported by this version of kq)'
complete -c kq -n "__fish_kq_using_subcommand dump-log" -l share-group-state-decoder -d 'Decode __share_group_state records'
complete -c kq -n "__fish_kq_using_subcommand dump-log" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand dump-log" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand dump-log" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand group; and not __fish_seen_subcommand_from list describe lag seek delete delete-offsets copy redrive" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand group; and not __fish_seen_subcommand_from list describe lag seek delete delete-offsets copy redrive" -f -a "list" -d 'List groups'
complete -c kq -n "__fish_kq_using_subcommand group; and not __fish_seen_subcommand_from list describe lag seek delete delete-offsets copy redrive" -f -a "describe" -d 'Show the offsets, lag, members, tasks or state of groups'
complete -c kq -n "__fish_kq_using_subcommand group; and not __fish_seen_subcommand_from list describe lag seek delete delete-offsets copy redrive" -f -a "lag" -d 'Show the lag of groups in records and seconds; exit with 10 if it exceeds a limit'
complete -c kq -n "__fish_kq_using_subcommand group; and not __fish_seen_subcommand_from list describe lag seek delete delete-offsets copy redrive" -f -a "seek" -d 'Reset a group\'s offsets. Shows the changes; -y applies them'
complete -c kq -n "__fish_kq_using_subcommand group; and not __fish_seen_subcommand_from list describe lag seek delete delete-offsets copy redrive" -f -a "delete" -d 'Delete groups and their offsets'
complete -c kq -n "__fish_kq_using_subcommand group; and not __fish_seen_subcommand_from list describe lag seek delete delete-offsets copy redrive" -f -a "delete-offsets" -d 'Delete a group\'s offsets for some topics or partitions'
complete -c kq -n "__fish_kq_using_subcommand group; and not __fish_seen_subcommand_from list describe lag seek delete delete-offsets copy redrive" -f -a "copy" -d 'Copy offsets from one group to another'
complete -c kq -n "__fish_kq_using_subcommand group; and not __fish_seen_subcommand_from list describe lag seek delete delete-offsets copy redrive" -f -a "redrive" -d 'Send a share group\'s dead letters back to their topic'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from list" -l state -d 'Only groups in these states: stable, empty, dead, preparing-rebalance, completing-rebalance, assigning, reconciling, not-ready' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from list" -l type -d 'Only groups of these types: classic, consumer, share, streams' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from list" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from list" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from list" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from list" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from list" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from list" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from list" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from list" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -l group -d 'Group id, for compatibility with kafka-consumer-groups.sh' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -l offsets -d 'Show the committed offset, log end offset, lag and consumer of each partition'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -l members -d 'Show one row per member'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -l tasks -d 'Show the tasks of streams groups, with their members and lag'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -l state -d 'Show the state of each group'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -l rebalances -d 'Show the recent rebalances and evicted members of classic and consumer groups. The table of a named group\'s offsets is followed by them in any case'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -l waiting -d 'Show only the records of share groups that wait for a back-off, a delay or their key. The table of offsets is followed by them in any case'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -l only-lag -d 'Show only partitions with lag'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from describe" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from lag" -l by -d 'Show one row per group, topic or partition' -r -f -a "group\t'One row per group'
topic\t'One row per group and topic'
partition\t'One row per group and partition'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from lag" -l max-lag -d 'Exit with 10 if the lag in any row exceeds N' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from lag" -l max-age -d 'Exit with 10 if the oldest unprocessed record in any row is older than this' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from lag" -l interval -d 'Refresh interval for --watch' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from lag" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from lag" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from lag" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from lag" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from lag" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from lag" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from lag" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from lag" -l watch -d 'Repeat until interrupted or until a limit is exceeded'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from lag" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from lag" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from lag" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -l group -d 'Group id, for compatibility with kafka-consumer-groups.sh' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -l to -d 'New position: beginning, end, an offset, -1h, a date, @MILLISECONDS, +N or -N (shift by N records), current, group:GROUP, file:CSV' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -l topic -d 'Reset only this topic, or these partitions of it [default: all partitions with a committed offset]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -l export -d 'Write the new offsets to this file as CSV; - is standard output' -r -F
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -l share -d 'Create the group as a share group if it does not exist'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -s y -l yes -l execute -d 'Apply the changes'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -l dry-run -d 'Show the changes without applying them (the default without -y)'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from seek" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete" -l group -d 'Group id, for compatibility with kafka-consumer-groups.sh' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete" -l if-exists -d 'Do not fail if a group does not exist'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete-offsets" -l group -d 'Group id, for compatibility with kafka-consumer-groups.sh' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete-offsets" -l topic -d 'Topic, or some of its partitions. Repeat for more topics' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete-offsets" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete-offsets" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete-offsets" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete-offsets" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete-offsets" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete-offsets" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete-offsets" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete-offsets" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete-offsets" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete-offsets" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete-offsets" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from delete-offsets" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from copy" -l topic -d 'Copy only this topic, or these partitions of it' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from copy" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from copy" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from copy" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from copy" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from copy" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from copy" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from copy" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from copy" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from copy" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from copy" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from copy" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from copy" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -l letter -d 'Send only the dead letters at these positions of the dead-letter topic; the others stay available' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -l topic -d 'Send this topic\'s records even if the group does not read it, or a copy does not match it (repeatable)' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -l skip-unconfirmed -d 'Skip such dead letters of other topics instead of failing'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -l include-aborted -d 'Also send the records of aborted transactions, which come back as ordinary records'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -l allow-data-loss -d 'Also send the records that replace newer values of their keys in a compacted topic'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand group; and __fish_seen_subcommand_from redrive" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand txn; and not __fish_seen_subcommand_from list describe abort find-hanging" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand txn; and not __fish_seen_subcommand_from list describe abort find-hanging" -f -a "list" -d 'List transactional ids'
complete -c kq -n "__fish_kq_using_subcommand txn; and not __fish_seen_subcommand_from list describe abort find-hanging" -f -a "describe" -d 'Show the state of transactional ids, or the producers of a topic'
complete -c kq -n "__fish_kq_using_subcommand txn; and not __fish_seen_subcommand_from list describe abort find-hanging" -f -a "abort" -d 'Abort the transaction of a transactional id, or a hanging transaction in one partition'
complete -c kq -n "__fish_kq_using_subcommand txn; and not __fish_seen_subcommand_from list describe abort find-hanging" -f -a "find-hanging" -d 'Find transactions that are open in a partition but unknown to their coordinator'
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from list" -l state -d 'Only ids in these states: empty, ongoing, prepare-commit, prepare-abort, complete-commit, complete-abort' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from list" -l producer-id -d 'Only ids with one of these producer ids' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from list" -l older-than -d 'Only ids whose latest transaction began more than this long ago (30s, 5m)' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from list" -l pattern -d 'Only ids that entirely match this regular expression' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from list" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from list" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from list" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from list" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from list" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from list" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from list" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from list" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from describe" -s t -l topic -d 'Show the producers that this topic\'s partitions know, and where their open transactions start' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from describe" -s p -l partition -d 'Only this partition of the topic' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from describe" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from describe" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from describe" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from describe" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from describe" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from describe" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from describe" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from describe" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from describe" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from describe" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -s t -l topic -d 'Topic of the hanging transaction' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -s p -l partition -d 'Partition of the hanging transaction' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -l start-offset -d 'First offset of the hanging transaction, as `kq txn find-hanging` shows it' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -l force -d 'Write the marker without checking that the transaction hangs. Its other partitions may still commit'
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from abort" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from find-hanging" -s t -l topic -d 'Search only this topic [default: all topics, including internal ones]' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from find-hanging" -s p -l partition -d 'Search only this partition of the topic' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from find-hanging" -l broker -d 'Search only the partitions that this broker leads' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from find-hanging" -l older-than -d 'Ignore transactions whose last record has a more recent timestamp than this' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from find-hanging" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from find-hanging" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from find-hanging" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from find-hanging" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from find-hanging" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from find-hanging" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from find-hanging" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from find-hanging" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from find-hanging" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand txn; and __fish_seen_subcommand_from find-hanging" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "init" -d 'Write a starter cluster.toml without changing any host'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "list" -d 'List the clusters that this machine knows, without contacting any host'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "pull" -d 'Get a cluster\'s current cluster.toml from its hosts, and save its profile'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "validate" -d 'Validate cluster.toml and report errors with their line numbers'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "check" -d 'Check the hosts\' limits, disks, clocks, ports, hostname resolution and access to ZooKeeper and the bucket'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "show" -d 'Show the nodes in cluster.toml, or the configuration generated for one node'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "deploy" -d 'Install the release, configuration and service on the hosts'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "start" -d 'Start kqd on the hosts and wait until the cluster is healthy'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "stop" -d 'Shut down kqd cleanly on the hosts and wait until it exits'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "restart" -d 'Restart kqd on all hosts at once, or without downtime one host (--rolling) or rack (--by-rack) at a time'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "apply" -d 'Apply cluster.toml to the hosts: show the changes, reload them, and restart only the nodes that need it'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "upgrade" -d 'Upgrade the cluster to another release, one host at a time and without downtime'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "rollback" -d 'Roll the cluster back to a release that is still on its hosts, one host at a time'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "scale-out" -d 'Add hosts to the running cluster and move replicas onto them. No other broker restarts'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "scale-in" -d 'Move all replicas off hosts and remove them from the running cluster. No other broker restarts'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "replace" -d 'Give the node of a dead host to a new host. No replica is reassigned, and no other broker restarts'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "recover" -d 'Rebuild the metadata quorum from the surviving nodes, after a majority of the voters has lost its data'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "rebalance" -d 'Even out replicas, leaders and bytes over all brokers'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "heal" -d 'Show, pause or resume the automatic moves of replicas'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "rotate-certs" -d 'Give the hosts new keys and certificates, without a restart'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "rotate-ca" -d 'Replace the cluster\'s CA in three steps, without downtime'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "status" -d 'Show each node\'s state, uptime, release and load'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "health" -d 'Check that all brokers are up, all replicas are in sync and the remote store works; exit with 10 if not'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "scrub" -d 'Check stored records for damage now, and repair it from other replicas or the bucket'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "enable" -d 'Start kqd automatically when the host boots'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "disable" -d 'Do not start kqd automatically when the host boots'
complete -c kq -n "__fish_kq_using_subcommand cluster; and not __fish_seen_subcommand_from init list pull validate check show deploy start stop restart apply upgrade rollback scale-out scale-in replace recover rebalance heal rotate-certs rotate-ca status health scrub enable disable destroy" -f -a "destroy" -d 'Stop the cluster and remove it from its hosts, including all data'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from init" -l name -d 'Cluster name' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from init" -l hosts -d 'The ssh host names, such as `kq1,kq2` or `kq[1-40]`; `local` is this machine [default: kq1, kq2 and so on, one per node of the template]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from init" -l template -d 'Cluster layout: 1node, 3node, multi-rack' -r -f -a "1node\t''
3node\t''
multi-rack\t''"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from init" -l from -d 'Take the settings from this server.properties. Node ids count up from its id, in the order of --hosts' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from init" -l dir -d 'Keep the release, the data and the logs in this directory of each host, such as one that a user without sudo owns. Directories in the file of --from take precedence [default: /opt/kq, /var/lib/kq and /var/log/kq]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from init" -l zookeeper -d 'Store the metadata in this ZooKeeper ensemble: HOST:PORT,HOST:PORT/CHROOT' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from init" -l file -d 'File to write' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from init" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from init" -l secure -d 'Use TLS, SCRAM logins and ACLs, also with --from or --hosts local. Creates a CA and the admin\'s password in NAME-secrets, beside the file'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from init" -l insecure -d 'Use no encryption and no logins, so that anyone who reaches a node\'s address can read and delete all records'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from init" -l secure-existing -d 'Begin to secure the running cluster in --file: add [security] to the file, and create the secrets'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from init" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from init" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from init" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from list" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from list" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from list" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from pull" -l topology -d 'The file to write [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from pull" -l deploy-dir -d 'The cluster\'s deploy_dir [default: the one in the file, else that of the running kqd, else /opt/kq]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from pull" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from pull" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from pull" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from pull" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from pull" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from pull" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from pull" -l with-secrets -d 'Also copy the passwords and keys in the file, from the hosts\' server.properties'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from pull" -l dry-run -d 'Show the changes without writing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from pull" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from pull" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from pull" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from validate" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from validate" -l topology -d 'Topology file [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from validate" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from validate" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from validate" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from validate" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from validate" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -l category -d 'Show only these categories: os, disk, net, time, port, ssh' -r -f -a "os\t''
disk\t''
net\t''
time\t''
port\t''
ssh\t''"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -l fix -d 'Apply the safe fixes (directories, user, kernel settings), then check again'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from check" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from show" -l rendered -d 'Print this node\'s server.properties (a host name, or id=2). Secrets are hidden on a terminal' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from show" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from show" -l topology -d 'Topology file [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from show" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from show" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from show" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from show" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from show" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -l wait -d 'Timeout for each step that waits for kqd or the cluster' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -l start -d 'Also start the cluster and wait until it is healthy'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -l skip-peer-check -d 'Start even if the test of the network between the hosts fails'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -l cut-off-plaintext -d 'Go on without asking if the security stage `secured` cuts off clients that have no login'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from deploy" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -l wait -d 'Timeout for each step that waits for kqd or the cluster' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -l accept-lost-logs -d 'Serve partitions whose only replica is lost or incomplete, with the records that remain'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -s y -l yes -d 'Do not ask for confirmation of --accept-lost-logs'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -l skip-peer-check -d 'Start even if the test of the network between the hosts fails'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from start" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l wait -d 'Timeout for each step that waits for kqd or the cluster' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l force -d 'Kill processes that are still running after --wait, and give up data that the unit of an earlier release keeps in a private /tmp'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l pre-hook -d 'Run this program locally before stopping kqd on a host; if it fails, the host is left unchanged. KQ_HOST, KQ_NODE and KQ_CLUSTER_NAME identify the host' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l post-hook -d 'Run this program locally after kqd on a host has restarted and caught up' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l wait -d 'Timeout for each step that waits for kqd or the cluster' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l rolling -d 'Restart one host at a time, with a safety check before and after each'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l by-rack -d 'Restart one rack at a time, with a safety check before each. Implies --rolling'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l force -d 'Kill processes that do not stop within --wait'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l allow-unchecked -d 'Go on if a safety check cannot see its evidence, because a right or an answer is missing'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l cut-off-plaintext -d 'Go on without asking if the security stage `secured` cuts off clients that have no login'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -l pre-hook -d 'Run this program locally before stopping kqd on a host; if it fails, the host is left unchanged. KQ_HOST, KQ_NODE and KQ_CLUSTER_NAME identify the host' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -l post-hook -d 'Run this program locally after kqd on a host has restarted and caught up' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -l wait -d 'Timeout for each step that waits for kqd or the cluster' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -l no-restart -d 'Only write the files; they take effect at the next start'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -l skip-probe -d 'Skip the safety check before each restart, and the wait for the broker to catch up. Partitions may go offline'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -l cut-off-plaintext -d 'Go on without asking if the security stage `secured` cuts off clients that have no login'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from apply" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l canary -d 'Restart this node first' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l pre-hook -d 'Run this program locally before stopping kqd on a host; if it fails, the host is left unchanged. KQ_HOST, KQ_NODE and KQ_CLUSTER_NAME identify the host' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l post-hook -d 'Run this program locally after kqd on a host has restarted and caught up' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l wait -d 'Timeout for each step that waits for kqd or the cluster' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l by-rack -d 'After the first host, restart one rack at a time'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l skip-probe -d 'Skip the safety check before each restart, and the wait for the broker to catch up. Partitions may go offline'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l offline -d 'Stop all hosts, then start them with the new release. Faster, but the cluster is unavailable meanwhile'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l allow-unchecked -d 'Go on if a safety check cannot see its evidence, because a right or an answer is missing'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l cut-off-plaintext -d 'Go on without asking if the security stage `secured` cuts off clients that have no login'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from upgrade" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l canary -d 'Restart this node first' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l pre-hook -d 'Run this program locally before stopping kqd on a host; if it fails, the host is left unchanged. KQ_HOST, KQ_NODE and KQ_CLUSTER_NAME identify the host' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l post-hook -d 'Run this program locally after kqd on a host has restarted and caught up' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l wait -d 'Timeout for each step that waits for kqd or the cluster' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l by-rack -d 'After the first host, restart one rack at a time'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l skip-probe -d 'Skip the safety check before each restart, and the wait for the broker to catch up. Partitions may go offline'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l offline -d 'Stop all hosts, then start them with the new release. Faster, but the cluster is unavailable meanwhile'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l allow-unchecked -d 'Go on if a safety check cannot see its evidence, because a right or an answer is missing'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l cut-off-plaintext -d 'Go on without asking if the security stage `secured` cuts off clients that have no login'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rollback" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l id -d 'Node ids, one per host [default: the next free ones]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l address -d 'The names under which nodes and clients reach the hosts, one per host [default: the hosts\' names]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l rack -d 'One rack per host, or a shorter list without duplicates, which repeats over the hosts' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l roles -d 'Roles of the new nodes [default: broker, and controller too until a cluster without dedicated controllers has five. Those are chosen by rack]' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l throttle -d 'Limit the moves to this many bytes per second for each broker; 0 for no limit' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l wait -d 'Timeout for each step that waits for kqd or the cluster' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l no-rebalance -d 'Do not move existing replicas'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -s y -l yes -d 'Do not ask for confirmation. Only scale-in asks'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l cut-off-plaintext -d 'Go on without asking if the security stage `secured` cuts off clients that have no login'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-out" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -l throttle -d 'Limit the moves to this many bytes per second for each broker; 0 for no limit' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -l wait -d 'Timeout for each step that waits for kqd or the cluster' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -l dead -d 'The hosts are gone for good: copy their replicas from other brokers, and do not connect to them'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -l keep-data -d 'Keep the data directories and server.log on the hosts'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -l allow-unchecked -d 'Go on if a safety check cannot see its evidence, because a right or an answer is missing'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -s y -l yes -d 'Do not ask for confirmation. Only scale-in asks'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -l cut-off-plaintext -d 'Go on without asking if the security stage `secured` cuts off clients that have no login'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scale-in" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l address -d 'The name under which nodes and clients reach the new host [default: the host\'s name]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l wait -d 'Timeout for each step that waits for kqd or the cluster' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l cut-off-plaintext -d 'Go on without asking if the security stage `secured` cuts off clients that have no login'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from replace" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l cluster-id -d 'The cluster to keep if the hosts hold several [default: the one that was last started from this machine]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l wait -d 'Timeout for each step that waits for kqd or the cluster' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l assume-lost -d 'Recover although a majority of the voters is running with the metadata, provided that they elect no leader'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l force -d 'Kill processes that do not stop within --wait'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l cut-off-plaintext -d 'Go on without asking if the security stage `secured` cuts off clients that have no login'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from recover" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rebalance" -l throttle -d 'Limit copying to this many bytes per second into and out of each broker; 0 for no limit. It must exceed the rate at which the moving partitions are written' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rebalance" -l export -d 'Save the current assignment of all partitions to this file, for `kq topic move --plan`' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rebalance" -l topology -d 'Connect to the brokers in this topology file, and expect all of them to be up' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rebalance" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rebalance" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rebalance" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rebalance" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rebalance" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rebalance" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rebalance" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rebalance" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rebalance" -l dry-run -d 'Show the plan without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rebalance" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rebalance" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rebalance" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from heal" -l topology -d 'Connect to the brokers in this topology file' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from heal" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from heal" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from heal" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from heal" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from heal" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from heal" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from heal" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from heal" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from heal" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from heal" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -l wait -d 'Timeout for each step that waits for kqd or the cluster' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-certs" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -l wait -d 'Timeout for each step that waits for kqd or the cluster' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -s y -l yes -d 'Do not ask whether the clients trust the new CA'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -l allow-unchecked -d 'Go on if a safety check cannot see its evidence, because a right or an answer is missing'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from rotate-ca" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from status" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from health" -l interval -d 'Time between checks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from health" -l topology -d 'Connect to the brokers in this topology file, and expect all of them to be registered' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from health" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from health" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from health" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from health" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from health" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from health" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from health" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from health" -l exit-when-healthy -d 'Wait until the cluster is healthy, up to --timeout if given'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from health" -l watch -d 'Print the status again whenever it changes, until interrupted'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from health" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from health" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from health" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scrub" -l topic -d 'Check only this topic' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scrub" -l broker -d 'Check only this broker' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scrub" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scrub" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scrub" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scrub" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scrub" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scrub" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scrub" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scrub" -l give-up -d 'Accept the loss of records that no source can repair, so that readers get past them'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scrub" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scrub" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scrub" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from scrub" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from enable" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from disable" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -l yes-name -d 'Confirm with this cluster name instead of prompting' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -l wait -d 'Timeout for each step that waits for kqd or the cluster' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -l keep-data -d 'Keep the data directories'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -l keep-logs -d 'Keep server.log'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -l keep-znodes -d 'Keep the metadata in ZooKeeper, for example if the ensemble no longer exists'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -l force -d 'Kill processes that are still running after --wait'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -l dry-run -d 'Show the plan and its pending steps without changing anything'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand cluster; and __fish_seen_subcommand_from destroy" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand broker; and not __fish_seen_subcommand_from list describe logdirs demote promote decommission api-versions" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand broker; and not __fish_seen_subcommand_from list describe logdirs demote promote decommission api-versions" -f -a "list" -d 'List the cluster\'s brokers'
complete -c kq -n "__fish_kq_using_subcommand broker; and not __fish_seen_subcommand_from list describe logdirs demote promote decommission api-versions" -f -a "describe" -d 'Show a broker\'s address, load, log directories and settings'
complete -c kq -n "__fish_kq_using_subcommand broker; and not __fish_seen_subcommand_from list describe logdirs demote promote decommission api-versions" -f -a "logdirs" -d 'Show log directories and their disk usage'
complete -c kq -n "__fish_kq_using_subcommand broker; and not __fish_seen_subcommand_from list describe logdirs demote promote decommission api-versions" -f -a "demote" -d 'Move leadership off a broker, and keep it off until the broker is promoted'
complete -c kq -n "__fish_kq_using_subcommand broker; and not __fish_seen_subcommand_from list describe logdirs demote promote decommission api-versions" -f -a "promote" -d 'End a broker\'s demotion, and move leadership back to it'
complete -c kq -n "__fish_kq_using_subcommand broker; and not __fish_seen_subcommand_from list describe logdirs demote promote decommission api-versions" -f -a "decommission" -d 'Move all replicas off a broker and unregister it. Shows the plan; -y runs it'
complete -c kq -n "__fish_kq_using_subcommand broker; and not __fish_seen_subcommand_from list describe logdirs demote promote decommission api-versions" -f -a "api-versions" -d 'Show the APIs and versions that a broker supports'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from list" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from list" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from list" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from list" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from list" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from list" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from list" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from list" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from describe" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from describe" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from describe" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from describe" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from describe" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from describe" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from describe" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from describe" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from describe" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from describe" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from logdirs" -l by -d 'Group rows by dir, partition or topic' -r -f -a "dir\t'One row per log directory'
partition\t'One row per replica'
topic\t'One row per topic, summed over all brokers'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from logdirs" -l sort -d 'Sort by name or size' -r -f -a "name\t'By broker, directory, topic'
size\t'Largest first'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from logdirs" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from logdirs" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from logdirs" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from logdirs" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from logdirs" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from logdirs" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from logdirs" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from logdirs" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from logdirs" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from logdirs" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from demote" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from demote" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from demote" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from demote" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from demote" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from demote" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from demote" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from demote" -l leave-isrs -d 'For a slow broker: also leave the ISRs that can spare it, and stop leading the metadata quorum'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from demote" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from demote" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from demote" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from promote" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from promote" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from promote" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from promote" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from promote" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from promote" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from promote" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from promote" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from promote" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from promote" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from decommission" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from decommission" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from decommission" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from decommission" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from decommission" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from decommission" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from decommission" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from decommission" -l status -d 'Show the progress of the decommission'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from decommission" -l cancel -d 'Cancel reassignments in progress; completed ones are kept'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from decommission" -s y -l yes -d 'Run the plan'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from decommission" -l dry-run -d 'Show the plan without changing anything (the default without -y)'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from decommission" -l allow-unchecked -d 'Go on if a safety check cannot see its evidence, because a right or an answer is missing'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from decommission" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from decommission" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from decommission" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from api-versions" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from api-versions" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from api-versions" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from api-versions" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from api-versions" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from api-versions" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from api-versions" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from api-versions" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from api-versions" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand broker; and __fish_seen_subcommand_from api-versions" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand mirror; and not __fish_seen_subcommand_from create update list status verify pause resume promote failover failback switch delete" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand mirror; and not __fish_seen_subcommand_from create update list status verify pause resume promote failover failback switch delete" -f -a "create" -d 'Start copying topics and group offsets from another cluster'
complete -c kq -n "__fish_kq_using_subcommand mirror; and not __fish_seen_subcommand_from create update list status verify pause resume promote failover failback switch delete" -f -a "update" -d 'Change a mirror\'s settings while it runs'
complete -c kq -n "__fish_kq_using_subcommand mirror; and not __fish_seen_subcommand_from create update list status verify pause resume promote failover failback switch delete" -f -a "list" -d 'List the mirrors of this cluster'
complete -c kq -n "__fish_kq_using_subcommand mirror; and not __fish_seen_subcommand_from create update list status verify pause resume promote failover failback switch delete" -f -a "status" -d 'Show a mirror\'s progress, lag and failures; exit with 10 if something is not copied'
complete -c kq -n "__fish_kq_using_subcommand mirror; and not __fish_seen_subcommand_from create update list status verify pause resume promote failover failback switch delete" -f -a "verify" -d 'Compare the copied records with the source\'s; exit with 3 if they differ, and with 10 if a copy has failed or is missing'
complete -c kq -n "__fish_kq_using_subcommand mirror; and not __fish_seen_subcommand_from create update list status verify pause resume promote failover failback switch delete" -f -a "pause" -d 'Stop copying for now. The topics stay read-only'
complete -c kq -n "__fish_kq_using_subcommand mirror; and not __fish_seen_subcommand_from create update list status verify pause resume promote failover failback switch delete" -f -a "resume" -d 'Continue copying after a pause, or retry after a failure'
complete -c kq -n "__fish_kq_using_subcommand mirror; and not __fish_seen_subcommand_from create update list status verify pause resume promote failover failback switch delete" -f -a "promote" -d 'Finish the copy and allow writes. Loses nothing, or refuses and says why'
complete -c kq -n "__fish_kq_using_subcommand mirror; and not __fish_seen_subcommand_from create update list status verify pause resume promote failover failback switch delete" -f -a "failover" -d 'Allow writes at once, without the source. Records that are not copied yet are lost'
complete -c kq -n "__fish_kq_using_subcommand mirror; and not __fish_seen_subcommand_from create update list status verify pause resume promote failover failback switch delete" -f -a "failback" -d 'Return to the primary after a failover or a switch, and make this cluster its standby again (preview)'
complete -c kq -n "__fish_kq_using_subcommand mirror; and not __fish_seen_subcommand_from create update list status verify pause resume promote failover failback switch delete" -f -a "switch" -d 'Move the writes to this cluster without a loss, and make the primary copy it (preview)'
complete -c kq -n "__fish_kq_using_subcommand mirror; and not __fish_seen_subcommand_from create update list status verify pause resume promote failover failback switch delete" -f -a "delete" -d 'Delete a mirror and its credentials. Its topics, offsets and ACLs stay'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -l from -d 'The source\'s bootstrap servers, comma-separated' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -l from-config -d 'Client settings for the source. Its TLS and SASL settings, with the stores that they name, go to the brokers' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -l topics -d 'Copy the topics whose whole name matches this Java regular expression [default: all]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -l exclude-topics -d 'Leave out these topics' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -l groups -d 'Copy the offsets of these groups; \'\' for none [default: all]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -l exclude-groups -d 'Leave out these groups' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -l acls -d 'Copy the source\'s ACLs; --acls=false stops that' -r -f -a "true\t''
false\t''"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -l users -d 'Copy the SCRAM users of a kq source; --users=false stops that' -r -f -a "true\t''
false\t''"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -l max-rate -d 'Limit the whole cluster to this many bytes per second, such as 50M; 0 for no limit' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -s c -l config -d 'Set follow.log.start, quotas.enable, replication.factor, routine.trim.topics or sync.interval.ms; can be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -l dry-run -d 'Show what would be copied, the disk space needed, missing rights, and what would differ after a cutover'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from create" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -l from -d 'Other bootstrap servers of the same source' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -l from-config -d 'Replace all TLS and SASL settings for the source with those in this file' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -l topics -d 'Copy the topics whose whole name matches this Java regular expression [default: all]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -l exclude-topics -d 'Leave out these topics' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -l groups -d 'Copy the offsets of these groups; \'\' for none [default: all]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -l exclude-groups -d 'Leave out these groups' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -l acls -d 'Copy the source\'s ACLs; --acls=false stops that' -r -f -a "true\t''
false\t''"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -l users -d 'Copy the SCRAM users of a kq source; --users=false stops that' -r -f -a "true\t''
false\t''"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -l max-rate -d 'Limit the whole cluster to this many bytes per second, such as 50M; 0 for no limit' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -s c -l config -d 'Set follow.log.start, quotas.enable, replication.factor, routine.trim.topics or sync.interval.ms; can be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -l unset -d 'Restore a setting\'s default; can be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -l dry-run -d 'Have the controller validate the change, without making it'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from update" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from list" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from list" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from list" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from list" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from list" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from list" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from list" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from list" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from status" -s t -l topic -d 'Show only this topic; can be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from status" -l interval -d 'Refresh interval for --watch' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from status" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from status" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from status" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from status" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from status" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from status" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from status" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from status" -l partitions -d 'Also show each partition'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from status" -l watch -d 'Repeat until interrupted'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from status" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from status" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from status" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from verify" -s t -l topic -d 'Compare only this topic; can be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from verify" -l sample -d 'Compare only N batches of each partition, spread evenly from the first to the last' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from verify" -l from -d 'The source\'s bootstrap servers, as this machine reaches them [default: the mirror\'s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from verify" -l from-config -d 'Client settings for the source. The brokers never reveal those of the mirror' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from verify" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from verify" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from verify" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from verify" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from verify" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from verify" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from verify" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from verify" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from verify" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from verify" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from pause" -s t -l topic -d 'Pause only this topic; can be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from pause" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from pause" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from pause" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from pause" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from pause" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from pause" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from pause" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from pause" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from pause" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from pause" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from resume" -s t -l topic -d 'Resume only this topic; can be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from resume" -l skip -d 'Resume this topic, and continue the partition at a later offset; can be repeated. The records before that offset are never copied' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from resume" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from resume" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from resume" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from resume" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from resume" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from resume" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from resume" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from resume" -s y -l yes -d 'Do not ask for confirmation of --skip'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from resume" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from resume" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from resume" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -s t -l topic -d 'Only this topic; can be repeated [default: all, and the mirror takes no new topics]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -l from -d 'The source\'s bootstrap servers, as this machine reaches them [default: the mirror\'s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -l from-config -d 'Client settings for the source. The brokers never reveal those of the mirror' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -l force -d 'Go on although a group would skip records, retention.bytes would delete some, or the source has records that a stopped copy lacks'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -l allow-unchecked -d 'Go on if a safety check cannot see its evidence, because a right or an answer is missing'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from promote" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -s t -l topic -d 'Only this topic; can be repeated [default: all, and the mirror takes no new topics]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -l from -d 'The source\'s bootstrap servers, as this machine reaches them [default: the mirror\'s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -l from-config -d 'Client settings for the source. The brokers never reveal those of the mirror' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -l allow-data-loss -d 'Go on if a copy has outgrown its retention.bytes, and this login cannot raise the limit'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failover" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l from -d 'The source\'s bootstrap servers, as this machine reaches them [default: the mirror\'s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l from-config -d 'Client settings for the source. The brokers never reveal those of the mirror' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l standby -d 'The standby\'s brokers, as the primary\'s nodes reach them [default: as before, or as advertised]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l standby-config -d 'A client.properties with which the primary\'s nodes log in to the standby. They store it' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l replace -d 'Truncate this topic even though its copy stopped early, and may lack many records' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l schemas-topic -d 'The topic of the schema registry' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l catch-up -d 'Stop once the primary has caught up, before any write is refused'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l rebuilt -d 'The primary is a new cluster, restored from the old one\'s bucket'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l force -d 'Move the writes although a group would skip records'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l replace-settings -d 'Go on without asking if the truncated cluster has topic settings that the other\'s replace'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l split-keys -d 'Go on without asking if a compacted topic gets more partitions, which splits the values of its keys'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l allow-unchecked -d 'Go on if a safety check cannot see its evidence, because a right or an answer is missing'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from failback" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l from -d 'The source\'s bootstrap servers, as this machine reaches them [default: the mirror\'s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l from-config -d 'Client settings for the source. The brokers never reveal those of the mirror' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l standby -d 'The standby\'s brokers, as the primary\'s nodes reach them [default: as before, or as advertised]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l standby-config -d 'A client.properties with which the primary\'s nodes log in to the standby. They store it' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l replace -d 'Truncate this topic even though its copy stopped early, and may lack many records' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l schemas-topic -d 'The topic of the schema registry' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l rebuilt -d 'The primary is a new cluster, restored from the old one\'s bucket'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l force -d 'Move the writes although a group would skip records'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l replace-settings -d 'Go on without asking if the truncated cluster has topic settings that the other\'s replace'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l split-keys -d 'Go on without asking if a compacted topic gets more partitions, which splits the values of its keys'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l allow-unchecked -d 'Go on if a safety check cannot see its evidence, because a right or an answer is missing'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from switch" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from delete" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from delete" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from delete" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from delete" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from delete" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from delete" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from delete" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from delete" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from delete" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from delete" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from delete" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand mirror; and __fish_seen_subcommand_from delete" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand backup; and not __fish_seen_subcommand_from status now verify reset" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand backup; and not __fish_seen_subcommand_from status now verify reset" -f -a "status" -d 'Show what a restore would lose right now'
complete -c kq -n "__fish_kq_using_subcommand backup; and not __fish_seen_subcommand_from status now verify reset" -f -a "now" -d 'Upload everything, and wait for the restore point'
complete -c kq -n "__fish_kq_using_subcommand backup; and not __fish_seen_subcommand_from status now verify reset" -f -a "verify" -d 'Check the bucket for missing and damaged objects, without changing it'
complete -c kq -n "__fish_kq_using_subcommand backup; and not __fish_seen_subcommand_from status now verify reset" -f -a "reset" -d 'Use a store that lacks this cluster\'s backup, because the former one is lost'
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from status" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from status" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from status" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from status" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from status" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from status" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from status" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from status" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from status" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from status" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from now" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from now" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from now" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from now" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from now" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from now" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from now" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from now" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from now" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from now" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from verify" -l from -d 'Check this backup, by its id or its cluster\'s id [default: this cluster\'s]' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from verify" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from verify" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from verify" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from verify" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from verify" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from verify" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from verify" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from verify" -l deep -d 'Read every record and compare its checksum, instead of only listing the objects'
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from verify" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from verify" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from verify" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from reset" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from reset" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from reset" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from reset" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from reset" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from reset" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from reset" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from reset" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from reset" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from reset" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from reset" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand backup; and __fish_seen_subcommand_from reset" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and not __fish_seen_subcommand_from list copy discard" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and not __fish_seen_subcommand_from list copy discard" -f -a "list" -d 'List the records that brokers have removed from a log without deleting them'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and not __fish_seen_subcommand_from list copy discard" -f -a "copy" -d 'Produce such records to a topic, with their keys, headers and timestamps'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and not __fish_seen_subcommand_from list copy discard" -f -a "discard" -d 'Delete such records'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from list" -l topic -d 'List only the records of this topic' -r
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from list" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from list" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from list" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from list" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from list" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from list" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from list" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from list" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from copy" -l to -d 'The topic to produce to, which must exist' -r
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from copy" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from copy" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from copy" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from copy" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from copy" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from copy" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from copy" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from copy" -l include-undecided -d 'Also copy the records of transactions whose outcome is not among the records'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from copy" -l dry-run -d 'Only count the records'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from copy" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from copy" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from copy" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from copy" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from discard" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from discard" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from discard" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from discard" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from discard" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from discard" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from discard" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from discard" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from discard" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from discard" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from discard" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand set-aside; and __fish_seen_subcommand_from discard" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand quorum; and not __fish_seen_subcommand_from status add remove transfer" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand quorum; and not __fish_seen_subcommand_from status add remove transfer" -f -a "status" -d 'Show the metadata quorum\'s leader and the replication progress of its members'
complete -c kq -n "__fish_kq_using_subcommand quorum; and not __fish_seen_subcommand_from status add remove transfer" -f -a "add" -d 'Promote a running observer controller to a voter'
complete -c kq -n "__fish_kq_using_subcommand quorum; and not __fish_seen_subcommand_from status add remove transfer" -f -a "remove" -d 'Remove a voter. The node becomes an observer and can be shut down permanently'
complete -c kq -n "__fish_kq_using_subcommand quorum; and not __fish_seen_subcommand_from status add remove transfer" -f -a "transfer" -d 'Transfer quorum leadership to another voter, making it the active controller'
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from status" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from status" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from status" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from status" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from status" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from status" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from status" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from status" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from status" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from status" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from add" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from add" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from add" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from add" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from add" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from add" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from add" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from add" -l dry-run -d 'Show what would be done without changing anything'
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from add" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from add" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from add" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from remove" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from remove" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from remove" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from remove" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from remove" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from remove" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from remove" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from remove" -l dry-run -d 'Show what would be done without changing anything'
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from remove" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from remove" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from remove" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from transfer" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from transfer" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from transfer" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from transfer" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from transfer" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from transfer" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from transfer" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from transfer" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from transfer" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand quorum; and __fish_seen_subcommand_from transfer" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand feature; and not __fish_seen_subcommand_from list upgrade downgrade" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand feature; and not __fish_seen_subcommand_from list upgrade downgrade" -f -a "list" -d 'Show each feature\'s current level and the levels the broker supports'
complete -c kq -n "__fish_kq_using_subcommand feature; and not __fish_seen_subcommand_from list upgrade downgrade" -f -a "upgrade" -d 'Raise feature levels; without arguments, raise every feature to its highest supported level'
complete -c kq -n "__fish_kq_using_subcommand feature; and not __fish_seen_subcommand_from list upgrade downgrade" -f -a "downgrade" -d 'Lower feature levels'
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from list" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from list" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from list" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from list" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from list" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from list" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from list" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from list" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from upgrade" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from upgrade" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from upgrade" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from upgrade" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from upgrade" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from upgrade" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from upgrade" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from upgrade" -l dry-run -d 'Validate the change on the cluster without applying it'
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from upgrade" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from upgrade" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from upgrade" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from downgrade" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from downgrade" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from downgrade" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from downgrade" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from downgrade" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from downgrade" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from downgrade" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from downgrade" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from downgrade" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from downgrade" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from downgrade" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand feature; and __fish_seen_subcommand_from downgrade" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand config; and not __fish_seen_subcommand_from get set unset diff" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand config; and not __fish_seen_subcommand_from get set unset diff" -f -a "get" -d 'Show current settings: the named ones, or those that override a default'
complete -c kq -n "__fish_kq_using_subcommand config; and not __fish_seen_subcommand_from get set unset diff" -f -a "set" -d 'Change settings without a restart. Asks first if that deletes existing records'
complete -c kq -n "__fish_kq_using_subcommand config; and not __fish_seen_subcommand_from get set unset diff" -f -a "unset" -d 'Reset settings to their defaults'
complete -c kq -n "__fish_kq_using_subcommand config; and not __fish_seen_subcommand_from get set unset diff" -f -a "diff" -d 'Compare the settings of two topics or brokers, or of one against the defaults'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from get" -l entity -d 'Entity type: topic, broker, cluster or group. Can also be given as the first argument' -r -f -a "topic\t'A topic'
broker\t'One broker'
cluster\t'All brokers'
group\t'A consumer group or a share group'"
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from get" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from get" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from get" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from get" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from get" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from get" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from get" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from get" -s a -l all -d 'Also show settings that are at their defaults'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from get" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from get" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from get" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from set" -l entity -d 'Entity type: topic, broker, cluster or group. Can also be given as the first argument' -r -f -a "topic\t'A topic'
broker\t'One broker'
cluster\t'All brokers'
group\t'A consumer group or a share group'"
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from set" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from set" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from set" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from set" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from set" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from set" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from set" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from set" -l dry-run -d 'Validate the change on the broker without applying it'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from set" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from set" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from set" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from set" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from unset" -l entity -d 'Entity type: topic, broker, cluster or group. Can also be given as the first argument' -r -f -a "topic\t'A topic'
broker\t'One broker'
cluster\t'All brokers'
group\t'A consumer group or a share group'"
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from unset" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from unset" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from unset" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from unset" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from unset" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from unset" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from unset" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from unset" -l dry-run -d 'Validate the change on the broker without applying it'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from unset" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from unset" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from unset" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from unset" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from diff" -l entity -d 'Entity type: topic, broker, cluster or group. Can also be given as the first argument' -r -f -a "topic\t'A topic'
broker\t'One broker'
cluster\t'All brokers'
group\t'A consumer group or a share group'"
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from diff" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from diff" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from diff" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from diff" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from diff" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from diff" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from diff" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from diff" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from diff" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand config; and __fish_seen_subcommand_from diff" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand user; and not __fish_seen_subcommand_from list create passwd delete" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand user; and not __fish_seen_subcommand_from list create passwd delete" -f -a "list" -d 'List the SCRAM credentials of all users'
complete -c kq -n "__fish_kq_using_subcommand user; and not __fish_seen_subcommand_from list create passwd delete" -f -a "create" -d 'Create a user that logs in with SCRAM'
complete -c kq -n "__fish_kq_using_subcommand user; and not __fish_seen_subcommand_from list create passwd delete" -f -a "passwd" -d 'Change a user\'s password'
complete -c kq -n "__fish_kq_using_subcommand user; and not __fish_seen_subcommand_from list create passwd delete" -f -a "delete" -d 'Delete users\' SCRAM credentials'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from list" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from list" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from list" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from list" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from list" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from list" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from list" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from list" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -l password-file -d 'Read the password from this file, which has one line' -r -F
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -l mechanism -d 'Only this mechanism: SCRAM-SHA-256 or SCRAM-SHA-512' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -l iterations -d 'Iteration count of the password hash, from 4096 to 16384 [default: the current count, else 4096]' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -l java-config -d 'Write the brokers, the login and the CA to this file for Java\'s clients, Kafka\'s tools and kq. Without another flag, the password is generated and stands only there' -r -F
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -l librdkafka-config -d 'Like --java-config, for librdkafka and `kcat -F`. The CA goes to a second file, FILE.ca.pem' -r -F
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -l password-stdin -d 'Read the password from standard input'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -l generate -d 'Generate a password and print it. It cannot be shown again'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -l if-not-exists -d 'If the user exists, succeed without changing the password'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from create" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -l password-file -d 'Read the password from this file, which has one line' -r -F
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -l mechanism -d 'Only this mechanism: SCRAM-SHA-256 or SCRAM-SHA-512' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -l iterations -d 'Iteration count of the password hash, from 4096 to 16384 [default: the current count, else 4096]' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -l java-config -d 'Write the brokers, the login and the CA to this file for Java\'s clients, Kafka\'s tools and kq. Without another flag, the password is generated and stands only there' -r -F
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -l librdkafka-config -d 'Like --java-config, for librdkafka and `kcat -F`. The CA goes to a second file, FILE.ca.pem' -r -F
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -l password-stdin -d 'Read the password from standard input'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -l generate -d 'Generate a password and print it. It cannot be shown again'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from passwd" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from delete" -l mechanism -d 'Only the credential for this mechanism: SCRAM-SHA-256 or SCRAM-SHA-512' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from delete" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from delete" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from delete" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from delete" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from delete" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from delete" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from delete" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from delete" -l if-exists -d 'Do not fail if a user does not exist'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from delete" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from delete" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from delete" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from delete" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand user; and __fish_seen_subcommand_from delete" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand token; and not __fish_seen_subcommand_from list create renew expire" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand token; and not __fish_seen_subcommand_from list create renew expire" -f -a "list" -d 'List the delegation tokens that you may see'
complete -c kq -n "__fish_kq_using_subcommand token; and not __fish_seen_subcommand_from list create renew expire" -f -a "create" -d 'Create a delegation token, and print it with its HMAC'
complete -c kq -n "__fish_kq_using_subcommand token; and not __fish_seen_subcommand_from list create renew expire" -f -a "renew" -d 'Renew a delegation token before it expires'
complete -c kq -n "__fish_kq_using_subcommand token; and not __fish_seen_subcommand_from list create renew expire" -f -a "expire" -d 'Delete a delegation token, or set when it expires'
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from list" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from list" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from list" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from list" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from list" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from list" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from list" -l show-hmac -d 'Also print each token\'s HMAC, which is its password'
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from list" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from list" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from create" -l owner -d 'The user that the token logs in as. Needs CREATE_TOKENS on that user [default: yourself]' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from create" -l renewer -d 'Another user who may see, renew and expire the token. Repeatable' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from create" -l max-lifetime -d 'The lifetime including all renewals [default and maximum: delegation.token.max.lifetime.ms]' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from create" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from create" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from create" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from create" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from create" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from create" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from create" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from create" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from create" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from create" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from renew" -l for -d 'The time from now until it expires [default and maximum: delegation.token.expiry.time.ms]' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from renew" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from renew" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from renew" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from renew" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from renew" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from renew" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from renew" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from renew" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from renew" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from renew" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from expire" -l in -d 'Let it expire after this time instead of deleting it' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from expire" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from expire" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from expire" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from expire" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from expire" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from expire" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from expire" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from expire" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from expire" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from expire" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from expire" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand token; and __fish_seen_subcommand_from expire" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand acl; and not __fish_seen_subcommand_from list add remove check" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand acl; and not __fish_seen_subcommand_from list add remove check" -f -a "list" -d 'List ACLs'
complete -c kq -n "__fish_kq_using_subcommand acl; and not __fish_seen_subcommand_from list add remove check" -f -a "add" -d 'Allow or deny operations on resources'
complete -c kq -n "__fish_kq_using_subcommand acl; and not __fish_seen_subcommand_from list add remove check" -f -a "remove" -d 'Remove ACLs'
complete -c kq -n "__fish_kq_using_subcommand acl; and not __fish_seen_subcommand_from list add remove check" -f -a "check" -d 'Explain why a principal\'s operations are allowed or denied'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from list" -s t -l topic -d 'A topic. Repeat a flag for several resources' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from list" -s g -l group -d 'A consumer group' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from list" -l transactional-id -d 'A transactional id' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from list" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from list" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from list" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from list" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from list" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from list" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from list" -l kafka-cluster -d 'The cluster resource, for administration and for requests between brokers'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from list" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from list" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -s t -l topic -d 'A topic. Repeat a flag for several resources' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -s g -l group -d 'A consumer group' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -l transactional-id -d 'A transactional id' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -l operation -d 'read, write, create, delete, alter, describe, describe-configs, alter-configs, cluster-action, idempotent-write or all; comma-separated' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -l host -d 'Only for clients with this IP address' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -l kafka-cluster -d 'The cluster resource, for administration and for requests between brokers'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -l prefixed -d 'The resource names are prefixes'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -l producer -d 'The operations of a producer: write, describe and create on topics, write and describe on transactional ids'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -l consumer -d 'The operations of a consumer: read and describe on topics, read on groups'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -l deny -d 'DENY instead of ALLOW. A DENY overrides every ALLOW'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -l dry-run -d 'Show the ACLs without adding them'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from add" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -s t -l topic -d 'A topic. Repeat a flag for several resources' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -s g -l group -d 'A consumer group' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -l transactional-id -d 'A transactional id' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -l operation -d 'read, write, create, delete, alter, describe, describe-configs, alter-configs, cluster-action, idempotent-write or all; comma-separated' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -l host -d 'Only for clients with this IP address' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -l kafka-cluster -d 'The cluster resource, for administration and for requests between brokers'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -l prefixed -d 'The resource names are prefixes'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -l producer -d 'The operations of a producer: write, describe and create on topics, write and describe on transactional ids'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -l consumer -d 'The operations of a consumer: read and describe on topics, read on groups'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -l deny -d 'DENY instead of ALLOW. A DENY overrides every ALLOW'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -l if-exists -d 'Do not fail if no ACL matches'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from remove" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -s t -l topic -d 'A topic. Repeat a flag for several resources' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -s g -l group -d 'A consumer group' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -l transactional-id -d 'A transactional id' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -l operation -d 'read, write, create, delete, alter, describe, describe-configs, alter-configs, cluster-action, idempotent-write or all; comma-separated' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -l host -d 'The client\'s IP address' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -l kafka-cluster -d 'The cluster resource, for administration and for requests between brokers'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -l producer -d 'The operations of a producer: write, describe and create on topics, write and describe on transactional ids'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -l consumer -d 'The operations of a consumer: read and describe on topics, read on groups'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand acl; and __fish_seen_subcommand_from check" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand client; and not __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand client; and not __fish_seen_subcommand_from list" -f -a "list" -d 'List the connected applications, busiest first, and the clients that were refused'
complete -c kq -n "__fish_kq_using_subcommand client; and __fish_seen_subcommand_from list" -s t -l topic -d 'Only the connections that write or read this topic' -r
complete -c kq -n "__fish_kq_using_subcommand client; and __fish_seen_subcommand_from list" -l user -d 'Only the clients of this user' -r
complete -c kq -n "__fish_kq_using_subcommand client; and __fish_seen_subcommand_from list" -l broker -d 'Only the connections to this broker' -r
complete -c kq -n "__fish_kq_using_subcommand client; and __fish_seen_subcommand_from list" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand client; and __fish_seen_subcommand_from list" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand client; and __fish_seen_subcommand_from list" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand client; and __fish_seen_subcommand_from list" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand client; and __fish_seen_subcommand_from list" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand client; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand client; and __fish_seen_subcommand_from list" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand client; and __fish_seen_subcommand_from list" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand client; and __fish_seen_subcommand_from list" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand client; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand quota; and not __fish_seen_subcommand_from list set delete" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand quota; and not __fish_seen_subcommand_from list set delete" -f -a "list" -d 'List quotas'
complete -c kq -n "__fish_kq_using_subcommand quota; and not __fish_seen_subcommand_from list set delete" -f -a "set" -d 'Set quotas of a user, a client.id or an IP address'
complete -c kq -n "__fish_kq_using_subcommand quota; and not __fish_seen_subcommand_from list set delete" -f -a "delete" -d 'Delete quotas of a user, a client.id or an IP address'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -l user -d 'A user\'s name, without "User:"' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -l client-id -d 'A client.id. It can be combined with a user' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -l ip -d 'A client\'s IP address' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -l default-user -d 'Each user that has no quota of its own'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -l default-client-id -d 'Each client.id that has no quota of its own'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -l default-ip -d 'Each IP address that has no quota of its own'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -l user -d 'A user\'s name, without "User:"' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -l client-id -d 'A client.id. It can be combined with a user' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -l ip -d 'A client\'s IP address' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -l default-user -d 'Each user that has no quota of its own'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -l default-client-id -d 'Each client.id that has no quota of its own'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -l default-ip -d 'Each IP address that has no quota of its own'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -l dry-run -d 'Validate the change on the broker without applying it'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from set" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -l user -d 'A user\'s name, without "User:"' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -l client-id -d 'A client.id. It can be combined with a user' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -l ip -d 'A client\'s IP address' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -l default-user -d 'Each user that has no quota of its own'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -l default-client-id -d 'Each client.id that has no quota of its own'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -l default-ip -d 'Each IP address that has no quota of its own'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -l if-exists -d 'Do not fail if a quota is not set'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand quota; and __fish_seen_subcommand_from delete" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand export" -l only -d 'Only these kinds: topics, groups, users, acls, quotas, schemas' -r
complete -c kq -n "__fish_kq_using_subcommand export" -l scope -d 'Only the resources whose full name matches this regex. ACLs and quotas have the name of their user' -r
complete -c kq -n "__fish_kq_using_subcommand export" -l registry -d 'Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]' -r
complete -c kq -n "__fish_kq_using_subcommand export" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand export" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand export" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand export" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand export" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand export" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand export" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand export" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand export" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand diff" -s f -l file -d 'Files or directories with kq\'s TOML or Strimzi\'s YAML, or - for standard input' -r -F
complete -c kq -n "__fish_kq_using_subcommand diff" -l only -d 'Only these kinds: topics, groups, users, acls, quotas, schemas' -r
complete -c kq -n "__fish_kq_using_subcommand diff" -l prune -d 'Plan the deletion of the resources of these kinds that are in --scope, but not in the files (preview)' -r
complete -c kq -n "__fish_kq_using_subcommand diff" -l scope -d 'A regex for the full names that --prune may delete. ACLs and quotas have the name of their user (preview)' -r
complete -c kq -n "__fish_kq_using_subcommand diff" -l owner -d 'The name of this set of files. The cluster records what they declare, and other files then leave that alone (preview)' -r
complete -c kq -n "__fish_kq_using_subcommand diff" -l take-over -d 'Take what the files declare from this owner, which keeps the rest; can be repeated (preview)' -r
complete -c kq -n "__fish_kq_using_subcommand diff" -l password-dir -d 'A directory with a password file for each user, named after it, where the files supply none' -r -F
complete -c kq -n "__fish_kq_using_subcommand diff" -l strimzi-cluster -d 'Skip Strimzi\'s resources whose label strimzi.io/cluster has another value' -r
complete -c kq -n "__fish_kq_using_subcommand diff" -l principal -d 'Your principal, for the lockout check under Kerberos, OAuth or mapped certificates' -r
complete -c kq -n "__fish_kq_using_subcommand diff" -l registry -d 'Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]' -r
complete -c kq -n "__fish_kq_using_subcommand diff" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand diff" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand diff" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand diff" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand diff" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand diff" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand diff" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand diff" -l force-prune -d 'Also prune topics with unread records of an undeclared, stopped group, and topics whose use cannot be checked (preview)'
complete -c kq -n "__fish_kq_using_subcommand diff" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand diff" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand diff" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand apply" -l reset-password -d 'Set this user\'s password although the user exists; can be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand apply" -l throttle -d 'Limit the copying for a new replication factor to this many bytes per second for each broker; 0 for no limit' -r
complete -c kq -n "__fish_kq_using_subcommand apply" -s f -l file -d 'Files or directories with kq\'s TOML or Strimzi\'s YAML, or - for standard input' -r -F
complete -c kq -n "__fish_kq_using_subcommand apply" -l only -d 'Only these kinds: topics, groups, users, acls, quotas, schemas' -r
complete -c kq -n "__fish_kq_using_subcommand apply" -l prune -d 'Plan the deletion of the resources of these kinds that are in --scope, but not in the files (preview)' -r
complete -c kq -n "__fish_kq_using_subcommand apply" -l scope -d 'A regex for the full names that --prune may delete. ACLs and quotas have the name of their user (preview)' -r
complete -c kq -n "__fish_kq_using_subcommand apply" -l owner -d 'The name of this set of files. The cluster records what they declare, and other files then leave that alone (preview)' -r
complete -c kq -n "__fish_kq_using_subcommand apply" -l take-over -d 'Take what the files declare from this owner, which keeps the rest; can be repeated (preview)' -r
complete -c kq -n "__fish_kq_using_subcommand apply" -l password-dir -d 'A directory with a password file for each user, named after it, where the files supply none' -r -F
complete -c kq -n "__fish_kq_using_subcommand apply" -l strimzi-cluster -d 'Skip Strimzi\'s resources whose label strimzi.io/cluster has another value' -r
complete -c kq -n "__fish_kq_using_subcommand apply" -l principal -d 'Your principal, for the lockout check under Kerberos, OAuth or mapped certificates' -r
complete -c kq -n "__fish_kq_using_subcommand apply" -l registry -d 'Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]' -r
complete -c kq -n "__fish_kq_using_subcommand apply" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand apply" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand apply" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand apply" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand apply" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand apply" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand apply" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand apply" -l allow-data-loss -d 'Allow changes that delete records: pruned topics, a shorter retention, another cleanup policy'
complete -c kq -n "__fish_kq_using_subcommand apply" -l split-keys -d 'Allow more partitions for a compacted topic, although its keys then move to other partitions'
complete -c kq -n "__fish_kq_using_subcommand apply" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand apply" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand apply" -l force-prune -d 'Also prune topics with unread records of an undeclared, stopped group, and topics whose use cannot be checked (preview)'
complete -c kq -n "__fish_kq_using_subcommand apply" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand apply" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand apply" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand playground; and not __fish_seen_subcommand_from kill restart" -s n -l brokers -d 'Number of brokers in the cluster' -r
complete -c kq -n "__fish_kq_using_subcommand playground; and not __fish_seen_subcommand_from kill restart" -l data-dir -d 'Keep the data in this directory across runs [default: a temporary directory, removed on exit]' -r -F
complete -c kq -n "__fish_kq_using_subcommand playground; and not __fish_seen_subcommand_from kill restart" -l port -d 'First port to listen on; more brokers use the following ports [default: 9092 if it is free, else any free port]' -r
complete -c kq -n "__fish_kq_using_subcommand playground; and not __fish_seen_subcommand_from kill restart" -l topic -d 'Topic to create' -r
complete -c kq -n "__fish_kq_using_subcommand playground; and not __fish_seen_subcommand_from kill restart" -l override -d 'Set a broker setting by its Kafka name; can be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand playground; and not __fish_seen_subcommand_from kill restart" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand playground; and not __fish_seen_subcommand_from kill restart" -l tiered -d 'Use a directory as the remote store: tier the topic, and back up all others'
complete -c kq -n "__fish_kq_using_subcommand playground; and not __fish_seen_subcommand_from kill restart" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand playground; and not __fish_seen_subcommand_from kill restart" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand playground; and not __fish_seen_subcommand_from kill restart" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand playground; and not __fish_seen_subcommand_from kill restart" -f -a "kill" -d 'Kill a playground broker with SIGKILL to simulate a crash'
complete -c kq -n "__fish_kq_using_subcommand playground; and not __fish_seen_subcommand_from kill restart" -f -a "restart" -d 'Restart a playground broker, stopping it cleanly first if it is running'
complete -c kq -n "__fish_kq_using_subcommand playground; and __fish_seen_subcommand_from kill" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand playground; and __fish_seen_subcommand_from kill" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand playground; and __fish_seen_subcommand_from kill" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand playground; and __fish_seen_subcommand_from kill" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand playground; and __fish_seen_subcommand_from restart" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand playground; and __fish_seen_subcommand_from restart" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand playground; and __fish_seen_subcommand_from restart" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand playground; and __fish_seen_subcommand_from restart" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand ui" -l port -d 'Port to listen on [default: any free port]' -r
complete -c kq -n "__fish_kq_using_subcommand ui" -l login -d 'Ask for this user name and a password, instead of a token in the URL' -r
complete -c kq -n "__fish_kq_using_subcommand ui" -l login-password-file -d 'File with the password of --login [env: KQ_UI_PASSWORD, the password itself]' -r -F
complete -c kq -n "__fish_kq_using_subcommand ui" -l listen -d 'IP address to listen on, such as 0.0.0.0; needs --login [default: 127.0.0.1]' -r
complete -c kq -n "__fish_kq_using_subcommand ui" -l url -d 'The console\'s address in the browser, if a proxy changes the host or adds a path; needs --login' -r
complete -c kq -n "__fish_kq_using_subcommand ui" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand ui" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand ui" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand ui" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand ui" -l registry -d 'Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]' -r
complete -c kq -n "__fish_kq_using_subcommand ui" -l timeout -d 'Show an error if the brokers need longer than this for a page' -r
complete -c kq -n "__fish_kq_using_subcommand ui" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand ui" -l read-only -d 'Refuse every change, including producing records'
complete -c kq -n "__fish_kq_using_subcommand ui" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand ui" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand ui" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand install" -l from-file -d 'Install from this archive' -r -F
complete -c kq -n "__fish_kq_using_subcommand install" -l mirror -d 'Install from this directory or URL, which must have a SHA256SUMS file [env: KQ_MIRROR]' -r
complete -c kq -n "__fish_kq_using_subcommand install" -l dir -d 'Local installation directory [env: KQ_HOME] [default: /opt/kq for root, else ~/.local/share/kq]' -r -F
complete -c kq -n "__fish_kq_using_subcommand install" -l target -d 'Install the build for hosts of this platform. `kq dist` and `kq cluster` give each host the one that it can run [default: this machine\'s]' -r -f -a "x86_64-linux\t''
aarch64-linux\t''"
complete -c kq -n "__fish_kq_using_subcommand install" -l link -d 'Link kq, xsync and xcall.sh of the active release into this directory, which should be in PATH' -r -F
complete -c kq -n "__fish_kq_using_subcommand install" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand install" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand install" -l use -d 'Make this release the active one'
complete -c kq -n "__fish_kq_using_subcommand install" -l list -d 'List the releases on the mirror without installing'
complete -c kq -n "__fish_kq_using_subcommand install" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand install" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand install" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand uninstall" -l dir -d 'Local installation directory [env: KQ_HOME] [default: /opt/kq for root, else ~/.local/share/kq]' -r -F
complete -c kq -n "__fish_kq_using_subcommand uninstall" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand uninstall" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand uninstall" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand uninstall" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand uninstall" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand uninstall" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand releases" -l mirror -d 'Mirror directory or URL [env: KQ_MIRROR]' -r
complete -c kq -n "__fish_kq_using_subcommand releases" -l dir -d 'Local installation directory [env: KQ_HOME] [default: /opt/kq for root, else ~/.local/share/kq]' -r -F
complete -c kq -n "__fish_kq_using_subcommand releases" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand releases" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand releases" -l remote -d 'List the releases on the mirror instead'
complete -c kq -n "__fish_kq_using_subcommand releases" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand releases" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand releases" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand release; and not __fish_seen_subcommand_from pack key trust" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand release; and not __fish_seen_subcommand_from pack key trust" -f -a "pack" -d 'Package this kq and the kqd next to it as a signed release'
complete -c kq -n "__fish_kq_using_subcommand release; and not __fish_seen_subcommand_from pack key trust" -f -a "key" -d 'Print this machine\'s public signing key, generating a key pair if there is none'
complete -c kq -n "__fish_kq_using_subcommand release; and not __fish_seen_subcommand_from pack key trust" -f -a "trust" -d 'Trust releases signed by a key; without a key, list the trusted keys'
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from pack" -l to -d 'Output directory' -r -F
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from pack" -l binaries -d 'Pack the kq and kqd in this directory, which may be built for another architecture' -r -F
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from pack" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from pack" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from pack" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from pack" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from pack" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from key" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from key" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from key" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from key" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from trust" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from trust" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from trust" -l remove -d 'Stop trusting the key; installed releases are kept'
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from trust" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from trust" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand release; and __fish_seen_subcommand_from trust" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand ps" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand ps" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand ps" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand ps" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand ps" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand ps" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand ps" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand ps" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand ps" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand ps" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand ps" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand ps" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand ps" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand ps" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand ps" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand resume" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand resume" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand resume" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand resume" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand audit; and not __fish_seen_subcommand_from cleanup" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand audit; and not __fish_seen_subcommand_from cleanup" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand audit; and not __fish_seen_subcommand_from cleanup" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand audit; and not __fish_seen_subcommand_from cleanup" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand audit; and not __fish_seen_subcommand_from cleanup" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand audit; and not __fish_seen_subcommand_from cleanup" -a "cleanup" -d 'Delete old runs from the history'
complete -c kq -n "__fish_kq_using_subcommand audit; and __fish_seen_subcommand_from cleanup" -l retain-days -d 'Keep runs from the last N days' -r
complete -c kq -n "__fish_kq_using_subcommand audit; and __fish_seen_subcommand_from cleanup" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand dist" -l to -d 'Copy into this directory on the hosts instead of the same path' -r -F
complete -c kq -n "__fish_kq_using_subcommand dist" -l exclude-path -d 'Do not copy or delete matching files: a name at any depth (*.tmp), or a path inside the copied directory (config/local.*)' -r
complete -c kq -n "__fish_kq_using_subcommand dist" -l bwlimit -d 'Limit the total bytes per second sent to all hosts: 500K, 20M (K is 1024)' -r
complete -c kq -n "__fish_kq_using_subcommand dist" -l release -d 'Copy this release instead of the active one' -r
complete -c kq -n "__fish_kq_using_subcommand dist" -l dir -d 'Local installation directory [env: KQ_HOME] [default: /opt/kq for root, else ~/.local/share/kq]' -r -F
complete -c kq -n "__fish_kq_using_subcommand dist" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand dist" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand dist" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand dist" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand dist" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand dist" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand dist" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand dist" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand dist" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand dist" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand dist" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand dist" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand dist" -l checksum -d 'Compare file contents instead of sizes and times'
complete -c kq -n "__fish_kq_using_subcommand dist" -l delete -d 'Delete files in the remote directories that do not exist locally'
complete -c kq -n "__fish_kq_using_subcommand dist" -l dry-run -d 'Show what would be copied without changing anything'
complete -c kq -n "__fish_kq_using_subcommand dist" -l diff -d 'Show a diff of the text files that differ on the hosts, and copy them. On a terminal, kq asks before it overwrites; --dry-run only shows the diff'
complete -c kq -n "__fish_kq_using_subcommand dist" -l config-only -d 'Copy only the configuration'
complete -c kq -n "__fish_kq_using_subcommand dist" -l allow-data-loss -d 'Go on without asking if the change deletes or replaces existing records'
complete -c kq -n "__fish_kq_using_subcommand dist" -l cut-off-plaintext -d 'Go on without asking if the security stage `secured` cuts off clients that have no login'
complete -c kq -n "__fish_kq_using_subcommand dist" -l force-topology -d 'Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision\'s changes'
complete -c kq -n "__fish_kq_using_subcommand dist" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand dist" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand dist" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand xcall" -l timeout -d 'Terminate a command that runs longer than this' -r
complete -c kq -n "__fish_kq_using_subcommand xcall" -l outdir -d 'Write the output to HOST.out and HOST.err in this directory instead' -r -F
complete -c kq -n "__fish_kq_using_subcommand xcall" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand xcall" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand xcall" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand xcall" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand xcall" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand xcall" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand xcall" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand xcall" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand xcall" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand xcall" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand xcall" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand xcall" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand xcall" -l sudo -d 'Run as root, using `sudo -n` unless the login user is root'
complete -c kq -n "__fish_kq_using_subcommand xcall" -l gather -d 'Print the output after all commands finish, showing identical output once'
complete -c kq -n "__fish_kq_using_subcommand xcall" -l diff -d 'Like --gather, but show other outputs as a diff against the most common one'
complete -c kq -n "__fish_kq_using_subcommand xcall" -l no-prefix -d 'Do not prefix lines with the host name'
complete -c kq -n "__fish_kq_using_subcommand xcall" -l local-first -d 'Run on this machine first, and skip the hosts if it fails'
complete -c kq -n "__fish_kq_using_subcommand xcall" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand xcall" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand xcall" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand top" -l sort -d 'Sort by bytes-in, lag or size (largest first), or by name' -r -f -a "bytes-in\t''
lag\t''
size\t''
name\t''"
complete -c kq -n "__fish_kq_using_subcommand top" -l interval -d 'Refresh interval [default: 2s]' -r
complete -c kq -n "__fish_kq_using_subcommand top" -l topology -d 'Topology file with the brokers\' hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand top" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand top" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand top" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand top" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand top" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand top" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand top" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand top" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand top" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand top" -l once -d 'Print one sample and exit, for use in scripts'
complete -c kq -n "__fish_kq_using_subcommand top" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand top" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand top" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand logs" -s n -l lines -d 'Show the last N lines of each host [default: 100, or all lines with --since]' -r
complete -c kq -n "__fish_kq_using_subcommand logs" -l since -d 'Start at this time: `10m` (ago), or 2026-11-23T01:02:03Z' -r
complete -c kq -n "__fish_kq_using_subcommand logs" -l until -d 'Stop at this time' -r
complete -c kq -n "__fish_kq_using_subcommand logs" -l grep -d 'Only lines that match this regular expression' -r
complete -c kq -n "__fish_kq_using_subcommand logs" -l level -d 'Only messages of this level or more severe' -r -f -a "debug\t'All messages'
info\t'Informational messages, warnings and errors'
warn\t'Warnings and errors'
error\t'Errors only'"
complete -c kq -n "__fish_kq_using_subcommand logs" -l merge -d 'Merge by timestamp (time), or print host by host and new lines as they arrive (none)' -r -f -a "time\t''
none\t''"
complete -c kq -n "__fish_kq_using_subcommand logs" -l hosts -d 'Same as -N' -r
complete -c kq -n "__fish_kq_using_subcommand logs" -s N -l node -d 'Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand logs" -s R -l role -d 'Only nodes with this role' -r -f -a "broker\t'Stores partitions and serves clients'
controller\t'Votes in the metadata quorum'"
complete -c kq -n "__fish_kq_using_subcommand logs" -s x -l exclude -d 'Exclude these hosts, node ids or racks' -r
complete -c kq -n "__fish_kq_using_subcommand logs" -s c -l concurrency -d 'Number of hosts to work on in parallel [default: 16]' -r
complete -c kq -n "__fish_kq_using_subcommand logs" -l connect-timeout -d 'Treat a host as unreachable if it does not respond within this time [default: 5s]' -r
complete -c kq -n "__fish_kq_using_subcommand logs" -s C -l cluster -d 'Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no topology file]' -r
complete -c kq -n "__fish_kq_using_subcommand logs" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand logs" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand logs" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand logs" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand logs" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand logs" -s f -l follow -d 'Keep printing new lines, and reconnect to hosts that become unreachable'
complete -c kq -n "__fish_kq_using_subcommand logs" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand logs" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand logs" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand restore" -l from -d 'Use this backup, by its id or its cluster\'s id' -r
complete -c kq -n "__fish_kq_using_subcommand restore" -l until -d 'End each partition before its first record after this time: 2026-11-23T09:00:00Z, -1h or milliseconds' -r
complete -c kq -n "__fish_kq_using_subcommand restore" -l as -d 'Restore one topic under this name, without group offsets' -r
complete -c kq -n "__fish_kq_using_subcommand restore" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand restore" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand restore" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand restore" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand restore" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand restore" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand restore" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand restore" -l list -d 'Show the backups in the bucket and their topics'
complete -c kq -n "__fish_kq_using_subcommand restore" -l all -d 'Restore another cluster\'s topics, group offsets, settings, ACLs, users and quotas'
complete -c kq -n "__fish_kq_using_subcommand restore" -l copy -d 'Copy the records, and leave the objects to the cluster that wrote them'
complete -c kq -n "__fish_kq_using_subcommand restore" -l latest -d 'Keep the transactions that were committed after the restore point. They may be incomplete, and are processed again'
complete -c kq -n "__fish_kq_using_subcommand restore" -l accept-gaps -d 'Finish although some records are missing or damaged in the bucket'
complete -c kq -n "__fish_kq_using_subcommand restore" -l force -d 'Restore although the disks lack the space, or a group has members and may skip the restored records'
complete -c kq -n "__fish_kq_using_subcommand restore" -l abandon -d 'Give up the unfinished restores. What they have restored stays'
complete -c kq -n "__fish_kq_using_subcommand restore" -l allow-data-loss -d 'Restore although the topics will lack records, lose them to retention at once, or have parts of transactions'
complete -c kq -n "__fish_kq_using_subcommand restore" -s y -l yes -d 'Do not ask for confirmation'
complete -c kq -n "__fish_kq_using_subcommand restore" -l dry-run -d 'Show what would be done and have the broker validate it, without changing anything'
complete -c kq -n "__fish_kq_using_subcommand restore" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand restore" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand restore" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand doctor" -l topic -d 'Write one record to this topic and read it back' -r
complete -c kq -n "__fish_kq_using_subcommand doctor" -l bundle -d 'Instead of running the checks, collect logs, settings, metrics and metadata into this new .tar.gz file' -r -F
complete -c kq -n "__fish_kq_using_subcommand doctor" -s N -l node -d 'Collect the bundle from these hosts; names not in the topology are used as ssh destinations' -r
complete -c kq -n "__fish_kq_using_subcommand doctor" -l topology -d 'The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]' -r -F
complete -c kq -n "__fish_kq_using_subcommand doctor" -l ssh-config -d 'Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]' -r
complete -c kq -n "__fish_kq_using_subcommand doctor" -l ssh-user -d 'Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]' -r
complete -c kq -n "__fish_kq_using_subcommand doctor" -l ssh-key -d 'Log in with this private key [env: KQ_SSH_KEY]' -r
complete -c kq -n "__fish_kq_using_subcommand doctor" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand doctor" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand doctor" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand doctor" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand doctor" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand doctor" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand doctor" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand doctor" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand doctor" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand doctor" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand bench; and not __fish_seen_subcommand_from produce consume e2e compare curves" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand bench; and not __fish_seen_subcommand_from produce consume e2e compare curves" -f -a "produce" -d 'Measure producer throughput and latency with pipelined requests over one or more connections'
complete -c kq -n "__fish_kq_using_subcommand bench; and not __fish_seen_subcommand_from produce consume e2e compare curves" -f -a "consume" -d 'Measure consumer throughput by reading a topic from the beginning to its current end'
complete -c kq -n "__fish_kq_using_subcommand bench; and not __fish_seen_subcommand_from produce consume e2e compare curves" -f -a "e2e" -d 'Measure end-to-end latency from producing a record to consuming it, one record at a time'
complete -c kq -n "__fish_kq_using_subcommand bench; and not __fish_seen_subcommand_from produce consume e2e compare curves" -f -a "compare" -d 'Compare kqd with Apache Kafka on this machine, alternating the same workloads between them'
complete -c kq -n "__fish_kq_using_subcommand bench; and not __fish_seen_subcommand_from produce consume e2e compare curves" -f -a "curves" -d 'Measure kqd\'s CPU cost per request as partitions, connections, producers and log size grow'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -s t -l topic -d 'Topic to use. `kq-bench` is created automatically; other topics need --create-topic' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l partitions -d 'Number of partitions, if the topic is created' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l replication-factor -d 'Replication factor, if the topic is created [default: the broker\'s default]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l num-records -d 'Number of records to write [default: 1000000, or unlimited with --duration]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l record-size -d 'Size of each record value in bytes' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l payload-file -d 'Read the record values from this file' -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l payload-delimiter -d 'Delimiter between values in the payload file' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l throughput -d 'Total records per second across all connections; -1 for unthrottled' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l batch-size -d 'Batch size per request in bytes [default: batch.size, 16384]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l records-per-batch -d 'Records per request, instead of --batch-size' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l connections -d 'Number of connections' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l partition -d 'Use only this partition' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l tcp-congestion -d 'TCP congestion control algorithm, such as cubic [default: the system\'s default]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l in-flight -d 'Maximum in-flight requests per connection [default: 5]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l partitions-spread -d 'How connections are mapped to partitions' -r -f -a "round-robin\t'Each connection cycles through all partitions that its broker leads'
sticky\t'Each connection writes to a single partition'"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l acks -d 'Required acknowledgements: all, 1, or 0 (no response) [default: all]' -r -f -a "all\t''
-1\t''
1\t''
0\t''"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -s z -l compression -d 'Compression codec: none, gzip, snappy, lz4 or zstd [default: none]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l warmup-records -d 'Number of initial records to exclude from the steady-state results' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l duration -d 'Stop sending after this long' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l command-property -d 'Client setting, like -X, except that unknown settings are ignored' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l producer.config -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l reporting-interval -d 'Milliseconds between progress reports on stderr' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l create-topic -d 'Create the topic if it does not exist'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l idempotent -d 'Use an idempotent producer on each connection, which computes a sequence number and checksum per request'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l histogram -d 'Print the latency histogram to stderr for every output format, not only for tables'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -l print-metrics -d 'Accepted but ignored; use -o json for all metrics'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from produce" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -s t -l topic -d 'Topic to read' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l num-records -d 'Stop after this many records [default: all]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l fetch-size -d 'Maximum bytes per partition in each Fetch response' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l connections -d 'Number of connections' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l partition -d 'Use only this partition' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l tcp-congestion -d 'TCP congestion control algorithm, such as cubic [default: the system\'s default]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l duration -d 'Stop after this long' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l command-property -d 'Client setting, like -X, except that unknown settings are ignored' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l producer.config -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l reporting-interval -d 'Milliseconds between progress reports on stderr' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l repeat -d 'Restart from the beginning on reaching the end, until --num-records or --duration is reached'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l verify -d 'Verify the checksum of every batch'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l hide-header -d 'Do not print the header line'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l histogram -d 'Print a histogram of request latencies to stderr'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -l print-metrics -d 'Accepted but ignored; use -o json for all metrics'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from consume" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -s t -l topic -d 'Topic to use. `kq-bench` is created automatically; other topics need --create-topic' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -l partitions -d 'Number of partitions, if the topic is created' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -l replication-factor -d 'Replication factor, if the topic is created [default: the broker\'s default]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -l num-records -d 'Number of records to send' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -l record-size -d 'Size of each record value in bytes' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -l acks -d 'Required acknowledgements: all or 1' -r -f -a "all\t''
-1\t''
1\t''"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -l command-property -d 'Client setting, like -X, except that unknown settings are ignored' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -l producer.config -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -l reporting-interval -d 'Milliseconds between progress reports on stderr' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -s b -l bootstrap-server -d 'Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -s C -l cluster -d 'Use this profile (see `kq profile`) [env: KQ_CLUSTER]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -s X -d 'Set a client setting by its Kafka name; `-X list` lists the settings' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -l command-config -d 'Read client settings from a Kafka properties file' -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -l timeout -d 'Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -l create-topic -d 'Create the topic if it does not exist'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -l histogram -d 'Print a latency histogram to stderr'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -l print-metrics -d 'Accepted but ignored; use -o json for all metrics'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from e2e" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l row -d 'Run only this row (benchmark); may be repeated [default: all but the day rows]' -r -f -a "steady-1\t''
steady-100\t''
steady-1000\t''
tail-1\t''
tail-30\t''
tail-300\t''
full-tool-3\t''
full-tool-30\t''
full-16k-1\t''
full-16k-30\t''
full-16k-300\t''
tiny\t''
tiny-synced\t''
16k-1\t''
16k-16\t''
16k-16-lz4\t''
16k-16-zstd\t''
16k-16-synced\t''
1m-4\t''
1m-4-synced\t''
fetch-64k\t''
fetch-1m\t''
serial-tiny\t''
serial-16k\t''
serial-1m\t''
serial-fetch-64k\t''
serial-fetch-1m\t''
cold-read\t''
open-loop\t''
tls-16k\t''
tls-zstd\t''
tls-fetch\t''
tls-fetch-16k\t''
acls\t''
producer-tool\t''
producer-tool-1000\t''
partitions-5000\t''
partitions-50000\t''
compaction\t''
memory\t''
start\t''
kill\t''
kill-wal\t''
topic-list\t''
mirror-backlog\t''
mirror-lag\t''
mirror-idle\t''
group-join\t''
group-commits\t''
group-load\t''
consumer-tool\t''
txn\t''
share\t''
share-waiting\t''
share-keys\t''
keyed-250k-30\t''
keyed-16k-30\t''
keyed-16k-600\t''
keyed-1k-600\t''
1m-2\t''
light-200\t''
light-1000\t''
syncs\t''
leader\t''
coordinator\t''
create\t''
idle\t''
tools\t''
tools-cores-8\t''
tools-tls\t''
day\t''
day-backfill\t''
day-bulk\t''
day-compaction\t''
day-scrub\t''
day-retention\t''
day-reassignment\t''
day-restart\t''
day-kill\t''
day-catch-up\t''
day-file-copy\t''
day-busy-restart\t''
day-lagging\t''"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l brokers -d 'Number of brokers: 1, or 3 for a replicated cluster, which has its own set of rows' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l only -d 'Measure only this broker' -r -f -a "kqd\t'kq\'s broker'
kafka\t'Apache Kafka'"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l rounds -d 'Number of runs per row and broker' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l seconds -d 'Duration of each run in seconds. Above about 4, disk throughput affects the results [default: 3, or 20 for the steady, light, tail, full and tools rows of a comparison]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l warm-seconds -d 'Seconds of unmeasured warm-up load for each workload. For Kafka it is repeated until JIT compilation settles; for kqd it is capped at 1 second' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l warm-max-seconds -d 'Stop repeating Kafka\'s warm-up load after this many seconds' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l warm-bytes -d 'Maximum bytes to write and delete before each run, to pre-fault the memory used by the page cache' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l data-dir -d 'Directory for broker data, on the disk to measure [default: the system\'s temporary directory]' -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l kqd -d 'kqd binary to measure [default: the kqd built into kq]' -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l broker-dir -d 'With --brokers 3, the directory for one broker\'s data; give it three times for a disk each [default: --data-dir]' -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l day-scale -d 'Size of the data in the day rows, from 0.01 to 1 [default: 1]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l python -d 'Python with the confluent-kafka package, for the steady, light, tail and syncs rows [env: KQ_PYTHON] [default: python3]' -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l kafka-jars -d 'Directory with the Apache Kafka jars [env: KAFKA_JARS] [default: the cache directory of tests/run]' -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l bare-server -d 'Also run the rows tiny, 16k-16 and 1m-4 on this build of tests/bench/bare_server.c, and compare kqd with it' -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l svg -d 'Write an SVG chart of the results to this file' -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l markdown -d 'Write the results to this file as a Markdown table' -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from compare" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -l curve -d 'Measure only this curve; may be repeated [default: all]' -r -f -a "partitions\t'Number of partitions, written round-robin'
idle-partitions\t'Number of idle partitions with data, alongside one active partition'
connections\t'Number of idle connections, alongside 16 active ones'
producers\t'Number of producer IDs tracked by the broker'
log\t'Size of the existing log, in gigabytes'"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -l most -d 'Skip points above this value, for a quicker run' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -l record-size -d 'Size of each record value in bytes' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -l records-per-batch -d 'Records per request' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -l rounds -d 'Number of runs per point' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -l seconds -d 'Duration of each run in seconds. Above about 4, disk throughput affects the results [default: 3, or 20 for the steady, light, tail, full and tools rows of a comparison]' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -l warm-seconds -d 'Seconds of unmeasured warm-up load for each workload. For Kafka it is repeated until JIT compilation settles; for kqd it is capped at 1 second' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -l warm-max-seconds -d 'Stop repeating Kafka\'s warm-up load after this many seconds' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -l warm-bytes -d 'Maximum bytes to write and delete before each run, to pre-fault the memory used by the page cache' -r
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -l data-dir -d 'Directory for broker data, on the disk to measure [default: the system\'s temporary directory]' -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -l kqd -d 'kqd binary to measure [default: the kqd built into kq]' -r -F
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand bench; and __fish_seen_subcommand_from curves" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kq -n "__fish_kq_using_subcommand profile; and not __fish_seen_subcommand_from create use list print edit delete" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand profile; and not __fish_seen_subcommand_from create use list print edit delete" -f -a "create" -d 'Create or replace a profile. It becomes the current one if there is none'
complete -c kq -n "__fish_kq_using_subcommand profile; and not __fish_seen_subcommand_from create use list print edit delete" -f -a "use" -d 'Make a profile the current one'
complete -c kq -n "__fish_kq_using_subcommand profile; and not __fish_seen_subcommand_from create use list print edit delete" -f -a "list" -d 'List profiles'
complete -c kq -n "__fish_kq_using_subcommand profile; and not __fish_seen_subcommand_from create use list print edit delete" -f -a "print" -d 'Print a profile\'s settings, or all effective settings and their sources'
complete -c kq -n "__fish_kq_using_subcommand profile; and not __fish_seen_subcommand_from create use list print edit delete" -f -a "edit" -d 'Open the profiles file in $EDITOR'
complete -c kq -n "__fish_kq_using_subcommand profile; and not __fish_seen_subcommand_from create use list print edit delete" -f -a "delete" -d 'Delete a profile'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from create" -s b -l bootstrap-server -d 'Comma-separated bootstrap brokers' -r
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from create" -s X -d 'Set a client setting by its Kafka name; can be repeated' -r
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from create" -l command-config -d 'Copy the client settings from a Kafka properties file. Unlike -X, this keeps passwords out of the process list' -r -F
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from create" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from create" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from create" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from create" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from create" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from use" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from use" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from use" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from use" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from use" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from list" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from list" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from list" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from print" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from print" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from print" -l resolved -d 'Print every effective setting and its source'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from print" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from print" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from print" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from edit" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from edit" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from edit" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from edit" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from edit" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from delete" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from delete" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from delete" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from delete" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand profile; and __fish_seen_subcommand_from delete" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand completion" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand generate" -s h -l help -d 'Print help'
complete -c kq -n "__fish_kq_using_subcommand version" -s o -l output -d 'Output format: table, wide, json, yaml, tsv, or schema (describes the fields)' -r -f -a "table\t'Aligned columns'
wide\t'Aligned columns, including the extra ones'
json\t'One JSON document'
yaml\t'One YAML document'
tsv\t'Tab-separated values without a header, for cut and awk'
schema\t'A description of the output fields'"
complete -c kq -n "__fish_kq_using_subcommand version" -l color -d 'When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never' -r -f -a "auto\t'On a terminal, unless NO_COLOR is set'
always\t'Always'
never\t'Never'"
complete -c kq -n "__fish_kq_using_subcommand version" -l json -d 'Print JSON (the same as -o json)'
complete -c kq -n "__fish_kq_using_subcommand version" -s v -d 'Print progress details; repeat (-vv) to print every request'
complete -c kq -n "__fish_kq_using_subcommand version" -s q -l quiet -d 'Print only errors'
complete -c kq -n "__fish_kq_using_subcommand version" -s h -l help -d 'Print help'

# Offers topics, groups and profiles. fish quotes them.
function __fish_kq_find_names
    set -g __fish_kq_names (command kq --complete (commandline -cp | string collect) 2>/dev/null </dev/null)
end

complete -c kq -n __fish_kq_find_names -f -a '$__fish_kq_names'
complete -c kq -n __fish_kq_find_names -x -a '(string replace -r -- "^--[^=]*=" "" $__fish_kq_names)' \
    -s C -s g -s t -l cluster -l group -l queue -l replace -l schemas-topic -l to -l topic
