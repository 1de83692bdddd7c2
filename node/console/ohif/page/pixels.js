// Makes OHIF draw an image as the archive does. The archive decodes the frames that OHIF would
// decode wrongly, and renders the images whose lookup tables or colours OHIF would ignore.

import { instanceOf, ohif, pixelShape } from "./images.js";
import { isMisdecoded, isRendered, windowOf, withGroup } from "./rendering.js";

/** @import {Instance} from "./images.js" */
/** @typedef {(imageId: string, options: object) => {promise: Promise<any>}} Loader */

const askDecoded = `?accept=${encodeURIComponent('multipart/related; type="application/octet-stream"; transfer-syntax=1.2.840.10008.1.2.1')}`;

/**
 * Corrects OHIF's answers about an image. Each function gets the image and that answer.
 * @type {Record<string, (image: Instance, answer: any) => object | undefined>}
 */
const corrections = {
  imagePixelModule: (image, { rows, columns }) => (!isRendered(image) ? undefined : {
    rows, columns, samplesPerPixel: 3, photometricInterpretation: "RGB", planarConfiguration: 0,
    bitsAllocated: 8, bitsStored: 8, highBit: 7, pixelRepresentation: 0,
  }),
  modalityLutModule(image) {
    const { RescaleSlope: slope, RescaleIntercept: intercept, RescaleType: rescaleType } = withGroup(image, "PixelValueTransformationSequence");
    if (isRendered(image)) return {};
    return slope ? { rescaleSlope: Number(slope), rescaleIntercept: Number(intercept ?? 0), rescaleType } : undefined;
  },
  voiLutModule(image) {
    const own = isRendered(image) ? { center: 128, width: 256 } : windowOf(image);
    return own ? { windowCenter: [own.center], windowWidth: [own.width], voiLutFunction: own.shape } : {};
  },
  // Pixels without a spacing need not be square. Lengths on such an image stay in pixels.
  imagePlaneModule: (image, plane) => (plane?.pixelSpacing === 1 ? { ...plane, rowPixelSpacing: pixelShape(image) } : plane),
  overlayPlaneModule: () => ({ overlays: [] }), // overlays.js draws them
};

let isAsking = false;

/**
 * A metadata provider for cornerstone, which must come before OHIF's own.
 * @param {string} type
 * @param {unknown} imageId
 * @returns {object | undefined} undefined leaves the answer to OHIF
 */
export function correctedMetadata(type, imageId) {
  if (isAsking || typeof imageId !== "string" || !imageId.startsWith("wadors:")) return undefined;
  if (imageId.endsWith(askDecoded)) return ohif.cornerstone.metaData.get(type, imageId.replace(askDecoded, ""));
  if (!Object.hasOwn(corrections, type)) return undefined;
  isAsking = true;
  try {
    const image = instanceOf(imageId);
    return image && corrections[type](image, ohif.cornerstone.metaData.get(type, imageId));
  } finally {
    isAsking = false;
  }
}

/**
 * @param {string} imageId
 * @returns {Promise<object>} the archive's rendering, as a colour image of cornerstone. Its probe
 * then shows colours, which nobody takes for Hounsfield units.
 */
