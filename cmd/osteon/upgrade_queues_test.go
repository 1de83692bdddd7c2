//go:build full && long && linux

package main

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/hl7/outbox"
	"osteon/dicomsvc/webhook"
	"osteon/node/admin"
	"osteon/raft/catalog"
)

// Each part here fills a queue while its destination is down. After the upgrade, the destination
// must get what was queued. A subscriber must also get a new event.

// storeStable stores an image, and waits until the change feed calls its study stable.
func (s *upgradeSide) storeStable(study int, pairs ...any) instance {
	s.t.Helper()
	in := s.storeImage(study, pairs...)
	var since uint64
	s.await("the study is stable", func() bool {
		var feed struct {
			Next    uint64
			Changes []json.RawMessage
		}
		page := s.wantHTTP(200, s.token, "GET", fmt.Sprint("/changes?since=", since), "")
		s.noError(json.Unmarshal([]byte(page), &feed))
		since = feed.Next
		return slices.ContainsFunc(feed.Changes, func(c json.RawMessage) bool {
			return bytes.Contains(c, []byte(in.study)) && bytes.Contains(c, []byte("stable"))
		})
	})
	return in
}

func oldForwarding(old *upgradeSide) upgradeChecks {
	owed := func(s *upgradeSide) []admin.OwedStudy {
		list, err := s.at.admin().Owed(s.t.Context())
		s.noError(err)
		return list
	}
	vna := old.addAE("VNA", "--notify", "studies", "--view", "PatientID=P60*")
	old.awaitSubscribed(vna, func(n int) { old.storeStable(6010 + n) })
	queued := old.storeImage(6000)
	old.await("the study is owed", func() bool {
		return slices.ContainsFunc(owed(old), func(o admin.OwedStudy) bool {
			return o.Study == queued.study
		})
	})
	return upgradeChecks{
		upgraded: func(now *upgradeSide) {
			now.awaitMessages(vna, string(queued.data), string(now.storeImage(6001).data))
			now.await("nothing is owed", func() bool { return len(owed(now)) == 0 })
			if vna.index(noiseStudy(firstLoadStudy+studiesAtOnce)) >= 0 {
				now.t.Error("the AE got a study outside its view")
			}
		},
		restored: func(now *upgradeSide) {
			now.wantText("the AE", now.command("ae", "show", "VNA"), vna.Addr().String(), "P60*")
			now.await("the owed study is on hold", func() bool {
				return strings.Contains(now.command("queue", "list", "--to", "VNA", "--study", queued.study), "on hold")
			})
		},
	}
}

func oldAvailabilityNotices(old *upgradeSide) upgradeChecks {
	ris := old.addAE("IAN", "--notify", "ian")
	old.awaitSubscribed(ris, func(n int) { old.storeStable(6110 + n) })
	queued := old.storeStable(6100)
	return upgradeChecks{upgraded: func(now *upgradeSide) {
		now.awaitMessages(ris, queued.uid, now.storeImage(6101).uid)
	}}
}

func oldStepNotices(old *upgradeSide) upgradeChecks {
	const ended, open = "2.25.6200.1", "2.25.6200.2"
	ris := old.addAE("MPPS", "--notify", "mpps")
	old.awaitSubscribed(ris, func(n int) {
		old.beginStep(fmt.Sprint("2.25.6210.", n), "2.25.6210")
	})
	old.beginStep(ended, "2.25.6200")
	old.completeStep(ended)
	old.beginStep(open, "2.25.6201")
	return upgradeChecks{upgraded: func(now *upgradeSide) {
		now.completeStep(open)
		for _, step := range []string{ended, open} {
			if !slices.IsSorted(now.awaitMessages(ris, step+" IN PROGRESS", step+" COMPLETED")) {
				now.t.Errorf("the end of step %s arrived before its beginning", step)
			}
		}
	}}
}

func oldRejectionNotes(old *upgradeSide) upgradeChecks {
	reject := func(s *upgradeSide, study int) string {
		in := s.storeImage(study)
		s.command("study", "reject", in.study, "--for", "quality")
		return in.uid
	}
	pacs := old.addAE("NOTES", "--notify", "rejection")
	old.awaitSubscribed(pacs, func(n int) { reject(old, 6310+n) })
	queued := reject(old, 6300)
	return upgradeChecks{upgraded: func(now *upgradeSide) {
		now.awaitMessages(pacs, queued, reject(now, 6301))
	}}
}

func oldCommitment(old *upgradeSide) upgradeChecks {
	ct := old.addAE("COMMITS")
	// The image follows the request, so the ring cannot report on the request's own association.
	in := old.image(6400)
	client := old.associate("COMMITS", dimse.StorageCommitmentClass)
	defer client.Close()
	old.noError(client.RequestCommitment(old.t.Context(), &dimse.CommitmentRequest{
		TransactionUID: "2.25.6400",
		Instances:      []dimse.Reference{{SOPClass: in.class, SOPInstance: in.uid}},
	}))
	old.noError(client.Release(old.t.Context()))
	old.ring.mustStore(old.at, in)
	old.await("the ring tries to report", ct.called.Load)
	return upgradeChecks{upgraded: func(now *upgradeSide) {
		now.awaitMessages(ct, "committed "+in.uid)
	}}
}

