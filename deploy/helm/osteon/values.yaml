image: osteon:latest            # made by deploy/Dockerfile
site: a                         # name of this data centre in the ring
replicas: 2                     # nodes here; their names are SITE-0, SITE-1, ...

# Where the other sites find these nodes: DNS names or addresses that reach each pod, %d is its number. Empty: names inside this cluster,
# which is enough for a ring within one.
advertise: ""                   # osteon-%d.site-a.hospital.example:7400

# The first node of the whole ring founds it: install its site with found=true and replicas=1. Every other node, further ones of that site too,
# needs a join token (osteon token create --site SITE --valid 24h) in a secret, then found=false and the replicas wanted:
#   kubectl create secret generic osteon-tokens --from-literal=b-0=TOKEN --from-literal=b-1=TOKEN
found: false
# found=true needs the public key of your recovery key, so that the key reaches no pod and no log: age-keygen -o recovery.key
recoveryPublicKey: ""
tokens: osteon-tokens

storage: 1Ti
storageClass: ""
resources:
  requests: {cpu: "1", memory: 512Mi}
  limits: {memory: 2Gi}         # GOMEMLIMIT becomes 90 % of it, unless extraEnv sets that variable

dimse:
  type: LoadBalancer            # scanners call this service; a node that dies leaves it within seconds
  port: 11112
  tls: ""                       # secret with tls.crt and tls.key; it turns on DICOM over TLS at port 2762

hl7:
  port: 0                       # usually 2575; it turns on HL7 v2 over MLLP at the service that scanners call

web:                            # DICOMweb, for viewers. It goes out over TLS only; callers need a token (osteon token create --http)
  tls: ""                       # secret with tls.crt and tls.key; empty: DICOMweb answers inside each pod and nowhere else
  type: LoadBalancer
  port: 443

copy:                           # files for the off-ring copy in S3; name the bucket in config.copy.to
  credentials: ""               # secret with the key credentials: a file in the format of the AWS command line
  ca: ""                        # secret with the key ca.crt, if a private CA signed the certificate of the S3 service

# Additions to the pod, in the syntax of Kubernetes. docs/guide/kubernetes.md has examples.
extraEnv: []                    # variables, such as HTTPS_PROXY
extraVolumes: []                # further secrets and other volumes
extraVolumeMounts: []           # where the node sees them
extraInitContainers: []         # these run first, for example to supply a key command
supplementalGroups: []          # numeric groups of the node, such as that of a TPM device

config: {}                      # further settings of these nodes, as in deploy/osteon.yaml: {dimse: {aet: ARCHIVE}}
