package dicomsvc_test

import (
	"bytes"
	"fmt"
	"testing"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
)

// matches returns what a node answers to a relational query with one key.
func (m *member) matches(t *testing.T, level dicomsvc.Level, tag dicom.Tag, value string) (found []*dicomsvc.Match) {
	t.Helper()
	q := &dicomsvc.Query{Level: level, Relational: true, Keys: []dicomsvc.Key{{Tag: tag, VR: dicom.VROf(tag), Values: []string{value}}}}
	for match, err := range m.archive.Search(t.Context(), anyone, q) {
		if err != nil {
			t.Fatal(err)
		}
		found = append(found, match)
	}
	return found
}

// retrieves returns how many instances a node has for the retrieval of a study.
func (m *member) retrieves(t *testing.T, study string) (count int) {
	t.Helper()
	for _, err := range m.archive.Instances(t.Context(), anyone, dicomsvc.Selection{StudyInstanceUIDs: []string{study}}) {
		if err != nil {
			t.Fatal(err)
		}
		count++
	}
	return count
}

// An island takes more than it keeps in memory (design P2, P7): both holders find and give all of it.
func TestIslandGivesWhatIsBeyondItsMemory(t *testing.T) {
	t.Parallel()
	const studies, series, instances = 4, 2, 3
	c := newCluster(t, []string{"a", "b"}, patient)
	for _, m := range c.nodes {
		m.archive.KeepPending(4, 4) // the first study, and one instance of each series of the next two
	}
	c.setQuorum(false)
	sent := map[string][]byte{}
	put := func(study, series, instance int) {
		uid := fmt.Sprintf("1.%d.%d.%d", study, series, instance)
		sent[uid] = object(t, fmt.Sprint("1.", study), fmt.Sprintf("1.%d.%d", study, series), uid, 1000, "P1")
		c.nodes[0].mustPut(sent[uid])
	}
	for n := range studies * series * instances {
		put(1+n/instances/series, 1+n/instances%series, 1+n%instances)
	}
	whole := func(when string, listed, unlisted int) {
		t.Helper()
		for i, m := range c.nodes {
			if got := len(m.matches(t, dicomsvc.LevelStudy, dicom.PatientID, "P1")); got != listed || m.archive.Unlisted() != unlisted {
				t.Errorf("%s, node %d lists %d studies and not %d series, want %d and %d", when, i, got, m.archive.Unlisted(), listed, unlisted)
			}
			retrieved, queried := 0, 0
			for study := range studies {
				retrieved += m.retrieves(t, fmt.Sprint("1.", 1+study))
				queried += len(m.matches(t, dicomsvc.LevelImage, dicom.StudyInstanceUID, fmt.Sprint("1.", 1+study)))
			}
			if retrieved != len(sent) || queried != len(sent) {
				t.Errorf("%s, node %d retrieves %d instances and finds %d, want %d", when, i, retrieved, queried, len(sent))
			}
			for uid, want := range sent {
				if got, err := m.fetch(uid); err != nil || !bytes.Equal(got, want) || len(m.matches(t, dicomsvc.LevelImage, dicom.SOPInstanceUID, uid)) != 1 {
					t.Errorf("%s, node %d does not give or find %s: %v", when, i, uid, err)
				}
			}
		}
	}
	whole("on the island", studies-1, series)

	put(3, 2, 9) // to a study that was read a moment ago
	if got := c.nodes[0].mustPut(sent["1.4.2.3"]).Outcome; got != dicomsvc.OutcomeIdentical {
		t.Errorf("a shelved instance that comes again is %v", got)
	}
	if got := c.nodes[0].mustPut(object(t, "1.4", "1.4.2", "1.4.2.3", 2000, "P1")).Outcome; got != dicomsvc.OutcomeFurtherVersion {
		t.Errorf("other content under the UID of a shelved instance is %v", got)
	}
	whole("after more has come", studies-1, series)

	c.setQuorum(true)
	c.settled()
	whole("with a quorum", studies, 0)
}
