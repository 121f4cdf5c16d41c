#!/bin/bash
# Makes chains of certificates in the current directory, and prints one case for each line:
#   VERDICT ROLE KEYSTORE TRUSTSTORE [LISTS]
# The role is `client`, or the host name by which a server is reached. The verdict is `ok`,
# `refused`, or `stricter` where only Java accepts the chain.
set -euf
declare -A keys issuers
serial=4096
# `openssl x509` would spend most of its time on loading the system's authorities.
export SSL_CERT_FILE=/dev/null

for name in root other middle lower leaf; do
    openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out $name.key
done
for bits in 384 521; do
    openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-$bits -out p$bits.key
done
for type in rsa rsa-pss ed25519 ed448; do
    openssl genpkey -quiet -algorithm $type -out $type.key
done
openssl genpkey -quiet -algorithm rsa -pkeyopt rsa_keygen_bits:1024 -out small.key

# issue NAME KEY ISSUER SUBJECT EXTENSIONS [OPTIONS]: `|` separates extensions; none gives v1.
issue() {
    keys[$1]=$2 issuers[$1]=$3
    [ -e "$2.pub" ] || openssl pkey -in "$2.key" -pubout -out "$2.pub"
    local options=(-force_pubkey "$2.pub" -CA "$3.crt" -CAkey "${keys[$3]}.key")
    [ "$1" != "$3" ] || options=(-key "$2.key")
    [ -z "$5" ] || options+=(-extfile extensions)
    echo "${5//|/$'\n'}" > extensions
    openssl x509 -new -subj "$4" -set_serial $((++serial)) "${options[@]}" "${@:6}" -out "$1.crt"
}

