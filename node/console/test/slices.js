// Tells whether OHIF shows an image.

// Runs in the browser. Returns true if much of the viewport's canvas is gray, as a slice is and an
// empty viewport is not. OHIF draws thumbnails on other canvases, which must not count.
export function sliceIsDrawn() {
  const canvas = document.querySelector(".cornerstone-viewport-element canvas");
  if (!canvas?.width || !canvas.height) return false;
  const side = 32;
  const small = new OffscreenCanvas(side, side).getContext("2d", { willReadFrequently: true });
  small.drawImage(canvas, 0, 0, side, side);
  const { data } = small.getImageData(0, 0, side, side);
  const gray = data.filter((red, at) => at % 4 === 0 && red > 24 && red < 240 && red === data[at + 1] && red === data[at + 2]);
  return gray.length > 0.03 * side * side;
}

// Waits until OHIF has drawn a slice.
export async function seeSlices(page) {
  await page.waitForFunction(sliceIsDrawn, null, { polling: 100 });
}
