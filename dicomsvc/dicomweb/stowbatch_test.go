package dicomweb

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
)

const (
	classImage     = "1.2.840.10008.5.1.4.1.1.7"
	classKeyObject = "1.2.840.10008.5.1.4.1.1.88.59"
)

// smallFile has file meta information that is not about it, as careless anonymizers leave it.
func smallFile(t *testing.T, class, uid string) []byte {
	t.Helper()
	var d dicom.Dataset
	for tag, value := range map[dicom.Tag]string{dicom.SOPClassUID: class, dicom.SOPInstanceUID: uid, dicom.StudyInstanceUID: "1.2", dicom.SeriesInstanceUID: "1.2.3"} {
		d.SetStrings(tag, value)
	}
	file, err := d.Encode(dicom.AppendMeta(nil, classImage, fmt.Sprint("1.9.", rand.Uint32()), dicom.ExplicitVRLittleEndian, "2.25.1", "", ""), dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func TestObjectsOfARequestAreMadeSafeTogether(t *testing.T) {
	var files [][]byte
	var want []string
	for i := range 3 * overlapMax {
		want = append(want, fmt.Sprintf("1.2.3.%d", i))
		files = append(files, smallFile(t, classImage, want[i]))
	}
	var mu sync.Mutex
	waiting, most, full := 0, 0, make(chan struct{})
	s := newService(t, func(_ *Config, a *fakeArchive) {
		a.syncing = func(uid string) {
			if uid == want[0] { // shows that the archive stores at all
				return
			}
			mu.Lock()
			if waiting++; waiting > most {
				if most = waiting; most == overlapMax {
					close(full)
				}
			}
			mu.Unlock()
			select {
			case <-full:
			case <-time.After(30 * time.Second):
			}
			mu.Lock()
			waiting--
			mu.Unlock()
		}
	})
	var got []string
	for _, item := range s.stow(t, "/studies", multipartBody("XX", files...)).want(t, http.StatusOK).object(t).items(t, "00081199") {
		got = append(got, item.first("00081155"))
	}
	if !slices.Equal(got, want) {
		t.Errorf("reported %v, want %v", got, want)
	}
	if most != overlapMax {
		t.Errorf("%d objects waited for their syncs at once, want %d", most, overlapMax)
	}
}

func TestObjectsOfARequestThatConcernEachOtherKeepTheirOrder(t *testing.T) {
	for name, pair := range map[string][2][]byte{
		"one UID":          {smallFile(t, classImage, "1.2.3.1"), smallFile(t, classImage, "1.2.3.1")},
		"image, then note": {smallFile(t, classImage, "1.2.3.1"), smallFile(t, classKeyObject, "1.2.3.2")},
		"note, then image": {smallFile(t, classKeyObject, "1.2.3.1"), smallFile(t, classImage, "1.2.3.2")},
	} {
		var one sync.Mutex
		s := newService(t, func(_ *Config, a *fakeArchive) {
			a.syncing = func(string) {
				if !one.TryLock() {
					t.Errorf("%s: both were under way at once", name)
					return
				}
				defer one.Unlock()
				time.Sleep(50 * time.Millisecond) // a slow disk
			}
		})
		s.stow(t, "/studies", multipartBody("XX", smallFile(t, classImage, "1.2.3.0"), pair[0], pair[1])).want(t, http.StatusOK)
	}
}

func TestPanicBehindTheEndOfAPartEndsItsRequestAlone(t *testing.T) {
	s := newService(t, func(_ *Config, a *fakeArchive) {
		a.syncing = func(uid string) {
			if uid == "1.2.3.1" {
				panic("a fault")
			}
		}
	})
	good := smallFile(t, classImage, "1.2.3.0")
	s.stow(t, "/studies", multipartBody("XX", good, smallFile(t, classImage, "1.2.3.1"), smallFile(t, classImage, "1.2.3.2"))).want(t, http.StatusInternalServerError)
	s.stow(t, "/studies", multipartBody("XX", good)).want(t, http.StatusOK)
}
