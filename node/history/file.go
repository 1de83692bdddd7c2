package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/node/statefile"
)

const (
	capacityFile  = "capacity.history"
	capacityMagic = "OSTCAPH\x01\n"
	// capacityBytesMax holds the full history of more than 150 sites.
	capacityBytesMax = 16 << 20
)

// A record is the content of the capacity file. The slices in Sites are replaced, never changed.
type record struct {
	Sites map[place.SiteID][]Point `json:"sites"`
	Nodes map[string]Point         `json:"nodes"`
}

// expire drops the sites and nodes that have long left the ring.
func (r record) expire(now time.Time) {
	maps.DeleteFunc(r.Nodes, func(_ string, p Point) bool { return now.Sub(p.At) > keep })
	maps.DeleteFunc(r.Sites, func(_ place.SiteID, history []Point) bool {
		return len(history) == 0 || now.Sub(history[len(history)-1].At) > keep
	})
}

func (r record) write(fs vfs.FS, path string) error {
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return statefile.Write(fs, path, statefile.Summed(capacityMagic, body))
}

func readRecord(fs vfs.FS, path string) (record, error) {
	raw, err := statefile.Read(fs, path, capacityBytesMax)
	if err != nil {
		return record{}, err
	}
	return decodeRecord(raw)
}

func decodeRecord(raw []byte) (r record, err error) {
	body, ok := statefile.Unsummed(capacityMagic, raw)
	if !ok {
		return record{}, errors.New("the file is damaged, or a newer release wrote it")
	}
	if err := json.Unmarshal(body, &r); err != nil {
		return record{}, err
	}
	for site, history := range r.Sites {
		for i, p := range history {
			if !p.isValid() || i > 0 && !p.At.After(history[i-1].At) {
				return record{}, fmt.Errorf("point %d of site %.64q is out of range or out of order", i, site)
			}
		}
	}
	return r, nil
}
