# Configuration of one node. `osteon config check --config FILE` names every fault at once; every setting is described in
# docs/configuration.md. AEs, HTTP tokens and CAs are not here: they belong to the ring (osteon ae, token, ca).
dir: /var/lib/osteon/node

link:                          # the mesh between nodes: one port, UDP and TCP, mutual TLS
  listen: 0.0.0.0:7400
  advertise: HOST.hospital.example:7400   # where the other nodes find this one


dimse:
  listen: 0.0.0.0:11112        # plain DICOM; AEs that may call are registered with: osteon ae add
  aet: OSTEON
  # tls:                       # DICOM over TLS
  #   listen: 0.0.0.0:2762
  #   cert: /etc/osteon/dicom.crt
  #   key: /etc/osteon/dicom.key
  #   legacy: 0.0.0.0:2763     # machines with nothing but RSA key exchange or CBC ciphers
  #   obsolete: 0.0.0.0:2764   # machines with nothing later than TLS 1.1: let only them reach it

http:                          # DICOMweb, /healthz, /readyz, /metrics
  listen: 127.0.0.1:8104
  # listen: 0.0.0.0:8443       # anything but loopback needs TLS
  # tls_cert: /etc/osteon/http.crt   # or "ring" without a key: the ring issues the certificate
  # tls_key: /etc/osteon/http.key
  # origins: [https://viewer.hospital.example]   # web viewers whose pages ask this node themselves

# hl7:                         # HL7 v2 over MLLP; register each sender with: osteon hl7 sender add
#   listen: 0.0.0.0:2575

# issuer: HOSPITAL A           # of patient IDs in objects that name no issuer, alike at all nodes of a site; an AE may have its own

# copy:                        # a copy of everything outside of the ring, alike at all nodes (docs/guide/off-ring-copy.md)
#   to: s3://BUCKET/PREFIX
#   endpoint: https://S3.hospital.example:9000
#   credentials: /etc/osteon/s3
#   lock: true
