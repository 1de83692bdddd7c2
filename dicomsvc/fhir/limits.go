package fhir

import "time"

const (
	// pageDefault and pageMax bound the matches in one Bundle.
	pageDefault = 50
	pageMax     = 1000
	// pageWeightMax ends a page early. An instance weighs 1, and so do 200 bytes of a report.
	pageWeightMax = 50_000
	// includedWeightMax bounds each type of a _revinclude, which cannot continue on another page.
	includedWeightMax = 200_000
	// countAhead is how many matches beyond its page a search reads to learn its total.
	countAhead = 1000
	// countAheadByTraits takes its place in a search by name or birth date. Each match there costs
	// the reads of all studies of a patient.
	countAheadByTraits = 20
	// countAheadInLarge replaces countAheadByTraits once the ring has sealed more than largePacks
	// packs, because those reads then wait for the disk.
	countAheadInLarge, largePacks = 2, 1_000_000
	// fewDays is the longest range of dates that narrows a search better than any other index.
	fewDays = 31 * 24 * time.Hour
	// sortMax bounds the matches of a search with _sort, because they are held in memory.
	sortMax = 20_000
	// queryBytesMax bounds the parameters of a search.
	queryBytesMax = 32 << 10
	// valuesMax bounds the values of all parameters of a search together.
	valuesMax = 500
	// stringBytesMax is FHIR's limit for a string. A longer report is sent only as an attachment.
	stringBytesMax = 1 << 20
	// reportBytesMax bounds the object that holds a report's text. No HL7 message is as long.
	reportBytesMax = 256 << 20
	// transferPatience is how long a client may take to send its request or to read the answer.
	transferPatience = 5 * time.Minute
)
