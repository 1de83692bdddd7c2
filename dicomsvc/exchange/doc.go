// Package exchange moves studies between the ring and other archives, with the ring as the SCU.
//
// A [Deliverer] sends each stable study to the AEs that subscribe to studies, and may ask them for
// Storage Commitment. Its queue is in the catalog's settings, one entry for each AE and study, so
// another node resumes after a crash. An entry is saved before its study is sent and removed after
// the AE has confirmed it. A study may therefore be sent twice, but is never skipped. A corrected
// study is sent again, and its entry fails if the AE keeps the old copy.
//
// A [Fetcher] searches another archive by C-FIND, and copies the missing instances of a study by
// C-GET or C-MOVE. They are stored like any others that this AE sends. The Fetcher keeps no state,
// so a fetch can be repeated at any time.
//
//	result, err := fetcher.Fetch(ctx, exchange.FetchRequest{
//		Principal: admin, AE: "OLD_PACS", StudyInstanceUID: uid,
//	}, nil)
package exchange
