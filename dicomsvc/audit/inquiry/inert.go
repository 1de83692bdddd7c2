package inquiry

// Inert returns a CSV cell that neither a spreadsheet nor a terminal executes.
func Inert(cell string) string { return inert(cell) }
