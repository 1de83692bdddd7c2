// Generates DICOM files for the browser tests.

import { randomUUID } from "node:crypto";

export const newUID = () => `2.25.${BigInt(`0x${randomUUID().replaceAll("-", "")}`)}`;

// Encodes a data set in Explicit VR Little Endian. Each element is "GGGGEEEE": [VR, value]. A value
// is text, a number for US, a Buffer, or a list of data sets for SQ.
function encode(elements) {
  const present = Object.entries(elements).filter(([, element]) => element?.[1] !== undefined);
  return Buffer.concat(present.sort(([a], [b]) => parseInt(a, 16) - parseInt(b, 16)).flatMap(([tag, [vr, value]]) => {
    const bytes = encodeValue(vr, value);
    const long = ["OB", "OW", "SQ", "UN", "UT"].includes(vr);
    const head = Buffer.alloc(long ? 12 : 8);
    head.writeUInt16LE(parseInt(tag.slice(0, 4), 16), 0);
    head.writeUInt16LE(parseInt(tag.slice(4), 16), 2);
    head.write(vr, 4);
    head.writeUIntLE(bytes.length, long ? 8 : 6, long ? 4 : 2);
    return [head, bytes];
  }));
}

function encodeValue(vr, value) {
  if (vr === "US") return Buffer.from(Uint16Array.of(value).buffer);
  if (vr === "SQ") {
    return Buffer.concat(value.map(encode).flatMap((item) => [Buffer.from(Uint32Array.of(0xe000fffe, item.length).buffer), item]));
  }
  const bytes = Buffer.from(Buffer.isBuffer(value) ? value : String(value));
  return bytes.length % 2 ? Buffer.concat([bytes, Buffer.from(vr === "UI" || vr === "OB" ? "\0" : " ")]) : bytes;
}

// Returns a Part 10 file.
export function file(elements) {
  const meta = encode({
    "00020001": ["OB", Buffer.of(0, 1)],
    "00020002": elements["00080016"],
    "00020003": elements["00080018"],
    "00020010": ["UI", "1.2.840.10008.1.2.1"],
  });
  const length = encode({ "00020000": ["UL", Buffer.from(Uint32Array.of(meta.length).buffer)] });
  return Buffer.concat([Buffer.alloc(128), Buffer.from("DICM"), length, meta, encode(elements)]);
}

// Returns the elements that all instances of a study share.
export function studyElements({
  uid, name = "Doe^Jane", id = "P1", issuer, birth = "19700131", sex = "F", date = "20260115", accession = "A1",
  description = "CT Head", institution = "North Hospital",
}) {
  return {
    "00080005": ["CS", "ISO_IR 192"], "00080020": ["DA", date], "00080030": ["TM", "093000"], "00080050": ["SH", accession],
    "00080080": ["LO", institution], "00081030": ["LO", description], "00100010": ["PN", name], "00100020": ["LO", id],
    "00100021": ["LO", issuer], "00100030": ["DA", birth], "00100040": ["CS", sex], "0020000D": ["UI", uid],
  };
}

// Returns a study of one CT series: its uid, series, the shared elements and the files. Each slice
// shows a disc of another size. The option more adds or replaces elements.
export function study({ uid = newUID(), series = newUID(), slices = 3, size = 64, modality = "CT", more = {}, ...patient } = {}) {
  const shared = studyElements({ uid, ...patient });
  const files = Array.from({ length: slices }, (_, i) => file({
    ...shared,
    "00080016": ["UI", "1.2.840.10008.5.1.4.1.1.2"], "00080018": ["UI", `${series}.${i + 1}`], "00080060": ["CS", modality],
    "0008103E": ["LO", "Axial"], "00180050": ["DS", 2], "0020000E": ["UI", series], "00200011": ["IS", 1],
    "00200013": ["IS", i + 1], "00200032": ["DS", `0\\0\\${2 * i}`], "00200037": ["DS", "1\\0\\0\\0\\1\\0"],
    "00200052": ["UI", `${uid}.0`], "00280002": ["US", 1], "00280004": ["CS", "MONOCHROME2"], "00280010": ["US", size],
    "00280011": ["US", size], "00280030": ["DS", "1\\1"], "00280100": ["US", 16], "00280101": ["US", 12],
    "00280102": ["US", 11], "00280103": ["US", 0], "00281050": ["DS", 40], "00281051": ["DS", 400],
    "00281052": ["DS", -1024], "00281053": ["DS", 1], "7FE00010": ["OW", disc(size, 0.25 + (0.2 * i) / slices)],
    ...more,
  }));
  return { uid, series, shared, files };
}

function disc(size, radius) {
  const pixels = Uint16Array.from({ length: size * size }, (_, at) => {
    const distance = Math.hypot((at % size) / size - 0.5, Math.floor(at / size) / size - 0.5) / radius;
    return distance > 1 ? 0 : distance > 0.9 ? 2000 : 1064 + 60 * Math.cos(12 * distance);
  });
  return Buffer.from(pixels.buffer);
}
