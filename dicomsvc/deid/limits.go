package deid

const (
	// KeyBytes is the length of a project's key.
	KeyBytes = 32
	// nameBytesMax leaves room for a profile's name in De-identification Method, whose VR is LO.
	nameBytesMax = 40
	// exceptionsMax is above the number of rows in table E.1-1.
	exceptionsMax = 1000
	// masksMax allows for every screen size of every scanner in a large hospital.
	masksMax = 1000
	// regionsMax bounds one mask. A screen has text along four edges.
	regionsMax = 64
	// allowMax is above the number of storage SOP classes.
	allowMax = 256
	// valueBytesMax bounds a replacement value and the texts that match a device.
	valueBytesMax = 1024
	// shiftDaysMin and shiftDaysMax bound how far dates move into the past.
	shiftDaysMin, shiftDaysMax = 366, 3652
	// ageYearsMax is the highest age that is kept. Higher ages are rare enough to identify a person.
	ageYearsMax = 90
	// A name of fewer than nameRunesMin letters is an initial, and a number of fewer than numberRunesMin
	// characters occurs by chance. A defined term is blanked only for a clue of termRunesMin characters.
	nameRunesMin, numberRunesMin, termRunesMin = 2, 4, 4
	// depthMax bounds nesting, including sequences that are found inside values of VR UN.
	depthMax = 64
	// keepBytes is the largest object that is read into memory whole. A CT slice has 0.5 MiB.
	keepBytes = 2 << 20
	// chunkBytes is how much pixel data a filter changes at a time.
	chunkBytes = 32 << 10
)
