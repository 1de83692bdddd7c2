package dispatch_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dispatch"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// These tests check that a change reaches those who got a study, and nobody else.

func (w *world) awaitKind(kind string, ok func(dispatch.Entry) bool) {
	w.Helper()
	journey{world: w, kindOfDestination: kindOfDestination{kind: kind}}.awaitEntry(study, ok)
}

func endsAs(state dispatch.State, text string) func(dispatch.Entry) bool {
	return func(e dispatch.Entry) bool { return e.State == state && strings.Contains(e.Error, text) }
}

func (w *world) rejectImages(images ...string) {
	w.Helper()
	w.must(w.ring.Nodes()[0].Node().Archive().Reject(w.Context(), officer, curate.Removal{Study: study, Instances: images}, "113037"))
}

func (w *world) editStudy(values string) {
	w.Helper()
	w.ask(officer, 200, `POST /corrections {"kind":"study correct","study":"`+study+`","values":`+values+`,"why":"test"}`)
}

// expire removes an entry that has ended, as the ring does after a week.
func (w *world) expire(id string) {
	w.Helper()
	cfg := w.config()
	for r, err := range cfg.Catalog.Records(w.Context(), catalog.WorkSend, "", "") {
		if w.must(err); r.Key == id {
			w.must(cfg.Ring.Propose(w.Context(), catalog.PutWork{Kind: r.Kind, Key: r.Key, Base: r.Number, Change: [16]byte{1}}))
		}
	}
}

func TestACheckThatBreaksOffIsNoSuccess(t *testing.T) {
	t.Parallel()
	for kind, change := range map[string]func(*world, string){"rejection": func(w *world, _ string) { w.rejectImages(study + ".1.1") }, "forward": (*world).giveAway} {
		t.Run(kind, func(t *testing.T) {
			inWorldWith(t, 1, calm, func(w *world) {
				vna, _ := w.forwarded("CT")
				vna.set(func() { vna.aborts = true })
				change(w, study)
				w.awaitKind(kind, endsAs(dispatch.Failed, "broke off"))
				vna.set(func() { vna.aborts = false })
				w.wantChanged(1)(w.queue().All().Retry(w.Context(), officer, dispatch.Filter{Kind: kind}))
				w.awaitKind(kind, is(dispatch.Sent))
			})
		})
	}
}

func TestACorrectionSendsAnEarlierStudyOnlyToAnArchiveThatHasIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		prepare func(*world, *destination)
		want    int
	}{
		"no C-FIND": {func(*world, *destination) {}, 0},
		"no match":  {func(_ *world, d *destination) { d.set(func() { d.finds = []*dicom.Dataset{} }) }, 0},
		"a match":   {func(_ *world, d *destination) { d.shows("ZQ-4815", "Zimmerli^Quirin") }, 2},
		"sent by a user": {func(w *world, _ *destination) {
			w.await(w.add(dispatch.Item{Study: study, To: "VNA"}), is(dispatch.Sent))
		}, 4},
	} {
		t.Run(name, func(t *testing.T) {
			inWorldWith(t, 1, calm, func(w *world) {
				w.store("CT", study, 1, 2)
				w.stabilize(study)
				vna := w.subscribe("VNA", catalog.NoticeStudies)
				time.Sleep(5 * time.Second)
				c.prepare(w, vna)
				w.giveAway(study)
				w.wantReceived(vna, c.want)
			})
		})
	}
}

func TestARestoredImageReachesTheArchiveThatNeverGotIt(t *testing.T) {
	t.Parallel()
	for name, images := range map[string][]string{"one image": {study + ".1.1"}, "all images": {study + ".1.1", study + ".1.2"}} {
		t.Run(name, func(t *testing.T) {
			inWorldWith(t, 1, calm, func(w *world) {
				vna := w.subscribe("VNA", catalog.NoticeStudies)
				time.Sleep(5 * time.Second)
				w.store("CT", study, 1, 2)
				w.rejectImages(images...)
				w.stabilize(study)
				w.wantReceived(vna, 3-len(images)) // with the note
				w.ask(officer, 200, `POST /studies/`+study+`/restore {}`)
				if w.wantReceived(vna, 4); !slices.Contains(vna.got(), images[0]) {
					w.Errorf("the archive got %q", vna.got())
				}
			})
		})
	}
}

