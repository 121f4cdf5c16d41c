#!/usr/bin/env bash
# The machines of the manual, and the steps that its `<!-- test: -->` comments call.
# test_manual.py runs it in private namespaces: manual.sh BINARY STEPS
# shellcheck disable=SC2317 # the steps call the functions
set -aeuo pipefail
[ $$ = 1 ] || { echo "run test_manual.py: this script needs its namespaces" >&2; exit 2; }

# on HOST COMMANDS
on() {
  nsenter --net="$SITE/$1.net" unshare --mount --uts \
    bash -euo pipefail -c "become $1; set -v"$'\n'"$2"
}

become() {
  HOSTNAME=$1
  hostname "$1"
  mount --bind "$SITE/$1/etc" /etc/corelog
  mount --bind "$SITE/$1/data" /var/lib/corelog
}

# Stands in for systemd, under which tests/package runs the real unit.
systemctl() {
  local pid_file=$SITE/$HOSTNAME/pid
  case $* in
    "start corelog" | "enable --now corelog")
      systemctl start --no-block corelog
      ready_ports 9404 ;;
    "start --no-block corelog" | "enable --now --no-block corelog")
      (setpriv --reuid corelog --regid corelog --clear-groups \
        corelog start --config /etc/corelog/corelog.toml >>"$SITE/$HOSTNAME/log" 2>&1 &
      echo $! >"$pid_file") ;;
    "stop corelog" | "disable --now corelog")
      kill "$(<"$pid_file")"
      while [ -e "/proc/$(<"$pid_file")" ]; do sleep 0.1; done ;;
    "restart corelog")
      systemctl stop corelog
      systemctl start corelog ;;
    *) echo "no stand-in for: systemctl $*" >&2; return 1 ;;
  esac
}

ready_ports() {
  local port pid_file=$SITE/$HOSTNAME/pid
  for port; do
    until curl -fs "http://127.0.0.1:$port/readyz"; do
      [ ! -e "$pid_file" ] || kill -0 "$(<"$pid_file")"
      sleep 0.3
    done
  done
}

ready() { for host; do on "$host" 'ready_ports 9404'; done; }
stop() { for host; do on "$host" 'systemctl stop corelog'; done; }
wipe() { stop "$@"; for host; do find "$SITE/$host/data" -mindepth 1 -delete; done; }
healthy() { until corelog cluster status; do sleep 1; done; }
copy_settings() { cp "$SITE/$1/etc/corelog.toml" "$SITE/$2/etc/"; }

# has_records TOPIC COUNT
has_records() { corelog consume "$1" | wc -l | diff - <(echo "$2"); }

# refused TEXT COMMAND...
refused() {
  if "${@:2}" >refusal 2>&1; then return 1; fi
  cat refusal
  grep -q "$1" refusal
}

# serves_certificate ADDRESS FILE
serves_certificate() {
  until openssl s_client -connect "$1" | openssl x509 | cmp - "$2"; do sleep 0.5; done
}

# From here on, an HTTP error fails the page.
dev_broker() {
  corelog start --dev &
  ready_ports 9404
  curl() { command curl --fail "$@"; }
}

single_node() {
  systemctl start corelog
  corelog topic create orders --bootstrap 127.0.0.1:9092
  seq 1000 | corelog produce orders --bootstrap 127.0.0.1:9092
}

# Leaves the cluster's settings on all nodes, and a single node's data on n1.
stopped_single_node() {
  wipe n1 n2 n3
  cp /etc/corelog/corelog.toml cluster.toml
  cp "$ROOT/packaging/corelog.toml" /etc/corelog/
  single_node
  stop n1
  cp cluster.toml /etc/corelog/corelog.toml
}

# soon COMMAND...
soon() {
  local deadline=$((SECONDS + 60))
  until "$@"; do
    ((SECONDS < deadline)) || return 1
    sleep 0.3
  done
}

# A single node that the other machines can reach.
open_node() {
  sed -i 's/127.0.0.1:9092/0.0.0.0:9092/' /etc/corelog/corelog.toml
  systemctl start corelog
}

fill_source() {
  for topic in orders payments; do
    corelog topic create $topic --partitions 1
    seq 1000 | corelog produce $topic
  done
  corelog group reset billing --topic orders --to 400
}

# has_offset OFFSET, of the group that fill_source makes
has_offset() { corelog group describe billing | grep -E "^orders +0 +$1 "; }

# secured_node SUPER_USER PORT: a single node with TLS, SCRAM and ACLs
secured_node() {
  install -m 640 -g corelog "$HOSTNAME.pem" /etc/corelog/node.pem
  cat >/etc/corelog/corelog.toml <<EOF
log.dirs = "/var/lib/corelog"
listeners = "SASL_SSL://:$2"
ssl.keystore.type = "PEM"
ssl.keystore.location = "/etc/corelog/node.pem"
sasl.enabled.mechanisms = "SCRAM-SHA-512"
authorizer.class.name = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
super.users = "User:$1"
EOF
  runuser -u corelog -- corelog format --config /etc/corelog/corelog.toml \
    --cluster-id "$(corelog random-uuid)" \
    --add-scram @- <<<"SCRAM-SHA-512=[name=$1,password=$(<"$1.password")]"
  systemctl start corelog
}

# n4 stands in for a provider's cluster, and n3 is empty. Each user gets a password and a file.
managed_kafka() {
  for user in admin provider-admin mirror shop; do
    openssl rand -hex 24 >$user.password
    printf '%s\n' security.protocol=SASL_SSL ssl.ca.location=ca.pem sasl.mechanism=SCRAM-SHA-512 \
      sasl.username=$user "sasl.password=$(<$user.password)" >$user.properties
  done
  on n3 'secured_node admin 9194'
  on n4 'secured_node provider-admin 9192'
  local -x CORELOG_BOOTSTRAP=n4:9192 CORELOG_COMMAND_CONFIG=provider-admin.properties
  fill_source
  for user in mirror shop; do corelog user add $user --password-file $user.password; done
  corelog acl add --principal shop --producer --topic orders
}

# The package's user, binary and directories exist only in overlays.
umask 022
mkdir "$SITE/layers"
mount -t tmpfs tmpfs "$SITE/layers"
for directory in /etc /var/lib /usr/local/bin; do
  layer=$SITE/layers$directory
  mkdir -p "$layer"/{upper,work}
  mount -t overlay overlay "$directory" \
    -o "lowerdir=$directory,upperdir=$layer/upper,workdir=$layer/work"
done
cp --remove-destination "$SITE/hosts" /etc/hosts
id corelog 2>/dev/null || useradd --system --no-log-init --user-group corelog
mkdir -p /etc/corelog /var/lib/corelog "$SITE/home/scripts"
install /dev/null /usr/local/bin/corelog
mount --bind "$1" /usr/local/bin/corelog
for host in n1 n2 n3 n4; do
  install -D -m 644 "$ROOT/packaging/corelog.toml" "$SITE/$host/etc/corelog.toml"
  install -d -o corelog -g corelog "$SITE/$host/data"
done

cd "$SITE/home"
printf '#!/bin/sh\nexec corelog start "$@"\n' >scripts/start
chmod +x scripts/start
export HOME=$PWD PATH=/usr/local/bin:$PATH CORELOG_JOURNAL_FILE_BYTES=4MiB
on n1 "$2"
