package catalog

// EditionCompressed is the edition from which a data set may be stored in compressed form.
const EditionCompressed = 5

// compressedPackVersion is the layout of a pack's row that ends with Containers and SavedBytes.
// Only a pack with containers has it, and no node seals a container before EditionCompressed.
const compressedPackVersion = 2

// ReceivedBytes returns what PlainBytes would be without compression: the size of the pack's data
// sets as they were received, and of its manifest.
func (p *Pack) ReceivedBytes() int64 { return p.PlainBytes + p.SavedBytes }

// IsCompressed reports whether every version was sealed in compressed form. Such a pack cannot be
// made smaller by compression, even if its data did not shrink.
func (p *Pack) IsCompressed() bool { return p.Containers == p.Instances }

// countContainers returns Pack.Containers and Pack.SavedBytes. A stored copy is a container if and
// only if its length differs from the size of its data set.
func countContainers(versions []sealedVersion) (containers int, saved int64) {
	for i := range versions {
		if v := &versions[i]; v.entry.Size != v.in.Size {
			containers++
			saved += v.in.Size - v.entry.Size
		}
	}
	return containers, saved
}
