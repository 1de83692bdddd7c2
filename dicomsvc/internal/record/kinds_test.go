package record_test

import (
	"encoding/hex"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

func TestEveryKindOfTheCatalogIsDeclared(t *testing.T) {
	for number := range catalog.WorkKind(255) {
		_, err := catalog.Encode(catalog.Batch{Commands: []catalog.Command{catalog.PutWork{Kind: number, Key: "k"}}})
		exists := err == nil || number.About().Kind != 0
		declared := slices.ContainsFunc(record.Kinds(), func(d *record.Declared) bool { return d.Number == number })
		if exists && !declared && number != catalog.WorkErased { // which is the erasure's own note
			t.Errorf("the kind %d declares nothing; register it with record.Register", number)
		}
	}
}

func TestAnIncompleteKindCannotBeRegistered(t *testing.T) {
	for name, spoil := range map[string]func(*record.Rules){
		"nothing":            func(r *record.Rules) { *r = record.Rules{} },
		"no identity":        func(r *record.Rules) { r.Identity = "" },
		"no erasure":         func(r *record.Rules) { r.Erasure = "" },
		"no owner":           func(r *record.Rules) { r.OwnerLoss = "" },
		"no expiry":          func(r *record.Rules) { r.Expiry = "" },
		"a wrong backup":     func(r *record.Rules) { r.Backup = record.Omitted },
		"a patient for ever": func(r *record.Rules) { r.Identity = record.FollowsMerges },
		"no envelope":        func(r *record.Rules) { r.Erasure = record.GoesWithStudies },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("the kind was registered")
				}
			}()
			rules := record.KindOf(catalog.WorkRecord{Kind: catalog.WorkUser}).Rules
			spoil(&rules)
			record.Register(record.Kind[int]{Number: catalog.WorkUser, Name: name, Rules: rules})
		})
	}
}

func TestEveryKindGoesThroughErasure(t *testing.T) {
	inWorld(t, func(w *world) {
		w.finalize()
		w.wantKept(erika, always)
		w.erase(true)
		// A node may still have the step in its journal.
		w.do(commandOf(catalog.WorkPerformed, samplesOf(erika)["performed procedure steps"]))
		w.wantErased()
		if restored := w.restored().dump(); strings.Contains(restored, erika.id) || !strings.Contains(restored, karin.id) {
			w.Errorf("a later backup restores:\n%s", restored)
		}
	})
}

func TestAnErasureFindsRecordsFromTheFuture(t *testing.T) {
	inWorld(t, func(w *world) {
		w.finalize()
		w.do(setting.Edition.Put(catalog.EditionTime))
		w.ring.SetClocks(-50 * time.Minute)
		time.Sleep(15 * time.Second) // the ring sets its time back
		w.erase(true)
		w.wantErased()
	})
}

func TestErasingAStudyKeepsAppointments(t *testing.T) {
	inWorld(t, func(w *world) {
		w.finalize()
		w.erase(false)
		for _, kind := range record.Kinds() {
			if kind.Rules.Erasure == record.GoesWithPerson && w.sample(erika, kind).Number == 0 {
				w.Errorf("the patient lost her %s", kind.Name)
			}
		}
	})
}

func TestFinalizingCompletesAnEarlierErasure(t *testing.T) {
	inWorld(t, func(w *world) {
		remains := func() []string {
			signed, err := w.node.Node().Keys().Certificate(w.Context(), hex.EncodeToString(erasure[:]), "")
			w.must(err)
			return signed.Certificate.Records
		}
		w.erase(true)
		if got := remains(); !slices.Equal(got, []string{"performed procedure steps"}) {
			w.Errorf("in edition 5, the certificate lists %q", got)
		}
		if w.sample(erika, record.KindOf(catalog.WorkRecord{Kind: catalog.WorkOwed})).Number != 0 {
			w.Error("the study is still owed")
		}
		time.Sleep(time.Second) // samples have whole seconds, and Karin's upload must begin after the erasure
		w.finalize()
		if w.wantErased(); len(remains()) > 0 {
			w.Errorf("the certificate still lists %q", remains())
		}
	})
}

