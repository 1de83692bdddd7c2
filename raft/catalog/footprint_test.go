package catalog

import (
	"crypto/sha256"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/dicom"
	"osteon/erasure/place"
)

var (
	footprintStudies = flag.Int("footprint.studies", 1000, "studies of 200 instances in the catalog of BenchmarkFootprint")
	footprintEdition = flag.Int("footprint.edition", Edition, "edition of the ring in BenchmarkFootprint")
)

// A hospital generates CT studies of 200 instances in four series. Identifiers, times, keys and
// compressed sizes are as hard to compress as real ones.
type hospital struct {
	random     *rand.Rand
	randomUIDs bool // UIDs end in 128 random bits instead of a timestamp and a counter
	now        time.Time
	counter    int
}

func newHospital(randomUIDs bool) *hospital {
	return &hospital{random: rand.New(rand.NewPCG(1, 2)), randomUIDs: randomUIDs, now: at(0)}
}

func (h *hospital) uid(day time.Time) string {
	if h.randomUIDs {
		return fmt.Sprintf("1.3.46.670589.33.1.%d.%d", h.random.Uint64(), h.random.Uint64())
	}
	h.counter++
	return fmt.Sprintf("1.3.12.2.1107.5.1.4.73793.300000%s064417400%08d", day.Format("060102"), h.counter)
}

func (h *hospital) word() string {
	b := make([]byte, 5+h.random.IntN(5))
	for i := range b {
		b[i] = 'A' + byte(h.random.IntN(26))
	}
	return string(b)
}

func (h *hospital) fill(b []byte) []byte {
	for i := range b {
		b[i] = byte(h.random.Uint32())
	}
	return b
}

// study returns the instances of the next study, which belongs to a new patient.
func (h *hospital) study(t testing.TB) (list []AddItem) {
	h.now = h.now.Add(time.Duration(h.random.Int64N(int64(10 * time.Minute))))
	taken, date := h.now, h.now.Format("20060102")
	clock := func(d time.Duration) string { return taken.Add(d).Format("150405.000") }
	in := Instance{
		SOPClassUID: "1.2.840.10008.5.1.4.1.1.2", TransferSyntaxUID: "1.2.840.10008.1.2.1", StudyInstanceUID: h.uid(taken), Frames: 1,
		PatientKey: PatientKey{Issuer: "GENERAL", ID: strconv.Itoa(1e8 + h.random.IntN(1e8))}, ReceivedBy: nodeID(1), CallingAE: "CT1",
	}
	in.PatientAttributes = set(t, dicom.PatientName, h.word()+"^"+h.word(), dicom.PatientID, in.PatientKey.ID, dicom.IssuerOfPatientID, "GENERAL",
		dicom.PatientBirthDate, taken.AddDate(0, 0, -h.random.IntN(30000)).Format("20060102"), dicom.PatientSex, "F")
	in.StudyAttributes = set(t, dicom.StudyInstanceUID, in.StudyInstanceUID, dicom.StudyDate, date, dicom.StudyTime, clock(0),
		dicom.AccessionNumber, strconv.Itoa(1e9+h.random.IntN(1e9)), dicom.StudyID, strconv.Itoa(h.random.IntN(1e5)),
		dicom.StudyDescription, "CT chest and abdomen with contrast", dicom.ReferringPhysicianName, h.word()+"^"+h.word(), dicom.PatientAge, "061Y")
	for series, instances := range []int{2, 48, 50, 100} {
		in.SeriesInstanceUID = h.uid(taken)
		in.SeriesAttributes = set(t, dicom.SeriesInstanceUID, in.SeriesInstanceUID, dicom.Modality, "CT", dicom.SeriesNumber, strconv.Itoa(series+1),
			dicom.SeriesDate, date, dicom.SeriesTime, clock(0), dicom.SeriesDescription, "Axial 3.0 "+h.word(), dicom.BodyPartExamined, "CHEST",
			dicom.ProtocolName, "Chest abdomen routine", dicom.Manufacturer, "Manufacturer", dicom.InstitutionName, "General Hospital", dicom.StationName, "CT1")
		acquired := clock(0)
		for n := range instances {
			taken = taken.Add(time.Duration(10+h.random.IntN(25)) * time.Millisecond)
			h.now = h.now.Add(time.Duration(20e6 + h.random.Int64N(20e6)))
			in.SOPInstanceUID, in.ReceivedAt = h.uid(taken), h.now
			in.Digest = sha256.Sum256([]byte(in.SOPInstanceUID))
			in.Version = VersionOf(in.SOPInstanceUID, in.TransferSyntaxUID, in.Digest)
			in.PixelOffset = 7800 + 2*h.random.Int64N(4)
			in.Size = in.PixelOffset + 512*512*2
			in.Attributes = set(t, dicom.SpecificCharacterSet, "ISO_IR 192", dicom.ImageType, `ORIGINAL\PRIMARY\AXIAL`,
				dicom.InstanceCreationDate, date, dicom.InstanceCreationTime, clock(42*time.Second+time.Duration(h.random.Int64N(20e6))),
				dicom.SOPClassUID, in.SOPClassUID, dicom.SOPInstanceUID, in.SOPInstanceUID, dicom.AcquisitionDate, date, dicom.ContentDate, date,
				dicom.AcquisitionTime, acquired, dicom.ContentTime, clock(0), dicom.AcquisitionNumber, "1", dicom.InstanceNumber, strconv.Itoa(n+1),
				dicom.PhotometricInterpretation, "MONOCHROME2")
			for _, element := range [][2]uint16{{0x0010, 512}, {0x0011, 512}, {0x0100, 16}} { // Rows, Columns, Bits Allocated
				in.Attributes = append(binary.LittleEndian.AppendUint16(append(in.Attributes, 0x28, 0), element[0]), 'U', 'S', 2, 0)
				in.Attributes = binary.LittleEndian.AppendUint16(in.Attributes, element[1])
			}
			list = append(list, AddItem{Instance: in, Holders: []place.NodeID{nodeID(1), nodeID(2)}})
		}
	}
	return list
}