func TestRightValuesAreNoOldCopy(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit   string
		theirs []any
	}{
		"values of its own":  {`{"AccessionNumber":"NEW"}`, []any{dicom.AccessionNumber, "NEW", dicom.PatientID, "MPI-7", dicom.PatientBirthDate, "19700101"}},
		"lost letters":       {`{"StudyDescription":"Schädel"}`, []any{dicom.StudyDescription, "Sch?del"}},
		"another notation":   {`{"StudyDate":"19990131","ReferringPhysicianName":"Roth^Ida"}`, []any{dicom.StudyDate, "1999.01.31", dicom.ReferringPhysicianName, "ROTH, IDA"}},
		"an unrelated blank": {`{"StudyID":"7"}`, []any{dicom.StudyID, "7", dicom.PatientName, ""}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorldWith(t, 1, calm, func(w *world) {
				vna, id := w.forwarded("CT")
				vna.set(func() {
					vna.finds = []*dicom.Dataset{dicom.ItemWith(append([]any{dicom.QueryRetrieveLevel, "STUDY", dicom.StudyInstanceUID, study}, c.theirs...)...)}
				})
				w.editStudy(c.edit)
				w.wantReceived(vna, 4)
				w.await(id, is(dispatch.Sent))
			})
		})
	}
}

func TestADuplicateOfACorrectedImageIsNoOldCopy(t *testing.T) {
	t.Parallel()
	t.Run("the first delivery is repeated", func(t *testing.T) {
		inWorldWith(t, 1, calm, func(w *world) {
			vna := w.subscribe("VNA", catalog.NoticeStudies)
			vna.set(func() { vna.refuses = study + ".1.2" })
			time.Sleep(5 * time.Second)
			w.store("CT", study, 1, 2)
			w.editStudy(`{"AccessionNumber":"NEW"}`)
			time.Sleep(5 * time.Second)
			w.stabilize(study)
			w.awaitKind("forward", func(e dispatch.Entry) bool { return e.Tries > 0 })
			vna.set(func() { vna.refuses, vna.status = "", dimse.StatusDuplicateInstance })
			w.awaitKind("forward", is(dispatch.Sent))
		})
	})
	t.Run("a late image follows the note's end", func(t *testing.T) {
		inWorldWith(t, 1, calm, func(w *world) {
			vna, id := w.forwarded("CT")
			w.giveAway(study)
			w.wantReceived(vna, 4)
			w.must(w.config().Ring.Propose(w.Context(), setting.Delivered.Key("VNA/"+study).Remove()))
			vna.set(func() { vna.status = dimse.StatusDuplicateInstance })
			w.store("CT", study, 3, 3)
			w.stabilize(study)
			w.wantReceived(vna, 7)
			w.await(id, is(dispatch.Sent))
		})
	})
}

func TestEachCorrectionGivesTheArchiveItsTime(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		vna, id := w.forwarded("CT")
		vna.shows("ZQ-4815", "Zimmerli^Quirin")
		w.giveAway(study)
		w.wantReceived(vna, 4)
		w.editStudy(`{"StudyID":"7"}`)
		w.wantReceived(vna, 6)
		vna.shows("B", "Other^Olga")
		w.await(id, is(dispatch.Sent))
	})
}

// routed adds the route ai to the AE AI, and lets it send a study of two images.
func (w *world) routed(rule string) (ai *destination, id string) {
	ai = w.register("AI")
	w.post("routes", `{"name":"ai","to":"AI",`+rule+`}`)
	w.store("CT", study, 1, 2)
	w.stabilize(study)
	w.wantReceived(ai, 2)
	w.awaitKind("send", func(e dispatch.Entry) bool { id = e.ID; return e.Sent == 2 })
	return ai, id
}

func TestARoutesReceiverGetsACorrection(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		ai, id := w.routed(`"when":"true"`)
		w.giveAway(study)
		if w.wantReceived(ai, 4); !ai.holds("Other^Olga") {
			w.Error("the receiver lacks the new patient")
		}
		w.await(id, is(dispatch.Sent))
		ai.set(func() { ai.status = dimse.StatusCoerced })
		w.ask(officer, 200, `POST /corrections/1/undo {"why":"test"}`)
		w.await(id, failsWith("keeps its earlier copy"))
	})
}

