package dicomweb

import (
	"net/http"

	"osteon/dicomsvc/dicom"
)

// video answers for the rendered resource of a video: the stream as it is stored, whole or in ranges (PS3.18 §8.7.4), to who takes its media type. Nothing is decoded.
func (g *rendering) video(w http.ResponseWriter, r *request) *problem {
	media := mediaOfSyntax(g.in.TransferSyntaxUID)
	changed := r.list != ""
	for _, p := range r.params {
		changed = changed || p.name != "accept"
	}
	if changed {
		return newProblem(http.StatusNotAcceptable, "the instance is a video, so it cannot be split into frames or transformed",
			"ask for /rendered in "+media+", without parameters")
	}
	if _, ok := r.accept.choose([]offer{{media: media}}); !ok {
		return newProblem(http.StatusNotAcceptable, "the instance is a video in "+dicom.SyntaxOf(g.in.TransferSyntaxUID).Name+" and cannot be rendered as an image",
			"ask for "+media)
	}
	stored := pixels{server: g.server, in: g.in, table: g.table, obj: g.obj, syntax: g.in.TransferSyntaxUID, width: 1}
	body, err := stored.payload(1)
	if err != nil {
		return failure(err)
	}
	return g.server.sendPayload(w, r, media, etagOf(g.in.Digest[:], "video"), body)
}
