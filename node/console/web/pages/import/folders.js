// Judges the files of a dropped folder by their neighbours. This mirrors Survey in
// dicomsvc/importer/media, because the node sees the files one by one.

/** @import {Item} from "./batch.js" */
/** @import {Line} from "./upload.js" */

const viewerFile = /\.(exe|dll|jar|inf|html?)$/i;
const libraryFile = /\.(dll|jar)$/i;
const viewerFolder = /(viewer[^/]*|\.app|\/(ihe_pdi|html|help|icons|skins?))\/$/i;

/**
 * @param {Item} item
 * @returns {string[]} the folders above the file, with the dropped folder first
 */
function foldersOf({ path }) {
  return [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index + 1));
}

/**
 * @param {Item} item
 * @returns {string} the path, with each number in the file's name as 0
 */
function patternOf({ path }) {
  return path.replace(/\d+(?=[^/]*$)/g, "0");
}

/**
 * Passes over the manuals and icons of a disc's viewer. Other pictures beside DICOM files fail.
 * @param {Item[]} items
 * @returns {void}
 */
export function judgeFolders(items) {
  const images = items.filter(({ lines }) => lines.some(({ kind }) => kind === "dicom" || kind === "directory"));
  const withImages = new Set(images.flatMap(foldersOf));
  const patterns = new Set(images.map(patternOf));
  const withLibrary = new Set(items.filter(({ path }) => libraryFile.test(path)).map((item) => foldersOf(item).pop()));
  const isInViewer = (/** @type {Item} */ item) => foldersOf(item)
    .some((folder) => !withImages.has(folder) && (withLibrary.has(folder) || viewerFolder.test(folder)));
  const withViewer = new Set(items.filter((item) => viewerFile.test(item.path) || isInViewer(item))
    .map((item) => foldersOf(item)[0]));
  for (const item of items) {
    const [[top], [first]] = [foldersOf(item), item.lines];
    item.onDisc = withImages.has(top);
    if (first.kind === "other" && first.outcome === "skipped" && !first.of && patterns.has(patternOf(item))) {
      item.lines = [failed(first, "It is named like the DICOM files beside it, but it is not DICOM. Get a new copy.")];
    } else if (item.onDisc) {
      const place = { inViewer: isInViewer(item), hasViewer: withViewer.has(top) };
      item.lines = item.lines.map((line) => besideImages(line, place));
    }
  }
}

/**
 * @param {Line} line of a file in a folder with DICOM files
 * @param {{inViewer: boolean, hasViewer: boolean}} place
 * @returns {Line}
 */
function besideImages(line, { inViewer, hasViewer }) {
  const { name, kind, content } = line;
  if (line.outcome === "skipped" || kind !== "document" && !content) return line;
  if (inViewer || hasViewer && (content === "graphic" || content === "installer")) {
    return { name, kind: "other", outcome: "skipped", reason: "It seems to belong to the disc's viewer." };
  }
  if (kind !== "document") return line;
  const reason = "A document, picture or video among DICOM files is not stored unasked. To import it, drop it by itself.";
  return content ? failed(line, reason) : { name, kind, outcome: "skipped", reason };
}

/**
 * @param {Line} line
 * @param {string} reason
 * @returns {Line}
 */
function failed({ name }, reason) {
  return { name, kind: "other", outcome: "failed", reason };
}