func TestARoutesReceiverGetsASeriesInItsNewStudy(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		w.store("CT", "2.25.102", 1, 1)
		w.stabilize("2.25.102")
		ai, _ := w.routed(`"when":"true"`)
		w.ask(officer, 200, `POST /corrections {"kind":"series move","study":"`+study+`","series":"`+study+`.1","toStudy":"2.25.102","why":"test"}`)
		if w.wantReceived(ai, 4); slices.Contains(ai.got(), "2.25.102.1.1") {
			w.Error("an image has left that the receiver never had")
		}
	})
}

func TestACorrectionThatARouteMayNotSendIsAQuestion(t *testing.T) {
	t.Parallel()
	for why, c := range map[string]struct{ rule, change string }{
		"is off":           {`"when":"true"`, `{"on":false}`},
		"no longer meets":  {`"when":"patient_id == 'ZQ-4815'"`, `{}`},
		"another profile":  {`"when":"true"`, `{"profile":"basic"}`},
		"another receiver": {`"when":"true"`, `{"to":"OTHER"}`},
	} {
		t.Run(why, func(t *testing.T) {
			inWorldWith(t, 1, calm, func(w *world) {
				other := w.register("OTHER")
				ai, id := w.routed(c.rule)
				w.post("routes/ai", c.change)
				w.giveAway(study)
				w.await(id, failsWith(why))
				w.wantReceived(ai, 2)
				w.wantReceived(other, 0)
			})
		})
	}
}

func TestACorrectionTriggersNoOtherRoute(t *testing.T) {
	t.Parallel()
	t.Run("de-identified", func(t *testing.T) {
		inWorldWith(t, 1, calm, func(w *world) {
			ai, _ := w.routed(`"when":"true","profile":"basic"`)
			w.giveAway(study)
			w.wantReceived(ai, 2)
		})
	})
	t.Run("cancelled", func(t *testing.T) {
		inWorldWith(t, 1, calm, func(w *world) {
			j := journey{world: w, kindOfDestination: kindsOfDestinations[2], to: w.openRoute()}
			j.to.set(func() { j.to.down = true })
			j.happen(study)
			w.wantChanged(1)(w.queue().Cancel(w.Context(), officer, dispatch.Filter{Route: "ai"}))
			j.to.set(func() { j.to.down = false })
			w.giveAway(study)
			time.Sleep(time.Minute)
			w.wantReceived(j.to, 0)
		})
	})
}

func TestACorrectionLeavesOutTheImagesWhoseSendWasCancelled(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		ai, id := w.routed(`"when":"true"`)
		ai.set(func() { ai.down = true })
		w.store("CT", study, 3, 3)
		w.stabilize(study)
		w.await(id, func(e dispatch.Entry) bool { return e.Tries > 0 && e.State == dispatch.Waiting })
		w.wantChanged(1)(w.queue().Cancel(w.Context(), officer, dispatch.Filter{Route: "ai"}))
		ai.set(func() { ai.down = false })
		w.giveAway(study)
		w.await(id, is(dispatch.Sent))
		w.wantReceived(ai, 4)
	})
}

func TestAChangeThatLetsMoreOutSaysSo(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		w.post("deidentify/profiles", `{"name":"trial"}`)
		w.routed(`"when":"true","profile":"trial"`)
		w.store("CT", "2.25.102", 1, 1, dicom.Modality, "MR")
		for request, want := range map[string]string{
			`POST /dry-run/routes/ai {"profile":""}`:                                                               "Of the 2 newest studies, 2 more would go to AI with the patient's identity",
			`POST /dry-run/routes/ai {"when":"'MR' in modalities"}`:                                                `"failed":0}`,
			`POST /dry-run/deidentify/profiles/trial {"exceptions":[{"attribute":"PatientName","action":"keep"}]}`: "send 2 of the 2 newest studies. The files name their patient",
		} {
			if got := w.ask(officer, 200, request).Body.String(); !strings.Contains(got, want) {
				w.Errorf("%s: got %s, want %s", request, got, want)
			}
		}
		if got := w.ask(officer, 200, "GET /routes").Body.String(); !strings.Contains(got, `"profile":"trial"`) || !strings.Contains(got, `"when":"true"`) {
			w.Errorf("a dry run has changed the route: %s", got)
		}
	})
}