func TestEveryKindGoesThroughBackupAndRestore(t *testing.T) {
	inWorld(t, func(w *world) {
		w.finalize()
		next := w.restored()
		next.wantKept(erika, func(r record.Rules) bool { return r.Backup != record.Omitted })
		for _, kind := range record.Kinds() {
			was, now := w.sample(erika, kind), next.sample(erika, kind)
			// The queue marks its restored entries.
			if now.Number != 0 && kind.Number != catalog.WorkSend && !reflect.DeepEqual(was, now) {
				w.Errorf("%s: restored %+v, want %+v", kind.Name, now, was)
			}
		}
		// The restored records have no envelopes yet, and an erasure finds them all the same.
		w.must(next.store.Erase(w.Context(), record.Erased{Studies: map[string]bool{erika.study: true}}))
		if text := next.dump(); strings.Contains(text, erika.study) {
			w.Errorf("an erasure in the restored ring left:\n%s", text)
		}
	})
}

func TestWrappingChangesNoRecordAndIsSafeToRepeat(t *testing.T) {
	inWorld(t, func(w *world) {
		before := map[*record.Declared]catalog.WorkRecord{}
		for _, kind := range record.Kinds() {
			if inEdition5(kind.Number) {
				before[kind] = w.sample(erika, kind)
			}
		}
		w.finalize()
		for kind, was := range before {
			if now := w.sample(erika, kind); kind.Number != catalog.WorkOwed && !reflect.DeepEqual(was, now) {
				w.Errorf("%s: got %+v, want %+v", kind.Name, now, was)
			}
		}
		once := w.dump()
		w.do(setting.Wrapped.Remove())
		if w.finalize(); w.dump() != once {
			w.Errorf("a second pass gives\n%s\nwant\n%s", w.dump(), once)
		}
		for _, tag := range []string{" perika\\\n", " s2.25.1111\n", " o4/9466848", " x0009"} {
			if !strings.Contains(once, tag) {
				w.Errorf("no record has the tag %q:\n%s", tag, once)
			}
		}
	})
}

func TestEveryKindFollowsItsOwnerAndExpires(t *testing.T) {
	inWorld(t, func(w *world) {
		w.finalize()
		before := map[*record.Declared][2]uint64{}
		for _, kind := range record.Kinds() {
			before[kind] = [2]uint64{w.sample(erika, kind).Number, w.sample(karin, kind).Number}
		}
		w.must(w.store.Expire(w.Context(), time.Now().Add(-time.Hour)))
		w.wantKept(erika, always)

		// A namesake replaces the user who made Erika's records.
		w.do(setting.User.Key("u1").Put([]byte(`{"version":1,"name":"u1","id":"AQID"}`)))
		w.must(w.store.EndOrphans(w.Context()))
		for kind, was := range before {
			ended := w.sample(erika, kind).Number != was[0] && kind.Number != catalog.WorkUser
			if ended != (kind.Rules.OwnerLoss == record.EndsWithOwner) || w.sample(karin, kind).Number != was[1] {
				w.Errorf("%s: ended is %t, but the rule is %q", kind.Name, ended, kind.Rules.OwnerLoss)
			}
		}

		w.ring.SetClocks(400 * 24 * time.Hour)
		w.must(w.store.Expire(w.Context(), w.node.Clock.Now()))
		for _, kind := range record.Kinds() {
			gone := w.sample(erika, kind).Number == 0 && before[kind][0] != 0
			isNeeded := kind.Name == "marks of incomplete studies" // while the study lacks its image
			if expires := kind.Rules.Expiry == record.Expires && !isNeeded; gone != expires && (expires || kind.Rules.Erasure != record.GoesWithMain) {
				w.Errorf("%s: gone is %t, but the rule is %q", kind.Name, gone, kind.Rules.Expiry)
			}
		}
	})
}

// Old copies of the disks have the records that went after the last change of keys.
func TestALateRemovalNeedsAnotherChangeOfKeys(t *testing.T) {
	inWorld(t, func(w *world) {
		w.erase(true)
		w.must(w.node.Node().Keys().BeginEpoch(w.Context(), admin))
		w.finalize()
		if since, err := w.cat.Uncovered(w.Context()); err != nil || since.IsZero() {
			w.Errorf("the erasure counts as finished: %v", err)
		}
	})
}

func TestAnUnreadableRecordFailsTheJobAndHoldsUpNoOther(t *testing.T) {
	inWorld(t, func(w *world) {
		w.do(catalog.PutWork{Kind: catalog.WorkLink, Key: "bad", Body: []byte("erika")})
		w.finalize()
		w.ring.Await("the job fails", func() bool {
			for _, s := range w.node.Node().Member().Jobs().Statuses() {
				if s.Name == "index records" {
					return strings.Contains(s.Cause, "patient links") && !strings.Contains(s.Cause, "erika")
				}
			}
			return false
		})
		err := w.store.Erase(w.Context(), record.Erased{Studies: map[string]bool{erika.study: true}})
		if text := w.dump(); err == nil || strings.Contains(text, erika.study) {
			w.Errorf("an erasure returned %v, and left:\n%.500s", err, text)
		}
	})
}

