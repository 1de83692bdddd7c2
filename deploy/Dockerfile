# The static binary, its licences and CA certificates for an https copy: no shell, no package, no user but its own.
#   make build && deploy/ca-bundle && docker build -f deploy/Dockerfile -t osteon .
# osteon-codec (JPEG 2000, HTJ2K) links C libraries and is not in it: the built-in decoder reads those frames.
FROM scratch
COPY build/osteon /osteon
COPY build/doc /usr/share/doc/osteon
COPY build/ca /etc/ssl/certs
COPY --chown=10001:10001 deploy/data /data
USER 10001:10001
ENV OSTEON_DIR=/data/node
# osteon import unpacks archives into an encrypted temporary file, and only the volume is writable.
ENV TMPDIR=/data
VOLUME /data
EXPOSE 7400/udp 7400/tcp 11112/tcp 8104/tcp 2575/tcp
ENTRYPOINT ["/osteon"]
CMD ["serve"]
