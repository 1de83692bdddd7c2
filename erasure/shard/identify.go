package shard

// Identify returns the header of a shard file of size bytes whose pack is not known. It does not
// close from. Errors: [ErrVersion], [CorruptError].
func Identify(from Source, size int64, name Name) (Header, error) {
	r, err := openFrom(from, size, location{encode: name.Encode, index: name.Index})
	if err != nil {
		return Header{}, err
	}
	return r.h, nil
}
