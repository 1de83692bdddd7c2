// Generates DICOM files for the browser tests.

import { randomUUID } from "node:crypto";
import { readFile } from "node:fs/promises";

export const newUID = () => `2.25.${BigInt(`0x${randomUUID().replaceAll("-", "")}`)}`;

// Encodes a data set in Explicit VR Little Endian. Each element is "GGGGEEEE": [VR, value]. A value
// is text, a Buffer, one or more numbers for a binary VR, or a list of data sets for SQ.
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

const numberArrays = {
  US: Uint16Array, SS: Int16Array, UL: Uint32Array, SL: Int32Array, FL: Float32Array, FD: Float64Array,
};

function encodeValue(vr, value) {
  if (numberArrays[vr] && !Buffer.isBuffer(value)) return Buffer.from(numberArrays[vr].from([value].flat()).buffer);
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
    "00080008": ["CS", "ORIGINAL\\PRIMARY\\AXIAL"], "0008103E": ["LO", "Axial"], "00180050": ["DS", 2], "0020000E": ["UI", series], "00200011": ["IS", 1],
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

// Returns the UID of a storage class from its last numbers, such as "1.2" for a mammogram.
export const storageClass = (suffix) => `1.2.840.10008.5.1.4.1.1.${suffix}`;

// Returns a sequence element.
export const items = (...sets) => ["SQ", sets];

// Returns a code sequence.
export function code(meaning, value = "1", scheme = "99TEST") {
  return items({ "00080100": ["SH", value], "00080102": ["SH", scheme], "00080104": ["LO", meaning] });
}

// Returns the elements of each instance of a new series, to be passed to file. The argument shared
// comes from studyElements, and each of the contents holds one instance's own elements.
export function seriesOf(shared, sopClass, modality, description, ...contents) {
  const series = newUID();
  return contents.map((elements, i) => ({
    ...shared,
    "00080016": ["UI", storageClass(sopClass)], "00080018": ["UI", `${series}.${i + 1}`], "00080060": ["CS", modality],
    "0008103E": ["LO", description], "0020000E": ["UI", series], "00200011": ["IS", 9], "00200013": ["IS", i + 1],
    ...elements,
  }));
}

// The greys of the asymmetric image: top left, top right, bottom left and bottom right.
export const quarterGreys = [200, 150, 100, 50];

// Returns the elements of an 8-bit image whose window shows each value as it is. The function grey
// gets a pixel's place, from 0 to 1, and its frame. By default each quarter has its own grey, so
// that every flip and rotation looks different.
export function greyImage({
  columns = 64, rows = 64, frames = 1, grey = (x, y) => quarterGreys[2 * (y >= 0.5) + (x >= 0.5)],
} = {}) {
  const pixels = Uint8Array.from({ length: columns * rows * frames }, (_, at) =>
    grey((at % columns) / columns, (Math.floor(at / columns) % rows) / rows, Math.floor(at / columns / rows)));
  return {
    "00280002": ["US", 1], "00280004": ["CS", "MONOCHROME2"], "00280008": ["IS", frames > 1 ? frames : undefined],
    "00280010": ["US", rows], "00280011": ["US", columns], "00280100": ["US", 8], "00280101": ["US", 8],
    "00280102": ["US", 7], "00280103": ["US", 0], "00281050": ["DS", 128], "00281051": ["DS", 256],
    "7FE00010": ["OB", Buffer.from(pixels)],
  };
}

// Returns the elements of an overlay plane. The function isSet gets a place in the plane, from 0
// to 1. By default it draws the letter L. The origin is a row and a column, from 1.
export function overlayPlane({
  group = "6000", columns = 64, rows = 64, origin = [1, 1], isSet = (x, y) => x < 0.25 || y >= 0.75,
} = {}) {
  const bits = Buffer.alloc(2 * Math.ceil((columns * rows) / 16));
  for (let at = 0; at < columns * rows; at++) {
    if (isSet((at % columns) / columns, Math.floor(at / columns) / rows)) bits[at >> 3] |= 1 << (at % 8);
  }
  return {
    [`${group}0010`]: ["US", rows], [`${group}0011`]: ["US", columns], [`${group}0040`]: ["CS", "G"],
    [`${group}0050`]: ["SS", origin], [`${group}0100`]: ["US", 1], [`${group}0102`]: ["US", 0],
    [`${group}3000`]: ["OW", bits],
  };
}

// Reads a video of 20 frames of 80 by 48 pixels.
export const clip = (name) => readFile(new URL(`../../../dicomsvc/dicomweb/internal/remux/testdata/${name}`, import.meta.url));
const words = (...values) => Buffer.from(Uint32Array.from(values).buffer);

// Returns a file whose Pixel Data is one fragment in the syntax 1.2.840.10008.1.2.4.SUFFIX.
export function encapsulated(elements, suffix, stream) {
  const even = (bytes) => Buffer.concat([bytes], bytes.length + (bytes.length % 2));
  const native = file({ ...elements, "7FE00010": undefined });
  const syntax = even(Buffer.from(`1.2.840.10008.1.2.4.${suffix}`));
  const at = native.indexOf("1.2.840.10008.1.2.1\0");
  native.writeUInt16LE(syntax.length, at - 2);
  native.writeUInt32LE(native.readUInt32LE(140) + syntax.length - 20, 140);
  return Buffer.concat([
    native.subarray(0, at), syntax, native.subarray(at + 20), words(0x00107fe0), Buffer.from("OB\0\0"),
    words(-1, 0xe000fffe, 0, 0xe000fffe, even(stream).length), even(stream), words(0xe0ddfffe, 0),
  ]);
}
