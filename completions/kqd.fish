complete -c kqd -l config -d 'server.toml or a Kafka server.properties; without a file, the defaults apply' -r -F
complete -c kqd -l override -d 'Override one setting of the file; may be repeated' -r
complete -c kqd -l data-dir -d 'Short for --override log.dirs=DIR' -r
complete -c kqd -l export-metadata -d 'Write this node\'s metadata to a new file and exit' -r -F
complete -c kqd -l recover-quorum -d 'After the loss of a majority of the quorum or of the data in ZooKeeper: prepare this stopped node and exit. Run it once on each node that still has its data, with the ids of all of them. The first must have the latest metadata, and becomes the only voter or writes it to ZooKeeper' -r
complete -c kqd -l recover-from -d 'With --recover-quorum: the first node takes the metadata from this export, not from its own log' -r -F
complete -c kqd -l env -d 'Read settings from KAFKA_* variables and the cluster id from CLUSTER_ID, as Kafka\'s container image does; they override the file, and --override overrides them'
complete -c kqd -l container -d 'Run as in kq\'s container image: log to stderr only, log the lines that Testcontainers waits for, and fail /readyz while an internal topic cannot be created'
complete -c kqd -l check-config -d 'Report all configuration problems and exit, without touching ports or directories'
complete -c kqd -l ready -d 'Print one line to stdout when the broker accepts clients: READY NAME://HOST:PORT[,...] http=HOST:PORT (or http=off), and registry=URL if it serves the schema registry'
complete -c kqd -l quiet -d 'Log to server.log only, not to stderr'
complete -c kqd -l debug -d 'Include DEBUG messages in the log, also those of Raft and the ZooKeeper client'
complete -c kqd -l accept-damaged-metadata -d 'Start even if the metadata log has lost flushed records; logs of topics that the remaining metadata does not have are set aside'
complete -c kqd -l accept-lost-logs -d 'Serve partitions whose only replica is lost or incomplete, with the records that remain'
complete -c kqd -l describe-metadata -d 'Print the position of this node\'s metadata log and exit. The latest has the greatest formation, term and index'
complete -c kqd -l exit-with-parent -d 'Shut down, as on SIGTERM, when the parent process exits'
complete -c kqd -s h -l help -d 'Print help'
complete -c kqd -s V -l version -d 'Print version'
