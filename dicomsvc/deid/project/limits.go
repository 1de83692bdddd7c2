package project

const (
	// profilesMax is the most named profiles of a ring.
	profilesMax = 1000
	// nameBytesMax bounds the name of a profile.
	nameBytesMax = 40
	// documentBytesMax bounds a stored profile. The catalog allows 256 KiB for a setting.
	documentBytesMax = 200 << 10
	// RequestBytesMax bounds a profile in JSON as people write it, with indentation.
	RequestBytesMax = 1 << 20
	// studiesCached is the most studies whose patient one Project keeps in memory.
	studiesCached = 1024
)
