"""Decode the dense format, as docs/dense-format.md specifies it.

Usage: python3 decode.py FILE

FILE holds the u32 length of the data, the data, and the groups of headers. The content goes to
standard output. Damage raises ValueError. The program zstd must be installed.
"""

import subprocess
import sys
from collections.abc import Iterator

Plane = list[list[int]]  # Rows of values or samples.
Table = tuple[list[int], list[tuple[int, int, int]]]  # Weights; symbol, start, frequency by slot.
Model = tuple[list[int], list[list[Table]]]  # The sample of each value; tables by plane, context.


def check(ok: bool, problem: str) -> None:
    if not ok:
        raise ValueError(problem)


class Reader:
    """Reads fields from bytes. It is true while bytes are left."""

    def __init__(self, data: bytes) -> None:
        self.data, self.at = data, 0

    def __bool__(self) -> bool:
        return self.at < len(self.data)

    def take(self, n: int) -> bytes:
        check(0 <= n <= len(self.data) - self.at, "truncated field")
        self.at += n
        return self.data[self.at - n:self.at]

    def rest(self) -> bytes:
        return self.take(len(self.data) - self.at)

    def uint(self, size: int) -> int:
        return int.from_bytes(self.take(size), "little")

    def number(self, low: int = 0, high: int = 2**64 - 1) -> int:
        n = 0
        for shift in range(0, 70, 7):
            byte = self.uint(1)
            n |= (byte & 127) << shift
            if byte < 128:
                check(low <= n <= high, "number out of range")
                return n
        raise ValueError("number too long")

    def string(self) -> bytes:
        return self.take(self.number())


def verified(data: bytes, want: int) -> bytes:
    """Return data if its CRC-32C is want."""
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 * (crc & 1))
    check(crc ^ 0xFFFFFFFF == want, "wrong checksum")
    return data


def unzstd(frame: bytes) -> bytes:
    # The zstd program also accepts other formats, such as gzip.
    check(frame.startswith(b"\x28\xb5\x2f\xfd"), "not a Zstandard frame")
    done = subprocess.run(["zstd", "-d", "-c", "-q"], input=frame, capture_output=True)
    check(done.returncode == 0, "damaged Zstandard frame")
    return done.stdout


