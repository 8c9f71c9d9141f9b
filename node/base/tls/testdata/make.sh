#!/bin/bash
# Makes the keys and certificates of this folder, which are for tests only. Needs faketime, and OpenSSL 3.0 or 3.1 for version 1.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

key() { openssl genpkey -quiet -out "$1.key" -algorithm "$2" ${3:+-pkeyopt "$3"}; }
key ca EC ec_paramgen_curve:P-256
key p256 EC ec_paramgen_curve:P-256
key other EC ec_paramgen_curve:P-256
key p384 EC ec_paramgen_curve:P-384
key p521 EC ec_paramgen_curve:P-521
key other-p521 EC ec_paramgen_curve:P-521
key k256 EC ec_paramgen_curve:secp256k1
key ed25519 ED25519
key rsa RSA rsa_keygen_bits:2048
key rsa1024 RSA rsa_keygen_bits:1024
key rsa-pss RSA-PSS rsa_keygen_bits:2048
openssl pkey -in rsa.key -traditional -out rsa-pkcs1.key
openssl pkey -in p521.key -traditional -out p521-sec1.key
{ openssl ecparam -name prime256v1; openssl pkey -in p256.key -traditional; } >p256-sec1.key
for curve in p256 p384 p521; do
  openssl ec -in $curve.key -no_public | openssl pkcs8 -topk8 -nocrypt -out $curve-java.key
done
openssl pkey -in p256.key -aes128 -passout pass:secret -out encrypted.key
openssl pkey -in p256.key -traditional -aes128 -passout pass:secret -out encrypted-sec1.key

# NAME KEY ISSUER:KEY|self EXTENSIONS [OPTIONS]. Without extensions it is version 1.
certificate() {
  local name=$1 key=$2.key issuer=$3 extensions=$4 options=("${@:5}")
  if [[ $issuer == self ]]; then options+=(-key "$key"); else options+=(-CA "${issuer%:*}.pem" -CAkey "${issuer#*:}.key"); fi
  tr ' ' '\n' <<<"$extensions" >extensions.cnf
  [[ -z $extensions ]] || options+=(-extfile extensions.cnf)
  openssl req -new -key "$key" -subj "/CN=${subject:-$name}" |
    faketime "${year:-2020}-01-01" openssl x509 -req -days "${days:-36500}" -out "$name.pem" "${options[@]}"
  rm extensions.cnf
}
ca=basicConstraints=critical,CA:TRUE
leaf=basicConstraints=CA:FALSE
names=subjectAltName=IP:127.0.0.1,URI:spiffe://example.com/shop

certificate ca ca self $ca
subject=ca certificate twin-ca other self "$ca keyUsage=keyCertSign"
certificate v1-root rsa self ''
certificate p384-ca p384 self $ca
certificate p521-ca p521 self $ca
certificate weak-ca rsa1024 self $ca
certificate constrained-ca ca self "$ca nameConstraints=critical,permitted;DNS:example.com"
certificate last-ca other ca:ca $ca,pathlen:0
certificate beyond-last-ca ca last-ca:other $ca

certificate plain p256 ca:ca "$leaf $names"
certificate v1 p256 ca:ca ''
certificate v1-rsa rsa ca:ca ''
certificate v1-of-v1-root p256 v1-root:rsa ''
certificate v1-of-intermediate p256 last-ca:other ''
certificate ca-true p256 ca:ca "$ca $names"
certificate self p256 self "$ca $names"
certificate self-ca-false p256 self $leaf
certificate self-sha1 rsa self $ca -sha1
certificate p384 p384 ca:ca $leaf -sha512
certificate p521 p521 ca:ca $leaf
certificate ed25519 ed25519 ca:ca $leaf
certificate of-p384-sha512 p256 p384-ca:p384 $leaf -sha512
for hash in sha256 sha384 sha512; do certificate of-p521-$hash p256 p521-ca:p521 '' -$hash; done
certificate pss p256 v1-root:rsa $leaf -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest
certificate private-extension p256 ca:ca "$ca 2.25.329800735698586629295641978511506172918=ASN1:NULL"

days=1 certificate v1-expired p256 ca:ca ''
days=1 certificate self-expired p256 self $ca
year=2120 certificate v1-future p256 ca:ca ''
year=2120 certificate self-future p256 self $ca
certificate v1-of-twin p256 twin-ca:other ''
certificate server-only p256 ca:ca "$leaf extendedKeyUsage=serverAuth"
certificate client-only p256 ca:ca "$ca extendedKeyUsage=clientAuth"
certificate self-mail p256 self "$ca extendedKeyUsage=emailProtection"
certificate self-critical p256 self "$ca 1.3.6.1.4.1.32473.1=critical,ASN1:NULL"
certificate of-v1 other v1:p256 ''
certificate of-plain other plain:p256 ''
certificate no-constraints p256 last-ca:other $names
certificate of-no-constraints other no-constraints:p256 $leaf
certificate of-self-ca-false other self-ca-false:p256 $leaf
certificate v1-too-deep p256 beyond-last-ca:ca ''
certificate forbidden-name p256 constrained-ca:ca "$ca subjectAltName=DNS:example.org"
certificate v1-sha1 p256 ca:ca '' -sha1
certificate of-weak-ca p256 weak-ca:rsa1024 ''
certificate pss-long-salt p256 v1-root:rsa $leaf -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max
for kind in rsa1024 rsa-pss k256; do certificate $kind $kind ca:ca ''; done
rm ca.key