func TestAStepThatAnIslandBringsLateIsErasedToo(t *testing.T) {
	inWorld(t, func(w *world) {
		w.finalize()
		late := samplesOf(erika)["performed procedure steps"]
		late.Key += ".1"
		journalled := commandOf(catalog.WorkPerformed, late)
		time.Sleep(time.Second)
		w.erase(true)
		w.do(journalled)
		w.must(w.store.Wrap(w.Context()))
		w.wantErased()
	})
}

func TestAStepKeepsItsPatientWhenItsAEGetsAnotherIssuer(t *testing.T) {
	inWorld(t, func(w *world) {
		w.finalize()
		w.do(catalog.PutAE{AE: catalog.AE{Title: "CT1", Issuer: "SOUTH"}})
		w.erase(true)
		w.wantErased()
	})
}

func TestARestoredRingFinishesAnErasure(t *testing.T) {
	inWorld(t, func(w *world) {
		w.finalize()
		// This record keeps the erasure open, and no backup carries it.
		w.do(catalog.PutWork{Kind: catalog.WorkRemoteStudy, Key: "bad", Body: []byte("?")})
		w.requestErasure(true)
		w.do(commandOf(catalog.WorkItem, record.Row{Key: "2.25.5", Body: samplesOf(erika)["workitems"].Body}))
		next := w.restored()
		next.ring.Await("the name is gone", func() bool { return !strings.Contains(next.dump(), erika.id) })
	})
}

func TestAnExamUnderTheWrongEntryLeavesThatAppointment(t *testing.T) {
	inWorld(t, func(w *world) {
		w.finalize()
		hers, others := samplesOf(person{erika.id, erika.study, erika.study})["worklist entries"], samplesOf(person{"olga", erika.study, erika.study})["worklist entries"]
		others.Key += "0"
		w.do(commandOf(catalog.WorkScheduled, hers), commandOf(catalog.WorkScheduled, others))
		w.must(w.store.Wrap(w.Context()))
		w.erase(false)
		if text := w.dump(); !strings.Contains(text, "olga") || strings.Contains(text, hers.Key+" ") {
			w.Errorf("want only Olga's entry for the study:\n%s", text)
		}
	})
}

func TestLinksOfAUserWhoWasRemovedBeforeTheUpgradeEnd(t *testing.T) {
	inWorld(t, func(w *world) {
		w.do(setting.SignInRequired.Put(true), setting.User.Key("u1").Remove())
		w.finalize()
		w.must(w.store.EndOrphans(w.Context()))
		if n := strings.Count(w.dump(), "revoked"); n != 2 {
			w.Errorf("%d links are revoked, want the shared link and the upload link", n)
		}
		source := w.store.Source(w.Context())
		for _, caller := range []string{"person unix:root", "person admin socket", "person dave@corp", "token config-1", "anonymous"} {
			owner, err := source.OwnerAt(record.Caller(caller), time.Now())
			w.must(err)
			if gone, err := source.Gone(owner); gone || err != nil {
				w.Errorf("%s never had an account, but counts as removed: %v", caller, err)
			}
		}
	})
}

// Edition 5 cannot ask for another change of keys, so such a step must wait for edition 6.
func TestAStepThatSurvivedAnErasureDoesNotExpireUnnoticed(t *testing.T) {
	inWorld(t, func(w *world) {
		w.erase(true)
		w.must(w.node.Node().Keys().BeginEpoch(w.Context(), admin))
		later := time.Now().Add(2 * catalog.PerformedKept)
		w.ring.SetClocks(2 * catalog.PerformedKept)
		w.must(w.store.Expire(w.Context(), later))
		w.finalize()
		if since, err := w.cat.Uncovered(w.Context()); err != nil || since.IsZero() {
			w.Errorf("the erasure counts as finished: %v", err)
		}
	})
}

func TestFinalizingLeavesTheAppointmentThatAnErasureSpared(t *testing.T) {
	inWorld(t, func(w *world) {
		w.do(commandOf(catalog.WorkScheduled, samplesOf(person{"olga", erika.study, erika.study})["worklist entries"]))
		w.erase(false)
		if w.finalize(); !strings.Contains(w.dump(), "olga") {
			w.Error("Olga's entry is gone")
		}
	})
}
