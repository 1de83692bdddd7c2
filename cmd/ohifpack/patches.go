package main

// These patches change what OHIF does. Most only call a function of node/console/ohif/page, through
// window.config.

const (
	app     = "app.bundle.*.js"
	scripts = "*.js"
)

// before and after insert text beside an anchor that occurs once.
func before(files, anchor, text string) patch { return patch{files, anchor, text + anchor, 1} }
func after(files, anchor, text string) patch  { return patch{files, anchor, anchor + text, 1} }

var imagePatches = []patch{
	// The page draws the overlay planes, in place of OHIF's tool.
	after(scripts, `const addRetrieveBulkData = instance => {`, ` window.config.noteOverlays(instance);`),
	{app, `const OverlayData = instance[OverlayDataTag];`, `const OverlayData = null;`, 1},
	after(scripts, `window.cornerstoneTools = dist_esm;`, ` window.config.watchPanes();`),

	// OHIF would give a video the letters of an axial slice.
	before(scripts, `if (!viewportData || cameraModifiedTime === 0) {`,
		`if (esm.getEnabledElement(element)?.viewport?.type === 'video') return ''; `),
	// An image without direction cosines gets its letters from Patient Orientation.
	before(scripts, `if (!viewportData || cameraModifiedTime === 0) {`, `let letters; `),
	{scripts, `if (isDefaultValueSetForColumnCosine || isDefaultValueSetForRowCosine) {`,
		`if ((isDefaultValueSetForColumnCosine || isDefaultValueSetForRowCosine) && !(letters = window.config.edgeLetters(imageId))) {`, 1},
	{scripts, `}, markers[m])));`, `}, letters ? markers[m].replace(/./g, axis => letters[axis] ?? '') : markers[m])));`, 1},
	// A new pane can miss the first move of its camera, and would then have no letters.
	after(scripts, `|| cameraModifiedTime === 0`, ` && esm.getEnabledElement(element)?.viewport?.viewportStatus !== 'rendered'`),
	after(scripts, `const cameraModifiedListener = () => setCameraModifiedTime(Date.now());`,
		` element.addEventListener(esm.Enums.Events.IMAGE_RENDERED, cameraModifiedListener, { once: true });`),

	// Pixels without a spacing need not be square. Lengths on such an image stay in pixels.
	{app, "\n      rowPixelSpacing = columnPixelSpacing = 1;", ` rowPixelSpacing = window.config.pixelShape(instance); columnPixelSpacing = 1;`, 1},
	// The conversions between pixels and millimetres swap the two spacings. With oblong pixels, that
	// misplaces overlays and the points of saved measurements.
	{app, `let { columnPixelSpacing, rowPixelSpacing } = imagePlaneModule;`,
		`let { columnPixelSpacing: rowPixelSpacing, rowPixelSpacing: columnPixelSpacing } = imagePlaneModule;`, 2},

	// The loader takes the first letter of VOI LUT Function for its value, and then refuses the image.
	{app, "voiLutModule.voiLUTFunction[0])", "['LINEAR_EXACT', 'SIGMOID'].find(name => name === String(voiLutModule.voiLUTFunction)))", 1},

	// On a phone, the list of series would leave no room for the image.
	{scripts, `leftPanelClosed = false,`, `leftPanelClosed = innerWidth < 700,`, 1},

	// A viewport inverts MONOCHROME1 only for a new stack, and a thumbnail has no stack.
	before(app, `viewport.renderImageObject(imageOrVolume);`, `viewport.stackInvalidated = true; `),

	{app, `if (handler.sopClassUids.includes(instance.SOPClassUID)) {`,
		`if (handler.sopClassUids.includes(window.config.shownAs(instance, SOPClassHandlerIds.map(id => this.extensionManager.getModuleEntry(id))))) {`, 1},
}

var reportPatches = []patch{
	// A content item may lack its name or its unit, refer to an image, and have items of its own.
	{scripts, "    CodeMeaning\n  } = ConceptNameCodeSequence;", "    CodeMeaning\n  } = ConceptNameCodeSequence ?? {};", 2},
	{scripts, `}, CodeMeaning, ": ")`, `}, CodeMeaning, CodeMeaning && ": ")`, 1},
	{scripts, "CodeValue\n    } = MeasurementUnitsCodeSequence;\n    return `", "CodeValue = ''\n    } = MeasurementUnitsCodeSequence ?? {};\n    return `", 1},
	after(scripts, `const contentItemFormatters = {`, ` IMAGE: item => window.config.referredImage(react, item),`),
	{scripts, "`[${ValueType} is not supported]`", "`[${ValueType ?? 'A reference to another item'} is not shown]`", 1},
	{scripts, `container.ContentSequence?.map((contentItem, i) => {`, `[container.ContentSequence ?? []].flat().flatMap(function withChildren(item) {
    return item.ValueType === 'CONTAINER' ? [item] : [item, ...[item.ContentSequence ?? []].flat().flatMap(withChildren)];
  }).map((contentItem, i) => {`, 1},
	// A series may have several reports.
	{scripts, "react.createElement(OHIFCornerstoneSRContainer, {\n    container: instance\n  })",
		`displaySet.instances.map((container, key) => react.createElement(OHIFCornerstoneSRContainer, { container, key, containerNumberedTree: [key + 1] }))`, 1},
	// Measurements that OHIF cannot put on an image are shown as text.
	{scripts, "} = measurement;\n  if (!displaySet.keyImageDisplaySet) {", "} = measurement ?? {};\n  if (measurement && !displaySet.keyImageDisplaySet) {", 1},
	after(scripts, `if (!activeImageDisplaySetData || !referencedDisplaySetMetadata) {`,
		` return react.createElement(window.config.guardedPane(react),
      { ...props, content: OHIFCornerstoneSRTextViewport, wanted: [srDisplaySet.displaySetInstanceUID] });`),
}

