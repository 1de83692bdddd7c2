package repair

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"osteon/raft/local"
)

// readName is where the node's local database keeps when each part was read last: Unix time in ns i64 for each, little-endian, then
// u8, 1 while damaged shards wait to be mended.
const (
	readName  = "scrub/read"
	readBytes = 8*patrolParts + 1
)

// load takes up what save wrote, or begins.
func (p *Scrubber) load() {
	now := p.cfg.Now()
	cursor, read, open, err := loadPatrol(p.cfg.Local)
	if err != nil {
		p.cfg.Log.Error("scrub position is unknown; starting from the beginning", "err", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil || cursor.Round == 0 {
		for i := range p.read {
			p.read[i] = now
		}
		p.begin(now)
		return
	}
	p.cursor, p.read = cursor, read
	if open { // which ones is not kept
		p.begin(now)
		p.hurry = true
	}
}

func loadPatrol(db *local.DB) (cursor local.ScrubCursor, read [patrolParts]time.Time, open bool, err error) {
	if db == nil {
		return cursor, read, false, nil
	}
	cursor, err = db.ScrubCursor()
	if errors.Is(err, local.ErrNotFound) {
		return cursor, read, false, nil
	}
	if err != nil {
		return cursor, read, false, err
	}
	value, err := db.Get(readName)
	if err != nil {
		return cursor, read, false, err
	}
	if len(value) != readBytes {
		return cursor, read, false, fmt.Errorf("%w: %s", local.ErrFormat, readName)
	}
	for i := range read {
		read[i] = time.Unix(0, int64(binary.LittleEndian.Uint64(value[8*i:]))).UTC()
	}
	return cursor, read, value[readBytes-1] != 0, nil
}

// saveOpen writes down that damaged shards wait, or do no more.
func (p *Scrubber) saveOpen() error {
	p.mu.Lock()
	same := p.openSaved == (len(p.damaged) > 0)
	p.mu.Unlock()
	if same {
		return nil
	}
	return p.save()
}

// save writes how far the scrubber has come.
func (p *Scrubber) save() error {
	p.savedAt = p.cfg.Now()
	db := p.cfg.Local
	if db == nil {
		return nil
	}
	value := make([]byte, 0, readBytes)
	p.mu.Lock()
	cursor := p.cursor
	for _, at := range p.read {
		value = binary.LittleEndian.AppendUint64(value, uint64(at.UnixNano()))
	}
	p.openSaved = len(p.damaged) > 0
	p.mu.Unlock()
	value = append(value, 0)
	if p.openSaved {
		value[readBytes-1] = 1
	}
	if err := db.Put(readName, value); err != nil {
		return err
	}
	return db.SetScrubCursor(cursor)
}
