// Generates ZIP archives and ISO images for the browser tests. Both take {name: Buffer}.

import { crc32, deflateRawSync } from "node:zlib";

const u16 = (n) => Buffer.from(Uint16Array.of(n).buffer);
const u32 = (n) => Buffer.from(Uint32Array.of(n).buffer);

export function zip(files) {
  const [entries, directory] = [[], []];
  let offset = 0;
  for (const [path, content] of Object.entries(files)) {
    const [name, packed] = [Buffer.from(path), deflateRawSync(content)];
    const shared = Buffer.concat([
      u16(20), u16(0x800), u16(8), u32(0), u32(crc32(content)), u32(packed.length), u32(content.length), u16(name.length), u16(0),
    ]);
    entries.push(Buffer.concat([u32(0x04034b50), shared, name, packed]));
    directory.push(Buffer.concat([u32(0x02014b50), u16(20), shared, Buffer.alloc(10), u32(offset), name]));
    offset += entries.at(-1).length;
  }
  const listing = Buffer.concat(directory);
  const end = [u32(0x06054b50), u32(0), u16(entries.length), u16(entries.length), u32(listing.length), u32(offset), u16(0)];
  return Buffer.concat([...entries, listing, ...end]);
}

const sectorBytes = 2048;
const both = (little) => Buffer.concat([little, Buffer.from(little).reverse()]);
const padded = (bytes) => Buffer.concat([bytes], Math.ceil(bytes.length / sectorBytes) * sectorBytes);

function record(name, sector, size, flags) {
  const length = 33 + name.length + (1 - name.length % 2);
  return Buffer.concat([
    Buffer.of(length, 0), both(u32(sector)), both(u32(size)), Buffer.of(126, 1, 15, 0, 0, 0, 0, flags, 0, 0), both(u16(1)),
    Buffer.of(name.length), Buffer.from(name),
  ], length);
}

// Returns an ISO 9660 image with a few files, all in the root directory.
export function iso(files) {
  const [tableSector, rootSector] = [18, 19];
  const root = (name) => record(name, rootSector, sectorBytes, 2);
  let next = rootSector + 1;
  const records = Object.entries(files).map(([name, content]) => {
    const sector = next;
    next += padded(content).length / sectorBytes;
    return record(`${name};1`, sector, content.length, 0);
  });
  const table = Buffer.concat([Buffer.of(1, 0), u32(rootSector), u16(1), Buffer.of(0, 0)]);
  const volume = Buffer.alloc(sectorBytes);
  volume.write("\x01CD001\x01");
  both(u32(next)).copy(volume, 80);
  Buffer.concat([...[1, 1, sectorBytes].map((n) => both(u16(n))), both(u32(table.length)), u32(tableSector)]).copy(volume, 120);
  root("\0").copy(volume, 156);
  volume.write(`${"2026011500000000\0".repeat(4)}\x01`, 813);
  return Buffer.concat([
    Buffer.alloc(16 * sectorBytes), volume, padded(Buffer.from("\xffCD001\x01", "latin1")), padded(table),
    padded(Buffer.concat([root("\0"), root("\x01"), ...records])), ...Object.values(files).map(padded),
  ]);
}
