package catalog

// EditionCompressed is the edition from which a data set may be stored in compressed form.
const EditionCompressed = 5
