package desk_test

import (
	"flag"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/internal/desk"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

var many = flag.Int("open", 1200, "how many questions are open in the large ring")

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// ask adds a woman's study and a man's under each of some IDs.
func ask(t *testing.T, n *nodetest.Node, from, to int) {
	var items []catalog.AddItem
	for i := 2 * from; i < 2*to; i++ {
		name := []string{"OAK^OLIVE", "HAZEL^HUGO"}[i%2]
		who := dicom.ItemWith(dicom.PatientName, name, dicom.PatientSex, "FM"[i%2:][:1],
			dicom.PatientBirthDate, time.Date(1930+i%2, 2, 2+i/2%30000, 0, 0, 0, 0, time.UTC).Format("20060102"))
		uid := fmt.Sprint("1.2.", i)
		in := catalog.Instance{
			SOPInstanceUID: uid + ".1.1", SeriesInstanceUID: uid + ".1", StudyInstanceUID: uid, Size: 100, ReceivedAt: time.Now(),
			SOPClassUID: "1.2.840.10008.5.1.4.1.1.2", TransferSyntaxUID: dicom.ExplicitVRLittleEndian,
			PatientKey: catalog.PatientKey{ID: fmt.Sprint("P", i/2)}, PatientAttributes: must(who.Encode(nil, dicom.ExplicitVRLittleEndian)),
			StudyAttributes: must(dicom.ItemWith(dicom.StudyDate, "19990101").Encode(nil, dicom.ExplicitVRLittleEndian)),
		}
		in.Version = catalog.VersionOf(in.SOPInstanceUID, in.TransferSyntaxUID, in.Digest)
		items = append(items, catalog.AddItem{Instance: in, Holders: []place.NodeID{{1}, {2}}})
	}
	for some := range slices.Chunk(items, 200) {
		if _, _, err := n.Node().Catalog().Do(t.Context(), catalog.Principal{}, catalog.Add{Items: some}); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(time.Duration(to-from)*20*time.Millisecond + time.Minute) // for the background check
}

func processorTime() time.Duration {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// With -v -open 50000, this test prints the costs for a large migration.
func TestAPageAndAnAnswerReadNoMoreRowsWithManyQuestions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ring := nodetest.New(t, nodetest.Config{Configure: func(_ string, c *config.Config) {
			c.Seal.Quiet, c.Seal.Old = config.Duration(24*time.Hour), config.Duration(24*time.Hour) // the images do not exist
		}})
		defer ring.Close()
		n := ring.Found("a1", "a")
		ring.AwaitReady()
		d, cat := n.Node().Admin().Desk(), n.Node().Catalog()
		by := catalog.Principal{Kind: catalog.PrincipalSystem}
		measure := func(open int) (rows [2]int64) {
			const rounds = 10
			var page desk.Page
			var cpu [2]time.Duration
			for round := range rounds + 1 {
				for i, work := range []func(){
					func() { page = must(d.Page(t.Context(), by, desk.Filter{}, "", 50)) },
					func() {
						q := page.Questions[0]
						if o := must(d.Answer(t.Context(), by, desk.Bulk{Questions: []string{q.ID}, Answer: "keep", Why: "checked"}, false)); o.Answered != 1 {
							t.Fatalf("the answer is %+v", o)
						}
					},
				} {
					synctest.Wait()
					before, began := catalog.RowsRead(cat), processorTime()
					if work(); round > 0 {
						rows[i], cpu[i] = rows[i]+catalog.RowsRead(cat)-before, cpu[i]+processorTime()-began
					}
				}
			}
			if page.Total < open-3*rounds {
				t.Fatalf("%d questions are open, want about %d", page.Total, open)
			}
			t.Logf("%d open: a page reads %d rows in %v, and an answer %d in %v", open, rows[0]/rounds, cpu[0]/rounds, rows[1]/rounds, cpu[1]/rounds)
			return rows
		}
		ask(t, n, 0, 300)
		few := measure(300)
		ask(t, n, 300, *many)
		if got := measure(*many); got[0] > few[0]*5/4 || got[1] > few[1]*5/4 {
			t.Errorf("pages and answers read %v rows with %d open, and %v with 300", got, *many, few)
		}
	})
}

func TestAPageReadsNoMoreRowsWithALongWorklist(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ring := nodetest.New(t, nodetest.Config{Configure: func(_ string, c *config.Config) {
			c.Seal.Quiet, c.Seal.Old = config.Duration(24*time.Hour), config.Duration(24*time.Hour) // the images do not exist
		}})
		defer ring.Close()
		n := ring.Found("a1", "a")
		ring.AwaitReady()
		by, cat := catalog.Principal{Kind: catalog.PrincipalSystem}, n.Node().Catalog()
		order := func(id, date string) {
			entry := dicom.ItemWith(dicom.PatientID, id, dicom.PatientName, "OAK^OLIVE")
			dicom.SetItems(entry, dicom.ScheduledProcedureStepSequence, dicom.ItemWith(dicom.Modality, "CT",
				dicom.ScheduledStationAETitle, "CT1", dicom.ScheduledProcedureStepStartDate, date, dicom.ScheduledProcedureStepStartTime, "08"))
			if _, _, err := n.Node().Archive().Workflow().PutWorklistItem(t.Context(), by, entry); err != nil {
				t.Fatal(err)
			}
		}
		ask(t, n, 0, 3)
		order("P1", "20000301") // the last on the worklist
		orders := 0
		rowsWith := func(entries int) int64 {
			for ; orders < entries; orders++ {
				order(fmt.Sprint("W", orders), "20000201")
			}
			time.Sleep(time.Minute)
			synctest.Wait()
			before := catalog.RowsRead(cat)
			list := must(n.Node().Admin().Desk().Page(t.Context(), by, desk.Filter{}, "", 50)).Questions
			if len(list) < 3 || !list[0].InCare || list[0].Descriptions[0].ID != "P1" || list[1].InCare {
				t.Errorf("with %d entries, P1 is not the first question and alone in care: %+v", entries, list)
			}
			return catalog.RowsRead(cat) - before
		}
		rowsWith(10)
		if few, many := rowsWith(250), rowsWith(500); many > few {
			t.Errorf("a page reads %d rows with 500 entries on the worklist, and %d with 250", many, few)
		}
	})
}
