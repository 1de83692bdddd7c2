<?xml version="1.0"?>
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
        <ds:DigestValue>yjrCEK0JommNs6jO/AYQNCs6JZIfTuIWgmf7LBZcuK4=</ds:DigestValue>
      </ds:Reference>
    </ds:SignedInfo>
    <ds:SignatureValue>L4b+/AHaRD1i6RJ1OKMm9Oy5nArF346mhyVQMkz8os/F3I54UbwDTFY1jnKZEItb
YG/2GJjRLtUDiEMwr1+z1SogJeZvAhg4jS/xN64ysOh19VvjzzSPHswjag5/AW2m
BTpI0Gw/yXsZSFbEa25ZBig0wkUQLI5qtly1WtazN7X3Dhuh4yScabV054eU61Ef
dpbQd2Z74JJCfJgyNrzn0M9pFj00skEpACsqdEo7nZh827c0gy3c4i2Ky5rfFQio
jxkhjF0HcUaovqWEdF/jS6EEHzcKqyh254AOm4ethVrrAjbzwC8r/JHMMg+u9KjW
NnHsY5uiKq1DoKtLbXkJgA==</ds:SignatureValue>
    <ds:KeyInfo><ds:X509Data><ds:X509Certificate>MIIC/TCCAeWgAwIBAgIUFBjr2TuLZW3PEjB6HxwAXjB8WMQwDQYJKoZIhvcNAQEL
BQAwDjEMMAoGA1UEAwwDaWRwMB4XDTI2MTIyMzE0MTkzMFoXDTQ2MTIxODE0MTkz
MFowDjEMMAoGA1UEAwwDaWRwMIIBIjANBgkqhkiG9w0BAQEFAAOCAQ8AMIIBCgKC
AQEAmPYhN1k0EHtN/Y0G6XqGZvc1b+DXM5LXxDA5ZmOdmrDVkEOirYCMpV4C3ZPC
5fMqel2OhEY2DPzdoGp74ESNSNijZR5G5xjPmcWkVFu5NixJ19d6H3qTQTiCArYI
s/nmPA+0BCkeekggyJkAi+7hai3t2FgeF4YDsDX3i0VPoVkzdwVXOy15ZPU01VzR
cXxYeU5G84cRlzg6mHpt85dzDlZABK8WVAmTZaIGFblp9yw0ieZ+wh52d7/GzueU
0zm7WAh6Dyb/UG6B2L1dUggR6Yyk/bdotsRxm3WVKo6/BzUn0cQkj3AgA7RXhubp
GZjUW1JRGnGfYabBwJFTCxNxKwIDAQABo1MwUTAdBgNVHQ4EFgQUISWBSAm0ZVXE
AjdvOVpKnbjZN4EwHwYDVR0jBBgwFoAUISWBSAm0ZVXEAjdvOVpKnbjZN4EwDwYD
VR0TAQH/BAUwAwEB/zANBgkqhkiG9w0BAQsFAAOCAQEAakzJfCYoY4qXMrt3m2er
4Dlq3FCX6JHWMhrOYCT1vmC4rPnyYjnCMMjQ3S+rS+FTliBWfaho266GboNo2zal
dA3y+dsd/dRvGjzgUwsI+c4kIWy+hktngboy98kzwN12lbEJd25jl5bvnTEXJlpb
ywH19nvx0riMXc8Ki2gVQ5gXuL1+s6eCJwJVrnmwy2BEhSZgxzuYyBCBuv4EVvgc
lrGyyf5zglH0X1K+FTxN/uRyNjGL4ZLXoiiY/Kij6N8mCa2W12HCmqJ1zZz8grP2
Jh1GLCoKPr1Ymh1Mb5nsgVSbB5N7f/0qGg8EiUhan0o7HveTXMcHfFQQFeTBpfzh
rA==
</ds:X509Certificate></ds:X509Data></ds:KeyInfo>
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