# expect VERDICT ROLE CHAIN TRUSTED [LISTS]: the last three are names with commas.
expect() {
    local lists=${5:-}
    # shellcheck disable=SC2086
    {
        cat "${keys[${3%%,*}]}.key" ${3//,/.crt }.crt > "$3.pem"
        cat ${4//,/.crt }.crt > "$4.trust"
        [ -z "$lists" ] || cat ${lists//,/.crl }.crl > "$lists.lists"
    }
    echo "$1 $2 $3.pem $4.trust${lists:+ $lists.lists}"
}

# leaf AS_CLIENT AS_SERVER NAME ISSUER SUBJECT EXTENSIONS [OPTIONS]: sent with its issuers.
leaf() {
    issue "$3" "${key:-leaf}" "${@:4}"
    local chain=$3 top=$4
    while [ "${issuers[$top]}" != "$top" ]; do
        chain+=,$top top=${issuers[$top]}
    done
    expect "$1" client "$chain" "$top"
    expect "$2" a.example.com "$chain" "$top"
}

# under VERDICT NAME KEY ISSUER EXTENSIONS [OPTIONS]: an authority, and a plain leaf of it.
under() {
    issue "$2" "$3" "$4" "/CN=CA $2" "${@:5}"
    leaf "$1" "$1" "of-$2" "$2" $cn $dns
}

# list NAME ISSUER REVOKED [OPTIONS]
list() {
    printf '[ca]\ndefault_ca=ca\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=1\n' > ca.cnf
    printf '[odd]\n1.2.3=critical,DER:0500\n[delta]\n2.5.29.27=critical,DER:020101\n' >> ca.cnf
    printf '[cas]\nissuingDistributionPoint=critical,onlyCA:TRUE\n' >> ca.cnf
    : > index
    [ -z "$3" ] || printf 'R\t491231000000Z\t200101000000Z\t%s\tunknown\t/CN=x\n' \
        "$(openssl x509 -in "$3.crt" -noout -serial | cut -d= -f2)" > index
    openssl ca -gencrl -config ca.cnf -cert "$2.crt" -keyfile "${keys[$2]}.key" "${@:4}" \
        -out "$1.crl"
}

ca=basicConstraints=critical,CA:TRUE end=basicConstraints=CA:FALSE odd=1.2.3=critical,DER:0500
cn=/CN=a.example.com dns=subjectAltName=DNS:a.example.com

# Trust anchors
under ok root root root $ca
under ok v1-root root v1-root ''
under ok expired-root root expired-root $ca -days -1
under ok sha1-root root sha1-root $ca -sha1
under ok odd-root root odd-root "$ca|$odd"
under ok short-root root short-root $ca,pathlen:0
under ok beyond-root middle short-root $ca
under refused end-root root end-root $end
under refused unsigning-root root unsigning-root "$ca|keyUsage=digitalSignature"
under stricter small-root small small-root $ca
under stricter narrow-root root narrow-root "$ca|nameConstraints=permitted;DNS:other.com"
leaf ok stricter outside-root narrow-root $cn $end
expect ok client end-root end-root
expect ok client of-root of-root
expect stricter client expired-root expired-root
expect refused client v1-root root
expect refused client of-v1-root,v1-root root

# Intermediate authorities
under ok middle middle root $ca
under ok lower lower middle $ca
under ok mail middle root "$ca|extendedKeyUsage=emailProtection"
under ok short middle root $ca,pathlen:0
under refused beyond lower short $ca
under refused unsigning middle root "$ca|keyUsage=digitalSignature"
under refused end middle root $end
under refused unmarked middle root keyUsage=keyCertSign
under refused v1-middle middle root ''
under refused expired-middle middle root $ca -days -1
under refused odd-middle middle root "$ca|$odd"
expect ok client of-middle middle
expect ok client of-lower,lower,middle,root middle
expect ok client of-lower,root,middle,lower root
expect ok client of-expired-middle expired-middle,root
expect refused client of-middle root

# Leaves
leaf ok ok v1 root $cn ''
leaf ok ok v1-indirect middle $cn ''
leaf ok ok ca-leaf middle $cn $ca
leaf ok ok any-usage root $cn extendedKeyUsage=anyExtendedKeyUsage
leaf refused ok server-only root $cn extendedKeyUsage=serverAuth
leaf ok refused client-only root $cn extendedKeyUsage=critical,clientAuth
leaf refused refused unknown-usage root $cn extendedKeyUsage=1.2.3
leaf refused ok netscape root $cn nsCertType=server
leaf refused refused agreement root $cn keyUsage=keyAgreement,keyEncipherment
leaf refused refused odd root $cn $odd
leaf refused refused expired root $cn $end -days -1
leaf ok ok names root '/DC=org/O=A, B/OU=x+UID=y/CN= a=#1 /emailAddress=a@b/title=t' $dns
leaf ok ok nameless root / subjectAltName=critical,DNS:a.example.com
expect ok client agreement agreement

# Renewed, replaced and cross-signed authorities
issue twin other twin '/CN=CA root' $ca
issue crossed middle twin '/CN=CA middle' $ca
issue renewed middle root '/CN=CA middle' $ca
issue outdated middle root '/CN=CA middle' $ca -days -1
issue by-serial leaf middle $cn authorityKeyIdentifier=keyid,issuer:always
issue forged-namesake leaf twin '/CN=CA root' ''
expect ok client v1 twin,root
expect ok client v1 root,twin
expect refused client v1 twin
expect ok client of-middle,crossed,middle root
expect ok client of-middle,outdated,middle root
expect ok client by-serial,renewed root
expect refused client forged-namesake root
leaf ok refused namesake root '/CN=CA root' ''
leaf ok ok v3-namesake root '/CN=CA root' $dns
leaf refused refused expired-namesake root '/CN=CA root' '' -days -1
leaf stricter refused sha1-namesake root '/CN=CA root' '' -sha1
leaf stricter refused middle-namesake middle '/CN=CA middle' ''
expect ok client namesake,root root

# Keys and signatures
for type in p384 p521 rsa rsa-pss ed25519 ed448; do
    under ok $type $type $type $ca
    key=$type leaf ok ok $type-leaf root $cn $dns
done
leaf ok ok sha512 p384 $cn $dns -sha512
leaf ok ok pss rsa $cn $dns -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max
leaf stricter stricter sha1 rsa $cn $dns -sha1
leaf refused refused md5 rsa $cn $dns -md5

# Name constraints
permitted="$ca|nameConstraints=critical,permitted"
under ok dns middle root "$permitted;DNS:example.com,excluded;DNS:b.example.com"
leaf ok ok inside dns $cn $end
leaf ok ok other-cn dns /CN=admin $dns
leaf ok refused no-host dns '/CN=Ann Lee' $end
leaf ok refused underscore dns /CN=app_1.prod $end
leaf refused refused label dns /CN=admin $end
leaf refused refused suffix dns /CN=badexample.com $end
leaf refused refused excluded dns /CN=x.B.example.com ''
leaf refused refused outside dns $cn $dns,DNS:other.com
issue label-ca lower dns /CN=lower $ca
leaf refused refused of-label-ca label-ca $cn $dns
under ok ip middle root "$permitted;IP:10.0.0.0/255.0.0.0"
leaf ok refused ip-inside ip /CN=10.1.2.3 $end
leaf refused refused ip-outside ip /CN=11.1.2.3 $end
under refused directory middle root "$permitted;dirName:name|[name]|O=Corp"
leaf ok ok in-directory directory /O=Corp$cn $dns
under ok email middle root "$permitted;email:example.com"
leaf stricter stricter email-outside email $cn/emailAddress=a@other.com $dns
under ok uri middle root "$permitted;URI:example.com"
leaf ok ok uri-inside uri $cn $dns,URI:spiffe://example.com/a
leaf refused refused uri-outside uri $cn $dns,URI:spiffe://other.com/a

# Policies
policy=certificatePolicies=critical,1.2.3
explicit="$ca|$policy|policyConstraints=critical,requireExplicitPolicy:0"
leaf ok ok policies root $cn $policy
leaf refused refused notice root $cn "$policy,@p|[p]|policyIdentifier=1.2.4|CPS=http://a.invalid"
under refused explicit middle root "$explicit|inhibitAnyPolicy=critical,0"
leaf ok ok same-policy explicit $cn $policy
leaf refused refused other-policy explicit $cn $policy.4
leaf refused refused any-policy explicit $cn certificatePolicies=2.5.29.32.0
under refused mapping middle root "$explicit|policyMappings=critical,1.2.3:1.2.3.4"
leaf ok ok mapped mapping $cn $policy.4

# Host names
issue hosts leaf root /CN=cn 'subjectAltName=DNS:*.Example.com,DNS:n-*.kafka,DNS:*,IP:10.0.0.1,IP:::1'
for host in A.example.com n-1.kafka 10.0.0.1 ::1; do
    expect ok $host hosts root
done
for host in cn example.com a.b.example.com m-1.kafka 10.0.0.2; do
    expect refused $host hosts root
done
expect refused 10.1.2.3 ip-inside,ip root

# Revocation lists
list root root v1
list twin twin ''
list middle middle v1-indirect
list lower lower ''
list no-middle root middle
list expired root '' -crl_lastupdate 200101000000Z -crl_nextupdate 200201000000Z
for kind in odd delta cas; do
    list $kind root '' -crlexts $kind
done
for role in client a.example.com; do
    expect ok $role of-root root root
    expect refused $role v1 root root
done
for lists in expired twin middle odd delta cas; do
    expect refused client of-root root $lists
done
expect ok client of-root twin,root twin,expired,root
expect refused client v1 twin,root twin,expired,root
expect ok client of-middle,middle root root,middle
expect ok client of-middle middle middle
expect ok client of-middle middle root,middle
expect refused client of-middle,middle root middle
expect refused client v1-indirect,middle root root,middle
expect refused client of-middle,middle root no-middle,middle
expect stricter client of-middle root,middle no-middle,middle
expect stricter client of-lower root,middle,lower no-middle,middle,lower
expect ok client of-lower middle,renewed,lower no-middle,lower
expect stricter client v1 v1 root
expect stricter client namesake root root
