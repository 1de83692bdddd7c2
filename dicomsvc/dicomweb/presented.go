package dicomweb

import (
	"encoding/hex"
	"image"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/verdict"
)

// presentation is a presentation state that an image is shown by.
type presentation struct {
	in     *retrieve.Instance
	header *dicom.Dataset
}

// rendered answers Retrieve Rendered Instance for a presentation state with the first image that it is about, shown by it.
func (p *presentation) rendered(w http.ResponseWriter, r *request, ask *rendering) *problem {
	refs := p.references()
	if len(refs) == 0 {
		return newProblem(http.StatusNotAcceptable, "the presentation state refers to no image", "retrieve the instance, or its metadata")
	}
	if len(refs) > 1 {
		r.warn(w.Header(), "The presentation state refers to "+strconv.Itoa(len(refs))+" images, and only the first is shown. To see the others, use WADO-URI with presentationUID.")
	}
	r.series, r.instance, r.list = refs[0].series, refs[0].instance, refs[0].frame
	ask.state = p
	bad := ask.send(w, r)
	if bad != nil && bad.status == http.StatusNotFound {
		bad.what = "the image that the presentation state refers to is not stored in its study, or lacks that frame"
	}
	return bad
}

// imageReference names an image, and the first frame that is meant; empty: any.
type imageReference struct{ series, instance, frame string }

func (p *presentation) references() (list []imageReference) {
	for _, series := range dicom.ItemsOf(p.header, dicom.ReferencedSeriesSequence) {
		for _, sop := range dicom.ItemsOf(series, dicom.ReferencedImageSequence) {
			ref := imageReference{series.String(dicom.SeriesInstanceUID), sop.String(dicom.ReferencedSOPInstanceUID), sop.String(dicom.ReferencedFrameNumber)}
			if isUID(ref.series) && isUID(ref.instance) {
				list = append(list, ref)
			}
		}
	}
	return list
}

// presentationOf returns the presentation state that a WADO-URI request names (PS3.18 §9.5.1.2.7), nil when it names none. It lies in the study of the image.
func (s *Server) presentationOf(r *request, q map[string]string) (*presentation, *problem) {
	if q["presentationUID"] == "" && q["presentationSeriesUID"] == "" {
		return nil, nil
	}
	if !isUID(q["presentationUID"]) || !isUID(q["presentationSeriesUID"]) || q["region"] != "" || q["windowCenter"] != "" || q["windowWidth"] != "" {
		return nil, newProblem(http.StatusBadRequest, "a presentation state needs two UIDs, and cannot be combined with a region or a window",
			"give presentationSeriesUID and presentationUID, and leave region, windowCenter and windowWidth out")
	}
	only := query.Selection{StudyInstanceUIDs: []string{r.study}, SeriesInstanceUIDs: []string{q["presentationSeriesUID"]}, SOPInstanceUIDs: []string{q["presentationUID"]}}
	for found, err := range verdict.Into(&r.verdict, s.archive.Headers(r.Context(), r.who, only)) {
		if err != nil {
			return nil, failure(err)
		}
		p := &presentation{found.Instance, found.Header}
		if !slices.ContainsFunc(p.references(), func(ref imageReference) bool { return ref.instance == r.instance }) {
			return nil, newProblem(http.StatusBadRequest, "the presentation state does not refer to this image", "name one that refers to it, or leave it out")
		}
		return p, nil
	}
	return nil, newProblem(http.StatusNotFound, "the presentation state is not stored in the study of the image", "search for the instances of modality PR in the study")
}

// present has the image shown by the presentation state.
func (g *rendering) present(r *request) *problem {
	v := g.look.view
	if v.Window != nil || !v.Part.Empty() || v.Mirror || v.Flip {
		return newProblem(http.StatusBadRequest, "a presentation state sets its own displayed area and window", "leave out window, and give only the width and height in viewport")
	}
	frame, err := strconv.Atoi(r.list)
	if err != nil || frame < 1 {
		frame = 1
	}
	img, view, err := g.img.Presented(g.state.header, frame-1)
	if err != nil {
		return renderFailure(err)
	}
	view.Columns, view.Rows, view.Patient, view.Technique = v.Columns, v.Rows, v.Patient, v.Technique
	g.img, g.look.view, r.list = img, view, strconv.Itoa(frame)
	return nil
}

// stateTag names the presentation state in an entity tag.
func (g *rendering) stateTag() string {
	if g.state == nil {
		return ""
	}
	return "-" + hex.EncodeToString(revision(g.state.in)[:8])
}

// region is a part of an image in shares of its sides: left, top, right and bottom (PS3.18 §9.5.1.2.5).
type region [4]float64

func parseRegion(value string) (*region, *problem) {
	var out region
	fields := strings.Split(value, ",")
	ok := len(fields) == len(out)
	for i := 0; ok && i < len(out); i++ {
		var err error
		out[i], err = strconv.ParseFloat(fields[i], 64)
		ok = err == nil && out[i] >= 0 && out[i] <= 1
	}
	if !ok || out[0] >= out[2] || out[1] >= out[3] {
		return nil, badLook("region", "give left,top,right,bottom as numbers from 0.0 to 1.0, for example 0,0,0.5,0.5")
	}
	return &out, nil
}

// part is the region in pixels: all that it touches.
func (g *region) part(f pixel.Format) image.Rectangle {
	columns, rows := float64(f.Columns), float64(f.Rows)
	return image.Rect(int(g[0]*columns), int(g[1]*rows), int(math.Ceil(g[2]*columns)), int(math.Ceil(g[3]*rows)))
}
