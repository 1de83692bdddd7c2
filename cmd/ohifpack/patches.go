package main

// These patches change what OHIF's configuration and extensions cannot. Most only call a function of
// node/console/ohif/page, through window.config.
//
// OHIF's components have passed through the React compiler, which keeps each element in $ until the
// values that it was made from change. A patch that adds another value must defeat that cache.

const (
	app       = "app.bundle.*.js"
	libraries = "3117.bundle.*.js" // those of the page; the workers have copies
	scripts   = "*.js"
)

// before and after insert text beside an anchor that occurs once.
func before(files, anchor, text string) patch { return patch{files, anchor, text + anchor, 1} }
func after(files, anchor, text string) patch  { return patch{files, anchor, anchor + text, 1} }

var imagePatches = []patch{
	// The page draws the overlay planes, in place of OHIF's tool.
	after(scripts, `const addRetrieveBulkData = (instance)=>{`, ` window.config.noteOverlays(instance);`),
	// Cornerstone lets an extension replace the image loader, but not call the replaced one.
	{libraries, `('wadors', wadors_loadImage)`, `('wadors', window.config.imageLoader(wadors_loadImage))`, 1},

	// OHIF would give a video or a slide the letters of an axial slice.
	before(scripts, `if (!viewportData || cameraModifiedTime === 0) {`,
		`if (['video', 'wholeSlide'].includes(esm.getEnabledElement(element)?.viewport?.type)) return ''; `),
	// An image without direction cosines gets its letters from Patient Orientation.
	before(scripts, `if (!viewportData || cameraModifiedTime === 0) {`, `let letters; `),
	{scripts, `if (isDefaultValueSetForColumnCosine || isDefaultValueSetForRowCosine) {`,
		`if ((isDefaultValueSetForColumnCosine || isDefaultValueSetForRowCosine) && !(letters = window.config.edgeLetters(imageId))) {`, 1},
	{scripts, `children: markers[m]`,
		`children: letters ? markers[m].replace(/./g, axis => letters[axis] ?? '') : markers[m]`, 1},
	// A new pane can miss the first move of its camera, and would then have no letters.
	after(scripts, `|| cameraModifiedTime === 0`, ` && esm.getEnabledElement(element)?.viewport?.viewportStatus !== 'rendered'`),
	after(scripts, `const cameraModifiedListener = ()=>setCameraModifiedTime(Date.now());`,
		` element.addEventListener(esm.Enums.Events.IMAGE_RENDERED, cameraModifiedListener, { once: true });`),

	// The conversions between pixels and millimetres swap the two spacings. With oblong pixels, that
	// misplaces overlays and the points of saved measurements.
	{scripts, `let { columnPixelSpacing, rowPixelSpacing } = imagePlaneModule;`,
		`let { columnPixelSpacing: rowPixelSpacing, rowPixelSpacing: columnPixelSpacing } = imagePlaneModule;`, 4},

	// A new measurement would take its plane from its first point alone. It would then also appear,
	// with its values, on each reformat through that point. This leaves it the plane of its pane.
	{libraries, `if (viewRefSpecifier?.points) {`, `if (false) {`, 1},
	// A region from a saved report may lack its plane. It would then have no mean, and a maximum of
	// -Infinity. A single image has only one plane. In a volume, a circle lies in that of its pane.
	{scripts, `= resolveAnnotationNormal(annotation?.metadata);`,
		`= resolveAnnotationNormal(annotation?.metadata) ?? (image?.dimensions[2] === 1 ? Array.from(image.direction).slice(6) : undefined);`, 2},
	{scripts, `boundsMargin: worldRadius,`, `boundsMargin: worldRadius, annotation: { metadata: { ...annotation.metadata,
    viewPlaneNormal: annotation.metadata.viewPlaneNormal ?? viewport.getCamera().viewPlaneNormal } },`, 2},
	// A report keeps only the centre and one radius of a circle on a reformat. A radius along an
	// axis fits two planes, so such a circle shows its size, and no values of pixels.
	{scripts, "points[1]);\n                    const pointsInShape = ", `points[1]);
    const { inPlaneVector1: along, inPlaneVector2: across } = annotation.metadata.planeRestriction ?? {};
    const cosines = along && [0, 3, 6].map(at => along.reduce((sum, x, i) => sum + x * image.direction[at + i], 0));
    if (along && !across && [...along, ...cosines].some(cosine => Math.abs(cosine) > 0.9999)) continue;
    const pointsInShape = `, 2},

	// A slide's tiles would stay without their ICC profile if they were queued when that arrived.
	{"dicom-microscopy-viewer/*.js", `useIcc && item.hasUncorrectedTiles && `, `useIcc && `, 1},

	{app, `if (handler.sopClassUids.includes(instance.SOPClassUID)) {`,
		`if (handler.sopClassUids.includes(window.config.shownAs(instance, SOPClassHandlerIds.map(id => this.extensionManager.getModuleEntry(id))))) {`, 1},
}

