#!/bin/sh
# Makes saml-assertion.xml, saml-idp.pem and saml-other.pem with openssl and xmlsec1; the keys are not kept.
set -eu
cd "$(dirname "$0")"
keys=$(mktemp -d)
trap 'rm -r "$keys"' EXIT
for name in idp other; do
  openssl req -x509 -newkey rsa:2048 -nodes -days 7300 -subj "/CN=$name" -keyout "$keys/$name.key" -out "saml-$name.pem"
done
cat > "$keys/assertion.xml" <<X
<saml:Assertion xmlns:saml="urn:oasis:names:tc:SAML:2.0:assertion" ID="_1" Version="2.0" IssueInstant="2027-01-02T11:00:00Z">
  <saml:Issuer>https://idp.example.org</saml:Issuer>
  <ds:Signature xmlns:ds="http://www.w3.org/2000/09/xmldsig#">
    <ds:SignedInfo>
      <ds:CanonicalizationMethod Algorithm="http://www.w3.org/2001/10/xml-exc-c14n#"/>
      <ds:SignatureMethod Algorithm="http://www.w3.org/2001/04/xmldsig-more#rsa-sha256"/>
      <ds:Reference URI="#_1">
        <ds:Transforms>
          <ds:Transform Algorithm="http://www.w3.org/2000/09/xmldsig#enveloped-signature"/>
          <ds:Transform Algorithm="http://www.w3.org/2001/10/xml-exc-c14n#"/>
        </ds:Transforms>
        <ds:DigestMethod Algorithm="http://www.w3.org/2001/04/xmlenc#sha256"/>
        <ds:DigestValue/>
      </ds:Reference>
    </ds:SignedInfo>
    <ds:SignatureValue/>
    <ds:KeyInfo><ds:X509Data><ds:X509Certificate/></ds:X509Data></ds:KeyInfo>
  </ds:Signature>
  <saml:Subject>
    <saml:NameID>jane</saml:NameID>
    <saml:SubjectConfirmation Method="urn:oasis:names:tc:SAML:2.0:cm:bearer">
      <saml:SubjectConfirmationData NotOnOrAfter="2027-01-02T12:30:00Z"/>
    </saml:SubjectConfirmation>
  </saml:Subject>
  <saml:Conditions NotBefore="2027-01-02T11:00:00Z" NotOnOrAfter="2027-01-02T13:00:00Z">
    <saml:AudienceRestriction><saml:Audience>osteon</saml:Audience></saml:AudienceRestriction>
  </saml:Conditions>
</saml:Assertion>
X
xmlsec1 --sign --id-attr:ID urn:oasis:names:tc:SAML:2.0:assertion:Assertion --privkey-pem "$keys/idp.key,saml-idp.pem" --output saml-assertion.xml "$keys/assertion.xml"
