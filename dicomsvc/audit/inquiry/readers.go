package inquiry

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
)

// A Reader is one line of an access report.
type Reader struct {
	// Kind is person, link, ae, token, destination or anonymous.
	Kind string `json:"kind"`
	// Name is the IP address of an anonymous caller.
	Name string `json:"name"`
	// Through names the AEs and accounts that called on the person's behalf.
	Through []string `json:"through,omitempty"`
	// Note and SharedBy describe a link.
	Note     string `json:"note,omitempty"`
	SharedBy string `json:"shared_by,omitempty"`
	// Did holds some of viewed, downloaded, retrieved, previewed, sent, received, shared, changed,
	// listed and refused. Retrieved is a view or a download that an older release recorded.
	Did []string `json:"did"`
	// Studies are the UIDs of the studies whose images or documents left the archive.
	Studies []string `json:"studies,omitempty"`
	SentTo  []string `json:"sent_to,omitempty"`
	// Sends says which studies the reader has sent to each of SentTo, or queued for it.
	Sends map[string][]string `json:"sends,omitempty"`
	// Emergencies are the reasons that the reader gave for emergency access.
	Emergencies []string `json:"emergencies,omitempty"`
	// First and Last leave out the times of mere listings, unless the reader did nothing else.
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
}

// Readers sums up the records about one person. The zero value is empty.
type Readers struct {
	lines   map[[2]string]*Reader // by kind and name
	sharers map[string]string     // by the name of a link
}

// Add counts a record, in any order. The record must hold only the person's subjects.
func (rs *Readers) Add(r audit.Record) {
	did, released := deedOf(&r)
	kind, name := readerOf(&r)
	if kind == "system" && did == "sent" && r.Action != string(access.Send) {
		kind, name, did = "destination", r.Object, "received"
	}
	if did == "" || kind == "system" || kind == "node" {
		return
	}
	line := rs.line(kind, name)
	line.noteTime(&r, did)
	include(&line.Did, did)
	include(&line.Emergencies, r.Emergency)
	if r.OnBehalfOf != "" {
		include(&line.Through, r.User)
	}
	if kind == "link" {
		line.Note = r.LinkNote
	}
	if released {
		for _, s := range r.Subjects {
			include(&line.Studies, s.Study)
		}
	}
	switch did {
	case "sent":
		include(&line.SentTo, r.Object)
		line.noteSend(&r)
	case "shared":
		rs.sharers[r.Object] = name
	}
}

// weightOf orders the deeds whose times a line shows. Lists and their thumbnails appear by chance.
func weightOf(did string) int {
	if did == "listed" || did == "previewed" || did == "refused" {
		return 0
	}
	return 1
}

// noteTime must run before the deed is added.
func (line *Reader) noteTime(r *audit.Record, did string) {
	most := -1
	for _, earlier := range line.Did {
		most = max(most, weightOf(earlier))
	}
	if weightOf(did) < most {
		return
	}
	if weightOf(did) > most || r.Time.Before(line.First) {
		line.First = r.Time
	}
	if weightOf(did) > most || r.Last.After(line.Last) {
		line.Last = r.Last
	}
}

func (line *Reader) noteSend(r *audit.Record) {
	if line.Sends == nil {
		line.Sends = map[string][]string{}
	}
	studies := line.Sends[r.Object]
	for _, s := range r.Subjects {
		include(&studies, s.Study)
	}
	line.Sends[r.Object] = studies
}

func (rs *Readers) line(kind, name string) *Reader {
	if rs.lines == nil {
		rs.lines, rs.sharers = map[[2]string]*Reader{}, map[string]string{}
	}
	key := [2]string{kind, name}
	if kind == "person" { // the sign-in ignores case
		key[1] = strings.ToLower(name)
	}
	if rs.lines[key] == nil {
		rs.lines[key] = &Reader{Kind: kind, Name: name}
	}
	return rs.lines[key]
}

// Lines returns the readers, the most recent first.
func (rs *Readers) Lines() []Reader {
	lines := []Reader{}
	for _, line := range rs.lines {
		if line.Kind == "link" {
			line.SharedBy = rs.sharers[line.Name]
		}
		lines = append(lines, *line)
	}
	slices.SortFunc(lines, func(a, b Reader) int {
		return cmp.Or(b.Last.Compare(a.Last), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind))
	})
	return lines
}

// include adds a value to a sorted set, unless the value is empty.
func include(set *[]string, value string) {
	if at, found := slices.BinarySearch(*set, value); !found && value != "" {
		*set = slices.Insert(*set, at, value)
	}
}

func readerOf(r *audit.Record) (kind, name string) {
	switch {
	case r.Kind == "system":
	case r.Door == "share" && r.User != "":
		return "link", r.User
	case r.OnBehalfOf != "":
		return "person", r.OnBehalfOf
	case r.Kind == "anonymous":
		return r.Kind, r.From
	}
	return r.Kind, r.User
}

// deedOf returns a value of Reader.Did, or "" if the caller learned nothing about the person.
// released is set if images or documents left the archive. A read that failed midway counts.
func deedOf(r *audit.Record) (did string, released bool) {
	act := access.Action(r.Action)
	switch {
	case act == access.Store, act == access.Commit, act == access.Audit:
		return "", false
	case strings.HasPrefix(r.Outcome, "find at "): // the IDs are those of another archive
		return "", false
	case r.Denied, act == access.Retrieve && r.Outcome == "nothing found":
		return "refused", false
	case r.Operation == "download upload":
		return "downloaded", true
	case r.Failed && (r.Instances == 0 || !act.Reads()), r.Outcome == "nothing found":
		return "", false
	case act == access.Retrieve:
		did = retrievalOf(r)
		return did, did != "listed"
	case r.Operation == "read HL7 message":
		return "viewed", false
	case r.Operation == "preview upload":
		return "listed", false
	case r.Operation == "queue a send": // the destination's line says what has arrived
		return "sent", false
	case r.Operation == "create link":
		return "shared", false
	case act.Reads(), act == access.SignIn, act == access.Share, act == access.Send,
		containsAny(r.Operation, "GET ", "list ", "show ", "read ", "test ", "migration ",
			"/search", "/dry-run/", "/summaries", "/due"):
		return "listed", false
	}
	return "changed", false
}

func retrievalOf(r *audit.Record) string {
	switch op := r.Operation; {
	case op == "send", op == "forward", op == "C-MOVE":
		return "sent"
	case strings.HasPrefix(op, "WADO-"):
		return cmp.Or(wadoDeeds[r.Object], "retrieved")
	case op == "C-GET", containsAny(op, "/export", "/files", "/deidentified", "/zip", "/disc"):
		return "downloaded"
	case r.Instances == 0, containsAny(op, "/verify", "/held-back", "/pseudonym", "/warm"):
		return "listed"
	}
	return "retrieved"
}

var wadoDeeds = map[string]string{
	audit.ReadView: "viewed", audit.ReadDownload: "downloaded",
	audit.ReadThumbnail: "previewed", audit.ReadMetadata: "listed",
}

func containsAny(text string, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
}
