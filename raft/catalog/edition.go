package catalog

import (
	"errors"
	"fmt"
	"strconv"
)

// Edition counts the releases that brought new commands. A program stops at a command that it does not know, so a ring uses those of an edition
// only when all of its nodes have reached it: see Config.Edition.
const Edition = 8

// EditionNarrow is the first edition that uses place.Narrow. An older node would reseal such packs.
const EditionNarrow = 6

// SettingEdition names the setting with the edition that all nodes of the ring have reached, in decimal; missing: 1.
const SettingEdition = "ring/edition"

// ErrEdition: the command is newer than what the ring has agreed to use.
var ErrEdition = errors.New("this needs a finalized upgrade: run osteon upgrade check, and osteon upgrade finalize once every node runs the new release")

// firstEdition are the commands that every release knows.
var firstEdition = func() (known [256]bool) {
	for _, span := range [][2]commandNumber{{numberAdd, numberPutErrand}, {numberPutWork, numberForgetPerformed}, {numberReject, numberReadmit}, {numberCorrect, numberUndoCorrection}, {numberPutCA, numberRemoveCA}} {
		for n := span[0]; n <= span[1]; n++ {
			known[n] = true
		}
	}
	return known
}()

// editionOf returns the edition that brought a command, or the layout in which it is written.
func editionOf(c Command) int {
	if hasLongUID(c) {
		return EditionLongUIDs
	}
	if by, ok := c.(interface{ edition() int }); ok {
		return by.edition()
	}
	if firstEdition[c.number()] {
		return 1
	}
	return 2 // those of later editions say so themselves
}

// Reached reports whether the ring has agreed to use an edition.
func (c *Catalog) Reached(edition int) bool {
	return c.cfg.Edition == nil || c.cfg.Edition() >= edition
}

// Permits returns ErrEdition while the ring does not use a command yet: work that would end with it would be in vain.
func (c *Catalog) Permits(cmd Command) error { return c.permit([]Command{cmd}) }

// permit returns ErrEdition when one of the commands is newer than the ring.
func (c *Catalog) permit(cmds []Command) error {
	if c.cfg.Edition == nil {
		return nil
	}
	edition := 0 // not asked yet
	for _, cmd := range cmds {
		want := editionOf(cmd)
		if want == 1 {
			continue
		}
		if edition == 0 {
			edition = c.cfg.Edition()
		}
		if want > edition {
			return ErrEdition
		}
	}
	return nil
}

// reached reports whether the ring has agreed to use an edition. What an old command writes anew depends on it: until then nodes that
// know nothing of that apply the same log.
func (s *state) reached(edition int) (bool, error) { return getter(s.get).reached(edition) }

func (get getter) reached(edition int) (bool, error) {
	row, err := get(keyText(tableSetting, SettingEdition))
	if len(row) == 0 || err != nil {
		return edition <= 1, err
	}
	agreed, err := strconv.Atoi(string(row[1:]))
	return err == nil && agreed >= edition || edition <= 1, nil
}

// outgrown returns ErrUnknownCommand when value, that of SettingEdition, is more than this program knows.
func outgrown(value []byte) error {
	if agreed, err := strconv.Atoi(string(value)); err == nil && agreed > Edition {
		return fmt.Errorf("%w: the ring uses edition %d, this program knows %d", ErrUnknownCommand, agreed, Edition)
	}
	return nil
}

// begin returns the last applied entry of a database that was just opened, with its indexes in order. One that a newer program used it leaves alone.
func begin(db *database) (applied uint64, err error) {
	row, err := readKey(db, keyText(tableSetting, SettingEdition))
	if err == nil && len(row) > 0 {
		err = outgrown(row[1:])
	}
	if err != nil {
		return 0, err
	}
	if applied, err = readApplied(db); err != nil {
		return 0, err
	}
	return applied, reindex(db, applied)
}
