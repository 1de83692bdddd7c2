package catalog

// Rehearse returns the result that a command would have if the ring applied it now. It runs the
// code of Apply on a snapshot and discards the writes, so nothing is proposed or changed. Its errors
// are those of Do.
func (c *Catalog) Rehearse(p Principal, cmd Command) (Result, error) {
	if err := c.Permits(cmd); err != nil {
		return Result{}, err
	}
	batch := Batch{By: p, Commands: []Command{cmd}}
	if c.cfg.Now != nil {
		batch.Time = c.cfg.Now()
	}
	entry, err := Encode(batch)
	if err != nil {
		return Result{}, err
	}
	s, done, err := c.rehearsal()
	if err != nil {
		return Result{}, err
	}
	defer done()
	encoded, err := s.applyEntry(entry)
	if err != nil {
		return Result{}, err
	}
	results, err := DecodeResults(encoded)
	if err != nil {
		return Result{}, err
	}
	return results[0], nil
}

// rehearsal returns a state of the present whose writes are discarded. The caller calls done.
func (c *Catalog) rehearsal() (s *state, done func(), _ error) {
	shared, err := c.present()
	if err != nil {
		return nil, nil, err
	}
	s = newState(shared.snapshot, c.uids, c.tables)
	done = func() {
		s.close()
		shared.close()
	}
	if s.now, err = readTime(shared.snapshot); err != nil {
		done()
	}
	return s, done, err
}
