package admin

import (
	"archive/tar"
	"cmp"
	"fmt"
	"log/slog"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/seal"
	"osteon/dicomsvc/status"
	"osteon/node/health"
	"osteon/node/member"
	"osteon/raft/catalog"
)

// studyAPI finds, shows, verifies and exports studies.
type studyAPI struct {
	member   *member.Member
	cat      *catalog.Catalog
	health   *health.Reporter
	backlog  *backlog.Queue
	query    *query.Service
	retrieve *retrieve.Service
	sealer   *seal.Sealer
	warmer   *seal.Warmer
	log      *slog.Logger
}

func (h *studyAPI) show(c call) (health.StudyReport, error) {
	if err := requireStudy(c, h.query.Reach(c.by, access.Query), c.uid()); err != nil {
		return health.StudyReport{}, err
	}
	return h.health.Study(c.ctx, c.uid())
}

func (h *studyAPI) verify(c call) (health.VerifyReport, error) {
	return h.health.Verify(c.ctx, c.by, c.uid())
}

func (h *studyAPI) page(c call, p page) (uids []string, next string, err error) {
	uids, err = h.cat.StudiesAfter(c.ctx, cmp.Or(p.token, c.query.Get("uid")), p.size)
	if len(uids) == p.size {
		next = uids[p.size-1]
	}
	return uids, next, err
}

func (h *studyAPI) seal(c call) (none, error) {
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return none{}, err
	}
	return none{}, h.sealer.SealNow(c.ctx, c.uid())
}

// export answers with a tar of Part 10 files, in order of series and instance.
func (h *studyAPI) export(w *response, c call) error {
	sel := query.Selection{StudyInstanceUIDs: []string{c.uid()}, Original: c.query.Has("original")}
	out := tar.NewWriter(w)
	count := 0
	for in, err := range h.query.Instances(c.ctx, c.by, sel) {
		if err == nil {
			count++
			err = h.exportInstance(c, out, in, count)
		}
		if err != nil {
			if w.started {
				h.log.Error("export broke off", "err", err)
			}
			return err
		}
	}
	if count == 0 {
		return status.ErrNotFound
	}
	return out.Close()
}

func (h *studyAPI) exportInstance(c call, out *tar.Writer, in *retrieve.Instance, number int) error {
	o, err := h.retrieve.Open(c.ctx, c.by, in)
	if err != nil {
		return err
	}
	defer o.Close()
	o.RequireHash()
	meta := dicom.AppendMeta(nil, in.SOPClassUID, in.SOPInstanceUID, in.TransferSyntaxUID, dul.ImplementationClassUID, dul.ImplementationVersion, "")
	header := &tar.Header{
		Name: fmt.Sprintf("%08d.dcm", number), Mode: 0o600, Size: int64(len(meta)) + o.Size(), Format: tar.FormatPAX,
	}
	if err := out.WriteHeader(header); err != nil {
		return err
	}
	if _, err := out.Write(meta); err != nil {
		return err
	}
	_, err = o.WriteTo(out)
	return err
}