var reportPatches = []patch{
	// A content item may lack its unit, refer to an image, and have items of its own.
	{scripts, "const { CodeValue } = MeasurementUnitsCodeSequence;\n        return `",
		"const { CodeValue = '' } = MeasurementUnitsCodeSequence ?? {};\n        return `", 1},
	after(scripts, `const contentItemFormatters = {`, ` IMAGE: item => window.config.referredImage(react, item),`),
	{scripts, "`[${ValueType} is not supported]`", "`[${ValueType ?? 'A reference to another item'} is not shown]`", 1},
	{scripts, `(0,esm.asArray)(contentSequence).map((contentItem, i)=>{`, `[contentSequence].flat().flatMap(function withChildren(item) {
    return item.ValueType === 'CONTAINER' ? [item] : [item, ...[item.ContentSequence ?? []].flat().flatMap(withChildren)];
  }).map((contentItem, i) => {`, 1},
	// A series may have several reports.
	{scripts, "if ($[0] !== instance) {\n        t0 = ", "if (true) {\n        t0 = ", 1},
	{scripts, "(0,jsx_runtime.jsx)(OHIFCornerstoneSRContainer, {\n                    container: instance\n                })",
		`displaySet.instances.map((container, key) => react.createElement(OHIFCornerstoneSRContainer, { container, key, containerNumberedTree: [key + 1] }))`, 1},
	// Measurements that OHIF cannot put on an image are shown as text.
	{scripts, "} = measurement;\n    if (!displaySet.keyImageDisplaySet) {", "} = measurement ?? {};\n    if (measurement && !displaySet.keyImageDisplaySet) {", 1},
	after(scripts, `if (!activeImageDisplaySetData || !referencedDisplaySetMetadata) {`,
		` return react.createElement(window.config.guardedPane(react),
      { ...props, content: OHIFCornerstoneSRTextViewport, wanted: [srDisplaySet.displaySetInstanceUID] });`),
}

// failurePatches replace a black pane or page with a message.
var failurePatches = []patch{
	// The archive answers 206 for an incomplete study, and dicomweb-client would show none of it.
	{scripts, `if (request.status === 200) {`, `if (request.status === 200 || request.status === 206) {`, 1},
	{app, `(0,jsx_runtime.jsx)(ViewportComponent, {`,
		`(0,jsx_runtime.jsx)(window.config.guardedPane(react), { content: ViewportComponent, wanted: displaySetInstanceUIDsToUse,`, 1},
	{app, `throw new Error('Unsupported displaySet');`, `return defaultReturn;`, 1},
	{app, "const title = `${t2}${t3}.`;", "const title = `${t2}.`;", 1}, // it prints "false"
	{app, `fallbackRender: t9,`,
		`fallbackRender: () => window.config.notice(react, 'OHIF has stopped after an error. Reload the page to start it again.'),`, 1},
}

const (
	addInstances = "src.DicomMetadataStore.addInstances(instances, true);"
	listStored   = "registerStoredInstanceImageIds(instances, resolvedDataSource);\n                " + addInstances
)

var savePatches = []patch{
	// OHIF lists a new object before it has stored it, which may change its series.
	{scripts, listStored + `
                for (const instance of instances){
                    await resolvedDataSource.store.dicom(instance, null, dicomDict);
                }`, `for (const instance of instances) {
          await window.config.save(instance, request => resolvedDataSource.store.dicom(instance, request, dicomDict));
        }
        ` + listStored, 1},
	// Each report gets a series of its own, so the dialog must not offer to add to one or replace it.
	{scripts, `if (!series.value || seen.has(series.value)) {`, `if (modality === 'SR' || !series.value || seen.has(series.value)) {`, 1},
	{scripts, `DESTINATIONS.map(`, `DESTINATIONS.filter(({ value }) => modality !== 'SR' || value === 'new').map(`, 1},
	// OHIF would keep a report's name in the browser, and propose it to the next user for any patient.
	{scripts, `const rememberedDescriptionCount = t5 === undefined ? 5 : t5;`, `const rememberedDescriptionCount = 0;`, 1},
	// OHIF treats a download as a save: it lists the object, and drops the work that it was made from.
	{scripts, addInstances + "\n                    if (instances.length !== 1) {",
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
	after(libraries, `unit2CodingValue.measurementMap = unitCodeMap;`, `
for (const [unit, code] of [['cm', 'cm'], ['cm²', 'cm2'], ['px²', '{pixels}'], ['px', '{pixels}']]) {
  unitCodeMap[unit] = unitCodeMap[code] = { CodeValue: code, CodingSchemeDesignator: 'UCUM', CodeMeaning: unit };
}
`),
	{scripts, "if ($[16] !== t5 || $[17] !== t7) {\n        t8 = /*#__PURE__*/ (0,jsx_runtime.jsxs)(ui_next_src.Button, {", // Save
		`if (true) { t8 = (0,jsx_runtime.jsxs)(ui_next_src.Button, { style: window.config.may.save ? undefined : { display: 'none' },`, 1},
	after(scripts, `const enableDownload = t6 === undefined ? false : t6`, ` && window.config.may.download`),
	after(scripts, `if (dataSource === 'download') {`, ` window.config.checkDownload();`),
	after(scripts, `if (dataSource === 'copyToClipboard') {`, ` window.config.checkDownload();`),
}

// startPatches put off work that the first image does not need.
var startPatches = []patch{
	// Only the first decoding worker starts at once. The others start when they get a task.
	before(libraries, "const worker = workerFn();", `workerProperties.workerFn = workerFn;
		if (i > 0 || workerName !== 'dicomImageLoader') { workerProperties.instances.push(null); continue; } `),
	{libraries, `workerProperties.instances.filter((instance) => instance !== null);`, `workerProperties.instances;`, 1},
}