func TestAnOpenEntryIsCheckedAgainstItsRoute(t *testing.T) {
	t.Parallel()
	for why, change := range map[string]string{"is off": `{"on":false}`, "another profile": `{"profile":"basic"}`, "no longer meets": `{"when":"false"}`} {
		t.Run(why, func(t *testing.T) {
			inWorldWith(t, 1, calm, func(w *world) {
				w.announce(study, 3)
				ai, id := w.routed(`"when":"true"`)
				w.await(id, waitsFor("announced"))
				w.post("routes/ai", change)
				w.store("CT", study, 3, 3)
				w.await(id, endsAs(dispatch.Cancelled, why))
				if slices.Contains(ai.got(), study+".1.3") {
					w.Error("the late image has left")
				}
			})
		})
	}
}

// unsent lets the route ai queue the study while AI is down, and calls drop before AI is back.
func (w *world) unsent(drop func()) (ai *destination, id string) {
	ai = w.openRoute()
	ai.set(func() { ai.down = true })
	w.store("CT", study, 1, 2)
	w.stabilize(study)
	w.awaitKind("send", func(e dispatch.Entry) bool { id = e.ID; return e.Tries > 0 })
	drop()
	ai.set(func() { ai.down = false })
	return ai, id
}

func (w *world) cancelRouted() {
	w.wantChanged(1)(w.queue().Cancel(w.Context(), officer, dispatch.Filter{Route: "ai"}))
}

func TestADroppedStudyNeverLeaves(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*world) *destination{
		"a correction follows the entry's end": func(w *world) *destination {
			ai, id := w.unsent(w.cancelRouted)
			w.expire(id)
			w.giveAway(study)
			return ai
		},
		"a series moves to another study": func(w *world) *destination {
			w.store("CT", "2.25.102", 1, 1)
			w.stabilize("2.25.102")
			ai, _ := w.unsent(w.cancelRouted)
			w.ask(officer, 200, `POST /corrections {"kind":"series move","study":"`+study+`","series":"`+study+`.1","toStudy":"2.25.102","why":"test"}`)
			return ai
		},
		"the route is off and on again": func(w *world) *destination {
			ai, _ := w.unsent(func() {
				w.post("routes/ai", `{"on":false}`)
				w.post("routes/ai", `{"on":true}`)
			})
			return ai
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorldWith(t, 1, calm, func(w *world) {
				ai := test(w)
				time.Sleep(time.Minute)
				w.wantReceived(ai, 0)
			})
		})
	}
}

func TestALateCorrectionGoesOnlyToAReceiverThatListsTheSeries(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		ai, id := w.routed(`"when":"true"`)
		w.expire(id)
		w.giveAway(study)
		w.wantReceived(ai, 2)
		w.await(id, failsWith("does not know"))
		ai.set(func() {
			ai.finds = []*dicom.Dataset{dicom.ItemWith(dicom.QueryRetrieveLevel, "SERIES", dicom.SeriesInstanceUID, study+".1")}
		})
		w.wantChanged(1)(w.queue().Retry(w.Context(), officer, dispatch.Filter{Route: "ai"}))
		w.wantReceived(ai, 4)
	})
}

func TestARejectionIsAQuestionAboutARoutesReceiver(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		ai, _ := w.routed(`"when":"true"`)
		w.rejectImages(study+".1.1", study+".1.2")
		w.wantReceived(ai, 2)
		w.post("routes/ai", `{"on":false}`)
		list, err := w.queue().List(w.Context(), officer, dispatch.Filter{State: dispatch.Failed})
		if err != nil || len(list.Entries) != 1 || !failsWith("rejected")(list.Entries[0].Entry) {
			w.Errorf("the queue has %+v, %v", list, err)
		}
	})
}

func TestTheRejectionOfAMovedSeriesIsAQuestionAboutItsReceiver(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		w.store("CT", "2.25.102", 1, 1)
		w.stabilize("2.25.102")
		ai, _ := w.routed(`"when":"true"`)
		w.ask(officer, 200, `POST /corrections {"kind":"series move","study":"`+study+`","series":"`+study+`.1","toStudy":"2.25.102","why":"test"}`)
		w.wantReceived(ai, 4)
		w.must(w.ring.Nodes()[0].Node().Archive().Reject(w.Context(), officer, curate.Removal{Study: "2.25.102", Series: study + ".1"}, "113037"))
		time.Sleep(15 * time.Second)
		list, err := w.queue().List(w.Context(), officer, dispatch.Filter{State: dispatch.Failed})
		if err != nil || len(list.Entries) != 1 || !failsWith("rejected")(list.Entries[0].Entry) {
			w.Errorf("the queue has %+v, %v", list, err)
		}
	})
}

