#!/usr/bin/env bash
# Installs what tests/clients needs into its cache, each part only when its pins changed.
# Usage: client-tests.sh CACHE PART...
# Parts: jars reference-jars java go python kcat ecosystem old-kafka avro serializers console oidc prometheus
set -euo pipefail

clients=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../tests/clients" && pwd)
cache=$1
shift

need() { command -v "$1" >/dev/null || { echo "tests/clients needs '$1' installed" >&2; exit 1; }; }

# current NAME INPUT... : true when NAME was last installed from exactly these inputs.
current() {
    stamp="$cache/$1.stamp"
    inputs=$(cat "${@:2}" | sha256sum)
    [[ -f $stamp && $(<"$stamp") == "$inputs" ]]
}

stamped() { echo "$inputs" >"$stamp"; }

# fetch_jars NAME DIR: what DIR/pom.xml pins, into the cache's folder NAME.
fetch_jars() {
    need mvn
    current "$1" "$2/pom.xml" && return
    rm -rf "${cache:?}/$1"
    MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC ${MAVEN_OPTS:-}" \
        mvn --quiet --batch-mode --file "$2/pom.xml" dependency:copy-dependencies \
        -DincludeScope=runtime -DoutputDirectory="$cache/$1" >&2
    stamped
}

# compile NAME DIR [JARS]: the Java files of DIR, into the cache's folder NAME.
compile() {
    local jars=${3:-jars}
    "install_$jars"
    need javac
    current "$1" "$2"/*.java "$cache/$jars.stamp" && return
    javac -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -Xlint:all,-processing,-classfile \
        -cp "$cache/$jars/*" -d "$cache/$1" "$2"/*.java >&2
    stamped
}

install_jars() { fetch_jars jars "$clients/java"; }

install_reference-jars() { fetch_jars reference-jars "$clients/reference"; }

install_java() {
    compile java "$clients/java"
    compile reference-java "$clients/reference" reference-jars
}

install_ecosystem() {
    fetch_jars ecosystem-jars "$clients/ecosystem/java"
    fetch_jars old-jars "$clients/ecosystem/old"
    compile ecosystem-java "$clients/ecosystem/java"
}

install_old-kafka() { fetch_jars old-kafka "$clients/../cluster/migration/kafka-3.9"; }

install_avro-jars() { fetch_jars avro-jars "$clients/services/avro"; }

install_avro() { compile avro-java "$clients/services/avro" avro-jars; }

install_go() {
    need go
    (cd "$clients/go" && go build -o "$cache/go-clients" .) >&2
}

install_python() {
    if ! current python "$clients/python/requirements.txt"; then
        rm -rf "$cache/venv"
        python3 -m venv "$cache/venv"
        "$cache/venv/bin/pip" install --quiet --no-compile \
            --requirement "$clients/python/requirements.txt" >&2
        stamped
    fi
    # This list has the rest. It leaves out grpcio, which the protoc of grpcio-tools does not need.
    current venv/services "$clients/services/requirements.txt" && return
    "$cache/venv/bin/pip" install --quiet --no-deps --no-compile \
        --requirement "$clients/services/requirements.txt" >&2
    stamped
}

install_serializers() {
    local sources=$clients/services/serializers
    need go
    (cd "$sources/go" && go build -o "$cache/serializers-go" .) >&2
    "$clients/js/install" "$cache" serializers-js "$sources/js"
}

install_console() { "$clients/js/install" "$cache" console-js "$clients/../console"; }

install_oidc() { "$clients/js/install" "$cache" oidc-js "$clients/security/provider"; }

# Unpacks Debian's packages, since installing them would start a service. Later releases of Debian
# have a package for each program.
install_prometheus() {
    local program
    for program in prometheus promtool; do
        if command -v "$program" >/dev/null || [[ -x $cache/prometheus/usr/bin/$program ]]; then
            continue
        fi
        command -v apt-get >/dev/null || need "$program"
        [[ $(id -u) != 0 ]] || apt-get update -qq >&2
        mkdir -p "$cache/prometheus"
        (cd "$cache/prometheus" && apt-get download -qq "$program" &&
            dpkg-deb --extract "$program"_*.deb . && rm "$program"_*.deb) >&2
    done
}

install_kcat() {
    command -v kcat >/dev/null && return
    apt-get install --yes --quiet --no-install-recommends kcat >&2 || need kcat
}

mkdir -p "$cache"
# Tests that run side by side install one after the other.
exec 9>"$cache/install.lock"
flock 9
for part in "$@"; do
    "install_$part" 9>&-
done