def read_tables(r: Reader, count: int) -> list[Table]:
    """Read one plane of a model, with count weights in a set."""
    sets = []
    for _ in range(r.number()):
        ws = [-(z + 1) // 2 if z % 2 else z // 2 for z in (r.number() for _ in range(count))]
        check(sum(ws[:27]) == 1024 == sum(ws) and sum(map(abs, ws)) <= 32000, "bad weights")
        sets.append(ws)
    tables: list[Table] = []
    while len(tables) < 96:
        covered, weights = r.number(1, 96 - len(tables)), sets[r.number(0, len(sets) - 1)]
        slots: list[tuple[int, int, int]] = []
        symbol = 0
        while len(slots) < 4096:
            check(symbol < 64, "too many symbols")
            frequency = r.number(0, 4096 - len(slots))
            slots += [(symbol, len(slots), frequency)] * frequency
            symbol += 1
        tables += [(weights, slots)] * covered
    return tables


def read_model(r: Reader) -> Model:
    first, span, bitmap = r.number(0, 65535), r.number(1, 65536), r.string()
    check(len(bitmap) in (0, (span + 7) // 8), "wrong length of a bitmap")
    check(not bitmap or bitmap[0] & 1 == 1, "bitmap without candidate 0")
    samples = [(first + i) % 65536 for i in range(span)
               if not bitmap or bitmap[i // 8] >> (i % 8) & 1]
    planes = [read_tables(r, 43 if p else 27) for p in range(r.number(1, 4))]
    check(not r, "bytes after a model")
    return samples, planes


def window(plane: Plane, x: int, y: int) -> list[int]:
    """Return the values from (x-3, y) to (x+4, y) of a finished row."""
    row = plane[max(y, 0)]
    return [row[min(max(i, 0), len(row) - 1)] for i in range(x - 3, x + 5)]


def decode_samples(model: Model, width: int, height: int, words: Reader,
                   plain: Reader) -> list[Plane]:
    samples, plane_tables = model
    state, bits, held = words.uint(8), 0, 0
    planes: list[Plane] = []
    for tables in plane_tables:
        v: Plane = []
        # Rows of magnitudes have two zeros on each side, so m(x, y) is m0[x + 2].
        m0 = m1 = [0] * (width + 4)
        for y in range(height):
            m0, m1, m2 = [0] * (width + 4), m0, m1
            row = [v[y - 1][0] if y else 0] * 3
            for x in range(width):
                level = (8 + 3 * (m0[x + 1] + m1[x + 2]) + m1[x] + m1[x + 4]
                         + 2 * (m0[x] + m1[x + 1] + m1[x + 3] + m2[x + 2]))
                n = level.bit_length()
                near, flat = [row[-1], row[-2], row[-3]], False
                if y:
                    near += window(v, x, y - 1) + window(v, x, y - 2) + window(v, x, y - 3)
                    flat = near[0] == near[1] == near[5] == near[6] == near[7]
                    if planes:
                        near += window(planes[-1], x, y - 1) + window(planes[-1], x, y)
                        flat = flat and near[30] == near[38]
                weights, slots = tables[4 * (n - 4) + (level >> (n - 3)) % 4 + 48 * flat]

                if y == 0 or flat:
                    t = 1024 * near[0] + 512
                else:
                    t = 512 + sum(w * value for w, value in zip(weights, near))
                    t = min(max(t, 512), 1024 * (len(samples) - 1) + 511)

                symbol, start, frequency = slots[state % 4096]
                state = frequency * (state >> 12) + state % 4096 - start
                if state < 2**31:
                    state = state << 32 | words.uint(4)

                k = 0 if symbol < 16 else symbol // 4 - 2
                base = symbol if symbol < 16 else (4 + symbol % 4) << k
                while held < k:
                    bits, held = bits | plain.uint(1) << held, held + 8
                code, bits, held = base + bits % 2**k, bits >> k, held - k
                m0[x + 2] = min(base, 2047)

                r = (code + 1) >> 1
                row.append(((t >> 10) + (r if code % 2 == (t >> 9) % 2 else -r)) % 65536)
                check(row[-1] < len(samples), "value without a sample")
            v.append(row[3:])
        planes.append(v)
    check(state == 2**31 and not words and not plain, "values do not end with their input")
    return [[[samples[value] for value in row] for row in v] for v in planes]


def read_codes(r: Reader) -> dict[int, str]:
    """Read a JPEG code table. Return the code of each category, as binary digits."""
    codes, code = {}, 0
    for length, count in enumerate(r.take(16), 1):
        for category in r.take(count):
            check(code < 2**length, "too many JPEG codes")
            codes[category] = f"{code:0{length}b}"
            code += 1
        code *= 2
    return codes


def stuffed(bits: str) -> bytes:
    """Return the whole bytes of some binary digits, with a 0 after each 0xFF."""
    whole = bytes(int(bits[i:i + 8], 2) for i in range(0, len(bits) - 7, 8))
    return whole.replace(b"\xff", b"\xff\0")


def generate_jpeg(planes: list[Plane], recipe: Reader) -> bytes:
    predictor, precision, interval = recipe.number(1, 7), recipe.number(1, 16), recipe.number()
    tables = [read_codes(recipe) for _ in planes]
    out, bits = bytearray(), ""
    for y in range(len(planes[0])):
        first = y == 0 or (interval > 0 and y % interval == 0)
        if first and y:
            out += stuffed(bits + "1" * 7) + bytes([0xFF, 0xD0 + (y // interval - 1) % 8])
            bits = ""
        for x in range(len(planes[0][0])):
            for plane, codes in zip(planes, tables):
                if first:
                    guess = plane[y][x - 1] if x else 2**(precision - 1)
                elif x == 0:
                    guess = plane[y - 1][0]
                else:
                    a, b, c = plane[y][x - 1], plane[y - 1][x], plane[y - 1][x - 1]
                    guess = (a, b, c, a + b - c, a + ((b - c) >> 1), b + ((a - c) >> 1),
                             (a + b) >> 1)[predictor - 1]
                d = (plane[y][x] - guess + 32768) % 65536 - 32768
                category = abs(d).bit_length()
                check(category in codes, "category without a JPEG code")
                bits += codes[category]
                if 0 < category < 16:
                    bits += f"{(d - 1 if d < 0 else d) % 2**category:0{category}b}"
    return bytes(out + stuffed(bits))


def guess_control(rest: bytes, rule: int) -> int:
    def run(i: int) -> int:
        return len(rest[i:]) - len(rest[i:].lstrip(rest[i:i + 1]))

    if run(0) >= 2 + (rule >> 2 & 1):
        return 257 - min(run(0), 128)
    n = 1
    while n < min(128, len(rest)) and run(n) < 2 + (rule >> 1 & 1):
        n += 1
    return n - 1


def generate_rle(planes: list[Plane], sample_bytes: int, recipe: Reader) -> bytes:
    rule, differences = recipe.number(0, 7), Reader(unzstd(recipe.rest()))
    out, width = bytearray(), len(planes[0][0])
    for plane in planes:
        for byte in reversed(range(sample_bytes)):
            source = Reader(bytes(s >> 8 * byte & 255 for row in plane for s in row))
            while source:
                # A guess depends on at most 130 bytes.
                ahead = 130 if rule & 1 else min(130, width - source.at % width)
                guess = guess_control(source.data[source.at:source.at + ahead], rule)
                c = (guess + differences.uint(1)) % 256
                out.append(c)
                if c < 128:
                    out += source.take(c + 1)
                elif c > 128:
                    out += source.take(257 - c)[:1]
    check(not differences, "unused RLE differences")
    return bytes(out)


def decode_image(body: Reader, model: Model) -> bytes:
    crc, form = body.uint(4), body.number(0, 3)
    width, height = body.number(1, 65535), body.number(1, 65535)
    check(width * height * len(model[1]) <= 25_165_824, "too many samples")
    sample_bytes, big_endian = body.number(1, 2), body.number(0, 1)
    recipe, inserts, words = Reader(body.string()), Reader(body.string()), Reader(body.string())
    planes = decode_samples(model, width, height, words, body)
    if form == 2:
        generated = Reader(generate_jpeg(planes, recipe))
    elif form == 3:
        generated = Reader(generate_rle(planes, sample_bytes, recipe))
    else:
        if form == 0:
            samples = [p[y][x] for y in range(height) for x in range(width) for p in planes]
        else:
            samples = [s for p in planes for row in p for s in row]
        generated = Reader(b"".join(
            (s % 256**sample_bytes).to_bytes(sample_bytes, "big" if big_endian else "little")
            for s in samples))
    out = bytearray()
    while inserts:
        out += generated.take(inserts.number()) + inserts.string()
    return verified(bytes(out + generated.rest()), crc)


def read_group(manifest: bytes, offset: int, length: int) -> list[bytes]:
    r = Reader(manifest)
    r.take(offset)
    group, strings = Reader(unzstd(verified(r.take(length - 4), r.uint(4)))), []
    while group:
        strings.append(group.string())
    return strings


def decode(data: bytes, manifest: bytes) -> Iterator[bytes]:
    """Yield the content of each piece."""
    front, trailer = Reader(data[:-16]), Reader(data[-16:])
    length, crc = trailer.uint(4), trailer.uint(4)
    check(trailer.rest() == b"OSTDENS\x01", "not the dense format, version 1")
    bodies = Reader(front.take(len(data) - 16 - length))
    directory = Reader(unzstd(verified(front.rest(), crc)))
    models = [read_model(Reader(directory.string())) for _ in range(directory.number())]
    groups = [read_group(manifest, directory.number(), directory.number())
              for _ in range(directory.number())]
    while directory:
        kind, size = directory.number(0, 3), directory.number()
        if kind == 0:
            content = bodies.take(size)
        elif kind == 1:
            body = Reader(bodies.take(directory.number()))
            crc = body.uint(4)
            content = verified(unzstd(body.rest()), crc)
        elif kind == 2:
            body = Reader(bodies.take(directory.number()))
            content = decode_image(body, models[directory.number(0, len(models) - 1)])
        else:
            group = groups[directory.number(0, len(groups) - 1)]
            content = group[directory.number(0, len(group) - 1)][directory.number():][:size]
        check(len(content) == size, "wrong size of a piece")
        yield content
    check(not bodies, "bytes between the bodies and the directory")


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit("usage: python3 decode.py FILE")
    with open(sys.argv[1], "rb") as file:
        sample = Reader(file.read())
    sys.stdout.buffer.write(b"".join(decode(sample.take(sample.uint(4)), sample.rest())))


if __name__ == "__main__":
    main()