// seal returns the commands that seal a study into one 2+1 pack of compressed instances.
func (h *hospital) seal(list []AddItem) (SealBegin, Seal) {
	begin, seal := sealOf(0, list)
	h.fill(begin.Encode[:])
	h.fill(begin.Pack[:])
	seal.Encode, seal.WrappedKey = begin.Encode, h.fill(make([]byte, 72))
	for i := range seal.Roots {
		h.fill(seal.Roots[i][:])
	}
	offset := int64(0)
	for i := range seal.Entries {
		e := &seal.Entries[i]
		e.Offset, e.Size = offset, 160_000+h.random.Int64N(8000)
		offset += e.Size
	}
	return begin, seal
}

// store adds and seals studies. Sealing runs ten studies behind, as it does on a busy node.
func (h *hospital) store(t testing.TB, c *Catalog, studies int) {
	const behind = 10
	var waiting [][]AddItem
	for n := 0; n < studies || len(waiting) > 0; n++ {
		if n < studies {
			list := h.study(t)
			mustOK(t, apply(t, c, h.now, Add{Items: list}))
			waiting = append(waiting, list)
		}
		if len(waiting) > behind || n >= studies {
			begin, seal := h.seal(waiting[0])
			mustOK(t, apply(t, c, h.now, begin, seal))
			waiting = waiting[1:]
		}
	}
}

// footprint returns the bytes that Pebble's tables spend on a range of the catalog's tables.
func footprint(t testing.TB, c *Catalog, first, last table) float64 {
	t.Helper()
	n, err := c.db.EstimateDiskUsage(keyOf(first), keyOf(last+1))
	if err != nil {
		t.Fatal(err)
	}
	return float64(n)
}

// cpuTime returns the CPU time that this process has used.
func cpuTime(t testing.TB) time.Duration {
	var use syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &use); err != nil {
		t.Fatal(err)
	}
	return time.Duration(use.Utime.Nano() + use.Stime.Nano())
}

// TestFootprintOfAStudy bounds the instance tables of 200 instances, of which 32 bytes each are a digest.
func TestFootprintOfAStudy(t *testing.T) {
	for randomUIDs, most := range map[bool]int{false: 50, true: 69} {
		c := openTest(t)
		mustOK(t, apply(t, c, at(0), newEdition))
		newHospital(randomUIDs).store(t, c, 1)
		pack, err := newSealedIndex(func(key []byte) ([]byte, error) { return readKey(c.db, key) }, c.uids, c.tables).pack(1)
		if err != nil {
			t.Fatal(err)
		}
		total := 0
		for _, first := range pack.firsts {
			row, err := readKey(c.db, keyInstances(1, first))
			if err != nil {
				t.Fatal(err)
			}
			total += len(row)
		}
		if total < 32*200 || total > most*200 {
			t.Errorf("random UIDs %v: the tables take %d bytes, want 32 to %d an instance", randomUIDs, total, most)
		}
	}
}

// BenchmarkFootprint reports the disk space of a sealed instance: as the load leaves it, and by
// kind of row after a full compaction. It also reports the CPU time of the two reads that cover the
// whole catalog. Run it with -benchtime 1x.
func BenchmarkFootprint(b *testing.B) {
	for _, uids := range []string{"counted", "random"} {
		b.Run(uids, func(b *testing.B) {
			for b.Loop() {
				c, err := Open(Config{FS: vfs.Default, Dir: b.TempDir(), MAC: testMAC})
				if err != nil {
					b.Fatal(err)
				}
				mustOK(b, apply(b, c, at(0), editionAt(strconv.Itoa(*footprintEdition))))
				newHospital(uids == "random").store(b, c, *footprintStudies)
				report := func(name string, bytes float64) {
					b.ReportMetric(bytes/float64(*footprintStudies*200), name+"-B/instance")
				}
				if err := c.db.Flush(); err != nil {
					b.Fatal(err)
				}
				loaded := c.db.Metrics().Total()
				report("loaded", float64(loaded.TablesSize))
				report("written", float64(loaded.TableBytesFlushed+loaded.TableBytesCompacted))
				if err := c.Rewrite(b.Context()); err != nil {
					b.Fatal(err)
				}
				report("compacted", float64(c.db.Metrics().Total().TablesSize))
				report("hashes", footprint(b, c, tableHashUID, tableHashVersion))
				report("tables", footprint(b, c, tableInstances, tableInstances))
				report("packs", footprint(b, c, tablePack, tableEncodeOpen))
				report("studies", footprint(b, c, tableStudy, tableByTerm))
				report("feed", footprint(b, c, tableErrand, tableChanged))
				began := cpuTime(b)
				stateHash(b, c)
				hashed := cpuTime(b)
				packs := all(b, c.AllPacks(b.Context()))
				b.ReportMetric(float64(cpuTime(b)-hashed)/float64(len(packs)), "walk-ns/pack")
				b.ReportMetric(float64(hashed-began)/float64(len(packs)*200), "compare-ns/instance")
				if err := c.Close(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
