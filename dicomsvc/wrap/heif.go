package wrap

import (
	"io"

	"osteon/dicomsvc/dicom"
)

// describeHEIF keeps a HEIC or AVIF picture undecoded, once its boxes show that it is complete.
func describeHEIF(d *dicom.Dataset, kind Kind, file *io.SectionReader) (content, error) {
	r := &boxReader{kind: kind, file: file}
	all := box{end: file.Size()}
	meta := r.find(all, "meta")
	hasIndex := meta.name != "" || r.find(all, "moov").name != ""
	meta.start += 4 // the version and flags
	hasData := r.find(all, "mdat").name != "" || r.find(meta, "idat").name != ""
	switch {
	case r.err != nil:
		return content{}, r.err
	case !hasIndex || !hasData:
		return content{}, damaged(kind, "it holds no complete picture")
	}
	return describeRaw(d, "Osteon does not decode "+string(kind), convertPicture), nil
}
