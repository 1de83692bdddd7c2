// Package studyindex finds and sorts studies by the texts that people search in. It defines rows for
// an ordered store, and reads them. The catalog keeps the rows beside its counters.
//
// Each study has a [Card] with those texts. [Replace] writes the rows of a card, and [Index.Find]
// yields the cards that meet a [Query].
//
//	f0 10 study                 ref of the study's card
//	f0 12 ref                   card: version, then each text with its length
//	f0 13 field text            dictionary: version, the number of studies with this text
//	f0 14 field text 00 ref     the studies in the order of a field
//	f0 15 field tail 00 ref     the text from each word of a name on, and each further accession number
//	f0 16 field tail 00 ref     the text from every third byte of a word, ID or accession number on
//
// A ref is the study's date and time, inverted (6 bytes), and a hash of its UID (7 bytes). So the
// studies with one text lie newest first, and such lists intersect by seeks. The tails of a name
// have the first bytes of the name as their value.
//
// Many studies share a description or a referrer. A search tests each text in the dictionary of
// such a field. Names and IDs are too many for that. A part of one begins at most two bytes into a
// tail, so a search seeks it behind each pair of bytes with which a tail begins.
//
// Find has no statistics to plan with. It alternates between collecting candidates and walking the
// wanted order, with a budget that grows in each round. Frequent matches end the walk early, and
// rare ones are soon collected.
package studyindex
