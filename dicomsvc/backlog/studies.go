package backlog

// StudiesSince returns the studies that have waiting instances which were added after a mark, and
// the mark for the next call. The first mark is 0.
func (q *Queue) StudiesSince(mark uint64) (studies map[string]bool, next uint64, err error) {
	added := q.pending.snapshot(mark)
	defer added.close()
	studies = map[string]bool{}
	for e, err := range added.all {
		if err != nil {
			return nil, mark, err
		}
		studies[e.Item.StudyInstanceUID] = true
	}
	return studies, added.generation, nil
}
