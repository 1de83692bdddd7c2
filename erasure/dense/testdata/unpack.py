"""Decode the shard files of a dense pack, as docs/pack-format.md specifies them.

Usage: python3 unpack.py KEYTABLE SHARD...

KEYTABLE is a key table in plaintext. The output has a sorted line for each instance, with its SOP
Instance UID and the SHA-256 of its data set. Damage raises ValueError, or InvalidTag in a chunk.
The program zstd and the package cryptography must be installed.
"""

import hashlib
import hmac
import struct
import sys
from collections.abc import Iterator
from pathlib import Path

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

sys.dont_write_bytecode = True  # The next import must not leave a __pycache__ behind.
from decode import Reader, check, decode, unzstd, verified  # noqa: E402


def checked(data: bytes, before: bytes = b"") -> bytes:
    """Return data without its final CRC, which covers before and then the rest of data."""
    verified(before + data[:-4], Reader(data[-4:]).uint(4))
    return data[:-4]


def read_shard(file: bytes) -> tuple[tuple[int, int, int, bytes], int, bytes]:
    """Return what all shards of a pack share (K, C, S and the IDs), the index and the payload."""
    header = checked(file[:96])
    trailer = checked(file[-32:], header)
    check(header[:10] + trailer[:8] == b"OSTSHARD\2\0OSTSHEND", "not a shard file, version 2")
    k, index, ids, cell, block = struct.unpack_from("<BxBx48sII", header, 12)
    length, count = struct.unpack_from("<QQ", trailer, 8)
    body = file[96:-32]
    blocks = [checked(body[at:at + block + 4], ids[32:] + struct.pack("<IQ", index, n))
              for n, at in enumerate(range(0, len(body), block + 4))]
    check(len(blocks) == count, "wrong number of blocks")
    return (k, cell, length, ids), index, b"".join(blocks)


def times(a: int, b: int) -> int:
    """Multiply in GF(2^8)."""
    return a * (b & 1) ^ times(a << 1 ^ 0x11D * (a >> 7), b >> 1) if b else 0


def rebuild(payloads: dict[int, bytes], j: int) -> bytes:
    """Return the payload of shard j, given those of exactly K shards."""
    total = 0
    for i, payload in payloads.items():
        factor = 1
        for n in payloads.keys() - {i}:
            factor = times(factor, next(q for q in range(256) if times(q, i ^ n) == j ^ n))
        products = payload.translate(bytes(times(factor, byte) for byte in range(256)))
        total ^= int.from_bytes(products, "little")
    return total.to_bytes(len(payload), "little")


def read_stream(files: list[bytes]) -> tuple[bytes, bytes]:
    """Return the stream, and the ring, pack and encode IDs in one piece."""
    shards = [read_shard(file) for file in files]
    check(len({shared for shared, _, _ in shards}) == 1, "shards of different packs")
    k, cell, length, ids = shards[0][0]
    payloads = dict(sorted({index: payload for _, index, payload in shards}.items())[:k])
    check(len(payloads) == k, "too few shards")
    data = [rebuild(payloads, j) for j in range(k)]
    stream = b"".join(p[at:at + cell] for at in range(0, len(data[0]), cell) for p in data)
    return Reader(stream).take(length), ids


def find_key(table: bytes, lineage: bytes, ring: bytes, encode: bytes) -> bytes:
    r, keys = Reader(table), {}
    check(r.take(7) == b"OSTKEYT" and 1 <= r.uint(1) <= 3, "not a key table, version 1 to 3")
    check(r.take(40)[:16] == ring, "key table of another ring")
    while (letter := r.take(1)) != b"e":
        check(letter in b"pdmasictx", "unknown record in the key table")
        record = r.take({b"p": 74, b"d": 48, b"m": 32}.get(letter) or r.uint(4))
        if letter == b"p" and any(record[36:68]):
            keys[record[20:36]] = record[36:68]
    verified(table[:r.at], r.uint(4))
    if lineage:
        r = Reader(checked(lineage, encode))
        check(r.take(8) == b"OSTLINE\1", "not a lineage, version 1")
        for _ in range(r.uint(4)):
            old, new, masked = r.take(16), r.take(16), r.take(32)
            if old in keys:
                mask = hmac.digest(keys[old], b"osteon lineage 1" + ring + old + new, "sha256")
                keys.setdefault(new, bytes(a ^ b for a, b in zip(masked, mask)))
    check(encode in keys, "the key table does not lead to the pack's key")
    return keys[encode]


def decrypt(stream: bytes, ids: bytes, table: bytes) -> tuple[bytes, bytes]:
    """Return the data and the manifest."""
    fields = struct.unpack("<IIQIIQ8sI", checked(stream[-48:], ids[32:]))
    check(fields[:2] + fields[3:5] + fields[6:] == (0, 1, 0, 2, b"OSTPACK\1", 2), "bad directory")
    r = Reader(stream[:-48])
    chunks = [(part, r.take(min(65536, length - at) + 16), length - at <= 65536)
              for part, length in enumerate((fields[2], fields[5]))
              for at in range(0, length, 65536)]
    cipher = AESGCM(find_key(table, r.rest(), ids[:16], ids[32:]))
    parts = bytearray(), bytearray()
    for n, (part, chunk, last) in enumerate(chunks):
        associated = b"osteon pack 1" + ids + struct.pack(">Q?", n, last)
        parts[part].extend(cipher.decrypt(n.to_bytes(12, "big"), chunk, associated))
    return bytes(parts[0]), bytes(parts[1])


def instances(manifest: bytes, content: bytes) -> Iterator[str]:
    """Yield the line of each instance."""
    mark, version, length = struct.unpack_from("<7sBQ", checked(manifest[:32]))
    check(mark == b"OSTMANI" and version in (1, 3), "not a manifest, version 1 or 3")
    r = Reader(unzstd(checked(manifest[32:32 + length])))

    def skip(numbers: int) -> None:
        for _ in range(numbers):
            r.number()

    r.string()  # The study.
    for _ in range(r.number()):  # The names.
        r.string()
    for _ in range(r.number()):  # The series and their groups.
        r.string()
        skip(3 * r.number())
    for _ in range(r.number()):
        _series, _version_id, want, uid = r.number(), r.take(32), r.take(32), r.string().decode()
        skip(2)  # The SOP class and the transfer syntax.
        offset, size = r.number(2**45) - 2**45, r.number()
        skip(2)
        r.take(16)
        skip(2)
        skip(2 * r.number() + (2 if version == 3 else 0))  # The frames, and the issuer.
        got = hashlib.sha256(content[offset:offset + size])
        check(got.digest() == want, f"wrong SHA-256 of {uid}")
        yield f"{uid} {got.hexdigest()}"
    check(not r, "bytes after the index")


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit("usage: python3 unpack.py KEYTABLE SHARD...")
    table, *files = (Path(name).read_bytes() for name in sys.argv[1:])
    data, manifest = decrypt(*read_stream(files), table)
    for line in sorted(instances(manifest, b"".join(decode(data, manifest)))):
        print(line)


if __name__ == "__main__":
    main()
