package health

import (
	"cmp"
	"fmt"
	"strings"
)

const (
	worksAsUsual = "This does not affect storing or reading images."
	worksTLS     = "Stored images and the traffic between nodes are not affected. " +
		"TLS callers can connect only while the certificate is valid."
	worksRedundant = "Images stay readable while enough of their shards are intact."
	worksQueued    = "Images are stored and read as usual. The entries stay in the queue."
	worksFull      = "Stored images can be read. Nodes with free space accept new images."
)

// A scope says whose fault a check finds, and what works in spite of it.
type scope struct {
	// ring is set if all nodes see the same fault.
	ring  bool
	works string
}

// scopes has the scope of each check by its name, or by its first word. Any other check finds a
// fault of one node.
var scopes = map[string]scope{
	"space":       {false, worksFull},
	"shard space": {false, worksFull},
	"disk":        {false, worksRedundant},
	"shards":      {false, worksRedundant},
	"scrub":       {false, worksAsUsual},
	"ready":       {false, "Nodes that are ready serve requests."},
	"recovery":    {false, "Nodes that are ready serve requests."},
	"stores":      {false, "Studies on the reachable nodes can be read."},
	"poison":      {false, "Other objects are stored as usual."},
	"certificate": {false, "The other nodes accept this node until its certificate expires."},
	"codec":       {false, "These images are stored safely, and are sent in their original format."},
	"clock":       {false, "Osteon goes by the time of most nodes, so images and dates are not affected."},
	"clock jump":  {true, worksAsUsual},
	"ring time":   {true, worksAsUsual},
	"jobs":        {false, "The other background jobs go on."},

	"dimse.tls.cert": {false, worksTLS},
	"http.tls_cert":  {false, worksTLS},
	"hl7.tls.cert":   {false, worksTLS},
	"share.tls_cert": {false, worksTLS},
	"CA":             {true, worksTLS},

	"audit records":    {false, "Stored images are not affected."},
	"audit repository": {true, worksQueued},
	"http":             {false, worksAsUsual},
	"languages":        {false, "English or the built-in texts are shown instead."},
	"device rights":    {true, worksAsUsual},
	"token rights":     {true, worksAsUsual},
	"user keys":        {false, worksAsUsual},
	"backup":           {false, worksAsUsual},
	"recovery key":     {false, worksAsUsual},
	"key":              {false, worksAsUsual},
	"key escrow":       {true, worksAsUsual},
	"key backup":       {true, worksAsUsual},
	"key rotation":     {true, worksAsUsual},
	"restore":          {true, "Restored studies can be read."},
	"restore proof":    {true, worksAsUsual},
	"copy":             {true, "The ring's own copies of the images are not affected."},

	"unreadable data":  {true, "The other studies can be read."},
	"rebuild":          {true, "The other studies can be read."},
	"repair":           {true, worksRedundant},
	"redundancy":       {true, worksRedundant},
	"drill":            {true, worksAsUsual},
	"requests":         {true, worksAsUsual},
	"catalogs":         {true, "The nodes whose catalogs agree give correct answers."},
	"commitment":       {true, "Scanners keep their images until the ring confirms them."},
	"commitment floor": {true, worksAsUsual},
	"capacity":         {true, "Stored images are not affected."},
	"witness":          {true, worksAsUsual},
	"deletions":        {true, worksAsUsual},
	"retention rules":  {true, worksAsUsual},
	"survive rules":    {true, worksAsUsual},
	"site names":       {true, worksAsUsual},
	"route":            {true, worksAsUsual},
	"migration":        {true, worksAsUsual},
	"send queue":       {true, worksQueued},
	"HL7":              {true, worksQueued},
}

// identify gives each warning and fault of a node its Key and Works, unless its check has set them.
func identify(node string, all []Finding) []Finding {
	seen := map[string]int{}
	for i := range all {
		f := &all[i]
		if isCalm(*f) {
			continue
		}
		word, _, _ := strings.Cut(f.Check, " ")
		s := cmp.Or(scopes[f.Check], scopes[word])
		if f.Works = cmp.Or(f.Works, s.works); f.Key == "" {
			if f.Key = f.Check; !s.ring {
				f.Key += "@" + node
			}
		}
		if seen[f.Key]++; seen[f.Key] > 1 {
			f.Key += fmt.Sprint("#", seen[f.Key])
		}
	}
	return all
}
