package dispatch

const (
	// ItemsMax bounds the studies or the entries that one request names.
	ItemsMax = 1000
	// ListedMax bounds the entries of one listing.
	ListedMax = 1000
	// CountMax is where counting a queue stops.
	CountMax = 100_000
	// problemsMax is how many held-back or failed objects an entry names. All of them are counted.
	problemsMax = 100
	// uidBytesMax is above the standard's 64, because the archive stores longer UIDs too.
	uidBytesMax = 256

	// stowInstancesMax and stowBytesMax bound one STOW-RS request, whose objects are all open at once.
	// A larger instance travels alone.
	stowInstancesMax = 32
	stowBytesMax     = 32 << 20
)
