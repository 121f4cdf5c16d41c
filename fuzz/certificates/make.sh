#!/bin/sh
# Makes the truststore, the client's key and the seeds of the target `subject` with OpenSSL 3.0.
# The key protects nothing.
set -eu
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
for key in ca middle client; do
    openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$work/$key.key"
done
openssl pkcs8 -topk8 -nocrypt -in "$work/client.key" -outform DER -out client.key

# issue NAME KEY COMMON_NAME ISSUER [EXTENSIONS [DAYS]]. Without extensions it is X.509 v1.
issue() {
    cp "$work/$2.key" "$work/$1.signer"
    openssl req -new -key "$work/$2.key" -subj "/CN=$3" -out "$work/csr"
    printf '%b' "${5:-}" > "$work/extensions"
    signer="-CA $work/$4.crt -CAkey $work/$4.signer"
    [ "$1" != "$4" ] || signer="-key $work/$2.key"
    # shellcheck disable=SC2086
    openssl x509 -req -in "$work/csr" $signer -days "${6:-36500}" \
        ${5:+-extfile "$work/extensions"} -out "$work/$1.crt"
}

# seed NAME [INTERMEDIATE]
seed() {
    {
        openssl x509 -in "$work/$1.crt" -outform DER
        [ $# = 1 ] || { printf NEXT && openssl x509 -in "$work/$2.crt" -outform DER; }
    } > "../seeds/subject/$1"
}

authority='basicConstraints=critical,CA:TRUE'
leaf='basicConstraints=CA:FALSE\nextendedKeyUsage=clientAuth\nsubjectAltName=DNS:localhost'
issue ca ca ca ca "$authority"
issue middle middle middle ca "$authority"
issue pinned client alice pinned "$leaf"
cat "$work/ca.crt" "$work/pinned.crt" > trust.pem
issue v1 client alice ca
issue ca-leaf client alice ca "$authority"
issue chain client alice middle "$leaf"
issue v1-indirect client alice middle
issue v1-expired client admin ca '' -1
issue signed-by-pinned client admin pinned
issue server-only client admin ca "$authority\nextendedKeyUsage=serverAuth"
for name in pinned v1 ca-leaf v1-expired signed-by-pinned server-only; do
    seed $name
done
seed chain middle
seed v1-indirect middle
