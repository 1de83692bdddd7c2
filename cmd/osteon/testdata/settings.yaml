# The prose of docs/configuration.md. After a change, run:
#   go test ./cmd/osteon -run TestConfigurationReferenceGolden -update
introduction: |
  # Configuration reference

  <!-- Generated from node.Config and cmd/osteon/testdata/settings.yaml. Do not edit by hand. -->

  Each node reads one YAML file when it starts. Name the file with `--config` or `OSTEON_CONFIG`.
  The Debian package installs it as `/etc/osteon/osteon.yaml`; [deploy/osteon.yaml](../deploy/osteon.yaml)
  is the same file. Only `dir` is required. By default a node listens on loopback only.

      osteon config check --config /etc/osteon/osteon.yaml

  This command lists all mistakes at once, including unknown keys, files that are missing or unusable,
  and listeners that collide. It warns of ports that other programs hold. Run it on the node's
  machine, as the node's user. Restart the node to apply a change.

  - A flag overrides an environment variable, and a variable overrides the file.
  - A dot in a name means nesting: `ack.wait` is the key `wait` below `ack:`. `[]` marks a list entry.
  - Write durations as `90s`, `10m`, `12h`, `30d`, `2w` or `1y`. A day is 24 hours, and a year is 365 days.
  - Write sizes as a number of bytes or with a unit. `KB`, `MB`, `GB` and `TB` are powers of 1000;
    `KiB`, `MiB`, `GiB` and `TiB` are powers of 1024. A rate may end in `/s`.
  - A number without a unit must be whole. `030` is thirty. `100.000` is refused as ambiguous.
  - Certificates and keys may have [any common form](guide/certificates.md#use-the-hospitals-certificate).
  - The file is one YAML document in UTF-8 or UTF-16, with any line ends. Indent with spaces.
  - AEs, HTTP tokens, CAs, retention rules and protection rules belong to the whole ring. Set them
    with commands; the [admin guide](guide/README.md) shows how.
sections:
  ca: The [certificates that the ring issues](guide/certificates.md).
  general: Top-level settings.
  dimse: The listeners for classic DICOM (C-STORE, C-FIND and so on). See also [access control](guide/access-control.md).
  http: The listener for DICOMweb, FHIR, the console, the admin API, shared links, `/healthz`, `/readyz` and `/metrics`.
  share: Where [shared links](guide/sharing.md) are served. The HTTP port serves them too.
  hl7: The listeners for [HL7 v2](guide/hl7.md) over MLLP. Only registered senders are accepted.
  link: The connections between nodes.
  ack: When a store is acknowledged. See [P1](guarantees.md#p1-acknowledgement).
  seal: When studies move from the journal into erasure-coded packs.
  storage: How images are [compressed](guide/compression.md) and checked.
  commit: When Storage Commitment succeeds. See [P3](guarantees.md#p3-storage-commitment).
  repair: How the shards of a lost node are rebuilt.
  journal: The journal, and the hot copies that stay in it after sealing.
  catalog: The memory that the catalog uses.
  search: How queries match.
  log: Logging.
  codec: The decoders of JPEG 2000 and HTJ2K.
  scrub: The background check that reads every shard again.
  quarantine: Shard files that the catalog does not know.
  drill: Automatic drills, which read studies as if a site were lost.
  copy: The [off-ring copy](guide/off-ring-copy.md). Use the same values on all nodes.
  audit: The [audit log](guide/audit.md).
  root_key: What [locks the root key](guide/root-key.md). Without these settings, `root.key` is a plain file. After a change, the node moves its key at the next start.
  token_commands: Programs that print a [token for a DICOMweb server](guide/dicomweb-peers.md#tokens-that-expire). Use the same entries on all nodes.
  aes: AEs that only this node knows. Prefer `osteon ae add`, which registers an AE on all nodes.
settings:
  dir: The node's data directory.
  survive: "The loss that new packs must survive: `node`, `site`, `site+node` or `two-sites`. Overrides the ring's setting on this node. Prefer `osteon survive set`."
  hosts: Up to 16 DNS names and IP addresses by which clients reach this node. The console shows the first, and the [ring's certificate](guide/certificates.md) lists all.
  ca.covers: Up to 16 domains and networks for which the ring's CA may vouch, besides the nodes' hosts. A later node or name within them needs no new CA file. One node's list counts for the ring.
  ca.one_certificate: Put all hosts of this node into one certificate. Each client then needs a CA file that covers them all.
  issuer: The Issuer of Patient ID (0010,0021) for objects that arrive without one, unless the sending AE has its own. Use the same value on all nodes of a site.
  promiscuous: Let AEs store that are not registered. They cannot search or retrieve. Allowed only if all DICOM listeners are on loopback and there are no proxies.
  use_http_proxy: Calls to DICOMweb servers, their token endpoints and webhooks follow `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`. See [HTTP proxy](guide/dicomweb-peers.md#http-proxy).
  languages: A directory with files such as `it.json`, which add or correct [translations](guide/languages.md). Give all nodes the same files.
  proxies: Addresses or networks of load balancers and [reverse proxies](guide/console.md#behind-a-proxy). They give the caller's address in a PROXY protocol header or, for HTTP, in `X-Forwarded-For`.
  dimse.listen: "`host:port` for DICOM without TLS, or `off`."
  dimse.aet: The node's AE title.
  dimse.associations_max: The most associations open at once.
  dimse.associations_per_ae: The most associations for one calling AE title.
  dimse.associations_per_host: The most associations from one address whose callers are not registered.
  dimse.operations_max: The most stores and queries in progress on one association, if the caller negotiates an asynchronous operations window. At most 64; 1 turns the window off.
  dimse.strict_called: Reject associations that call a title other than `dimse.aet` or an alias of the caller.
  dimse.lax_titles: Ignore case in calling and called AE titles.
  dimse.relational: Answer queries and retrievals that omit the unique keys of higher levels, even if the caller did not negotiate relational queries.
  dimse.tls.listen: "`host:port` for TLS 1.3, and for TLS 1.2 with ECDHE and AEAD ciphers (BCP 195). The standard port is 2762."
  dimse.tls.legacy: "`host:port` for devices that offer only RSA key exchange or CBC ciphers with TLS 1.2."
  dimse.tls.obsolete: "`host:port` for devices that know only TLS 1.0 or 1.1. An eavesdropper may be able to read this traffic. Let only those devices reach the port."
  dimse.tls.cert: File with the certificate that the node shows to callers and to AEs that it calls. The node picks up a renewed file within seconds. With the value `ring` and no key, the ring issues the certificate.
  dimse.tls.key: File with the certificate's private key.
  dimse.tls.password_file: File with the password of an encrypted key or a `.pfx` file.
  dimse.tls.clients: "`required`: every caller must show a certificate that is pinned in an AE record or signed by a CA of the ring. `optional`: only AEs whose record demands a certificate must show one."
  dimse.users.ignore: Ignore a user identity that this node is not configured to check. Otherwise the association is rejected.
  dimse.users.jwt_keys: File with the public keys of the JSON Web Token issuer, as PEM, as certificates or as a JWK set. The node picks up a changed file within seconds.
  dimse.users.jwt_issuer: The `iss` value that a token must have. Required with `jwt_keys`.
  dimse.users.jwt_audience: The `aud` value that a token must have. Required with `jwt_keys`.
  dimse.users.kerberos_keytab: Keytab file for this node's Kerberos service, such as `dicom/HOST@REALM`. Each node needs its own service. The node picks up a changed file within seconds. A ticket that lists addresses must list the caller's.
  dimse.users.saml_certs: File with the certificates of the identity provider that signs SAML 2.0 assertions. The node picks up a changed file within seconds.
  dimse.users.saml_issuer: The Issuer that an assertion must name. Required with `saml_certs`.
  dimse.users.saml_audience: The Audience that an assertion must name in each of its AudienceRestrictions. Required with `saml_certs`.
  http.listen: "`host:port`, or `off`. Any address other than loopback requires TLS and authentication."
  http.auth: Makes a node of `osteon dev` ask for a token. Every other node always does.
  http.tokens: Bearer tokens that only this node accepts, each at least 16 characters long. They cannot manage keys, users, nodes or retention. Prefer `osteon token create --http`.
  http.public_root: The URL at which clients reach `/dicom-web`. Links in responses use it.
  http.origins: Web origins whose pages may use DICOMweb from a browser (CORS), such as `https://viewer.hospital.example`. `*` allows any origin and requires authentication.
  http.tls_cert: File with the server certificate. Set it together with `tls_key`, unless it is a `.pfx` file. With the value `ring` and no key, the ring issues the certificate.
  http.tls_key: File with the certificate's private key.
  http.tls_password_file: File with the password of an encrypted key or a `.pfx` file.
  http.http3: With TLS, also serve HTTP/3 on the UDP port of the same number.
  http.connections_max: The most connections open at once.
  http.connections_per_host: The most connections from one address.
  hl7.listen: "`host:port` for MLLP without TLS, or `off`. The usual port is 2575."
  hl7.tls.listen: "`host:port` for MLLP over TLS 1.2 or 1.3, or `off`."
  hl7.tls.cert: File with the certificate that the node shows to senders. The node picks up a renewed file within seconds. With the value `ring` and no key, the ring issues the certificate.
  hl7.tls.key: File with the certificate's private key.
  hl7.tls.password_file: File with the password of an encrypted key or a `.pfx` file.
  hl7.tls.client_ca: File with CA certificates. If it is set, each sender on the TLS port must show a certificate that one of them signed.
  share.listen: "`host:port` of a listener that serves links and nothing else, or `off`. Only this port needs to face the internet. It needs a certificate unless it is on loopback."
  share.url: "The address with which new links begin, such as `https://images.example.org`. Without it, links have the address from the console's checklist, or else name `share.listen` or the HTTP port. Use the same value on all nodes."
  share.tls_cert: File with the certificate of `share.listen`. The node picks up a renewed file within seconds.
  share.tls_key: File with the certificate's private key.
  share.tls_password_file: File with the password of an encrypted key or a `.pfx` file.
  link.listen: "`host:port` for UDP, and for TCP unless `bulk` is `quic`."
  link.advertise: The `host:port` at which other nodes reach this node.
  link.bulk: "How images and shards travel. `tcp` uses the least CPU. `quic` needs only the UDP port, and cannot fall back to TCP. `auto` sends the shards of sealing and repair over QUIC; stores and reads use TCP if the other node answers there, and QUIC otherwise."
  ack.wait: How long a store waits for a node at another site.
  ack.degraded: "What happens if no other site answers. `local` keeps two copies at this site (spooled). `refuse` rejects the store."
  ack.single: Acknowledge a single copy if no other node answers. That copy does not survive the loss of its disk.
  ack.policy: "`journalled` acknowledges once two journals have the instance. `catalogued` also waits until this node's catalog lists it."
  seal.quiet: Seal a study after nothing has arrived for it for this long.
  seal.old: Seal an instance after this long, even if its study is still growing.
  seal.bytes: Seal a study when it has this many unsealed bytes.
  seal.anew: Reseal packs to make them safer or smaller only after no node has come or gone for this long.
  storage.compress: Compress the objects that this node receives or seals, without loss. An upgraded ring starts to compress after `osteon upgrade finalize`. With `false`, what is already compressed stays so and stays readable. Use the same value on all nodes.
  storage.hash_reads: Compute the SHA-256 of every whole object that this node sends. Without it, a compressed object has the checksum of each chunk compared instead, which takes less CPU. See [P4](guarantees.md#p4-fidelity).
  commit.floor: "The loss that an instance's pack must survive, counting live nodes only, before it is committed: `none`, `node`, `site`, `site+node` or `two-sites`. Use the same value on all nodes."
  repair.rate: The most bytes of shards that this node rebuilds per second. The limit is four times higher if two more losses would lose data, and is lifted if one would.
  repair.grace: How long a node may be down before its shards are rebuilt elsewhere, provided that the data is safe without it. Use the same value on all nodes.
  journal.segment_bytes: The size of a segment file. A segment also ends after about 16,000 objects. On a disk below 25 GiB, the default is 1 % of the disk.
  journal.hot_bytes: The space for hot copies and the [read cache](guide/lines.md#the-read-cache). The node keeps less when less than a tenth of the disk is free, or up to 14 % of a small disk.
  journal.hot_instances: The most hot copies. Each takes about 80 bytes of memory.
  journal.hot_age: Drop a hot copy or a cached range this long after it was stored or last read here.
  catalog.cache_bytes: The cache for decrypted catalog blocks, at least 32 MiB. Stores slow down when the catalog is many times larger than the cache.
  search.names: "How fuzzy matching compares the words of a person's name, for callers that ask for it: `prefix`, `sound`, `prefix+sound` or `off`."
  search.timezone: The time zone of stored dates and times that have no UTC offset (0008,0201), such as `Europe/Berlin`. Queries that give an offset use it. Without any zone, times are not converted.
  log.level: "`debug`, `info`, `warn` or `error`. Successful accesses are logged at `info`."
  codec.path: The absolute path of `osteon-codec`. Without that program, the built-in decoder is used. `off` turns both off.
  codec.workers: The most frames processed at once. Each uses one core.
  codec.timeout: The longest time for one frame.
  scrub.every: The time in which every shard on this node is read once.
  scrub.rate: The most bytes read per second from all disks together. Scrubbing drops to a sixteenth of this while clients store or read.
  quarantine.keep: How long an unknown shard is kept before it is deleted.
  drill.every: The interval between drills. Each drill leaves out a different site. A [restore is tried](guide/restore.md#the-weekly-proof) as often. `0s` turns both off.
  drill.studies: The number of studies that an automatic drill reads.
  copy.to: An existing directory, such as a mounted share, or `s3://BUCKET/PREFIX`.
  copy.endpoint: The URL of the S3 service, as `https://HOST:PORT`.
  copy.region: The bucket's region.
  copy.credentials: A credentials file in the format of the AWS command line, with a `[default]` section.
  copy.keep: How long the copy keeps packs that the ring has deleted or resealed. Erased studies are removed as soon as they are not locked.
  copy.lock: Use S3 object lock, so that nobody can delete an object for the time of `keep`. A lock is renewed when it is half spent.
  copy.rate: The most bytes that this node copies per second. Copying drops to a sixteenth of this while clients store or read.
  audit.on_failure: "What the node does while it cannot write audit records. `continue` serves all requests and raises the alarm. `refuse` also refuses requests for patient data."
  audit.syslog.to: "`host:port` of an IHE ATNA audit repository that takes syslog over TLS. The usual port is 6514."
  audit.syslog.ca: File of the CAs that vouch for the repository. Without it, the system's CAs count.
  audit.syslog.cert: File of the certificate that this node shows to the repository.
  audit.syslog.key: File of that certificate's key.
  audit.syslog.password_file: File with the password of an encrypted key or a `.pfx` file.
  root_key.tpm: The path of a TPM 2.0, such as `/dev/tpmrm0`, or the Unix socket of a software TPM.
  root_key.command: A program and its arguments. It must print the same secret of 32 to 4096 bytes every time, within 30 seconds. No shell reads the list.
  root_key.plain: Says that you have chosen a plain `root.key`, which ends the warning of `osteon doctor`. It protects nothing.
  root_key.previous.tpm: The TPM that locked the key so far. Set it only to move away from that TPM.
  root_key.previous.command: The command that locked the key so far. Set it only to move away from that command or its secret.
  token_commands[].name: The name for `osteon ae add --dicomweb-token-command`.
  token_commands[].url: The base URL of the only server that gets the tokens.
  token_commands[].command: A program and its arguments. It must print only the token, in up to 8192 bytes and within 30 seconds. No shell reads the list.
  aes[].title: The AE title.
  aes[].address: The `host:port` at which the AE listens. Without one, the AE can call but cannot be a C-MOVE destination.
  aes[].addresses: Further addresses, tried in order if `address` does not answer.
  aes[].from: The IP addresses or networks (CIDR) from which the AE may call.
  aes[].services: "The services that the AE may use: `store`, `query`, `retrieve`, `commitment`, `worklist`, `mpps`."
  aes[].aliases: Other called titles that the AE may use for this ring, such as that of a former archive.
  aes[].issuer: The Issuer of Patient ID for the AE's objects that have none.
  aes[].commitment: The `host:port` for the AE's Storage Commitment reports.
  aes[].commitment_title: The AE title to call for those reports.
  aes[].notices: "What the ring sends to the AE unasked: `ian`, `mpps`, `rejection`, `studies`, `commitment`. See [forwarding](guide/connect-a-ct.md#forward-studies-to-another-system)."
  aes[].ack: "`journalled` or `catalogued`, for this AE's stores."
  aes[].degraded: "`local` or `refuse`, for this AE's stores."
  aes[].character_set: The Specific Character Set (0008,0005) to assume if the AE sends none.
  aes[].tls.required: The AE may call only over TLS.
  aes[].tls.dial: The ring calls the AE over TLS.
  aes[].tls.ciphers: "The oldest ciphers for calls to the AE: `modern`, or those of the ports `legacy` or `obsolete`."
  aes[].tls.certificates: The SHA-256 fingerprints of the AE's certificates, in hexadecimal, as `osteon ae log` prints them.
  aes[].tls.cas: The names of ring CAs (`osteon ca list`) whose certificates identify the AE.
  aes[].tls.names: A certificate from one of those CAs must carry one of these names.
  aes[].user_required: The AE must identify a user by password, token, Kerberos ticket, SAML assertion or JSON Web Token.
  aes[].foreign_prefix: Begins the ID under which the AE [gets another issuer's patient](guide/merger.md#what-a-device-gets) who has no ID of its own issuer. Without a value, the prefix is `X`.
  aes[].corrects_own: No effect. Every device corrects its own recent studies.
  aes[].keep_foreign_ids: The AE gets the studies of other issuers as they are stored.
  aes[].views[].alias: The called title to which this view applies.
  aes[].views[].keys: The AE finds and retrieves only studies that match all of these `KEYWORD=VALUE` conditions. Matching is as in C-FIND; a backslash separates alternative values.
defaults:
  dir: required
  hosts: the host of `link.advertise`
  survive: the ring's setting
  promiscuous: "`false`"
  dimse.strict_called: "`true`"
  http.auth: "`false`"
  http.public_root: from the request
  http.http3: "`true`"
  link.advertise: "`link.listen`"
  storage.compress: "`true`"
  commit.floor: "`site` with several sites, else `node` with several nodes, else `none`"
  journal.segment_bytes: 256 MiB
  journal.hot_bytes: a fifth of the disk
  journal.hot_instances: "`200000`"
  journal.hot_age: "`2160h`"
  catalog.cache_bytes: 48 MiB
  search.timezone: the site's zone (`osteon site timezone`)
  codec.path: next to the program, if present
  codec.workers: "`2`"
  codec.timeout: "`60s`"
  copy.endpoint: Amazon S3
  copy.region: asked of the service
  aes[].title: required
  aes[].from: any
  aes[].services: all
  aes[].commitment: its `address`
  aes[].commitment_title: its `title`
  aes[].ack: "`ack.policy`"
  aes[].degraded: "`ack.degraded`"
  aes[].tls.ciphers: "`modern`"
  aes[].tls.names: any
  aes[].views[].alias: every title without its own view
  aes[].views[].keys: all studies
