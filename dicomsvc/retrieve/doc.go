// Package retrieve reads stored instances: their bytes, their headers and their frame tables. It
// hides where the bytes are. They may be in a journal on this node or another, in a hot copy, or
// in the shards of a pack, and a read follows a version that is sealed or resealed under it.
//
// There are two doors. A [Service] checks a principal and applies corrections; the front ends use
// it. A [Source] checks nobody and opens the bytes as they were received; the archive's own
// workers use it. Both take an [Instance], which comes from a query or from [NewInstance].
//
//	object, err := service.Open(ctx, principal, instance)
//	if err != nil {
//		return err
//	}
//	defer object.Close()
//	_, err = object.WriteTo(w)
//
// A copy is stored plain or compressed, and an [Object] hides which: all its offsets are those of
// the data set. [Object.WriteTo] hashes a plain copy. Of a compressed copy it checks each chunk, and
// compares the SHA-256 in the trailer with the catalog's. It withholds the last bytes if a check
// fails, so no client receives a damaged object whole. copies.go explains how a read fails over.
//
// A Source caches headers, so that a metadata request touches no pixel data. A version's bytes
// never change, so no entry goes stale. Each cache has its own mutex, which is never held during a
// read. The manifest of a pack keeps each header as a description, which a [Copier] writes;
// describe.go draws that format.
package retrieve
