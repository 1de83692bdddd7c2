package everyday_test

// morePacks is how many more packs the large archive has.
const morePacks = largeStudies - smallStudies

// boundedGrowth has the work that reads more rows in the large archive, with the reason.
// The figures are as measured, because any margin would hide a scan. go test -v prints them.
var boundedGrowth = map[string]int{
	// The page is not full in the small archive.
	"HL7 log: type":          90,
	"console: rare modality": 101,
	"shared links":           122,
	"worklist: list":         268,

	// The pages show other studies, and a line costs more if its patient has many.
	"FHIR: two pages":              155,
	"console: fifth page":          114,
	"console: sorted by accession": 104,
	"console: sorted by patient":   91,

	// The total stops at 1,000 matches, and an uncopied one costs two more rows.
	"console: description": 1137,
	"console: oldest":      432,

	// These read the index entries of namesakes, until the page is full.
	"console: name":       290,
	"QIDO-RS: fuzzy name": 385,

	// It reads the first 200 patients of the worklist.
	"quality control: a page": 618,

	// These read a dictionary, which has each word of a name or each referrer only once.
	"QIDO-RS: part of a name": 642,
	"console: no match":       564,
	"console: referrer":       2072,

	// Each month has at most one counter for each modality, site, sender and station.
	"statistics":         4279,
	"GET /v1/statistics": 4279,

	// The doctor checks the keys of the newest 5,000 packs.
	"doctor":                      morePacks,
	"GET /v1/nodes/{node}/doctor": morePacks,
	"GET /v1/support":             morePacks,
	// Without a decoder, it also searches another 2,500 studies for JPEG 2000, until it has seen all.
	"first doctor":  morePacks + 10584,
	"second doctor": morePacks + 8700,

	// The scrubber compares all packs with the disks, and rests after every 4,096. Its pages
	// depend on the random IDs of the packs, so this figure alone has a margin. The hourly forecast reads
	// at most 2,560 packs and 2,048 studies.
	"the first minutes": 3*morePacks + 1500,
}
