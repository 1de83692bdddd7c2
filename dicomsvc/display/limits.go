package display

const (
	// queryBytesMax bounds a link. It has room for namedMax UIDs of full length.
	queryBytesMax = 8 << 10
	// namedMax is how many study UIDs or accession numbers a link may list.
	namedMax = 100
	// studiesMax bounds the studies that one search of a link reads.
	studiesMax = 5000
)
