#!/bin/sh
# Makes the stores of the TLS tests with OpenSSL 3.0 and the keytool of Java 17.
# Their keys protect nothing.
set -eu
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
rm -f ./*.pem ./*.p12 ./*.jks
days=36500
curve=ec_paramgen_curve:P-256

# issue NAME ISSUER SUBJECT [EXTENSIONS [DIGEST]]: writes NAME.pem with the key and the chain.
# Without extensions the certificate is X.509 v1.
issue() {
    openssl req -new -newkey ec -pkeyopt $curve -nodes -keyout "$work/$1.key" -utf8 \
        -multivalue-rdn -subj "$3" -out "$work/csr"
    printf '%b' "${4:-}" > "$work/extensions"
    openssl x509 -req -in "$work/csr" -CA "$work/$2.crt" -CAkey "$work/$2.key" -days $days \
        "-${5:-sha256}" ${4:+-extfile "$work/extensions"} -out "$work/$1.crt"
    cat "$work/$1.key" "$work/$1.crt" "$work/$2.crt" > "$1.pem"
}

openssl req -x509 -newkey rsa:2048 -nodes -keyout "$work/ca.key" -subj /CN=ca -days $days \
    -out "$work/ca.crt"
cp "$work/ca.crt" ca.pem
host='subjectAltName=DNS:localhost'
issue middle ca /CN=middle 'basicConstraints=critical,CA:TRUE'
issue v3 middle /CN=v3 $host
issue v1 ca /CN=localhost
issue v1-indirect middle /CN=localhost
issue no-san ca /CN=localhost 'basicConstraints=CA:FALSE'
issue other-san ca /CN=localhost 'subjectAltName=DNS:other'
issue ca-leaf ca /CN=ca-leaf "basicConstraints=critical,CA:TRUE\n$host"
issue server-only ca /CN=server-only "extendedKeyUsage=serverAuth\n$host"
issue sha1 ca /CN=sha1 $host sha1
issue forged-v1 no-san /CN=admin
issue forged-v3 no-san /CN=admin $host
issue constrained ca /CN=constrained \
    'basicConstraints=critical,CA:TRUE\nnameConstraints=permitted;DNS:example.com'
issue outside constrained /CN=localhost 'basicConstraints=CA:FALSE'
issue outside-v1 constrained /CN=localhost
issue subject ca '/DC=org/C=DE/O=A, B/OU=x+UID=y/CN= é=#1 /emailAddress=a@b' $host
cp "$work/no-san.crt" no-san.crt.pem
cp "$work/constrained.crt" constrained.crt.pem
rm middle.pem constrained.pem

# encrypted NAME FLAGS...
encrypted() {
    name=$1
    shift
    openssl pkcs8 -topk8 -in "$work/v3.key" -passout pass:key-secret "$@" |
        cat - "$work/v3.crt" "$work/middle.crt" > "$name.pem"
}
encrypted aes -v2 aes-256-cbc
encrypted des3 -v2 des3
encrypted pbe -v1 PBE-SHA1-3DES
openssl ec -in "$work/v3.key" -aes128 -passout pass:key-secret -out traditional.pem
openssl req -x509 -newkey rsa:1024 -nodes -keyout - -subj /CN=small -days $days > small.pem

export_store() { openssl pkcs12 -export -passout pass:store-secret "$@"; }
export_store -in v3.pem -out openssl.p12
export_store -in v3.pem -legacy -out legacy.p12
export_store -in ca.pem -nokeys -out openssl-trust.p12

store() { keytool -noprompt -storepass store-secret "$@"; }
store -genkeypair -keyalg EC -dname CN=localhost -validity $days -keystore keytool.p12
store -genkeypair -keyalg RSA -dname CN=localhost -validity $days -keystore keytool.jks \
    -storetype JKS -keypass key-secret
store -importcert -file ca.pem -keystore trust.p12
store -importcert -file ca.pem -keystore trust.jks -storetype JKS

# A client's key, then a server's.
openssl req -x509 -newkey ec -pkeyopt $curve -nodes -keyout - -subj /CN=client-only -days $days \
    -addext extendedKeyUsage=clientAuth > client-only.pem
export_store -in client-only.pem -name client -out two-keys.p12
export_store -in server-only.pem -name server -out "$work/server.p12"
keytool -importkeystore -srckeystore "$work/server.p12" -srcstorepass store-secret \
    -destkeystore two-keys.p12 -deststorepass store-secret
export_store -in v3.pem -keypbe NONE -certpbe NONE -nomac -out bare.p12
export_store -in v3.pem -legacy -passout pass: -out empty.p12
export_store -in v3.pem -legacy -passout pass:gehéim -out accent.p12
export_store -in v3.pem -passout pass: -out empty-aes.p12
export_store -in v3.pem -passout pass:gehéim -out accent-aes.p12
export_store -in v3.pem -iter 1000001 -nomac -out slow.p12
