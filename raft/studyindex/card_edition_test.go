package studyindex

import "testing"

func TestACardOfEdition6IsRead(t *testing.T) {
	row := append(append([]byte{1}, make([]byte, 19)...), 3, '1', '.', '2')
	var c Card
	if err := c.decode(row); err != nil || c[UID] != "1.2" || string(c.encode()) != string(row) {
		t.Errorf("got %q, %v", c, err)
	}
}
