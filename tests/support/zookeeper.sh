#!/usr/bin/env bash
# zookeeper.sh DIR [NAME=VALUE…]: becomes a ZooKeeper server from Debian's package, for the Rust and the Python tests.
# The settings go into zoo.cfg and override the defaults below; `myid=N` makes it server N of an ensemble. It keeps its
# data in DIR/data/zookeeper, appends its output to DIR/zookeeper.out, and uses any jaas.conf and krb5.conf in DIR.
# A zookeeper.jar in DIR takes precedence over Debian's.
set -euo pipefail
missing() { echo "cannot start ZooKeeper: $1 is missing (hint: apt-get install $2, as tests/run does)" >&2; exit 1; }

command -v java >/dev/null || missing java default-jre-headless
# The manifest of zookeeper.jar omits the parts of Netty that TLS needs, and a logger.
class_path=
for jar in /usr/share/java/{zookeeper,netty-codec,netty-resolver,netty-transport-native-unix-common,slf4j-simple}.jar; do
  [ -e "$jar" ] || missing "$jar" zookeeper
  class_path+=${class_path:+:}$jar
done

mkdir -p "$1/data/zookeeper"
cd "$1"
shift
# The transaction log grows in steps of 64 KiB, not 64 MiB, which keeps the upgrade fixtures small.
printf '%s\n' tickTime=250 initLimit=80 syncLimit=20 dataDir=./data/zookeeper preAllocSize=64 \
  admin.enableServer=false >zoo.cfg
for setting; do
  case $setting in
    myid=*) echo "${setting#*=}" >data/zookeeper/myid ;;
    *) echo "$setting" >>zoo.cfg ;;
  esac
done

# ZooKeeper 3.4 does not start without Log4j.
[ ! -e zookeeper.jar ] || class_path=zookeeper.jar:/usr/share/java/log4j-1.2.jar:$class_path
jvm=(-Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData -Dorg.slf4j.simpleLogger.defaultLogLevel=warn)
[ ! -e jaas.conf ] || jvm+=(-Djava.security.auth.login.config=jaas.conf)
[ ! -e krb5.conf ] || jvm+=(-Djava.security.krb5.conf=krb5.conf)
exec java "${jvm[@]}" -cp "$class_path" org.apache.zookeeper.server.quorum.QuorumPeerMain "$PWD/zoo.cfg" >>zookeeper.out 2>&1