// awaitSend waits until the send queue has exactly one entry for an image's study, in a state.
func (s *upgradeSide) awaitSend(in instance, state dispatch.State) {
	s.t.Helper()
	s.await(fmt.Sprintf("study %s is %s", in.study, state), func() bool {
		list, err := s.at.admin().Sends(s.t.Context(), dispatch.Filter{Study: in.study})
		s.noError(err)
		return len(list.Entries) == 1 && list.Entries[0].State == state
	})
}

func oldSends(old *upgradeSide) upgradeChecks {
	viewer := old.addAE("VIEWER")
	old.command("deidentify", "profile", "add", "sent", "--replace", "AccessionNumber=SENT-1")
	plain, cancelled, hidden := old.storeImage(6500), old.storeImage(6501), old.storeImage(6502)
	old.command("study", "send", plain.study, cancelled.study, "--to", "VIEWER", "--no-wait")
	old.command("study", "send", hidden.study, "--to", "VIEWER", "--no-wait",
		"--deidentify-profile", "sent")
	old.command("route", "cancel", "--study", cancelled.study)
	old.await("the ring tries to send", viewer.called.Load)
	return upgradeChecks{upgraded: func(now *upgradeSide) {
		now.awaitMessages(viewer, string(plain.data), "SENT-1")
		now.awaitSend(plain, dispatch.Sent)
		now.awaitSend(hidden, dispatch.Sent)
		now.awaitSend(cancelled, dispatch.Cancelled)
		if viewer.index(cancelled.uid) >= 0 {
			now.t.Error("the cancelled study was sent")
		}
		if viewer.index("P6502") >= 0 {
			now.t.Error("the de-identified study was sent with its Patient ID")
		}
	}}
}

func oldRoute(old *upgradeSide) upgradeChecks {
	ai := old.addAE("AI")
	past := old.storeStable(6600)
	old.command("route", "add", "to-ai", "--when", `patient_id.startsWith("P66")`, "--to", "AI")
	queued := old.storeImage(6601)
	old.awaitSend(queued, dispatch.Waiting)
	return upgradeChecks{
		upgraded: func(now *upgradeSide) {
			now.awaitMessages(ai, string(queued.data), string(now.storeImage(6602).data))
			now.awaitSend(queued, dispatch.Sent)
			if ai.index(past.uid) >= 0 {
				now.t.Error("the route sent a study that is older than the route")
			}
		},
		restored: func(now *upgradeSide) {
			now.command("route", "set", "to-ai", "--on")
			now.releaseHeld(queued, "--to", "AI")
			in := now.storeImage(6603)
			now.awaitMessages(ai, string(in.data))
		},
	}
}

// releaseHeld ends the hold that a restore puts on a destination with a waiting study. A backup from
// before edition 6 has no queue.
func (s *upgradeSide) releaseHeld(queued instance, which ...string) {
	if s.edition >= catalog.EditionRecords {
		s.wantText("the queue", s.command("queue", "list", "--study", queued.study), "on hold")
		s.command(append([]string{"queue", "retry"}, which...)...)
	}
}

func oldWebhook(old *upgradeSide) upgradeChecks {
	hook := old.newDestination()
	address := "http://" + hook.Addr().String()
	var host webhook.Allowance
	old.decode(&host, "route", "host", "allow", address)
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(host.Secret, "whsec_"))
	old.noError(err)
	go hook.serveWebhook(key)
	old.command("route", "add", "hook", "--when", `patient_id.startsWith("P67")`,
		"--webhook", address)
	queued := old.storeImage(6700)
	old.awaitSend(queued, dispatch.Waiting)
	return upgradeChecks{
		upgraded: func(now *upgradeSide) {
			now.awaitMessages(hook, queued.study, now.storeImage(6701).study)
			now.awaitSend(queued, dispatch.Sent)
		},
		restored: func(now *upgradeSide) {
			now.command("route", "set", "hook", "--on")
			now.releaseHeld(queued, "--kind", "webhook")
			now.awaitMessages(hook, now.storeImage(6702).study)
		},
	}
}

func oldOutbox(old *upgradeSide) upgradeChecks {
	queue := func(s *upgradeSide) outbox.Queue {
		list, err := s.at.admin().HL7Queues(s.t.Context())
		if err != nil || len(list) != 1 {
			s.t.Fatalf("the ring has the HL7 queues %+v, want one: %v", list, err)
		}
		return list[0]
	}
	ris := old.newDestination()
	go ris.serveHL7()
	old.addSender("RIS", "--address", ris.Addr().String(), "--notify", "images")
	old.awaitSubscribed(ris, func(n int) { old.storeStable(6810 + n) })
	first, second := old.storeStable(6800), old.storeStable(6801)
	old.await("messages wait", func() bool { return queue(old).Waiting >= 3 })
	return upgradeChecks{upgraded: func(now *upgradeSide) {
		order := now.awaitMessages(ris, first.study, second.study, now.storeImage(6802).study)
		if !slices.IsSorted(order) {
			now.t.Errorf("the messages arrived out of order, at the positions %v", order)
		}
		now.await("no message waits", func() bool { return queue(now).Waiting == 0 })
		if q := queue(now); q.Refused > 0 {
			now.t.Errorf("the queue lists refusals: %+v", q)
		}
	}}
}