func TestTheRingsOwnNoteHidesAMovedSeries(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		ae("PACS", catalog.NoticeRejection)(w)
		w.store("CT", "1.1", 1, 2)
		w.store("CT", "1.2", 1, 1)
		w.ask(officer, 200, `POST /corrections {"kind":"series move","study":"1.1","series":"1.1.1","toStudy":"1.2","why":"test"}`)
		w.ask(officer, 200, `POST /studies/1.2/reject {"code":"113037","series":"1.1.1"}`)
		time.Sleep(15 * time.Second)
		if _, err := w.config().Catalog.ServedAs(w.Context(), "1.1.1.1"); err == nil {
			w.Error("the rejected image is served")
		}
		if open, err := w.ring.Nodes()[0].Node().Archive().Identities().Doubts(w.Context(), officer); len(open) > 0 || err != nil {
			w.Errorf("the questions are %+v, %v", open, err)
		}
	})
}

func TestAFormerReceiverIsNotForgotten(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		other := w.register("OTHER")
		_, id := w.routed(`"when":"true"`)
		w.post("routes/ai", `{"to":"OTHER"}`)
		w.store("CT", study, 3, 3)
		w.stabilize(study)
		w.wantReceived(other, 3)
		w.giveAway(study)
		w.await(id, failsWith("another receiver"))
	})
}

func TestARestoreKeepsTheCheckOfARoute(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		ai, id := w.routed(`"when":"true"`)
		w.post("routes/ai", `{"profile":"basic"}`)
		w.giveAway(study)
		w.await(id, failsWith("another profile"))
		w.must(w.config().Ring.Propose(w.Context(), setting.Restored.Put([]string{})))
		time.Sleep(5 * time.Second)
		w.wantChanged(1)(w.queue().Retry(w.Context(), officer, dispatch.Filter{IDs: []string{id}}))
		w.wantReceived(ai, 2)
		w.await(id, failsWith("another profile"))
	})
}

func TestASubscriptionOfARestoredRingGetsNoEarlierStudy(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		held []string
		want func(dispatch.Entry) bool
	}{
		"a later one":       {[]string{"forward"}, endsAs(dispatch.Cancelled, "older than the subscription")},
		"one of the backup": {[]string{}, failsWith("does not know")},
	} {
		t.Run(name, func(t *testing.T) {
			inWorldWith(t, 1, calm, func(w *world) {
				w.store("CT", study, 1, 2)
				w.stabilize(study)
				vna := w.subscribe("VNA", 0)
				ae, _ := w.config().Guard.Directory().Lookup("VNA")
				ae.Notices = catalog.NoticeStudies
				w.must(w.ring.Nodes()[0].Node().Member().Do(w.Context(), catalog.Principal{}, setting.Restored.Put(c.held), catalog.PutAE{AE: ae}))
				time.Sleep(5 * time.Second)
				w.giveAway(study)
				time.Sleep(5 * time.Second)
				if len(c.held) == 0 {
					_, err := w.queue().All().RetryAndRelease(w.Context(), officer, dispatch.Filter{})
					w.must(err)
				}
				w.awaitKind("forward", c.want)
				w.wantReceived(vna, 0)
			})
		})
	}
}

// The start of a subscription outlasts a break, because the AE gets the studies of the break too.
func TestASubscriptionGoesOnAfterABreak(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		vna := w.subscribe("VNA", catalog.NoticeStudies)
		ae, _ := w.config().Guard.Directory().Lookup("VNA")
		notify := func(notices catalog.Notices) {
			time.Sleep(5 * time.Second)
			ae.Notices = notices
			w.must(w.ring.Nodes()[0].Node().Member().Do(w.Context(), catalog.Principal{}, catalog.PutAE{AE: ae}))
			time.Sleep(5 * time.Second)
		}
		notify(0)
		w.store("CT", study, 1, 2)
		w.stabilize(study)
		notify(catalog.NoticeStudies)
		w.wantReceived(vna, 2)
	})
}
