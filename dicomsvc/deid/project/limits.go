package project

const (
	// profilesMax is the most named profiles of a ring.
	profilesMax = 1000
	// nameBytesMax bounds the name of a profile.
	nameBytesMax = 40
	// DocumentBytesMax bounds a profile in JSON. The catalog allows 256 KiB for a setting.
	DocumentBytesMax = 200 << 10
	// studiesCached is the most studies whose patient one Project keeps in memory.
	studiesCached = 1024
)
