# Part of tests/run: `prepare` installs what the wanted stages need and the machine lacks.
# shellcheck shell=bash
MISSING=()
missing() { MISSING+=("$*"); }

javac_17() { local v; v=$(javac -version 2>&1) || return 1; v=${v#javac }; [ "${v%%.*}" -ge 17 ] 2>/dev/null; }
# Debian 13 has no Java 17, and the default of Ubuntu 22.04 is Java 11.
jdk_package() {
  if grep -qsE '^VERSION_CODENAME=(bullseye|focal|jammy)' /etc/os-release; then echo openjdk-17-jdk-headless; else echo default-jdk-headless; fi
}
packages=() reasons=()
need() { packages+=("$1"); reasons+=("$1: $2"); } # package, why

system_packages() {
  command -v cargo >/dev/null || missing "cargo: the Rust toolchain (rustup) builds everything"
  command -v cc >/dev/null || need build-essential "has the C compiler that Rust links with"
  command -v python3 >/dev/null || need python3 "reads cargo's list of tests, and runs the Python clients"
  command -v ps >/dev/null || need procps "lets the tests find processes"
  if wants fmt; then cargo fmt --version &>/dev/null || missing "rustfmt (rustup component add rustfmt)"; fi
  if wants clippy; then cargo clippy --version &>/dev/null || missing "clippy (rustup component add clippy)"; fi
  if wants portable; then
    command -v patchelf >/dev/null || need patchelf "gives the programs the loader of glibc 2.17"
    command -v qemu-aarch64-static >/dev/null || need qemu-user-static "runs the programs for arm64"
  fi
  if wants hosts; then
    PATH=$PATH:/usr/sbin:/sbin command -v mkfs.ext4 >/dev/null || need e2fsprogs "makes the hosts' disks"
  fi
  if wants lint; then
    command -v shellcheck >/dev/null || need shellcheck "lints the shell scripts"
  fi
  if wants lint clients; then
    command -v npm >/dev/null || need npm "installs ESLint, kafka-node and KafkaJS's registry client, with Node.js to run them"
  fi
  if wants fleet bench portable; then
    [ -x /usr/sbin/sshd ] || need openssh-server "is what the test hosts are reached by"
    command -v ssh >/dev/null || need openssh-client "is what kq reaches hosts with"
    command -v strip >/dev/null || need binutils "makes the programs smaller for the test hosts"
    command -v sudo >/dev/null || need sudo "lets who is not root on a host set kqd up there"
    [ -x /usr/sbin/cron ] || need cron "starts kqd with a host that has no systemd"
    [ -x /lib/systemd/systemd ] || need systemd "runs the hosts that have it"
  fi
  if wants fleet; then
    local shell
    for shell in zsh fish tcsh; do [ -x "/usr/bin/$shell" ] || need "$shell" "a login shell of the test hosts"; done
    [ -x /usr/sbin/ufw ] || need ufw "is the firewall of a test host"
    [ -z "${KQ_SOAK:-}" ] || command -v systemd-nspawn >/dev/null || need systemd-container "boots whole systems"
    [ -x /usr/bin/bsd-csh ] || need csh "a login shell of the test hosts"
  fi
  if wants unit fleet clients bench; then
    command -v openssl >/dev/null || need openssl "makes certificates, key stores and tokens"
  fi
  if wants unit; then
    command -v keytool >/dev/null || need default-jre-headless "has keytool, which makes Java's key stores"
  fi
  if wants bench; then
    command -v rsync >/dev/null || need rsync "is what kq dist is measured against"
  fi
  if wants clients || { wants hosts && [[ ",${KQ_FAULT_ROWS:-}," =~ ,(all|25), ]]; }; then
    compgen -G '/usr/lib/*/faketime/libfaketime.so.1' >/dev/null || need libfaketime "shifts a broker's or a KDC's clock"
  fi
  if wants hosts fleet upgrade bench portable; then
    PATH=$PATH:/usr/sbin:/sbin command -v tc >/dev/null || need iproute2 "makes the hosts' network"
    command -v unshare >/dev/null || need util-linux "keeps the hosts' network to itself"
  fi
  if wants golden hosts fleet cli clients upgrade; then
    javac_17 || need "$(jdk_package)" "Java 17 or later runs Apache Kafka, its tools and its Java client"
    command -v mvn >/dev/null || need maven "fetches Apache Kafka's jars"
  fi
  if wants baseline || { wants rolling-upgrade && [ -z "${KQ_RELEASE_BIN:-}" ]; } || { wants fleet && [ -n "${KQ_SOAK:-}" ]; }; then
    command -v git >/dev/null || need git "extracts the releases from the history"
  fi
  if wants upgrade; then
    command -v xz >/dev/null || need xz-utils "unpacks the data directories of earlier releases"
  fi
  if wants cluster fleet clients upgrade rolling-upgrade; then
    command -v java >/dev/null || need default-jre-headless "runs ZooKeeper"
    [ -e /usr/share/java/zookeeper.jar ] || need zookeeper "an ensemble for the metadata"
  fi
  if wants cli; then
    command -v script >/dev/null || need bsdutils "gives kq a terminal"
  fi
  if wants cluster; then
    command -v strace >/dev/null || need strace "slows a log directory down"
  fi
  if wants clients; then
    command -v kcat >/dev/null || need kcat "a client the broker is tested with"
    command -v zsh >/dev/null || need zsh "a shell that completion is tested in"
    command -v fish >/dev/null || need fish "a shell that completion is tested in"
    command -v go >/dev/null || need golang-go "builds the sarama client"
    [ -x /usr/sbin/krb5kdc ] || need krb5-kdc "the KDC of the Kerberos tests"
    [ -x /usr/sbin/kadmin.local ] || need krb5-admin-server "creates principals and keytabs"
    [ -x /usr/sbin/kcm ] || need heimdal-kcm "holds KCM ticket caches"
    [ -x /usr/sbin/dnsmasq ] || need dnsmasq-base "serves the SRV records of a realm"
    command -v kinit >/dev/null || need krb5-user "fills ticket caches"
    compgen -G '/usr/lib/*/sasl2/libgssapiv2.so' >/dev/null || need libsasl2-modules-gssapi-mit "lets kcat use Kerberos"
    command -v chromium >/dev/null || need chromium "the browser that kq ui is tested in"
    command -v chromedriver >/dev/null || need chromium-driver "lets the tests control the browser"
    command -v promtool >/dev/null || need prometheus "evaluates the alerts and the dashboard's queries"
  fi
  if wants clients && [ -n "${KQ_SOAK:-}" ]; then
    command -v Burrow >/dev/null || need burrow "a lag monitor that sends old requests"
    [ -x /usr/sbin/samba ] || need samba-ad-dc "is the Active Directory of the Kerberos tests"
    [ -d /usr/share/samba/setup ] || need samba-ad-provision "creates its domain"
  fi
  if wants containers; then
    local pair
    for pair in bwrap:bubblewrap nc:netcat-openbsd curl:curl ip:iproute2 openssl:openssl java:default-jre-headless \
        ${KQ_SOAK:+buildah:buildah debootstrap:debootstrap}; do
      PATH=$PATH:/usr/sbin command -v "${pair%:*}" >/dev/null || need "${pair#*:}" "builds or runs the container image"
    done
    [ -e /usr/share/java/zookeeper.jar ] || need zookeeper "an ensemble for the metadata"
  fi
  if wants lint hosts fleet clients containers upgrade rolling-upgrade portable; then
    python3 -c 'import ensurepip, venv' 2>/dev/null || need python3-venv "holds the Python clients and ruff"
  fi
}

install_packages() {
  [ ${#packages[@]} -gt 0 ] || return 0
  local sudo=()
  if [ "$(id -u)" != 0 ]; then
    if sudo -n true 2>/dev/null; then sudo=(sudo -n); else sudo=(no); fi
  fi
  if ! command -v apt-get >/dev/null || [ "${sudo[*]-}" = no ]; then
    local r; for r in "${reasons[@]}"; do missing "Debian package $r"; done
    return 0
  fi
  say "installing ${#packages[@]} Debian packages"
  local r log=$CACHE/apt.log
  { "${sudo[@]}" apt-get update -q && "${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends "${packages[@]}"; } \
      >"$log" 2>&1 </dev/null && return 0
  tail -n 5 "$log"
  for r in "${reasons[@]}"; do missing "Debian package $r (apt-get failed, see $log)"; done
}

# up_to_date STAMP FILE: whether STAMP was written for this FILE.
up_to_date() { [ -f "$1" ] && cmp -s "$1" "$2"; }

python_environment() {
  local stamp=$CACHE/venv/requirements.txt want=tests/clients/requirements.txt log=$CACHE/pip.log
  up_to_date "$stamp" "$want" && "$KQ_PYTHON" -c 'import confluent_kafka, kafka, pytest' 2>/dev/null && return 0
  plans "the Python clients" && return 0
  say "installing the Python clients into $CACHE/venv: confluent-kafka, kafka-python and its codecs, pytest to run them"
  rm -rf "$CACHE/venv"
  { python3 -m venv "$CACHE/venv" && "$CACHE/venv/bin/pip" install -q -r "$want" && cp "$want" "$stamp"; } >"$log" 2>&1 </dev/null && return 0
  tail -n 5 "$log"; missing "Python packages of $want (see $log)"
}

older_clients() { # directory, versions
  local version log=$CACHE/maven-older.log
  for version in "${@:2}"; do
    [ -f "$1/kafka-clients-$version.jar" ] && continue
    plans "Apache Kafka's Java client $version" && continue
    mvn -q -B dependency:copy -Dartifact="org.apache.kafka:kafka-clients:$version" \
        -DoutputDirectory="$1" >"$log" 2>&1 </dev/null && continue
    tail -n 5 "$log"; missing "Apache Kafka's Java client $version (see $log)"
  done
}

older_brokers() { # versions
  local version dir pom=tests/clients/older-brokers.xml log=$CACHE/maven-older.log
  for version; do
    dir=$CACHE/kafka-$version
    up_to_date "$dir/pom.xml" "$pom" && continue
    plans "Apache Kafka $version" && continue
    rm -rf "$dir"; mkdir -p "$dir"
    maven_install "$dir" "$pom" -P "$version" >"$log" 2>&1 </dev/null && cp "$pom" "$dir/pom.xml" && continue
    tail -n 5 "$log"; missing "Apache Kafka $version (see $log)"
  done
}

kafka_jars() {
  local dir=$CACHE/kafka-$KAFKA log=$CACHE/maven.log
  up_to_date "$dir/pom.xml" tests/clients/pom.xml && return 0
  plans "Apache Kafka $KAFKA" && return 0
  say "fetching Apache Kafka $KAFKA through Maven into $dir: the reference broker, its tools and its Java client"
  rm -rf "$dir"; mkdir -p "$dir"
  local copy=(mvn -q -B -f tests/clients/pom.xml dependency:copy-dependencies -DincludeScope=runtime)
  { "${copy[@]}" -DoutputDirectory="$dir/lib" && "${copy[@]}" -P connect -DoutputDirectory="$dir/lib/connect"; } \
      >"$log" 2>&1 </dev/null && cp tests/clients/pom.xml "$dir/pom.xml" && return 0
  tail -n 5 "$log"; missing "Apache Kafka's jars of tests/clients/pom.xml (see $log)"
}

install_ruff() { python3 -m venv "$1" && "$1/bin/pip" install -q -r tests/support/lint/requirements.txt; }
npm_install() { mkdir "$1" && cp "$2" "$1" && npm install --prefix "$1" --ignore-scripts --no-audit; }
install_eslint() { npm_install "$1" tests/support/lint/package.json; }
install_kafkajs() { npm_install "$1" tests/clients/package.json; }
install_azurite() { npm install --prefix "$1" --ignore-scripts --no-audit "azurite@$AZURITE"; }
install_kafka-node() { npm install --prefix "$1" --ignore-scripts --no-audit --omit=optional "kafka-node@$KAFKA_NODE"; }
maven_install() { mvn -q -B -f "$2" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$1/lib" "${@:3}"; }
install_flume() { maven_install "$1" tests/clients/old/flume.xml; }
install_minikdc() { maven_install "$1" tests/clients/minikdc.xml; }
install_zookeeper() { mvn -q -B dependency:copy -Dartifact="org.apache.zookeeper:zookeeper:$OLD_ZOOKEEPER" -DoutputDirectory="$1"; }
# It is built without optimization, which takes less time.
install_sarama() (
  cd tests/clients/old/sarama && CGO_ENABLED=0 go build -buildvcs=false -gcflags='all=-N -l' -ldflags='-s -w' -o "$1/sarama"
)
install_rattler() { python3 -m venv "$1" && "$1/bin/pip" install -q "py-rattler==$RATTLER"; }
from_conda() { # directory, packages
  tool rattler "$RATTLER"
  RATTLER_CACHE_DIR=$CACHE/rattler/cache "$CACHE/rattler/bin/python" tests/support/conda_install.py "$@"
}
install_sysroots() { from_conda "$1" sysroot_linux-{64,aarch64}=2.17; }
install_helm() { from_conda "$1" "kubernetes-helm=$HELM"; }
install_kubernetes() { from_conda "$1" "kubernetes-"{server,client}"=$KUBERNETES" etcd actionlint docker-compose; }
# conda-forge has a binary. Building one takes minutes.
install_cargo-deny() {
  from_conda "$1" "cargo-deny=$CARGO_DENY" || "${CARGO[@]}" install --locked --root "$1" "cargo-deny@$CARGO_DENY"
}
install_seaweedfs() { from_conda "$1" "seaweedfs=$SEAWEEDFS"; }
# tool NAME VERSIONS: installs it into $CACHE/NAME, unless it was installed there for these pinned VERSIONS.
tool() {
  local dir=$CACHE/$1 log=$CACHE/$1.log
  [ "$(cat "$dir/versions" 2>/dev/null)" = "$2" ] && return 0
  plans "$1" && return 0
  say "installing $1 into $dir"
  rm -rf "$dir"
  "install_$1" "$dir" >"$log" 2>&1 </dev/null && echo "$2" >"$dir/versions" && return 0
  tail -n 5 "$log"; missing "$1 (see $log)"
}

# plans NAME: in the first pass, which installs nothing, notes NAME and succeeds.
PLANNING='' PLANNED=()
plans() { [ -n "$PLANNING" ] && PLANNED+=("$1"); }

# Lists what will be installed, and asks on a terminal.
announce() {
  [ $((${#packages[@]} + ${#PLANNED[@]})) -gt 0 ] || return 0
  if [ ${#packages[@]} -gt 0 ]; then
    say "these Debian packages will be installed as root, and some of them start a service:"
    printf '  - %s\n' "${reasons[@]}" | sort -u
  fi
  if [ ${#PLANNED[@]} -gt 0 ]; then
    say "these will be downloaded into $CACHE:"
    printf '  - %s\n' "${PLANNED[@]}"
  fi
  [ -t 0 ] && [ -z "${CI:-}" ] || return 0
  local answer
  read -rp 'Install them? [y/N] ' answer
  [[ $answer == [yY]* ]] || { say "nothing was installed (hint: cargo test --profile ci --workspace needs none of them)" >&2; exit 1; }
}

downloads() {
  if [ ${#MISSING[@]} = 0 ] && wants hosts fleet clients containers upgrade rolling-upgrade; then python_environment; fi
  if [ ${#MISSING[@]} = 0 ] && wants golden hosts fleet cli clients upgrade; then kafka_jars; fi
  if [ ${#MISSING[@]} = 0 ] && wants golden clients; then older_clients "$KAFKA_JARS/.." "$KAFKA_3"; fi
  if [ ${#MISSING[@]} = 0 ] && wants clients; then
    older_clients "$KAFKA_JARS/../older" "${OLDER[@]}"
    older_brokers "${OLDER_BROKERS[0]}"
    tool kafkajs "$(<tests/clients/package.json)"
    tool kafka-node "$KAFKA_NODE"
    tool minikdc "$(<tests/clients/minikdc.xml)"
    tool sarama "$(cat tests/clients/old/sarama/{go.mod,main.go} | sha256sum)"
  fi
  if [ ${#MISSING[@]} = 0 ] && wants clients && [ -n "${KQ_SOAK:-}" ]; then
    older_brokers "${OLDER_BROKERS[@]:1}"
    tool azurite "$AZURITE"
    tool flume "$(<tests/clients/old/flume.xml)"
  fi
  if [ ${#MISSING[@]} = 0 ] && wants fleet clients; then tool zookeeper "$OLD_ZOOKEEPER"; fi
  if [ ${#MISSING[@]} = 0 ] && wants lint; then
    tool ruff "$(<tests/support/lint/requirements.txt)"
    tool eslint "$(<tests/support/lint/package.json)"
    tool cargo-deny "$CARGO_DENY"
  fi
  if [ ${#MISSING[@]} = 0 ] && wants fleet clients && [[ $KQ_WEED == "$CACHE"/* ]]; then tool seaweedfs "$SEAWEEDFS"; fi
  if [ ${#MISSING[@]} = 0 ] && wants containers; then
    hash helm 2>/dev/null || tool helm "$HELM"
    [ -z "${KQ_SOAK:-}" ] || hash kube-apiserver kubectl etcd actionlint docker-compose 2>/dev/null || tool kubernetes "$KUBERNETES"
  fi
  if [ ${#MISSING[@]} = 0 ] && wants portable; then tool sysroots 2.17; fi
}

prepare() {
  mkdir -p "$CACHE" || exit 1
  exec 8>"$CACHE/lock"; flock 8
  system_packages
  PLANNING=1 downloads
  [ ${#MISSING[@]} -gt 0 ] || { announce; install_packages; }
  downloads
  flock -u 8
  [ ${#MISSING[@]} -gt 0 ] || return 0
  say "cannot run: this machine lacks, and tests/run may not or could not install:" >&2
  printf '  - %s\n' "${MISSING[@]}" >&2
  exit 1
}