// failurePatches replace a black pane or page with a message.
var failurePatches = []patch{
	{app, `react.createElement(ViewportComponent, {`,
		`react.createElement(window.config.guardedPane(react), { content: ViewportComponent, wanted: displaySetInstanceUIDsToUse,`, 1},
	{app, `throw new Error('Unsupported displaySet');`, `return defaultReturn;`, 1},
	{app, "${!isProduction && ` ${t('in')} ${context}`}", "", 1}, // it prints "false"
	after(app, `fallbackRender: props => `, `window.config.notice(react, 'OHIF has stopped after an error. Reload the page to start it again.') ?? `),
}

const addInstances = "src/* .DicomMetadataStore.addInstances */.H8.addInstances(instances, true);"

var savePatches = []patch{
	// OHIF lists a new object before it has stored it.
	{scripts, addInstances + `
        for (const instance of instances) {
          await resolvedDataSource.store.dicom(instance, null, dicomDict);
        }`, `for (const instance of instances) {
          await window.config.save(instance, request => resolvedDataSource.store.dicom(instance, request, dicomDict));
        }
        ` + addInstances, 1},
	// OHIF treats a download as a save: it lists the object, and drops the work that it was made from.
	{scripts, addInstances + "\n          if (instances.length !== 1) {",
		`window.config.exported.add(instances[0]); if (instances.length !== 1) {`, 2},
	after(scripts, `const naturalizedReport = await getReport();`, `
    if (window.config.exported.has(naturalizedReport)) {
      uiNotificationService.show({ title: 'Downloaded', type: 'info', duration: 10000,
        message: 'The file is not in the archive. Your work stays in this tab until you close it.' });
      return;
    }`),
	before(scripts, "} else if (promptResult.action === PROMPT_RESPONSES/* [\"default\"].CANCEL */.A.CANCEL) {",
		`if (!displaySetInstanceUIDs) return null; `),
	// OHIF saves every length as millimetres, also one in pixels or in an ultrasound's centimetres.
	after(scripts, `const args = toolClass.getTID300RepresentationArguments(tool, is3DMeasurement);`, `
    const stats = BaseAdapter3D.getCachedStats(tool.data.cachedStats ?? {}, tool.metadata);
    const unit = stats.unit ?? stats.areaUnit?.replace(/[²2]/, '');
    if (typeof unit === 'string') args.unit ??= unit;`),
	before(app, `unit2CodingValue.measurementMap = unitCodeMap;`, `
for (const [unit, code] of [['cm', 'cm'], ['cm²', 'cm2'], ['px²', '{pixels}'], ['px', '{pixels}']]) {
  unitCodeMap[unit] = unitCodeMap[code] = { CodeValue: code, CodingSchemeDesignator: 'UCUM', CodeMeaning: unit };
}
`),
	before(scripts, "onClick: e => {\n      e.stopPropagation();\n      if (actions?.createSR) {",
		`style: window.config.may.save ? undefined : { display: 'none' }, `),
	after(scripts, `const showDownloadButton = enableDownload`, ` && window.config.may.download`),
	after(scripts, `if (dataSource === 'download') {`, ` window.config.checkDownload();`),
	after(scripts, `if (dataSource === 'copyToClipboard') {`, ` window.config.checkDownload();`),
}

// startPatches put off work that the first image does not need.
var startPatches = []patch{
	// Each of seven WebGL contexts is made when a pane first uses it.
	{app, "for (let i = 0; i < count; i++) {\n            const offscreenMultiRenderWindow",
		"this.count = count;\n        this.grow = i => {\n            const offscreenMultiRenderWindow", 1},
	after(app, `getContextByIndex(index) {`, ` while (this.contexts.length <= index) this.grow(this.contexts.length);`),
	{app, `this._viewports.size % contexts.length;`, `this._viewports.size % contextPool.count;`, 1},
	// Only the first decoding worker starts at once. The others start when they get a task.
	before(app, "const worker = workerFn();", `workerProperties.workerFn = workerFn;
		if (i > 0 || workerName !== 'dicomImageLoader') { workerProperties.instances.push(null); continue; } `),
	{app, `workerProperties.instances.filter((instance) => instance !== null);`, `workerProperties.instances;`, 1},
	// Thumbnails need a WebGL context and shaders of their own.
	{scripts, `return options.getImageSrc(imageId);`, `return window.config.afterFirstImage().then(() => options.getImageSrc(imageId));`, 1},
}
