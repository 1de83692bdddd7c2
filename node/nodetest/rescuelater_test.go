package nodetest

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

const curatedUID = "2.25.7"

// A curatedStudy has numbered images, and one series for each patient.
type curatedStudy struct {
	*scenario
	table io.Reader // nil for that of the backup
}

func (s *curatedStudy) put(number int, patient string) *object {
	o := &object{study: curatedUID, series: fmt.Sprint(curatedUID, ".", patient[0]), uid: fmt.Sprint(curatedUID, ".", number)}
	o.data = sure(dicom.ItemWith(
		dicom.SOPClassUID, objectClass, dicom.SOPInstanceUID, o.uid, dicom.PatientID, patient,
		dicom.StudyInstanceUID, o.study, dicom.SeriesInstanceUID, o.series,
	).Encode(nil, objectSyntax))
	time.Sleep(time.Second)
	sure(putObject(s.Context(), s.node("a1").Node(), o))
	time.Sleep(time.Second)
	return o
}

// seal also waits for the off-ring copy and its backup.
func (s *curatedStudy) seal() {
	s.ring.must(s.node("a1").Node().Archive().Sealer().SealNow(s.Context(), curatedUID))
	time.Sleep(3 * time.Minute)
}

func (s *curatedStudy) keepTable() { s.table = bytes.NewReader(s.backup()) }

// eraseAndReadmit keeps a table that has the study's tombstone. Image 2 then leaves limbo.
// inLimbo runs before that.
func (s *curatedStudy) eraseAndReadmit(inLimbo func()) {
	n := s.node("a1").Node()
	s.ring.must(n.Archive().Delete(s.Context(), personPrincipal, curate.Removal{Study: curatedUID}, "test", true))
	s.keepTable()
	s.put(2, "A")
	inLimbo()
	s.ring.must(n.Member().Do(s.Context(), personPrincipal, catalog.Readmit{Removal: catalog.Removal{Study: curatedUID}}))
	time.Sleep(5 * time.Minute)
	s.seal()
}

// Each story begins with image 1, of patient A, in a pack.
func TestARefillFollowsWhatCuratorsDid(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		story        func(s *curatedStudy, first *object)
		want         string
		deletedSince int
	}{
		"another patient's series was moved out": {want: "3 2", story: func(s *curatedStudy, first *object) {
			other, a := s.put(2, "B"), s.node("a1").Node().Archive()
			s.put(3, "A")
			s.seal()
			sure(a.Correct(s.Context(), a.Ring().AsSystem(), curate.Decision{
				New: true, Values: map[string]string{"PatientName": "B"},
				Correction: catalog.Correction{
					Kind: catalog.MoveSeries, Study: curatedUID, Series: other.series, ToUID: "2.25.88",
					To: catalog.PatientKey{ID: "B"}, Why: "test",
				},
			}))
			s.deleteImages(first)
		}},
		"only the catalog knows the stray": {want: "1 3 2", story: func(s *curatedStudy, _ *object) {
			s.keepTable()
			s.put(2, "B")
			s.put(3, "A")
			s.seal()
		}},
		"readmitted after the table": {want: "2 3", story: func(s *curatedStudy, _ *object) {
			s.eraseAndReadmit(func() {})
			s.refuse("/backup/")
			s.put(3, "A")
			s.seal()
		}},
		"readmitted after table and catalog": {want: "2", story: func(s *curatedStudy, _ *object) {
			s.refuse("/backup/")
			s.eraseAndReadmit(func() {})
		}},
		"in limbo in the catalog": {want: "2 3", story: func(s *curatedStudy, _ *object) {
			s.eraseAndReadmit(func() {
				time.Sleep(2 * time.Minute)
				s.refuse("/backup/")
			})
			s.put(3, "A")
			s.seal()
		}},
		"deleted after the table": {want: "1 2 3", deletedSince: 1, story: func(s *curatedStudy, _ *object) {
			second := s.put(2, "A")
			s.put(3, "A")
			s.seal()
			s.keepTable()
			s.deleteImages(second)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := &curatedStudy{scenario: newDenseRing(t, 476, 1, withCopy)}
				key, first := s.node("a1").BeginBackups(), s.put(1, "A")
				s.seal()
				c.story(s, first)

				r, order := s.refill(key, s.table)
				got := strings.ReplaceAll(strings.Join(order, " "), curatedUID+".", "")
				if got != c.want || !r.Whole() || r.DeletedSince != c.deletedSince {
					t.Errorf("got the images %q, want %q: %+v", got, c.want, r)
				}
			})
		})
	}
}
