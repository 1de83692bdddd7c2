package catalog

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"
)

// oddTable returns a table with extreme values, deleted versions and attributes of many lengths.
func oddTable(seed uint64, n int) *instanceTable {
	random := rand.New(rand.NewPCG(seed, 7))
	number := func() int64 {
		return []int64{0, 1, -1, 526_000, math.MaxInt64, math.MinInt64, random.Int64()}[random.IntN(7)]
	}
	text := func(most int) []byte {
		b := make([]byte, random.IntN(most+1))
		for i := range b {
			b[i] = "\x00\x00.019\xff"[random.IntN(7)]
		}
		return b
	}
	t := &instanceTable{study: "1.2.3", series: "1.2.3.4", versions: make([]sealedVersion, n)}
	for i := range t.versions {
		v := &t.versions[i]
		if random.IntN(8) == 0 {
			continue // deleted
		}
		v.in = Instance{
			SOPInstanceUID: "1.2." + string(text(maxUIDBytes-4)), SOPClassUID: string(text(2)), TransferSyntaxUID: string(text(2)),
			CallingAE: string(text(2)), ReceivedBy: nodeID(byte(random.IntN(3))), PatientKey: PatientKey{Issuer: string(text(1)), ID: string(text(1))},
			Frames: random.Uint32(), Size: number(), PixelOffset: number(), ReceivedAt: time.Unix(0, number()), Attributes: text(6),
			Digest: [32]byte{byte(i), 31: byte(seed)},
		}
		v.in.Version = VersionOf(v.in.SOPInstanceUID, v.in.TransferSyntaxUID, v.in.Digest)
		v.in.Version[0] += byte(random.IntN(2))
		v.number, v.served = int32(number()), random.IntN(2) == 0
		v.entry = SealEntry{Offset: number(), Size: number(), PixelOffset: number()}
	}
	return t
}

func testCodec(t testing.TB) *tableCodec {
	codec, err := newTableCodec()
	if err != nil {
		t.Fatal(err)
	}
	return codec
}

// sameAsFirstLayout fails unless row decodes to what the first layout makes of table.
func sameAsFirstLayout(t testing.TB, codec *tableCodec, table *instanceTable, row []byte) {
	t.Helper()
	want, err := codec.decode(codec.encode(table))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := codec.decode(row); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("the layouts differ for a table of %d versions (error: %v)", len(table.versions), err)
	}
}

func denseRow(t testing.TB, codec *tableCodec, table *instanceTable) []byte {
	t.Helper()
	row, err := codec.encodeDense(table)
	if err != nil {
		t.Fatal(err)
	}
	return row
}

func TestDenseTableHoldsWhatTheFirstLayoutHolds(t *testing.T) {
	codec := testCodec(t)
	for seed := range uint64(100) {
		table := oddTable(seed, []int{1, 2, 3, 40, tableEntries}[seed%5])
		if seed == 3 { // several zstd blocks in one section
			for i := range table.versions {
				table.versions[i].in.Attributes = newHospital(true).fill(make([]byte, maxAttributesBytes-i%3))
				table.versions[i].in.Attributes[i] = 1
			}
		}
		sameAsFirstLayout(t, codec, table, denseRow(t, codec, table))
	}
}

func TestDenseTableRefusesEveryTruncation(t *testing.T) {
	body := slices.Concat(denseSections(oddTable(1, 10))...)
	for n := range len(body) {
		if _, err := decodeTableBody(denseVersion, body[:n]); !errors.Is(err, ErrMalformed) {
			t.Fatalf("%d of %d bytes: %v", n, len(body), err)
		}
	}
}

// The body is pinned because replicas hash it. The compressed row may change with the zstd library,
// but a stored row must decode for ever.
func TestGoldenDenseTable(t *testing.T) {
	codec, table := testCodec(t), oddTable(1, 8)
	table.versions[0].in.Attributes = []byte(densePreset) // the stored row then depends on all of the preset
	golden(t, "table-body-2.golden", slices.Concat(denseSections(table)...))
	path := filepath.Join("testdata", "table-row-2.golden")
	if *update {
		if err := os.WriteFile(path, fmt.Appendf(nil, "%x\n", denseRow(t, codec, table)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var row []byte
	if _, err := fmt.Sscanf(string(text), "%x", &row); err != nil {
		t.Fatal(err)
	}
	sameAsFirstLayout(t, codec, table, row)
}

func TestDenseTablesWaitForTheEdition(t *testing.T) {
	c, h := openTest(t), newHospital(true)
	var stored []AddItem
	for i, step := range []struct {
		edition int
		layout  byte
	}{{EditionCompressed - 1, rowVersion}, {EditionCompressed, denseVersion}} {
		list := h.study(t)
		begin, seal := h.seal(list)
		mustOK(t, apply(t, c, h.now, editionAt(strconv.Itoa(step.edition)), Add{Items: list}, begin, seal))
		if row, err := readKey(c.db, keyInstances(uint32(i+1), 0)); err != nil || row[0] != step.layout {
			t.Fatalf("edition %d wrote layout %d, want %d (error: %v)", step.edition, row[0], step.layout, err)
		}
		stored = append(stored, list...)
	}
	for _, it := range stored {
		got, err := c.Find(t.Context(), it.Version)
		if err != nil || got.State != VersionSealed || got.Instance.Digest != it.Digest || !bytes.Equal(got.Instance.Attributes, keptAttributes(it.Attributes)) {
			t.Fatalf("%s: got %+v, %v", it.SOPInstanceUID, got, err)
		}
	}
}

func FuzzDenseTable(f *testing.F) {
	codec := testCodec(f)
	for seed := range uint64(4) {
		f.Add(slices.Concat(denseSections(oddTable(seed, int(1+3*seed)))...))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if table, err := decodeTableBody(denseVersion, body); err == nil {
			sameAsFirstLayout(t, codec, table, denseRow(t, codec, table))
		}
	})
}