async function loadRendered(imageId) {
  const response = await fetch(`${imageId.replace("wadors:", "")}/rendered`, { headers: { Accept: "image/png" } }).catch(() => undefined);
  if (!response?.ok) throw Object.assign(new Error("the archive has not rendered the image"), { status: response?.status ?? 0 });
  const picture = await createImageBitmap(await response.blob());
  const { width, height } = picture;
  const context = /** @type {OffscreenCanvasRenderingContext2D} */ (new OffscreenCanvas(width, height).getContext("2d", { willReadFrequently: true }));
  context.drawImage(picture, 0, 0);
  const { data } = context.getImageData(0, 0, width, height);
  const scalarData = new Uint8Array(3 * width * height);
  for (let from = 0, to = 0; from < data.length; from++) {
    if (from % 4 < 3) scalarData[to++] = data[from];
  }
  const { metaData, utilities, Enums } = ohif.cornerstone;
  const { rowPixelSpacing, columnPixelSpacing } = metaData.get("imagePlaneModule", imageId);
  const layout = { width, height, numberOfComponents: 3 };
  return {
    ...layout, imageId, columns: width, rows: height, rowPixelSpacing, columnPixelSpacing, color: true, rgba: false, invert: false,
    photometricInterpretation: "RGB", minPixelValue: 0, maxPixelValue: 255, slope: 1, intercept: 0, windowCenter: 128, windowWidth: 256,
    dataType: "Uint8Array", sizeInBytes: scalarData.length, imageQualityStatus: Enums.ImageQualityStatus.FULL_RESOLUTION,
    getPixelData: () => scalarData, voxelManager: utilities.VoxelManager.createImageVoxelManager({ ...layout, scalarData }),
  };
}

/**
 * Gives an image without a window one over its values, without the padding (PS3.3 §C.7.5.1.1.2).
 * @param {any} loaded an image of cornerstone
 * @param {Instance} image
 * @returns {void}
 */
function windowWithoutPadding(loaded, { PixelPaddingValue: first, PixelPaddingRangeLimit: last, PixelRepresentation: signed }) {
  const { rescaleSlope = 1, rescaleIntercept = 0 } = loaded.preScale?.scaled ? loaded.preScale.scalingParameters : {};
  const [from, to] = [first, last ?? first].map((value) => (signed ? (value << 16) >> 16 : value)).sort((a, b) => a - b);
  let [low, high] = [Infinity, -Infinity];
  for (const value of loaded.getPixelData()) {
    const stored = Math.round((value - rescaleIntercept) / rescaleSlope);
    if (stored < from || stored > to) [low, high] = [Math.min(low, value), Math.max(high, value)];
  }
  if (low < high) Object.assign(loaded, ohif.cornerstone.utilities.windowLevel.toWindowLevel(low, high));
}

/**
 * @param {Loader} own OHIF's image loader
 * @returns {Loader} the loader that takes its place
 */
export function imageLoader(own) {
  /** @type {(imageId: string, options: object) => Promise<object>} */
  async function load(imageId, options) {
    const image = instanceOf(imageId);
    if (!image) return own(imageId, options).promise;
    if (isRendered(image)) return loadRendered(imageId);
    let loaded = isMisdecoded(image) ? undefined : await own(imageId, options).promise.catch((error) => {
      if (error?.status !== undefined || image.SamplesPerPixel > 1) throw error; // decoding may change the colour space
    });
    // JPEG 2000 has a sign of its own, which OHIF believes where the data set has another.
    if (!loaded || (loaded.imageFrame?.imageInfo?.signed === false && image.PixelRepresentation === 1 && !loaded.color)) {
      loaded = Object.assign(await own(imageId + askDecoded, options).promise, { imageId });
    }
    if (!loaded.color && typeof image.PixelPaddingValue === "number" && !windowOf(image)) windowWithoutPadding(loaded, image);
    return loaded;
  }
  return (imageId, options) => ({ promise: load(imageId, options) });
}

/** @type {WeakMap<object, boolean>} whether each viewport's last image was MONOCHROME1 */
const wasInverted = new WeakMap();

/**
 * Gives a viewport the polarity and the window function of its new image. By itself, it stays
 * inverted after MONOCHROME1, and keeps the function of the stack's first image.
 * @param {any} viewport
 * @returns {void}
 */
export function followImage(viewport) {
  if (!viewport?.csImage || viewport.useCPURendering) return;
  const { invert, voiLUTFunction = "LINEAR" } = viewport.csImage;
  if (viewport.VOILUTFunction !== voiLUTFunction) viewport.setVOILUTFunction(voiLUTFunction, true);
  if (wasInverted.get(viewport) && !invert) viewport.setInvertColor(false);
  wasInverted.set(viewport, invert);
}
