package browse

// SetRowsMax changes how many studies a new Lister may keep in memory.
func (l *Lister) SetRowsMax(most int) { l.index.rowsMax = most }
