// Package audit stores audit records. A Store holds the logs that this node writes and replicas of
// the logs of other nodes. Each log is a Merkle tree, so a root hash fixes all entries before it.
//
// The Store knows no network and no signature. Its callers decide what to record, which runs of
// entries to trust, and when entries expire.
//
// # Entries
//
// An entry is one encoded Record, without its Log and Index.
//
//	entry    version u8 = 1 | flags u8 | Time i64 | Last i64 | [AddsTo] | Requests | Instances
//	         | Bytes | Node | Site | Kind | User | OnBehalfOf | Session | From | Door | Action
//	         | Operation | Object | Emergency | Outcome | count x (Study | Patient | Issuer)
//	         | [Reason]
//	flags    1 Failed, 2 Denied, 4 AddsTo is present, 8 Reason is present
//	leaf     the latest Last of this and all earlier entries i64 | SHA-256 of the entry
//	start    hashes of the tree before the last expired entry | leaf of that entry
//	run      version u8 = 1 | Log | From | Start | Root [32] | count x entry
//
// Times are Unix nanoseconds, big-endian, with the sign bit flipped so that they sort. Numbers
// without a type are unsigned varints. A string, and an entry or a start in a run, follows its
// length. The tree is that of RFC 6962 over the leaves.
//
// When entries expire, the log keeps their start. It has none of their content, but it proves how
// old the newest of them was. So nobody can pass off the removal of newer entries as retention.
//
// # Keys of the database
//
// Numbers in keys are big-endian. A log ID or a term is the first 8 bytes of the SHA-256 of a name.
// A place is Time i64 | log ID | index u64.
//
//	'f'                                   "OSAUDIT" | version u8 = 1
//	'o'                                   name of the log that Append writes
//	'l' | log ID                          name | own | size | first | start | hashes of the tree
//	                                      | time of the last leaf i64
//	'e' | log ID | index u64              hashes that the entry completes, leaf first | entry
//	'k' | name                            a value of Keep
//	'k' | "seen/" | name of a log         when Retain first saw the log i64
//	'c' | term | log ID                   next index u64 of a Cursor
//	'c' | term | ID of the log ""         Unix nanoseconds u64 of a bookmark
//	'i' | 'a' | log ID | AddsTo u64
//	    | log ID | index u64              an entry that adds counts
//	'i' | kind | term | place             a record by patient 'p', study 's' or user 'u'; with an
//	                                      empty name for emergency access 'g' and all records 't'
//
// Pebble adds checksums, and its file system encrypts.
package audit
