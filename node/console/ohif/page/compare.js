// The layout that shows a study beside an earlier one. OHIF's own fills spare panes with any report.

const id = "osteon-compare";

/**
 * @param {number} index the study's place in the address
 * @returns {object} selects that study's series of images
 */
function imagesOf(index) {
  return {
    studyMatchingRules: [{ attribute: "studyInstanceUIDsIndex", from: "options", required: true, constraint: { equals: { value: index } } }],
    seriesMatchingRules: [{ attribute: "numImageFrames", required: true, constraint: { greaterThan: { value: 0 } } }],
  };
}

/** @type {(selector: string) => object} */
const pane = (selector) => ({ viewportOptions: { toolGroupId: "default", allowUnmatchedView: true }, displaySets: [{ id: selector }] });

const protocol = {
  id,
  name: "Compare two studies",
  numberOfPriorsReferenced: 1,
  protocolMatchingRules: [{ attribute: "StudyInstanceUID", from: "prior", required: true, constraint: { notNull: true } }],
  toolGroupIds: ["default"],
  displaySetSelectors: { current: imagesOf(0), earlier: imagesOf(1) },
  defaultViewport: { ...pane("current"), displaySets: [{ id: "current", matchedDisplaySetsIndex: -1 }] },
  stages: [{
    name: "Side by side",
    viewportStructure: { layoutType: "grid", properties: { rows: 1, columns: 2 } },
    viewports: [pane("current"), pane("earlier")],
  }],
};

export const compareExtension = { id, getHangingProtocolModule: () => [{ name: id, protocol }] };
